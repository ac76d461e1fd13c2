// Logs users in: checks the password, and puts the login into the log, which brings its token to all members.
//
// To check a password takes about 50 ms of a processor, on purpose. Many logins at once cost little
// nevertheless:
//   - Logins with the same name and password that arrive while one of them is under way, or within a tenth of a
//     second after it, get the same token.
//   - A correct password is not checked again until the user has another one. Only a keyed hash of it is kept,
//     in memory, and the key is new with each start.
//   - PasswordQueue bounds how many passwords wait.
//
// Thread-safety: thread-safe. Ownership: borrows the gate and the queue.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "net/grpc_call.h"
#include "server/gate/gate.h"

namespace kvd::server {

class PasswordQueue;

class Logins {
 public:
  // The token that a login gets. For the last two see gate/local_token.h.
  enum class Kind { kOrdinary, kLocal, kRecovery };

  // `random` returns 64 bits that nobody can guess.
  Logins(Gate& gate, PasswordQueue& queue, uint64_t (*random)());

  // Answers the call with an AuthenticateResponse. For Kind::kOrdinary, what the cluster had committed before the
  // call must have been applied here. Errors: kAuthNotEnabled, kAuthFailed, kUserWithoutPassword,
  // kTooManyRequests, and the errors of Gate::Propose.
  void LogIn(const std::string& user, const std::string& password, net::UnaryCall call, Kind kind);

 private:
  struct Login;
  // The last successful login of a user.
  struct Known {
    std::string digest;  // of the password
    AuthStore::Password stored;
    std::string token;  // empty: there is none to share
    base::Nanos logged_in_at{0};
  };

  bool IsFresh(const Known& known) const;
  void Check(const std::shared_ptr<Login>& login);
  // Whether no client waits for the login any more. It then ends here.
  bool IsAbandoned(const Login& login);
  void Enter(const std::shared_ptr<Login>& login);
  void EnterLocally(const std::shared_ptr<Login>& login);
  void Sign(const std::shared_ptr<Login>& login);
  void Remember(const Login& login, const std::string& token);
  void End(Login& login, const ErrorOr<std::string>& token);
  void Reply(const net::UnaryCall& call, const std::string& token) const;
  std::string NewTokenPrefix() const;

  Gate& gate_;
  PasswordQueue& queue_;
  uint64_t (*const random_)();
  const std::string key_;
  base::Mutex mutex_;
  // By the digest and the kind.
  absl::flat_hash_map<std::pair<std::string, Kind>, std::shared_ptr<Login>> under_way_
      ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<std::string, Known> known_ ABSL_GUARDED_BY(mutex_);  // by user
};

}  // namespace kvd::server
