// user add, delete, get, list, passwd, grant-role, revoke-role.
#include <poll.h>
#include <unistd.h>

#include <sstream>

#include "base/strings.h"
#include "commands/auth_call.h"
#include "commands/unread_input.h"
#include "password_prompt.h"

namespace kvd::ctl {
namespace {

Exit ReadFirstWord(Session& session, std::string* password) {
  std::string line;
  base::ReadLine(session.in(), line);
  std::istringstream words(line);
  if (!(words >> *password)) return Fail(kExitBadArgs, "empty password");
  if (std::string more; words >> more) {
    return Fail(
        kExitBadArgs,
        "--interactive=false takes a password of one word. To keep a password that etcdctl has cut, give "
        "only its first word. For one with blanks, leave the flag out, and give the line twice");
  }
  return Success();
}

// Asks for a new password; with --interactive=false it is the first word of a line from stdin.
Exit ReadNewPassword(Session& session, bool interactive, std::string_view user, std::string* password) {
  Exit read = interactive ? AskNewPassword(session.in(), session.out(), user, password)
                          : ReadFirstWord(session, password);
  if (!read.ok()) return read;
  return CheckNewPassword(session.err(), *password);
}

// For NAME:PASSWORD with --interactive=false. Scripts add that flag without any input, so it is not refused as such. But
// with a password on stdin, the colon may be a part of the name, as in system:node.
Exit RefuseSecondPassword(Session& session) {
  if (isatty(STDIN_FILENO) == 1) return Success();
  (void)session.client();  // reads the password of --user
  // ssh and `docker exec -i` keep stdin open without ever writing.
  constexpr int kPatienceMs = 1000;
  pollfd input = {STDIN_FILENO, POLLIN, 0};
  const bool is_silent = session.in().rdbuf()->in_avail() <= 0 && poll(&input, 1, kPatienceMs) == 0;
  if (is_silent) session.err() << "Warning: the password is the text after the colon; stdin is not read\n";
  if (!HasUnreadText(session.in())) return Success();
  return Fail(kExitBadArgs,
              "there are two passwords: one after the colon, and one on stdin. For a name with a colon, use "
              "--new-user-password. For NAME:PASSWORD, leave --interactive=false out");
}

class UserAddCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("interactive", &interactive_, "ask for the password; false: read it from stdin");
    flags.String("new-user-password", &password_, "password of the new user");
    flags.Bool("no-password", &no_password_, "a user who is known by a certificate only");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "user add command requires user name as its argument");
    etcdserverpb::AuthUserAddRequest request;
    request.set_name(args[0]);
    if (no_password_) {
      request.mutable_options()->set_no_password(true);
      Exit wrong = session.output().RefuseFlags({"new-user-password"}, "with --no-password");
      if (!wrong.ok()) return wrong;
    } else if (Exit exit = SetPassword(session, &request); !exit.ok()) {
      return exit;
    }
    return ChangeAuth<etcdserverpb::AuthUserAddResponse>(session, request,
                                                         base::StrCat("User ", request.name(), " created"));
  }

 private:
  // The argument may be NAME:PASSWORD.
  Exit SetPassword(Session& session, etcdserverpb::AuthUserAddRequest* request) const {
    const std::string name = request->name();
    const size_t colon = name.find(':');
    if (!password_.empty()) {
      request->set_password(password_);
      return CheckNewPassword(session.err(), request->password());
    }
    if (colon == std::string::npos) {
      return ReadNewPassword(session, interactive_, name, request->mutable_password());
    }
    if (colon == 0) return Fail(kExitBadArgs, "empty user name is not allowed");
    if (colon + 1 == name.size()) return Fail(kExitBadArgs, "empty password");
    if (!interactive_) {
      if (Exit refused = RefuseSecondPassword(session); !refused.ok()) return refused;
    }
    request->set_name(name.substr(0, colon));
    request->set_password(name.substr(colon + 1));
    return CheckNewPassword(session.err(), request->password());
  }

  bool interactive_ = true;
  std::string password_;
  bool no_password_ = false;
};

class UserDeleteCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "user delete command requires user name as its argument");
    etcdserverpb::AuthUserDeleteRequest request;
    request.set_name(args[0]);
    return ChangeAuth<etcdserverpb::AuthUserDeleteResponse>(session, request,
                                                            base::StrCat("User ", args[0], " deleted"));
  }
};

class UserGetCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("detail", &detail_, "show the permissions of the user's roles");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "user get command requires user name as its argument");
    etcdserverpb::AuthUserGetRequest request;
    request.set_name(args[0]);
    etcdserverpb::AuthUserGetResponse response;
    const Status status = session.client().Call(request, &response, Retry::kRead);
    if (!status.ok()) return FailedCall(status);
    if (!detail_) return session.printer().UserGet(args[0], response);
    session.out() << "User: " << args[0] << "\n";
    for (const std::string& name : response.roles()) {
      session.out() << "\n";
      etcdserverpb::AuthRoleGetRequest role_request;
      role_request.set_role(name);
      etcdserverpb::AuthRoleGetResponse role;
      const Status got = session.client().Call(role_request, &role, Retry::kRead);
      if (!got.ok()) return FailedCall(got);
      if (Exit exit = session.printer().RoleGet(name, role); !exit.ok()) return exit;
    }
    return Success();
  }

 private:
  bool detail_ = false;
};

class UserListCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "user list command requires no arguments");
    etcdserverpb::AuthUserListResponse response;
    const Status status = session.client().Call(etcdserverpb::AuthUserListRequest(), &response, Retry::kRead);
    return status.ok() ? session.printer().UserList(response) : FailedCall(status);
  }
};

class UserPasswdCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("interactive", &interactive_, "ask for the password; false: read it from stdin");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "user passwd command requires user name as its argument");
    etcdserverpb::AuthUserChangePasswordRequest request;
    request.set_name(args[0]);
    if (Exit exit = ReadNewPassword(session, interactive_, args[0], request.mutable_password()); !exit.ok()) {
      return exit;
    }
    return ChangeAuth<etcdserverpb::AuthUserChangePasswordResponse>(session, request, "Password updated");
  }

 private:
  bool interactive_ = true;
};

class UserGrantRoleCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 2) {
      return Fail(kExitBadArgs, "user grant command requires user name and role name as its argument");
    }
    etcdserverpb::AuthUserGrantRoleRequest request;
    request.set_user(args[0]);
    request.set_role(args[1]);
    return ChangeAuth<etcdserverpb::AuthUserGrantRoleResponse>(
        session, request, base::StrCat("Role ", args[1], " is granted to user ", args[0]));
  }
};

class UserRevokeRoleCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 2) {
      return Fail(kExitBadArgs, "user revoke-role requires user name and role name as its argument");
    }
    etcdserverpb::AuthUserRevokeRoleRequest request;
    request.set_name(args[0]);
    request.set_role(args[1]);
    return ChangeAuth<etcdserverpb::AuthUserRevokeRoleResponse>(
        session, request, base::StrCat("Role ", args[1], " is revoked from user ", args[0]));
  }
};

}  // namespace

std::vector<CommandEntry> UserCommands() {
  return {
      {"user add", "NAME[:PASSWORD]", "add a user", [] { return std::make_unique<UserAddCommand>(); }},
      {"user delete", "NAME", "delete a user", [] { return std::make_unique<UserDeleteCommand>(); }},
      {"user get", "NAME", "show the roles of a user", [] { return std::make_unique<UserGetCommand>(); }},
      {"user grant-role", "NAME ROLE", "give a role to a user",
       [] { return std::make_unique<UserGrantRoleCommand>(); }},
      {"user list", "", "show the names of the users", [] { return std::make_unique<UserListCommand>(); }},
      {"user passwd", "NAME", "change the password of a user",
       [] { return std::make_unique<UserPasswdCommand>(); }},
      {"user revoke-role", "NAME ROLE", "take a role from a user",
       [] { return std::make_unique<UserRevokeRoleCommand>(); }},
  };
}

}  // namespace kvd::ctl
