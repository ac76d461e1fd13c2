// Applies committed log entries to the state machine, on an executor of its own. All entries that wait form
// one batch: it is written to the store at once, published, and then its requests are answered.
//
// Every rule of what an entry does is here, and must give the same result on every member.
//
// Thread-safety: OnCommitted and OnSnapshot are called on the consensus executor; the rest runs on the apply
// executor. Ownership: borrows everything in Parts.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/auth/auth_store.h"
#include "server/config/settings.h"
#include "server/replica/alarms.h"
#include "server/replica/apply_level.h"
#include "server/replica/commit_sink.h"
#include "server/replica/proposal_table.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_durations.h"
#include "server/requests/request_view.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

class Cluster;
class Lessor;

class Applier final : public CommitSink {
 public:
  // Everything up to an entry has taken effect and can be read from the store.
  struct Applied {
    raft::Index index = 0;
    raft::Term term = 0;
    bool is_new_term = false;  // the first entry of its term
    size_t bytes = 0;          // of the entries since the last call
  };
  // Called on the apply executor.
  struct Hooks {
    // As RaftDriver::SetMembership. `done` may be called on any thread.
    std::function<void(raft::Index index, const raft::ConfState& membership, base::Task done)> set_membership;
    // Called before the requests in these entries are answered.
    std::function<void(const Applied&)> on_applied;
    // A request of this user has changed keys, as the given revision. Called before the store's observer. May be
    // null.
    std::function<void(std::string_view user, int64_t revision)> on_user_write = nullptr;
    // An entry has taken effect that changes the store of the v2 API on members of etcd 3.5. May be null.
    std::function<void(const raft::Entry&)> on_v2_entry = nullptr;
    // The entries up to this multiple of kDigestStride are applied, though maybe not committed. May be null.
    std::function<void(raft::Index index)> on_stride = nullptr;
    // The last committed entry is this comparison mark. Called before its proposal is answered. May be null.
    std::function<void(uint64_t mark)> on_mark = nullptr;
    // A member joined, left or changed its URLs.
    std::function<void()> on_membership;
    // This member was removed.
    std::function<void()> on_removed;
    // Replaces the state machine by a received snapshot. False if that failed: the process stops, and no
    // further entry is applied.
    std::function<bool(const raft::Snapshot&)> install_snapshot;
    // halted() has become true. Null: the process aborts.
    std::function<void()> on_halt = nullptr;
    // The first entry of this term has taken effect, and the requests in all entries before it are answered. May be
    // null.
    std::function<void(raft::Term term)> on_earlier_terms_over = nullptr;
  };
  struct Parts {
    uint64_t member_id = 0;
    base::Executor& executor;
    storage::Store& store;
    Lessor& lessor;
    Cluster& cluster;
    Alarms& alarms;
    AuthStore& auth;
    ProposalTable& proposals;
    // The newest apply level of this member (apply_level.h); lower for a member of an older version in a
    // test.
    int apply_level = kNewestApplyLevel;
    // The last entry that the log had at the start.
    raft::Index log_at_start = 0;
    // The membership with which the consensus core starts.
    raft::ConfState membership = {};
    const Settings& settings = DefaultSettings();
    bool halted = false;  // the store only stands in for a database that does not open
  };
  // For the metrics.
  struct Stats {
    // How long the entries have taken: as long as their batch.
    RequestDurations entries;
    base::Durations commits;  // writes of a batch to the store
    base::OwnedCounter slow_batches;
  };

  Applier(Parts parts, Hooks hooks);
  ~Applier() override;

  void OnCommitted(std::vector<raft::Entry> entries) override;
  void OnSnapshot(std::shared_ptr<const raft::Snapshot> snapshot) override;

  // Any thread. While it is held, the applier installs snapshots and begins no batch.
  void Hold(bool hold);
  // Whether the store has failed to commit a batch. Only a snapshot ends that.
  bool halted() const { return halted_.load(std::memory_order_acquire); }
  raft::Index applied_index() const { return applied_index_.load(std::memory_order_acquire); }
  raft::Term applied_term() const { return applied_term_.load(std::memory_order_acquire); }
  // The index of the last change of the membership.
  raft::Index conf_changed_at() const { return conf_changed_at_.load(std::memory_order_acquire); }
  const Stats& stats() const { return stats_; }

 private:
  struct Item {
    std::vector<raft::Entry> entries;
    std::shared_ptr<const raft::Snapshot> snapshot;
    base::Nanos committed{0};
  };
  class Batch;

  void Schedule(Item item);
  void ApplyQueued();
  // False if it stopped at a change of the membership. FinishConfChange continues after it.
  bool ApplyEntries(std::deque<raft::Entry>& entries) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  void ApplyEntry(const raft::Entry& entry, Batch& batch);
  void ApplyRequest(const RequestView& request, const Caller& caller, uint64_t id, Batch& batch);
  void ApplyAuthenticate(std::string_view body, raft::Index index, uint64_t id, Batch& batch);
  void ApplyPut(const storage::PutArgs& put, uint64_t id, Batch& batch);
  void ApplyDelete(const storage::DeleteRangeArgs& args, uint64_t id, Batch& batch);
  void ApplyTxn(const storage::TxnArgs& txn, uint64_t id, Batch& batch);
  void ApplyCompaction(std::string_view body, uint64_t id, Batch& batch);
  void ApplyLeaseGrant(std::string_view body, uint64_t id, Batch& batch);
  void ApplyLeaseRevoke(std::string_view body, uint64_t id, Batch& batch);
  void ApplyLeaseCheckpoint(std::string_view body, uint64_t id, Batch& batch);
  void ApplyAlarm(std::string_view body, uint64_t id, Batch& batch);
  void ApplyAuth(uint32_t field, std::string_view body, uint64_t id, Batch& batch);
  void ApplyMembership(uint32_t field, std::string_view body, uint64_t id, Batch& batch);
  void ApplyV2(std::string_view body, Batch& batch);
  void ApplyConfChange(const raft::Entry& entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  // `possible`: whether membership_ has changed, or could have.
  void FinishConfChange(const raft::Entry& entry, const raft::ConfChange& change, Error refused,
                        bool possible) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  void Halt(raft::Index taken) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  void BeginSnapshot(const std::shared_ptr<const raft::Snapshot>& snapshot)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  void InstallSnapshot(const raft::Snapshot& snapshot) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  // Whether the rules of this level hold for the current entry.
  bool InForce(ApplyLevel level) const;
  void Publish(raft::Index index, raft::Term term, size_t bytes);
  // The requests in all applied entries are answered.
  void OnAnswered() ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  base::Nanos CommittedAt(raft::Index index) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  base::Nanos Now() const { return parts_.executor.clock().Monotonic(); }
  void ReportSlow(const Batch& batch, base::Nanos started, base::Nanos decided, base::Nanos written)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  bool IsOurs(uint64_t request_id) const { return (request_id >> 48) == (parts_.member_id & 0xffff); }

  const Parts parts_;
  const Hooks hooks_;

  base::Mutex mutex_;
  std::vector<Item> queued_ ABSL_GUARDED_BY(mutex_);
  bool scheduled_ ABSL_GUARDED_BY(mutex_) = false;  // ApplyQueued will run

  base::ThreadRole apply_role_;
  std::deque<raft::Entry> entries_ ABSL_GUARDED_BY(apply_role_);
  // When entries_ were committed: all up to an index, after those before.
  std::deque<std::pair<raft::Index, base::Nanos>> committed_ ABSL_GUARDED_BY(apply_role_);
  base::Nanos next_slow_report_ ABSL_GUARDED_BY(apply_role_){0};
  uint64_t slow_reported_ ABSL_GUARDED_BY(apply_role_) = 0;
  std::deque<Item> items_ ABSL_GUARDED_BY(apply_role_);
  // After the applied entries. That of the core can be newer, because the core takes a snapshot earlier.
  raft::ConfState membership_ ABSL_GUARDED_BY(apply_role_);
  bool changing_conf_ ABSL_GUARDED_BY(apply_role_) =
      false;                                          // entries wait until the core has the new membership
  bool failed_ ABSL_GUARDED_BY(apply_role_) = false;  // a snapshot could not be installed

  raft::Term answered_term_ ABSL_GUARDED_BY(apply_role_) = 0;  // at the last OnAnswered
  raft::Index halted_at_ ABSL_GUARDED_BY(apply_role_) = 0;     // entries_ lacks the entries up to here
  std::atomic<bool> held_{false};
  std::atomic<bool> halted_{parts_.halted};
  std::atomic<raft::Index> applied_index_{0};
  std::atomic<raft::Term> applied_term_{0};
  std::atomic<raft::Index> conf_changed_at_{0};
  Stats stats_;  // written on the apply executor
};

}  // namespace kvd::server
