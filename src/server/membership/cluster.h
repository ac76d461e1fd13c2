// The members of the cluster, as the configuration changes that this member has applied made them. They are
// stored in the tables `members`, `members_removed` and `cluster`, in etcd's form.
//
// Thread-safety: thread-safe. Any thread may read at any time. Only the apply thread changes the cluster, and
// a reader sees each change whole.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "base/mutex.h"
#include "common/errors/error.h"
#include "server/membership/member_entry.h"
#include "server/membership/version.h"

namespace kvd::server {

// The tables of the store that hold the cluster.
enum class ClusterTable { kMembers, kMembersRemoved, kCluster };

// Receives the changes of the tables: the batch of the entry that is being applied.
class MemberStore {
 public:
  virtual ~MemberStore() = default;
  virtual void Put(ClusterTable table, std::string_view key, std::string_view value) = 0;
  virtual void Delete(ClusterTable table, std::string_view key) = 0;
};

// The rows of one table: key and value.
using TableRows = std::vector<std::pair<std::string, std::string>>;

// As raftpb.ConfChangeType counts them.
enum class ChangeType { kAddNode = 0, kRemoveNode = 1, kUpdateNode = 2, kAddLearnerNode = 3 };

struct DowngradeInfo {
  bool enabled = false;
  std::string target_version;  // "3.6.0"; empty unless enabled
  friend bool operator==(const DowngradeInfo&, const DowngradeInfo&) = default;
};

// The state of the cluster at one moment. Immutable.
struct ClusterView {
  uint64_t local_id = 0;
  uint64_t cluster_id = 0;
  std::map<uint64_t, Member> members;
  std::set<uint64_t> removed;
  std::optional<Version> version;  // none until the leader has decided one
  DowngradeInfo downgrade;

  std::vector<Member> Members() const;    // sorted by ID
  const Member* Find(uint64_t id) const;  // null if unknown
  bool IsLocalLearner() const;
};

class Cluster {
 public:
  struct Options {
    int64_t max_learners = 1;
  };
  explicit Cluster(Options options);

  // --- any thread
  std::shared_ptr<const ClusterView> View() const;
  uint64_t local_id() const;
  uint64_t cluster_id() const;

  // Whether the change may be applied to the members of the tables. kInternal for a context that
  // cannot be read.
  Error CheckChange(ChangeType type, uint64_t node_id, std::string_view context_json) const;

  // For --strict-reconfig-check: whether the started voters would still be a quorum after a voter is added, a
  // learner promoted, or a member removed. A learner can always be removed.
  Error CheckAddVoter() const;
  Error CheckPromote(uint64_t id) const;
  Error CheckRemove(uint64_t id) const;

  // --- apply thread, or before the member runs

  void SetIds(uint64_t local_id, uint64_t cluster_id);
  // The first members of a new cluster. View has them before the entries that add them are applied.
  void SetBootstrapMembers(absl::Span<const Member> members);
  // Replaces the members by those of the tables. Errors: kDataLoss for a row that is not in etcd's form.
  absl::Status Load(const TableRows& members, const TableRows& removed, const TableRows& cluster);

  // Applies a change that CheckChange allows, and writes it to `store`.
  Error Apply(ChangeType type, uint64_t node_id, std::string_view context_json, MemberStore& store);
  // Sets the name and client URLs that a started member has published. Does nothing if the member has been
  // removed. kMemberNotFound if there never was such a member.
  Error SetAttributes(uint64_t id, const MemberAttributes& attributes, MemberStore& store);
  void SetVersion(const Version& version, MemberStore& store);
  void SetDowngrade(const DowngradeInfo& info, MemberStore& store);

 private:
  void Publish(ClusterView next) ABSL_LOCKS_EXCLUDED(mutex_);
  void Save(const Member& member, MemberStore& store);

  const Options options_;
  mutable base::Mutex mutex_;
  std::shared_ptr<const ClusterView> view_ ABSL_GUARDED_BY(mutex_);
  // The members of the tables, against which changes are checked. While a new cluster applies its first
  // entries, view_ has more members than these.
  std::map<uint64_t, Member> stored_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
