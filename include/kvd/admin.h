// The administration of a cluster: history, backups, members, users and roles. Each call returns a Future:
//
//   kvd::Status compacted = client.admin().Compact(revision).Get();
//
// Threads: every function may be called from any thread. Ownership: an Admin is a handle that is cheap to
// copy. Its calls fail once its client has stopped.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "kvd/future.h"
#include "kvd/keys.h"
#include "kvd/status.h"

namespace kvd {
namespace embed {
class Connection;
}

// What one member knows: the embedded one, or the one that a remote client uses now.
struct MemberStatus {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  uint64_t leader_id = 0;  // 0: it knows no leader
  bool is_leader = false;
  bool is_learner = false;
  int64_t revision = 0;
  uint64_t raft_term = 0;
  uint64_t raft_index = 0;
  uint64_t applied_index = 0;
  int64_t database_bytes = 0;
  int64_t used_bytes = 0;
  std::string version = {};              // of etcd's API
  std::vector<std::string> errors = {};  // alarms, and "no leader"
};

struct MemberInfo {
  uint64_t id = 0;
  std::string name = {};  // empty until the member has started
  std::vector<std::string> peer_urls = {};
  std::vector<std::string> client_urls = {};
  bool is_learner = false;
};

struct SnapshotInfo {
  int64_t bytes = 0;
};

struct Permission {
  enum class Access { kRead, kWrite, kReadWrite };
  KeyRange keys;
  Access access = Access::kRead;
};

class KVD_API Admin {
 public:
  using Names = std::vector<std::string>;

  explicit Admin(std::shared_ptr<embed::Connection> connection);

  // Drops the history before `revision`. Errors: kOutOfRange if it is compacted already, or in the future.
  Future<Status> Compact(int64_t revision, const CallOptions& options = {}) const;
  // Gives the disk space of compacted history back, on one member.
  Future<Status> Defragment(const CallOptions& options = {.timeout = kForever}) const;
  // Saves a backup for Member::Restore, kvutl or etcdutl. It has every write that was acknowledged before the
  // call. The file at `path` is replaced only when the new one is complete, checked and on disk. A link is
  // followed. A backup of this store with a higher revision is kept as `path`.revision-N. Errors: kInvalidArgument
  // for a pipe or a device.
  Future<Result<SnapshotInfo>> Snapshot(std::string path,
                                        const CallOptions& options = {.timeout = kForever}) const;

  Future<Result<MemberStatus>> GetStatus(const CallOptions& options = {}) const;
  // `serializable`: as ReadOptions::serializable.
  Future<Result<std::vector<MemberInfo>>> ListMembers(bool serializable = false,
                                                      const CallOptions& options = {}) const;
  // The new member then starts with Member::Join::kExisting. A learner has no vote until PromoteMember.
  Future<Result<MemberInfo>> AddMember(const Names& peer_urls, bool as_learner = false,
                                       const CallOptions& options = {}) const;
  Future<Status> PromoteMember(uint64_t id, const CallOptions& options = {}) const;
  Future<Status> UpdateMember(uint64_t id, const Names& peer_urls, const CallOptions& options = {}) const;
  Future<Status> RemoveMember(uint64_t id, const CallOptions& options = {}) const;
  // Errors: kFailedPrecondition if the leader is neither the embedded member nor one of the client's
  // endpoints.
  Future<Status> MoveLeader(uint64_t id, const CallOptions& options = {}) const;

  // With an empty password the user can log in only with a certificate.
  Future<Status> AddUser(std::string_view user, std::string_view password,
                         const CallOptions& options = {}) const;
  Future<Status> RemoveUser(std::string_view user, const CallOptions& options = {}) const;
  Future<Status> ChangePassword(std::string_view user, std::string_view password,
                                const CallOptions& options = {}) const;
  Future<Result<Names>> ListUsers(const CallOptions& options = {}) const;
  Future<Result<Names>> RolesOf(std::string_view user, const CallOptions& options = {}) const;
  Future<Status> GrantRole(std::string_view user, std::string_view role,
                           const CallOptions& options = {}) const;
  Future<Status> RevokeRole(std::string_view user, std::string_view role,
                            const CallOptions& options = {}) const;

  Future<Status> AddRole(std::string_view role, const CallOptions& options = {}) const;
  Future<Status> RemoveRole(std::string_view role, const CallOptions& options = {}) const;
  Future<Result<Names>> ListRoles(const CallOptions& options = {}) const;
  Future<Result<std::vector<Permission>>> PermissionsOf(std::string_view role,
                                                        const CallOptions& options = {}) const;
  Future<Status> GrantPermission(std::string_view role, const Permission& permission,
                                 const CallOptions& options = {}) const;
  Future<Status> RevokePermission(std::string_view role, const KeyRange& keys,
                                  const CallOptions& options = {}) const;

  // Needs the user "root" with the role "root". A client that has a user logs in by itself afterwards.
  Future<Status> EnableAuth(const CallOptions& options = {}) const;
  Future<Status> DisableAuth(const CallOptions& options = {}) const;
  Future<Result<bool>> IsAuthEnabled(const CallOptions& options = {}) const;

 private:
  std::shared_ptr<embed::Connection> connection_;
};

}  // namespace kvd
