// What `undo` does with each key of an earlier state.
//
// Thread-safety: values, and functions of their arguments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "undo/journal.h"
#include "undo/live_cluster.h"
#include "undo/selection.h"

namespace kvd::ctl::undo {

// Of a transaction, for the default of --max-txn-ops. A nested transaction takes one of the 128 operations. Do not nest further to
// fit more keys: a limit of the size counts all that a transaction adds, but nothing that it frees.
inline constexpr size_t kMostBatchKeys = 127;

enum class Action {
  kCreate,
  kOverwrite,
  kDelete,
  kEqual,
  kDiffers,  // and stays so
  kLeaseGone,
  // For Kubernetes objects.
  kHeartbeat,
  kGenerated,
  kWasBeingDeleted,
  kOwnerGone,
  kAddressTaken,
  kOwnerMissing,
  kUndecodable,
  kReplaced,
  kUnmergeable,
  // MakePlan does not set these.
  kChangedMeanwhile,
  kTooLarge,
  kDependent,  // not among the chosen keys
  kDeletedAgain,
};

struct Item {
  std::string key;
  StoredPut put;  // its lease is the one to write. Of a key that the earlier state lacks, it has no value
  Action action = Action::kCreate;
  int64_t revision_now = 0;       // of the key in the cluster; 0: it is missing
  bool is_object = false;         // of Kubernetes, whether or not it can be read
  bool was_deleted = false;       // the key in the cluster is a later one
  bool is_replaced = false;       // the object in the cluster has another UID
  bool is_being_deleted = false;  // that object
  bool is_short_lived = false;    // Kubernetes may well delete it after it is written
  bool is_late = false;     // it is written last, when the garbage collector has had time to see its owner
  std::string merged = {};  // is written in place of the value of `put`, unless it is empty
  int64_t revision_written = 0;
  bool begins_family = true;  // false: it should be in one transaction with the item before it
  std::string resource = {};  // of an object, with the root of its control plane
  std::string note = {};

  absl::StatusOr<std::string> Value() const { return merged.empty() ? put.Value() : merged; }
  bool writes() const { return action == Action::kCreate || action == Action::kOverwrite; }
  bool changes() const { return writes() || action == Action::kDelete; }
};

struct PlanOptions {
  bool overwrite = false;
  bool exact = false;  // each key gets the bytes of the earlier state, or is deleted. Only for a prefix
  bool without_lease = false;  // writes keys whose lease has gone
  bool include_generated = false;
  bool controllers_stopped = false;
  std::set<Action> forced;  // items with these are written all the same
  int64_t revision = 0;     // of the earlier state
  std::string etcd_prefix;  // empty: it is to be found
};

struct Plan {
  std::vector<Item> items;  // in the order in which they are written
  int64_t newer_keys = 0;   // that the earlier state does not have, and that stay
  int64_t keys_now = 0;     // in the cluster
  std::vector<std::string> warnings;
  // Objects that a garbage collector which has seen their deletion may delete again, and a claim among them.
  size_t collectable = 0;
  std::string collectable_claim;
};

// Does nothing if `why` is empty.
void LeaveOut(const PlanOptions& options, Action action, const std::string& why, Item& item);
// For an item whose lease has gone.
void DropLease(const PlanOptions& options, Item& item);

// Compares the state with the cluster. Errors: those of the cluster and of the journals; kFailedPrecondition for a
// namespace or a prefix that cannot be brought back in this way.
absl::StatusOr<Plan> MakePlan(const LiveCluster& cluster, const Selection& selection, State state,
                              const PlanOptions& options);

// For a plan that has waited: compares the keys that it keeps with the cluster again. One that a new plan would write
// becomes kChangedMeanwhile. Fails if the cluster or a journal cannot be read.
absl::Status RecheckKeptKeys(const LiveCluster& cluster, const Selection& selection,
                             const PlanOptions& options, Plan& plan);

}  // namespace kvd::ctl::undo
