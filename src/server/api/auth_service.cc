#include "server/api/auth_service.h"

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/api/call_helpers.h"
#include "server/auth/password.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

constexpr size_t kShortLoginBytes = 1024;

// Whether the request needs no new hash. etcd takes an empty new password for a hash that the client has made.
// A user that is added with an empty password gets an empty hash, which no login matches.
bool NeedsNoHash(pb::AuthUserAddRequest& request) {
  request.clear_hashedpassword();
  return request.options().no_password() || request.password().empty();
}
bool NeedsNoHash(const pb::AuthUserChangePasswordRequest& request) {
  return request.password().empty();
}

// The name of the user or role that the request adds; null if it adds none.
const std::string* AddedName(const pb::AuthUserAddRequest& request) {
  return &request.name();
}
const std::string* AddedName(const pb::AuthRoleAddRequest& request) {
  return &request.name();
}
template <typename Request>
const std::string* AddedName(const Request&) {
  return nullptr;
}

// If the request adds a name that is too long to be stored, fails the call and returns false.
template <typename Request>
bool CheckAddedName(const net::UnaryCall& call, const Request& request) {
  const std::string* name = AddedName(request);
  if (name == nullptr || name->size() <= kMaxNameBytes) return true;
  call.Fail(net::StatusCode::kInvalidArgument,
            base::StrCat("etcdserver: a name of ", name->size(), " bytes is too long; the limit is ",
                         kMaxNameBytes));
  return false;
}

// Runs `then` with the caller, or fails the call. A member that is behind may accept a token that has ended, and a
// log entry names only the user. Such a token must not set a new password, so the member catches up first.
void WithCurrentCaller(Gate& gate, const net::UnaryCall& call, std::function<void(const Caller&)> then) {
  if (!gate.auth().enabled()) return then({});
  gate.LinearizableRead([&gate, call, then = std::move(then)](Error error) {
    if (error != Error::kOk) return Fail(call, error);
    call.executor().Post([&gate, call, then] { then(gate.CallerOf(call.context())); });
  });
}

}  // namespace

template <typename Request>
void AuthService::AddMethod(Handlers& handlers, std::string_view name, RequestField field) {
  handlers.AddUnary(base::StrCat("/etcdserverpb.Auth/", name), As<Request>,
                    [this, field](const net::UnaryCall& call, const Request& request) {
                      if (!CheckAddedName(call, request)) return;
                      WithCurrentCaller(gate_, call, [this, field, call](const Caller& caller) {
                        ProposeAndReply(gate_, call, caller, RequestView::FromClient(field, call.request()));
                      });
                    });
}

template <typename Request>
void AuthService::AddPasswordMethod(Handlers& handlers, std::string_view name, RequestField field) {
  handlers.AddUnary(
      base::StrCat("/etcdserverpb.Auth/", name), As<Request>,
      [this, field](const net::UnaryCall& call, Request&& given) {
        auto request = std::make_shared<Request>(std::move(given));
        if (!CheckAddedName(call, *request)) return;
        const auto propose = [this, field, call, request](const Caller& caller) {
          request->clear_password();
          ProposeAndReply(gate_, call, caller, RequestView::FromClient(field, request->SerializeAsString()));
        };
        if (NeedsNoHash(*request)) return WithCurrentCaller(gate_, call, propose);
        const auto hash_and_propose = [this, call, request, propose] {
          if (call.cancelled()) return;
          absl::StatusOr<std::string> hash = HashPassword(request->password(), bcrypt_cost_, NewSalt());
          if (!hash.ok())
            return call.Fail(net::StatusCode::kUnknown, std::string(base::FromAbsl(hash.status().message())));
          request->set_hashedpassword(absl::Base64Escape(*hash));
          WithCurrentCaller(gate_, call, propose);  // the wait in the queue can be long
        };
        WithCurrentCaller(gate_, call, [this, call, hash_and_propose](const Caller& caller) {
          if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return Fail(call, refused);
          if (!queue_.TryPost(call.context().peer(), hash_and_propose)) Fail(call, Error::kTooManyRequests);
        });
      });
}

// Anybody may ask, so this is a read. etcd puts it into the log.
void AuthService::Status(const net::UnaryCall& call, const pb::AuthStatusRequest&, const Caller& caller) {
  if (caller.refused != Error::kOk) return Fail(call, caller.refused);
  gate_.LinearizableRead([this, call](Error error) {
    if (error != Error::kOk) return Fail(call, error);
    call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), gate_.auth().StatusResponse()));
  });
}

std::string AuthService::NewSalt() const {
  std::string salt;
  while (salt.size() < kSaltBytes) base::AppendBigEndian64(salt, random_());
  return salt;
}

// Waits for a linearizable read, which owns it. A login for a recovery also waits for the loss of the leader.
struct AuthService::WaitingLogin {
  WaitingLogin(net::UnaryCall of, pb::AuthenticateRequest with)
      : call(std::move(of)), request(std::move(with)) {}

  const net::UnaryCall call;
  const pb::AuthenticateRequest request;
  std::atomic<bool> is_taken{false};  // by the first of the two
};

void AuthService::LogInIfLeaderIsLost(const std::weak_ptr<WaitingLogin>& waiting) {
  constexpr std::chrono::milliseconds kPoll{100};
  const std::shared_ptr<WaitingLogin> login = waiting.lock();
  if (login == nullptr) return;
  if (!gate_.LacksLeader()) {
    gate_.timers().PostAfter(kPoll, [this, waiting] { LogInIfLeaderIsLost(waiting); });
    return;
  }
  if (login->is_taken.exchange(true)) return;
  gate_.FindUnappliedAuthChange([this, login](bool found) {
    if (found) {
      KVD_LOG(kWarn,
              "a login without a quorum is refused: the log has a change of users or roles that is not "
              "applied. Start the other members, or use a client certificate. If a majority is lost for "
              "good, use --force-new-cluster on the survivor with the newest log in `kvutl check`");
      return Fail(login->call, Error::kNoLeader);
    }
    login->call.executor().Post([this, login] {
      logins_.LogIn(login->request.name(), login->request.password(), login->call, Logins::Kind::kRecovery);
    });
  });
}

// The caller may have a token that is no longer valid: it logs in to get another one.
void AuthService::Authenticate(const net::UnaryCall& call, pb::AuthenticateRequest request) {
  if (gate_.phase() != Gate::Phase::kServing)
    return logins_.LogIn(request.name(), request.password(), call, Logins::Kind::kLocal);
  const auto login = std::make_shared<WaitingLogin>(call, std::move(request));
  if (call.context().metadata(kRecoveryLoginKey)) LogInIfLeaderIsLost(login);
  if (login->is_taken) return;
  gate_.LinearizableRead([this, call, login](Error error) {
    if (login->is_taken.exchange(true)) return;
    if (error != Error::kOk) return Fail(call, error);
    auto log_in = [this, login] {
      logins_.LogIn(login->request.name(), login->request.password(), login->call, Logins::Kind::kOrdinary);
    };
    // This is the consensus or the apply thread. A name or a password of a megabyte takes it too long.
    if (call.request().size() <= kShortLoginBytes) return log_in();
    call.executor().Post(std::move(log_in));
  });
}

void AuthService::Register(Handlers& handlers) {
  handlers.AddUnary("/etcdserverpb.Auth/Authenticate", As<pb::AuthenticateRequest>,
                    std::bind_front(&AuthService::Authenticate, this));
  AddMethod<pb::AuthEnableRequest>(handlers, "AuthEnable", RequestField::kAuthEnable);
  AddMethod<pb::AuthDisableRequest>(handlers, "AuthDisable", RequestField::kAuthDisable);
  handlers.AddUnary("/etcdserverpb.Auth/AuthStatus", As<pb::AuthStatusRequest>,
                    std::bind_front(&AuthService::Status, this));
  AddPasswordMethod<pb::AuthUserAddRequest>(handlers, "UserAdd", RequestField::kAuthUserAdd);
  AddMethod<pb::AuthUserGetRequest>(handlers, "UserGet", RequestField::kAuthUserGet);
  AddMethod<pb::AuthUserListRequest>(handlers, "UserList", RequestField::kAuthUserList);
  AddMethod<pb::AuthUserDeleteRequest>(handlers, "UserDelete", RequestField::kAuthUserDelete);
  AddPasswordMethod<pb::AuthUserChangePasswordRequest>(handlers, "UserChangePassword",
                                                       RequestField::kAuthUserChangePassword);
  AddMethod<pb::AuthUserGrantRoleRequest>(handlers, "UserGrantRole", RequestField::kAuthUserGrantRole);
  AddMethod<pb::AuthUserRevokeRoleRequest>(handlers, "UserRevokeRole", RequestField::kAuthUserRevokeRole);
  AddMethod<pb::AuthRoleAddRequest>(handlers, "RoleAdd", RequestField::kAuthRoleAdd);
  AddMethod<pb::AuthRoleGetRequest>(handlers, "RoleGet", RequestField::kAuthRoleGet);
  AddMethod<pb::AuthRoleListRequest>(handlers, "RoleList", RequestField::kAuthRoleList);
  AddMethod<pb::AuthRoleDeleteRequest>(handlers, "RoleDelete", RequestField::kAuthRoleDelete);
  AddMethod<pb::AuthRoleGrantPermissionRequest>(handlers, "RoleGrantPermission",
                                                RequestField::kAuthRoleGrantPermission);
  AddMethod<pb::AuthRoleRevokePermissionRequest>(handlers, "RoleRevokePermission",
                                                 RequestField::kAuthRoleRevokePermission);
}

}  // namespace kvd::server
