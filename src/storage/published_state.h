// What readers of a store see: the revision, the compact revision and the applied state of the last commit. It also
// pins the revisions that views use.
//
// A commit writes to the engine first, and publishes afterwards. Views do not wait for the write: they name
// a revision, and ignore the engine's later records.
//
// Thread-safe. Ownership: must outlive its pins.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "base/mutex.h"
#include "storage/errors.h"
#include "storage/meta.h"
#include "storage/reading/pins.h"
#include "storage/reading/view.h"
#include "storage/store.h"

namespace kvd::storage {

// kFutureRevision or kCompacted if a request must not name `revision` (<= 0: the current one).
StoreError CheckRevision(int64_t revision, int64_t current, int64_t compact);

class PublishedState {
 public:
  // While it exists, nothing is published. It waits for a publication, which does no I/O but waits for other holders.
  class Frozen {
   public:
    explicit Frozen(const PublishedState& state) : state_(state), lock_(state.publication_mu_) {}
    // A view at `revision` (<= 0: the current one), without an engine snapshot. Nothing on an error, which is in *error.
    std::optional<View> MakeView(int64_t revision, StoreError* error) const;

   private:
    const PublishedState& state_;
    base::ReaderLock lock_;
  };

  // While it exists, the engine has exactly the published commits. It waits for the write of a commit, so it is
  // only for reads of the tables that have no revisions.
  class BetweenCommits {
   public:
    explicit BetweenCommits(const PublishedState& state) : lock_(state.commit_mu_) {}

   private:
    base::MutexLock lock_;
  };

  // A thread that sees an applied index also sees its revision.
  int64_t revision() const { return revision_.load(std::memory_order_acquire); }
  int64_t compact_revision() const { return compact_revision_.load(std::memory_order_acquire); }
  AppliedState applied() const;
  std::string conf_state() const;
  Pins& pins() const { return pins_; }

  // Publishes `state`, and the changes of other parts that `with` makes. `conf_state` may be null: unchanged. The
  // writer holds a BetweenCommits from before its write until this returns.
  void Publish(const MetaState& state, const std::string* conf_state, absl::FunctionRef<void()> with);

 private:
  mutable base::Mutex commit_mu_;
  mutable base::SharedMutex publication_mu_ ABSL_ACQUIRED_AFTER(commit_mu_);
  std::atomic<int64_t> revision_{1};
  std::atomic<int64_t> compact_revision_{-1};
  mutable base::Mutex applied_mu_;
  AppliedState applied_ ABSL_GUARDED_BY(applied_mu_);
  std::string conf_state_ ABSL_GUARDED_BY(applied_mu_);
  mutable Pins pins_;
};

}  // namespace kvd::storage
