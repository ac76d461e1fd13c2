#include "server/node/unapplied_auth.h"

#include "server/disk/log_membership.h"
#include "server/replica/replica.h"
#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

// While authentication is off, users and roles decide nothing.
bool ChangesPermissions(RequestField field, bool auth_enabled) {
  switch (field) {
    case RequestField::kAuthEnable:
      return true;
    case RequestField::kAuthDisable:
    case RequestField::kAuthUserAdd:
    case RequestField::kAuthUserDelete:
    case RequestField::kAuthUserChangePassword:
    case RequestField::kAuthUserGrantRole:
    case RequestField::kAuthUserRevokeRole:
    case RequestField::kAuthRoleAdd:
    case RequestField::kAuthRoleDelete:
    case RequestField::kAuthRoleGrantPermission:
    case RequestField::kAuthRoleRevokePermission:
      return auth_enabled;
    default:
      return false;
  }
}

}  // namespace

bool HasUnappliedAuthChange(const Replica& replica, const AuthStore& auth, const raft::MemoryLog& log) {
  const raft::Index applied(replica.applier().applied_index());
  if (applied + 1 < log.FirstIndex()) return true;  // some entries are only on disk
  const bool auth_enabled = auth.enabled();
  for (const raft::Entry& entry : EntriesBetween(log, applied, log.LastIndex())) {
    LogRequest request;
    if (entry.type == raft::EntryType::kNormal && DecodeLogEntry(entry.data.view(), &request) &&
        ChangesPermissions(request.field, auth_enabled)) {
      return true;
    }
  }
  return false;
}

}  // namespace kvd::server
