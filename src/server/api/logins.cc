#include "server/api/logins.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/api/call_helpers.h"
#include "server/api/password_queue.h"
#include "server/auth/password.h"

namespace kvd::server {
namespace {

// How long a token is given to further logins. They may use it on other members: on one that has not seen it
// used, so it must be far from its end there, and on one that has restarted, which no longer knows tokens from
// before. A restart takes longer than this.
constexpr base::Nanos kSharedFor = std::chrono::milliseconds(100);
// How much of a wrong user name the log shows. Anybody can send a name of a megabyte, and lines of the log
// wait in memory until they are written.
constexpr size_t kLoggedNameBytes = 128;

std::string NewDigestKey(uint64_t (*random)()) {
  std::string key;
  for (int i = 0; i < 4; ++i) base::AppendBigEndian64(key, random());
  return key;
}

}  // namespace

struct Logins::Login {
  std::string user;
  std::string password;
  std::string digest;
  Kind kind;
  std::string peer;                        // the client that has asked first
  AuthStore::Password stored = {};         // what the password was checked against
  std::vector<net::UnaryCall> calls = {};  // guarded by Logins::mutex_
};

Logins::Logins(Gate& gate, PasswordQueue& queue, uint64_t (*random)())
    : gate_(gate), queue_(queue), random_(random), key_(NewDigestKey(random)) {}

void Logins::LogIn(const std::string& user, const std::string& password, net::UnaryCall call, Kind kind) {
  std::string digest = PasswordDigest(key_, user, password);
  std::shared_ptr<Login> login;
  std::string token;
  {
    base::MutexLock lock(mutex_);
    const auto known = known_.find(user);
    if (known != known_.end() && known->second.digest == digest && IsFresh(known->second)) {
      token = known->second.token;
    } else if (const auto same = under_way_.find(std::pair(digest, kind)); same != under_way_.end()) {
      same->second->calls.push_back(std::move(call));
      return;
    } else {
      login = std::make_shared<Login>(Login{.user = user,
                                            .password = password.substr(0, kMaxPasswordBytes),
                                            .digest = digest,
                                            .kind = kind,
                                            .peer = std::string(call.context().peer())});
      login->calls.push_back(std::move(call));
      under_way_.emplace(std::pair(std::move(digest), kind), login);
    }
  }
  // NOLINTNEXTLINE(bugprone-use-after-move): `call` was moved only where `login` was set
  if (login == nullptr) return Reply(call, token);
  Check(login);
}

bool Logins::IsFresh(const Known& known) const {
  const base::Nanos shared_for = std::min(kSharedFor, gate_.auth().tokens().time_to_live() / 10);
  return !known.token.empty() && known.stored.revision == gate_.auth().revision() &&
         queue_.clock().Monotonic() - known.logged_in_at < shared_for;
}

void Logins::Check(const std::shared_ptr<Login>& login) {
  ErrorOr<AuthStore::Password> stored = gate_.auth().PasswordOf(login->user);
  if (!stored.ok()) return End(*login, stored.error());
  login->stored = *std::move(stored);
  bool is_known = false;
  {
    base::MutexLock lock(mutex_);
    const auto known = known_.find(login->user);
    is_known = known != known_.end() && known->second.digest == login->digest &&
               known->second.stored.hash == login->stored.hash;
  }
  if (is_known) return Enter(login);
  const bool queued = queue_.TryPost(login->peer, [this, login] {
    if (IsAbandoned(*login)) return;
    if (!PasswordMatches(login->password, login->stored.hash)) return End(*login, Error::kAuthFailed);
    Remember(*login, "");
    Enter(login);
  });
  if (!queued) End(*login, Error::kTooManyRequests);
}

bool Logins::IsAbandoned(const Login& login) {
  base::MutexLock lock(mutex_);
  const bool abandoned = std::all_of(login.calls.begin(), login.calls.end(),
                                     [](const net::UnaryCall& call) { return call.cancelled(); });
  if (abandoned) under_way_.erase(std::pair(login.digest, login.kind));
  return abandoned;
}

// JSON Web Tokens need no entry in the log, because every member can verify them.
void Logins::Sign(const std::shared_ptr<Login>& login) {
  const bool queued = queue_.TryPost(login->peer, [this, login] {
    // A member without the private key takes no password, also not for a local token.
    const ErrorOr<std::string> token =
        gate_.jwt()->New(login->user, login->stored.revision, PasswordId(login->stored.hash));
    token.ok() && login->kind != Kind::kOrdinary ? EnterLocally(login) : End(*login, token);
  });
  if (!queued) End(*login, Error::kTooManyRequests);
}

void Logins::Enter(const std::shared_ptr<Login>& login) {
  if (gate_.jwt() != nullptr) return Sign(login);
  if (login->kind != Kind::kOrdinary || gate_.phase() != Gate::Phase::kServing) return EnterLocally(login);
  etcdserverpb::InternalAuthenticateRequest request;
  request.set_name(login->user);
  request.set_simple_token(NewTokenPrefix());
  gate_.Propose({}, RequestField::kAuthenticate, request.SerializeAsString(),
                [this, login](ApplyOutcome&& outcome) {
                  if (outcome.error != Error::kOk) return End(*login, outcome.error);
                  // The user may have another password by now.
                  if (gate_.auth().revision() != login->stored.revision) return Check(login);
                  etcdserverpb::AuthenticateResponse response;
                  if (!response.ParseFromString(outcome.body)) return End(*login, Error::kInternal);
                  if (response.token().empty()) return End(*login, Error::kAuthFailed);
                  Remember(*login, response.token());
                  End(*login, response.token());
                });
}

// Without a quorum there is no entry, so only this member knows the token.
void Logins::EnterLocally(const std::shared_ptr<Login>& login) {
  const std::string token =
      gate_.NewLocalToken(login->user, NewTokenPrefix(), login->kind == Kind::kRecovery);
  // A change of the password that was applied before this token was added has not removed it.
  if (gate_.auth().revision() != login->stored.revision) return Check(login);
  End(*login, token);
}

void Logins::Remember(const Login& login, const std::string& token) {
  const base::Nanos now = queue_.clock().Monotonic();
  base::MutexLock lock(mutex_);
  known_[login.user] = {.digest = login.digest, .stored = login.stored, .token = token, .logged_in_at = now};
}

void Logins::End(Login& login, const ErrorOr<std::string>& token) {
  std::vector<net::UnaryCall> calls;
  {
    base::MutexLock lock(mutex_);
    calls.swap(login.calls);
    under_way_.erase(std::pair(login.digest, login.kind));
  }
  if (!token.ok() && token.error() == Error::kAuthFailed) {
    KVD_LOG(kWarn, "invalid authentication was requested",
            {"user", std::string_view(login.user).substr(0, kLoggedNameBytes)});
  }
  for (const net::UnaryCall& call : calls) {
    if (token.ok()) {
      Reply(call, *token);
    } else {
      Fail(call, token.error());
    }
  }
}

void Logins::Reply(const net::UnaryCall& call, const std::string& token) const {
  etcdserverpb::AuthenticateResponse response;
  response.set_token(token);
  call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), response.SerializeAsString()));
}

std::string Logins::NewTokenPrefix() const {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  std::string prefix;
  for (int half = 0; half < 2; ++half) {
    uint64_t bits = random_();
    for (int i = 0; i < 8; ++i, bits /= kLetters.size()) prefix += kLetters[bits % kLetters.size()];
  }
  return prefix;
}

}  // namespace kvd::server
