// The simulation's side of base/sites.h. It decides which BUGGIFY sites are active, and counts how often each
// site was reached. sim_sites.cc lists all names, so that a series of runs can report the sites that it never
// reached.
//
// Thread-compatible; the counters can be shared by several processes.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>

#include "absl/types/span.h"
#include "base/random.h"
#include "base/sites.h"

namespace kvd::sim {

// The names of all sites, sorted.
absl::Span<const std::string_view> SiteNames();
// True for a site that no correct run reaches.
bool IsOnlyReachedAfterADefect(std::string_view name);

// One counter for each name, in the order of SiteNames().
class SiteCounters {
 public:
  // In memory that is shared with all processes forked later. Never destroyed.
  static SiteCounters& Shared();
  void Add(size_t position) { counts_[position].fetch_add(1, std::memory_order_relaxed); }
  uint64_t Get(size_t position) const { return counts_[position].load(std::memory_order_relaxed); }

 private:
  static constexpr size_t kMost = 256;
  std::array<std::atomic<uint64_t>, kMost> counts_;
};

// Installed from construction to destruction.
class SimSites final : public base::Sites {
 public:
  // If `active`, each BUGGIFY site is enabled in a quarter of the runs, and is then true with a probability
  // of its own. Otherwise all are false.
  SimSites(base::Random random, bool active, SiteCounters& counters);
  ~SimSites() override;
  SimSites(const SimSites&) = delete;
  SimSites& operator=(const SimSites&) = delete;

  bool Buggify(std::string_view name) override;
  void Probe(std::string_view name) override;
  // From now on all BUGGIFY sites are false.
  void Deactivate() { active_ = false; }

 private:
  struct Site {
    size_t position;
    double chance;  // 0: not enabled
    base::Random random;
  };
  const base::Random random_;
  bool active_;
  SiteCounters& counters_;
  std::map<std::string_view, Site> sites_;
};

}  // namespace kvd::sim
