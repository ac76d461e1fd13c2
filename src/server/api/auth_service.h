// etcdserverpb.Auth: users, roles and logins. All of them go through the log, passwords only as hashes.
//
// Threads: see server/api/services.h. Ownership: borrows the gate and the executor.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/executor.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/api/logins.h"
#include "server/api/password_queue.h"
#include "server/gate/gate.h"

namespace kvd::server {

class AuthService {
 public:
  // `passwords` hashes passwords, which takes long.
  AuthService(Gate& gate, const base::ExecutorPool& passwords, int bcrypt_cost, uint64_t (*random)())
      : gate_(gate),
        queue_(passwords),
        bcrypt_cost_(bcrypt_cost),
        random_(random),
        logins_(gate, queue_, random) {}

  void Register(Handlers& handlers);

 private:
  void Authenticate(const net::UnaryCall& call, etcdserverpb::AuthenticateRequest request);
  void Status(const net::UnaryCall& call, const etcdserverpb::AuthStatusRequest&, const Caller& caller);
  struct WaitingLogin;
  void LogInIfLeaderIsLost(const std::weak_ptr<WaitingLogin>& waiting);
  // A method whose request goes into the log as it is.
  template <typename Request>
  void AddMethod(Handlers& handlers, std::string_view name, RequestField field);
  // A method whose request has a password. The log gets the hash instead.
  template <typename Request>
  void AddPasswordMethod(Handlers& handlers, std::string_view name, RequestField field);
  std::string NewSalt() const;

  Gate& gate_;
  PasswordQueue queue_;
  const int bcrypt_cost_;
  uint64_t (*const random_)();
  Logins logins_;
};

}  // namespace kvd::server
