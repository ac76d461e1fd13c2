// role add, delete, get, list, grant-permission, revoke-permission.
#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "commands/auth_call.h"
#include "commands/interval_words.h"

namespace kvd::ctl {
namespace {

class RoleAddCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "role add command requires role name as its argument");
    etcdserverpb::AuthRoleAddRequest request;
    request.set_name(args[0]);
    return ChangeAuth<etcdserverpb::AuthRoleAddResponse>(session, request,
                                                         base::StrCat("Role ", args[0], " created"));
  }
};

class RoleDeleteCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "role delete command requires role name as its argument");
    etcdserverpb::AuthRoleDeleteRequest request;
    request.set_role(args[0]);
    return ChangeAuth<etcdserverpb::AuthRoleDeleteResponse>(session, request,
                                                            base::StrCat("Role ", args[0], " deleted"));
  }
};

class RoleGetCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "role get command requires role name as its argument");
    etcdserverpb::AuthRoleGetRequest request;
    request.set_role(args[0]);
    etcdserverpb::AuthRoleGetResponse response;
    const Status status = session.client().Call(request, &response, Retry::kRead);
    return status.ok() ? session.printer().RoleGet(args[0], response) : FailedCall(status);
  }
};

class RoleListCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "role list command requires no arguments");
    etcdserverpb::AuthRoleListResponse response;
    const Status status = session.client().Call(etcdserverpb::AuthRoleListRequest(), &response, Retry::kRead);
    return status.ok() ? session.printer().RoleList(response) : FailedCall(status);
  }
};

class GrantPermissionCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { words_.DefineFlags(flags); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() < 3) {
      return Fail(kExitBadArgs,
                  "role grant command requires role name, permission type, and key [endkey] as its argument");
    }
    authpb::Permission::Type type;
    if (!authpb::Permission::Type_Parse(absl::AsciiStrToUpper(args[1]), &type)) {
      return Fail(kExitBadArgs, base::StrCat("invalid permission type: ", args[1]));
    }
    etcdserverpb::AuthRoleGrantPermissionRequest request;
    request.set_name(args[0]);
    authpb::Permission& permission = *request.mutable_perm();
    permission.set_permtype(type);
    if (Exit exit = words_.Read(absl::MakeConstSpan(args).subspan(2), permission.mutable_key(),
                                permission.mutable_range_end());
        !exit.ok()) {
      return exit;
    }
    return ChangeAuth<etcdserverpb::AuthRoleGrantPermissionResponse>(
        session, request, base::StrCat("Role ", args[0], " updated"));
  }

 private:
  IntervalWords words_;
};

class RevokePermissionCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { words_.DefineFlags(flags); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() < 2) {
      return Fail(kExitBadArgs,
                  "role revoke-permission command requires role name and key [endkey] as its argument");
    }
    etcdserverpb::AuthRoleRevokePermissionRequest request;
    request.set_role(args[0]);
    if (Exit exit = words_.Read(absl::MakeConstSpan(args).subspan(1), request.mutable_key(),
                                request.mutable_range_end());
        !exit.ok()) {
      return exit;
    }
    const std::string keys = request.range_end().empty()
                                 ? base::StrCat("key ", args[1])
                                 : base::StrCat("range ", IntervalText(args[1], request.range_end()));
    return ChangeAuth<etcdserverpb::AuthRoleRevokePermissionResponse>(
        session, request, base::StrCat("Permission of ", keys, " is revoked from role ", args[0]));
  }

 private:
  IntervalWords words_;
};

}  // namespace

std::vector<CommandEntry> RoleCommands() {
  return {
      {"role add", "NAME", "add a role", [] { return std::make_unique<RoleAddCommand>(); }},
      {"role delete", "NAME", "delete a role", [] { return std::make_unique<RoleDeleteCommand>(); }},
      {"role get", "NAME", "show the permissions of a role",
       [] { return std::make_unique<RoleGetCommand>(); }},
      {"role grant-permission", "NAME read|write|readwrite KEY [END]", "allow a role to read or write keys",
       [] { return std::make_unique<GrantPermissionCommand>(); }},
      {"role list", "", "show the names of the roles", [] { return std::make_unique<RoleListCommand>(); }},
      {"role revoke-permission", "NAME KEY [END]", "take a permission from a role",
       [] { return std::make_unique<RevokePermissionCommand>(); }},
  };
}

}  // namespace kvd::ctl
