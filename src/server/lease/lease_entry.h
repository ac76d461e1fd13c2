// The log entry by which a leader lets the other members count the time of leases (docs/decisions/0059-lease-time.md).
//
// The entry is etcd's LeaseCheckpointRequest. What etcd has no field for follows the real leases, as checkpoints of
// reserved IDs that no lease has. Members of etcd and of kvd 0.8 pass over those.
//
// Thread-safety: pure functions and values. Errors: the decoders return nothing for bytes that are no such message.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"

namespace kvd::server {

// A reading of the log's clock, which runs only while the cluster has a leader that can take renewals.
struct LogTime {
  uint64_t clock_term = 0;  // the term in which this clock began; 0: there is no reading
  base::Nanos now{0};
  friend bool operator==(const LogTime&, const LogTime&) = default;
};

struct LeaseEntry {
  struct Item {
    int64_t id = 0;
    int64_t remaining_ttl_s = 0;  // etcd's checkpoint; 0: none
    // On the log's clock. An item with neither this nor a checkpoint says that the lease has been renewed.
    std::optional<base::Nanos> end = std::nullopt;
    friend bool operator==(const Item&, const Item&) = default;
  };
  // What a member that has lost its count wants from the leader.
  enum class Wish : uint8_t { kNothing, kTime, kAllEnds };

  std::vector<Item> items = {};  // all of them have an end, or none has
  // The leader of the entry's term writes an entry before it renews a lease that the other members count.
  bool promises = false;
  LogTime time = {};
  Wish wish = Wish::kNothing;
  friend bool operator==(const LeaseEntry&, const LeaseEntry&) = default;
};

std::string EncodeLeaseEntry(const LeaseEntry& entry);
std::optional<LeaseEntry> DecodeLeaseEntry(std::string_view bytes);
// How many items fit into a log entry of this size; at least one.
size_t ItemsInLeaseEntry(uint64_t max_bytes);

// What a member stores of the log's clock, under storage::kLeaseClockKey.
struct StoredLeaseClock {
  uint64_t term = 0;  // the last one whose leader has made the promise
  LogTime time = {};
};

std::string EncodeLeaseClock(const StoredLeaseClock& clock);
std::optional<StoredLeaseClock> DecodeLeaseClock(std::string_view bytes);

}  // namespace kvd::server
