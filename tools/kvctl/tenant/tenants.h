// What a cluster's users and roles say about its tenants. Nothing else records a tenant: it is a role NAME that may read
// and write the prefix /NAME/, the user NAME with that role, and the limit of that prefix.
//
// The role's permission is the proof that the keys are the tenant's. So `tenant add` makes it first, and `tenant remove`
// deletes it last, and each of them can be repeated after an interruption.
//
// Certificates outlive their tenant. So `tenant remove` leaves a user NAME without a role, and `tenant add` takes no such user
// without --adopt. `tenant remove` deletes the user and adds it again, which ends its password and its logins.
//
// Thread-safety: values, and functions of their arguments; those with a client block.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "authpb/auth.pb.h"
#include "command.h"

namespace kvd::ctl::tenant {

// Errors: kExitBadArgs, unless `args` is one valid name.
Exit CheckName(const std::vector<std::string>& args);
std::string PrefixOf(const std::string& name);
authpb::Permission PermissionOf(const std::string& name);

// All users and roles of a cluster.
struct Accounts {
  bool auth_enabled = false;
  std::map<std::string, std::set<std::string>> users;  // with their roles
  std::map<std::string, std::vector<authpb::Permission>> roles;
};
// Only an administrator may do this.
Exit ReadAccounts(Client& client, Accounts* accounts);

// Which parts of a tenant exist, and who else has a share in them.
struct Parts {
  bool has_role = false;
  bool has_permission = false;
  bool has_user = false;
  bool user_has_role = false;
  // Each entry of these lists is a clause for a message: "the user a also has the role b".
  std::vector<std::string> other_rights;   // of the tenant's user or role
  std::vector<std::string> other_holders;  // of the tenant's role
  std::vector<std::string> inner_writers;  // roles with a permission to write that lies within the prefix
  std::vector<std::string> other_access;   // all further roles that reach its keys, except root
};
Parts FindParts(const Accounts& accounts, const std::string& name);
// In ascending order.
std::vector<std::string> TenantNames(const Accounts& accounts);

// Without a password. A user that exists stays as it is.
Status AddUser(Client& client, const std::string& name);
Status CountKeys(Client& client, const std::string& name, int64_t* keys);

// A change of users or roles. The error `done` says that it has been made before.
template <typename Response, typename Request>
Status ChangeOnce(Client& client, const Request& request, Error done) {
  Response response;
  const Status status = client.Call(request, &response, Retry::kWrite);
  return ErrorOf(status) == done ? Status() : status;
}

}  // namespace kvd::ctl::tenant
