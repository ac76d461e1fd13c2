// Keeps a member within its epoch (server/membership/epoch.h). It agrees on the ID with the other members
// through the log, stores it in the data directory, and makes and checks greetings. A member whose epoch is not
// that of the majority stops.
//
// Thread-safety: see each method. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/membership/epoch.h"
#include "server/node/cluster/silent_peers.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::raft {
class MemoryLog;
}
namespace kvd::storage {
class Store;
}

namespace kvd::server {

class Alarms;
class Lessor;

// The members whose publication is among the entries after `applied`, committed or not.
std::set<uint64_t> PublishedInLog(const raft::MemoryLog& log, raft::Index applied);

class EpochKeeper {
 public:
  struct Options {
    EpochState state;
    raft::Index committed{0};      // at the start
    std::set<uint64_t> published;  // PublishedInLog at the start
    uint64_t seed = 0;
    bool taken_over = false;                                  // the data were those of an etcd
    std::function<bool()> alarm_ends = [] { return false; };  // as SpaceGuard::HasOutdatedAlarm
  };
  // All are called on the background executor.
  struct Events {
    std::function<absl::Status(const EpochState&)> save;  // returns when the state is durable
    std::function<void()> on_settled;                     // may_publish has become true
    std::function<void(std::string why)> on_failed;       // the member must stop. May be empty.
  };
  struct Parts {
    const storage::Store& store;
    const Cluster& members;
    const Alarms& alarms;
    const Lessor& lessor;
    ClusterAccess& cluster;
    base::Executor& background;
  };
  EpochKeeper(Options options, Events events, const Parts& parts);

  // --- Any thread. ---
  // 0 until it is known.
  uint64_t id() const;
  // Whether the ID is known, but not in the applied log, as between a recovery and its first leader.
  bool is_unpublished() const {
    const uint64_t known = id();
    return known != 0 && InLease(GenerationOf(known)) != known;
  }
  // False while the member is blank: it must first know its epoch, and store that it is about to take part.
  bool may_publish() const;
  // Whether this member's data show that `member` has run in this epoch. After a crash, the proof may be in an
  // entry that is not known to be committed. `member` may be null.
  bool KnowsThatItHasRun(const Member* member) const;
  // The members that this one has refused in the last seconds.
  size_t refused_members() const;
  std::string GreetingFor(uint64_t peer) const;
  // Whether Raft messages may be exchanged with the member that sent `greeting`. Members of etcd and of earlier
  // versions send an empty one (silent_peers.h). Errors: kFailedPrecondition, with the reason; kUnavailable if
  // it is not known yet.
  absl::Status OnGreeting(uint64_t peer, std::string_view greeting);

  // --- Background executor. ---
  // To be called at the start, several times a second, and when there is a new leader. `ready`: the member has
  // caught up with its cluster.
  void Check(bool ready);

 private:
  struct Refusal {
    Kinship kinship = Kinship::kSame;
    base::Nanos at{0};
  };

  EpochState state() const;
  absl::Status OnSilence(uint64_t peer);
  Greeting OwnGreeting(uint64_t peer) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Refuse(uint64_t peer, Kinship kinship, const Greeting& theirs)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Does nothing if the ID is known.
  void Adopt(uint64_t id);
  // False if the store cannot be read.
  bool AdoptStoredId();
  // The epoch in the lease of this generation; 0 if there is none.
  uint64_t InLease(uint32_t generation) const;
  bool Replayed() const;
  bool GrantsAreRefused() const;
  bool AnyMemberHasRun() const;

  void FindIdInOldData() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  bool Save(const EpochState& wanted) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Settle() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  bool InitialMemberHasItsEpoch(const EpochState& now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  bool JoinerHasItsEpoch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void CatchUp() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void KeepLease() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void ProposeGrant(uint64_t epoch) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void ProposeRevoke(uint32_t generation) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  // Runs Check again if a request has succeeded. Any thread.
  void OnRequestDone(Error error);
  void StopIfInMinority() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Fail(std::string why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const Options options_;
  const Events events_;
  const Parts parts_;
  SilentPeers silent_peers_;

  mutable base::Mutex mutex_;
  EpochState state_ ABSL_GUARDED_BY(mutex_);
  EpochState saved_ ABSL_GUARDED_BY(mutex_);
  bool replaying_ ABSL_GUARDED_BY(mutex_);
  bool met_nameless_ ABSL_GUARDED_BY(mutex_) = false;            // a blank member without an ID has greeted
  std::map<uint64_t, Refusal> refused_ ABSL_GUARDED_BY(mutex_);  // only members of the cluster

  base::ThreadRole background_role_;
  base::Random random_ ABSL_GUARDED_BY(background_role_);
  bool ready_ ABSL_GUARDED_BY(background_role_) = false;
  bool asking_ ABSL_GUARDED_BY(background_role_) = false;     // a proposal or a read is under way
  bool caught_up_ ABSL_GUARDED_BY(background_role_) = false;  // a linearizable read has finished
  bool failed_ ABSL_GUARDED_BY(background_role_) = false;
  base::Nanos next_complaint_ ABSL_GUARDED_BY(background_role_){0};
};

}  // namespace kvd::server
