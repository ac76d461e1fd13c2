// Finds members whose data differ from those of the others (ETCD: server/etcdserver/corrupt.go). The leader
// compares the hashes of all members at one revision (--corrupt-check-time), or the hashes of the last
// compaction (feature gate CompactHashCheck).
//
// If a majority agrees, the other members are named: one of kvd is fenced (replica/fence.h), while for one of etcd
// the alarm CORRUPT is raised, under which the whole cluster refuses writes. If no majority agrees, the alarm
// names member 0, as in etcd.
//
// A false alarm would do more harm than a late one. So a difference must be found twice, the second time in all
// data at a later revision. If members are missing without which no majority agrees, they get a minute to return.
//
// Thread-safety: Check and Verify run on the background executor. Ownership: borrows everything;
// the executors must have stopped before it is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/node/integrity/hash_queue.h"
#include "server/node/integrity/member_hash.h"
#include "server/node/integrity/state_digest.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

class Alarms;

class CorruptionCheck {
 public:
  struct Options {
    base::Nanos interval{0};             // between two comparisons of all data; 0: none
    base::Nanos compaction_interval{0};  // between two comparisons of compactions; 0: none
  };
  struct Parts {
    const storage::Store& store;
    const Cluster& members;
    const Alarms& alarms;
    HashQueue& hashes;
    ClusterAccess& cluster;
    base::Executor& background;
  };
  CorruptionCheck(Options options, const Parts& parts);

  bool compares_data() const {
    return options_.interval > base::Nanos(0) || options_.compaction_interval > base::Nanos(0);
  }
  // To be called several times a second. Starts a comparison if one is due and this member leads.
  void Check();
  // Compares all data once, whoever leads, and tells `done` whether the others agree with this member. Raises no alarm.
  void Verify(std::function<void(Agreement)> done);

 private:
  enum class Kind { kAllData, kCompaction };
  // One comparison. Changed on the background executor only.
  struct Round {
    Kind kind = Kind::kAllData;
    int64_t revision = 0;
    bool lowered = false;  // to the revision of a member that did not reach that of the round before
    std::vector<HashedMember> members;
    size_t waiting = 0;   // members that have not answered
    int64_t slowest = 0;  // the revision of a member that does not reach that of the round; 0: none
    std::function<void(Agreement)> on_verified;  // only in a round of Verify
  };
  using RoundPtr = std::shared_ptr<Round>;
  // What the last comparison found, until another one has confirmed it.
  struct Suspicion {
    std::vector<uint64_t> different = {};
    base::Nanos since{0};
    int64_t compaction = 0;  // whose hashes differed; 0: none
  };

  void Start(Kind kind, int64_t revision, bool lowered, std::function<void(Agreement)> on_verified = nullptr)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void AskMember(const RoundPtr& round, size_t at, int64_t revision, int tries_left);
  void OnAnswer(const RoundPtr& round, size_t at, const absl::StatusOr<PeerAnswer>& answer, int64_t revision,
                int tries_left);
  void Take(const RoundPtr& round, size_t at, const std::optional<MemberHash>& hash);
  void Finish(const Round& round) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void FinishVerify(const Round& round, Error read) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void OnDifferent(const Round& round, const HashVerdict& verdict)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void OnEqual(const Round& round, const HashVerdict& verdict)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Report(const Round& round, const HashVerdict& verdict);
  void RaiseAlarm(uint64_t member);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const Options options_;
  const Parts parts_;

  base::ThreadRole background_role_;
  bool running_ ABSL_GUARDED_BY(background_role_) = false;
  std::optional<base::Nanos> next_ ABSL_GUARDED_BY(background_role_);  // nothing: this member did not lead
  base::Nanos next_compaction_ ABSL_GUARDED_BY(background_role_){0};
  int64_t checked_compaction_ ABSL_GUARDED_BY(background_role_);
  std::optional<Suspicion> suspicion_ ABSL_GUARDED_BY(background_role_);
};

}  // namespace kvd::server
