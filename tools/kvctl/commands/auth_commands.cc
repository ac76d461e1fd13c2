// auth enable, disable, status, can.
#include "base/strings.h"
#include "commands/access.h"
#include "commands/auth_call.h"
#include "commands/interval_words.h"
#include "password_prompt.h"

namespace kvd::ctl {
namespace {

using authpb::Permission;

constexpr char kRoot[] = "root";  // the user and the role that administer

// Gives the role "root" to the user "root", without which authentication cannot be enabled.
Status GrantRoot(Client& client) {
  etcdserverpb::AuthRoleAddRequest add;
  add.set_name(kRoot);
  etcdserverpb::AuthRoleAddResponse added;
  Status status = client.Call(add, &added, Retry::kWrite);
  if (!status.ok() && ErrorOf(status) != Error::kRoleAlreadyExists) return status;
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user(kRoot);
  grant.set_role(kRoot);
  etcdserverpb::AuthUserGrantRoleResponse granted;
  return client.Call(grant, &granted, Retry::kWrite);
}

// Afterwards the user "root" exists with this password. Several clients may do this at the same time.
Status PutRoot(Client& client, const std::string& password) {
  etcdserverpb::AuthUserAddRequest add;
  add.set_name(kRoot);
  add.set_password(password);
  etcdserverpb::AuthUserAddResponse added;
  Status status = client.Call(add, &added, Retry::kWrite);
  if (ErrorOf(status) != Error::kUserAlreadyExists) return status;
  etcdserverpb::AuthUserChangePasswordRequest change;
  change.set_name(kRoot);
  change.set_password(password);
  etcdserverpb::AuthUserChangePasswordResponse changed;
  return client.Call(change, &changed, Retry::kWrite);
}

// For --create-root. Changes nothing if authentication is on already.
Exit PrepareRoot(Session& session, bool* enabled) {
  const auto [user, password] = session.options().Login();
  if (user != kRoot || password.empty()) {
    return Fail(kExitBadArgs, "--create-root needs --user=root and a password");
  }
  etcdserverpb::AuthStatusResponse response;
  Status status = session.client().Call(etcdserverpb::AuthStatusRequest(), &response, Retry::kRead);
  // Only a cluster with authentication checks a password.
  if (ErrorOf(status) == Error::kAuthFailed) {
    session.err() << "Warning: authentication is on already, and root has another password.\n";
    if (password.ends_with('\n'))
      session.err() << "The given one has a line end, which counts as a part of it.\n";
    *enabled = true;
    return Success();
  }
  *enabled = response.enabled();
  if (status.ok() && !*enabled) {
    if (Exit valid = CheckNewPassword(session.err(), password); !valid.ok()) return valid;
    status = PutRoot(session.client(), password);
  }
  return status.ok() ? Success() : FailedCall(status);
}

class AuthEnableCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool(
        "create-root", &create_root_,
        "if authentication is off, first create the user root with the password of --user=root, or give it "
        "that password");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "auth enable command does not accept any arguments");
    bool enabled = false;
    if (create_root_) {
      if (Exit prepared = PrepareRoot(session, &enabled); !prepared.ok()) return prepared;
    }
    Status status = enabled ? Status() : Enable(session.client());
    if (ErrorOf(status) == Error::kRootRoleNotExist) {
      status = GrantRoot(session.client());
      if (status.ok()) status = Enable(session.client());
    }
    if (!status.ok()) return FailedCall(status);
    session.out() << "Authentication Enabled\n";
    return Success();
  }

 private:
  static Status Enable(Client& client) {
    etcdserverpb::AuthEnableResponse response;
    return client.Call(etcdserverpb::AuthEnableRequest(), &response, Retry::kWrite);
  }

  bool create_root_ = false;
};

class AuthDisableCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "auth disable command does not accept any arguments");
    etcdserverpb::AuthDisableResponse response;
    const Status status = session.client().Call(etcdserverpb::AuthDisableRequest(), &response, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    session.out() << "Authentication Disabled\n";
    return Success();
  }
};

class AuthStatusCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "auth status command does not accept any arguments");
    etcdserverpb::AuthStatusResponse response;
    const Status status = session.client().Call(etcdserverpb::AuthStatusRequest(), &response, Retry::kRead);
    return status.ok() ? session.printer().AuthStatus(response) : FailedCall(status);
  }
};

// Decides from the roles of the user, and does not send the request in question.
class AuthCanCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { words_.DefineFlags(flags); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 3 && args.size() != 4) {
      return Fail(kExitBadArgs, "auth can command needs a user name, get, put or delete, and a key [endkey]");
    }
    AccessAnswer answer;
    answer.user = args[0];
    if (args[1] == "put" || args[1] == "delete") {
      answer.needed = Permission::WRITE;
    } else if (args[1] != "get") {
      return Fail(kExitBadArgs,
                  base::StrCat("unknown operation ", args[1], ", expecting get, put or delete"));
    }
    std::string key, range_end;
    if (Exit exit = words_.Read(absl::MakeConstSpan(args).subspan(2), &key, &range_end); !exit.ok())
      return exit;
    if (args[1] == "put" && !range_end.empty()) return Fail(kExitBadArgs, "a put has a single key");
    std::vector<AccessAnswer::Grant> grants;
    if (Status status = ListGrants(session.client(), args[0], &grants); !status.ok()) {
      return FailedCall(status);
    }
    FindGrants(grants, key, range_end, &answer);
    if (Exit exit = session.printer().Access(answer); !exit.ok()) return exit;
    return answer.allowed() ? Success() : Fail(kExitNotAllowed, "");
  }

 private:
  static Permission EveryKey() {
    Permission permission;
    permission.set_permtype(Permission::READWRITE);
    permission.set_range_end(std::string(1, '\0'));
    return permission;
  }

  static Status ListGrants(Client& client, const std::string& name,
                           std::vector<AccessAnswer::Grant>* grants) {
    etcdserverpb::AuthUserGetRequest user_request;
    user_request.set_name(name);
    etcdserverpb::AuthUserGetResponse user;
    Status status = client.Call(user_request, &user, Retry::kRead);
    for (const std::string& role_name : user.roles()) {
      if (!status.ok()) break;
      if (role_name == kRoot) {  // has every permission, also those that it does not list
        grants->push_back({role_name, EveryKey()});
        continue;
      }
      etcdserverpb::AuthRoleGetRequest role_request;
      role_request.set_role(role_name);
      etcdserverpb::AuthRoleGetResponse role;
      status = client.Call(role_request, &role, Retry::kRead);
      for (const Permission& permission : role.perm()) grants->push_back({role_name, permission});
    }
    return status;
  }

  IntervalWords words_;
};

}  // namespace

std::vector<CommandEntry> AuthCommands() {
  return {
      {"auth can", "USER get|put|delete KEY [END]",
       "say whether a user may read or write keys, and which role decides",
       [] { return std::make_unique<AuthCanCommand>(); }},
      {"auth disable", "", "turn authentication off: every client may do everything",
       [] { return std::make_unique<AuthDisableCommand>(); }},
      {"auth enable", "", "turn authentication on: each request needs a user",
       [] { return std::make_unique<AuthEnableCommand>(); }},
      {"auth status", "", "show whether authentication is enabled",
       [] { return std::make_unique<AuthStatusCommand>(); }},
  };
}

}  // namespace kvd::ctl
