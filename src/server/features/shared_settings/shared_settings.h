// Makes the cluster's retentions, quota and archive independent of who leads. Each member reports the settings that it
// would use as the leader (kvdpb::Duties). The leader then keeps as much as any voter wants.
//
// A voter counts with its last report, even while it is down. Members of etcd report nothing, and kvd 0.8 remembers no
// retention.
//
// Thread-safety: SetArchive before the node starts; the rest on any thread. Nothing waits for the disk. Ownership:
// borrows everything.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "kvdpb/care.pb.h"
#include "server/config/key_retention.h"
#include "server/node/node_core.h"
#include "server/node/voter_reports.h"

namespace kvd::server {

class SharedSettings {
 public:
  struct Archive {
    std::string key_id = {};  // empty without a key
    std::function<kvdpb::Duties::Writer()> writer = nullptr;
    std::function<std::string()> error = nullptr;       // as in kvdpb::Duties
    std::function<uint64_t()> refused_bytes = nullptr;  // likewise
    std::function<base::Nanos()> age = nullptr;         // of its newest state
    base::Nanos usual_age{0};                           // while it is written
  };

  SharedSettings(const NodeCore& core, const VoterReports& reports);
  // For a member with --backup-to.
  void SetArchive(Archive archive);

  kvdpb::Duties Own() const;
  // The settings of the other voters that have reported them. Their `wall_time` is advanced to now.
  std::vector<kvdpb::Duties> OfOthers() const;
  // The longest retention that this member or another voter states.
  KeyRetention Stated() const;
  // Updates and returns the last retention that was stated: Stated() with `further` if either is set, and otherwise the
  // longest one that a voter remembers.
  KeyRetention Remember(const KeyRetention& further);
  // Adds what this member remembered before its start.
  void Recall(const KeyRetention& saved);
  // Of this member and the other voters, in bytes. Nothing if none has a quota.
  std::optional<uint64_t> LowestQuota() const;
  // Whether a voter has just connected, and has not reported its settings yet.
  bool AwaitsVoter() const;
  // Whether this member leads, or knows the settings of the leader.
  bool KnowsLeader() const;

  const Archive& archive() const { return archive_; }
  bool has_target() const { return own_.has_target(); }
  kvdpb::Duties::Writer writer() const {
    return archive_.writer == nullptr ? kvdpb::Duties::NONE : archive_.writer();
  }

 private:
  base::Nanos Now() const { return core_.executors.consensus.clock().Monotonic(); }

  const NodeCore core_;
  const VoterReports& reports_;
  kvdpb::Duties own_;  // the fields that never change
  Archive archive_;
  mutable base::Mutex mutex_;
  KeyRetention remembered_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
