// The token of a client's user. One call logs in, and the others wait for it.
//
// Threads: `Known` and `Expires` are thread-safe; `WithToken` is for the client's loop.
// Ownership: borrows the transport, the loop and the waits.
#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/executor.h"
#include "client/transport.h"
#include "client/waits.h"

namespace kvd::embed {

class Login {
 public:
  // The token is empty without a user, and while the cluster's authentication is off.
  using Done = std::function<void(const Result<std::string>& token)>;

  Login(std::string user, std::string password, Transport& transport, base::Executor& loop, Waits& waits);

  bool has_user() const { return !user_.empty(); }
  // For a client without a user, before its first call.
  void SetToken(std::string token) { given_token_ = std::move(token); }
  // Nothing: a login is needed.
  std::optional<std::string> Known() const;
  // `done` runs on the loop, perhaps at once. `endpoint`: that of the call, if it has one. The login goes there, because
  // without a quorum a member knows only its own tokens.
  void WithToken(const Limit& limit, const std::string& endpoint, Done done);
  // Whether a member has given this error because `token` is no longer right. The next call then logs in.
  // Such a request has had no effect.
  bool Expires(const std::string& token, const Status& error);

 private:
  void Send(const Limit& limit, const std::string& endpoint, Done done);
  void OnResponse(const Status& status, const std::string& response, const Done& done);

  const std::string user_;
  const std::string password_;
  std::string given_token_;
  Transport& transport_;
  base::Executor& loop_;
  Waits& waits_;
  mutable std::mutex mutex_;
  std::optional<std::string> token_;  // guarded by mutex_
  bool is_under_way_ = false;
  std::vector<base::Task> waiting_;
};

}  // namespace kvd::embed
