#include "sim_sites.h"

#include <sys/mman.h>

#include <algorithm>
#include <new>
#include <string>

#include "base/check.h"

namespace kvd::sim {
namespace {

// Sorted.
constexpr std::string_view kNames[] = {
    "apply/one entry",
    "executor/task takes a detour",
    "fault/apply stall",
    "fault/bad network",
    "fault/bit rot",
    "fault/clock change",
    "fault/damaged disk found at the start",
    "fault/disk stall",
    "fault/full disk",
    "fault/kill",
    "fault/leadership transfer",
    "fault/link cut",
    "fault/lying sync",
    "fault/member with a lost disk replaced",
    "fault/partition",
    "fault/pause",
    "fault/power loss",
    "fault/power loss after a snapshot",
    "fault/power loss in an operation",
    "fault/snapshot damaged",
    "fault/sync failure",
    "fault/unreadable file",
    "lease/counted after a silence",
    "lease/expire one",
    "lease/expired",
    "lease/member asks for the time",
    "lease/question finds no leader",
    "lease/renewal waits for its entry",
    "lease/renewal waits for the revocation",
    "lease/revocation answers renewals",
    "lease/scan late",
    "log/full disk",
    "log/one job",
    "log/sync failed",
    "node/ask again for a read",
    "node/behind when data are compared",
    "node/checkpoint early",
    "node/compactions compared",
    "node/data compared",
    "node/difference not confirmed",
    "node/entries sent from the disk",
    "node/full comparison without cause",
    "node/leadership moves for a priority",
    "node/log replayed",
    "node/loss of committed entries found",
    "node/offer of the leadership fails",
    "node/reads outlive their leader",
    "node/received snapshot not needed",
    "node/received snapshot refused",
    "node/refuse early",
    "node/requests are proposed again",
    "node/requests given to an earlier leader are lost",
    "node/revocation of an older term dropped",
    "node/snapshot image shared",
    "node/snapshot installed",
    "node/snapshot point early",
    "node/snapshot sent as files",
    "node/snapshot taken up at the start",
    "node/the only member reads without a round",
    "node/too many requests",
    "node/trim hard",
    "node/unapplied entries left on disk",
    "raft/a quorum has an entry of an older term",
    "raft/acknowledgement while a snapshot is on its way",
    "raft/append one entry",
    "raft/append rejected",
    "raft/campaign early",
    "raft/commit learned from a refused vote",
    "raft/early election",
    "raft/early election repeated",
    "raft/entries replaced while they are written",
    "raft/leader seems to be older",
    "raft/leader without a quorum steps down",
    "raft/log truncated",
    "raft/message of an earlier leader",
    "raft/no campaign before a change is applied",
    "raft/no snapshot for a silent member",
    "raft/probe again",
    "raft/probe without entries",
    "raft/proposal of an earlier term dropped",
    "raft/read confirmed by its request",
    "raft/reads wait for the first commit of a term",
    "raft/removed leader steps down",
    "raft/second configuration change refused",
    "raft/second configuration change replaced",
    "raft/silent leader suspected",
    "raft/snapshot did not arrive",
    "raft/snapshot early",
    "raft/snapshot restored",
    "raft/snapshot that the log contains",
    "raft/stale snapshot",
    "raft/too much uncommitted",
    "raft/transfer aborted",
    "raft/vote ignored while a leader is active",
    "services/client left",
    "services/member built from a snapshot",
    "services/served with a token",
    "storage/flush",
    "storage/interrupted sweep resumed",
    "storage/large record",
    "storage/large record in an image",
    "storage/latest due",
    "storage/latest records restored from the history",
    "storage/list without the cache",
    "storage/load one record",
    "storage/no room for a sweep",
    "storage/one deletion",
    "storage/reclaim early",
    "storage/sweep one key",
    "wal/blocks prepared in a pause",
    "wal/blocks prepared with a write",
    "wal/cached write",
    "wal/corruption found",
    "wal/cut early",
    "wal/direct write",
    "wal/disk full in the middle of a write",
    "wal/entries left out",
    "wal/mark lags",
    "wal/marker of an abandoned snapshot",
    "wal/no room for a segment",
    "wal/received snapshot found in the log",
    "wal/segment no longer needed",
    "wal/torn end repaired",
    "wal/unsynced end rewritten",
    "wal/unsynced end rewritten on a full disk",
    "watch/backlog full",
    "watch/blocked while it catches up",
    "watch/cancelled by a compaction",
    "watch/compaction overtakes a read",
    "watch/fragment",
    "watch/fragment early",
    "watch/large revision",
    "watch/left to history",
    "watch/one event at a time",
    "watch/previous records left to history",
    "watch/progress request of a stream that is behind",
    "watch/progress waits for the hub",
    "watch/slow stream falls behind",
    "watch/store replaced",
    "watch/too much for the apply thread",
};

size_t PositionOf(std::string_view name) {
  const auto* found = std::lower_bound(std::begin(kNames), std::end(kNames), name);
  KVD_CHECK(found != std::end(kNames) && *found == name,
            ("not in the list of sites: " + std::string(name)).c_str());
  return static_cast<size_t>(found - std::begin(kNames));
}

}  // namespace

absl::Span<const std::string_view> SiteNames() {
  return kNames;
}

bool IsOnlyReachedAfterADefect(std::string_view name) {
  return name == "node/difference not confirmed";  // needs members with different data
}

SiteCounters& SiteCounters::Shared() {
  static_assert(std::size(kNames) <= kMost);
  static SiteCounters* shared = [] {
    void* memory =
        mmap(nullptr, sizeof(SiteCounters), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    KVD_CHECK(memory != MAP_FAILED, "shared memory for the counters");
    return new (memory) SiteCounters();
  }();
  return *shared;
}

SimSites::SimSites(base::Random random, bool active, SiteCounters& counters)
    : random_(random), active_(active), counters_(counters) {
  base::InstallSites(this);
}

SimSites::~SimSites() {
  base::InstallSites(nullptr);
}

bool SimSites::Buggify(std::string_view name) {
  if (!active_) return false;
  auto site = sites_.find(name);
  if (site == sites_.end()) {
    constexpr double kChances[] = {0.01, 0.05, 0.2};
    base::Random random = random_.Split(name);
    const double chance = random.Chance(0.25) ? kChances[random.Below(std::size(kChances))] : 0;
    site = sites_.emplace(name, Site{PositionOf(name), chance, random}).first;
  }
  if (site->second.chance == 0 || !site->second.random.Chance(site->second.chance)) return false;
  counters_.Add(site->second.position);
  return true;
}

void SimSites::Probe(std::string_view name) {
  counters_.Add(PositionOf(name));
}

}  // namespace kvd::sim
