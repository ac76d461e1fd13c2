// Applies log entries to a store while no member runs on it.
//
// Thread-compatible; the calls block. Ownership: borrows the executors.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "base/check.h"
#include "base/mutex.h"
#include "base/notification.h"
#include "server/auth/auth_store.h"
#include "server/disk/conf_state_codec.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/replica/alarms.h"
#include "server/replica/applier.h"
#include "server/replica/proposal_table.h"
#include "server/replica/state_machine.h"
#include "storage/store.h"

namespace kvd::server {

// Two threads that do nothing else meanwhile.
struct RecoveryExecutors {
  base::Executor& apply;
  base::Executor& background;
};

// A member's state machine without the member.
class OfflineMachine {
 public:
  // `max_learners`: that of the cluster. The log also has the additions that it has refused.
  OfflineMachine(std::unique_ptr<storage::Store> store, const RecoveryExecutors& executors,
                 int64_t max_learners)
      : executors_(executors),
        store_(std::move(store)),
        auth_(base::Nanos(0)),
        cluster_(Cluster::Options{max_learners}),
        lessor_(Lessor::Options{}, executors.background),
        proposals_(base::Nanos(0)) {
    store_->SetLeaseBinder(&lessor_.binder());
  }

  // Returns when the last task has ended, which may still use the parts. The applier posts further tasks
  // until it has applied all entries that it was given, also if the recovery has failed.
  ~OfflineMachine() {
    Finish();
    base::Notification ended;
    executors_.apply.Post([&ended] { ended.Notify(); });
    ended.WaitForNotification();
  }

  absl::Status Load(std::function<void(std::string_view, int64_t)> on_user_write = [](auto, auto) {}) {
    if (absl::Status loaded = LoadTables({*store_, lessor_, cluster_, alarms_, auth_}); !loaded.ok())
      return loaded;
    raft::ConfState membership;
    if (store_->applied().index > 0 && !ConfStateFromJson(store_->conf_state(), &membership)) {
      return absl::DataLossError("the membership in the base cannot be read");
    }
    applier_ = std::make_unique<Applier>(
        Applier::Parts{.executor = executors_.apply,
                       .store = *store_,
                       .lessor = lessor_,
                       .cluster = cluster_,
                       .alarms = alarms_,
                       .auth = auth_,
                       .proposals = proposals_,
                       .log_at_start = raft::Index(UINT64_MAX),  // all logins are over
                       .membership = std::move(membership)},
        Applier::Hooks{.set_membership = [](raft::Index, const raft::ConfState&, base::Task done) { done(); },
                       .on_applied = [this](const Applier::Applied& applied) { OnApplied(applied.index); },
                       .on_user_write = std::move(on_user_write),
                       .on_membership = [] {},
                       .on_removed = [] {},
                       .install_snapshot = [](const raft::Snapshot&) { return false; },
                       .on_halt =
                           [this] {
                             KVD_CHECK(may_halt_, "only TryApply can go on without its database");
                             OnApplied(raft::Index(UINT64_MAX));
                           }});
    return absl::OkStatus();
  }

  // Returns when the entries of the call before have taken effect.
  void Apply(std::vector<raft::Entry> entries) {
    const raft::Index before = std::exchange(given_, entries.back().index);
    applier_->OnCommitted(std::move(entries));
    WaitFor(before);
  }
  // Returns when all entries have taken effect.
  void Finish() { WaitFor(given_); }

  // Applies and finishes. False if the database is too damaged for that.
  bool TryApply(std::vector<raft::Entry> entries) {
    may_halt_ = true;
    Apply(std::move(entries));
    Finish();
    return !applier_->halted();
  }

  // Finishes, and commits a batch that belongs to no entry.
  void Change(absl::FunctionRef<void(storage::ApplyBatch&)> change) {
    Finish();
    base::Notification committed;
    executors_.apply.Post([&] {
      {
        storage::ApplyBatch batch = store_->BeginApply();
        change(batch);
        batch.Commit(store_->applied());
      }
      committed.Notify();
    });
    committed.WaitForNotification();
  }

  storage::Store& store() const { return *store_; }

 private:
  void WaitFor(raft::Index index) {
    base::MutexLock lock(mutex_);
    while (applied_ < index) changed_.Wait(mutex_);
  }

  void OnApplied(raft::Index index) {
    base::MutexLock lock(mutex_);
    applied_ = index;
    changed_.NotifyAll();
  }

  const RecoveryExecutors executors_;
  const std::unique_ptr<storage::Store> store_;
  Alarms alarms_;
  AuthStore auth_;
  Cluster cluster_;
  Lessor lessor_;
  ProposalTable proposals_;
  std::unique_ptr<Applier> applier_;
  raft::Index given_ = 0;  // the last entry that Apply was given
  bool may_halt_ = false;

  base::Mutex mutex_;
  base::CondVar changed_;
  raft::Index applied_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace kvd::server
