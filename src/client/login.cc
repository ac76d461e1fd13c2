#include "client/login.h"

#include <memory>
#include <string_view>
#include <utility>

#include "common/formats/service_phase.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::embed {

Login::Login(std::string user, std::string password, Transport& transport, base::Executor& loop, Waits& waits)
    : user_(std::move(user)),
      password_(std::move(password)),
      transport_(transport),
      loop_(loop),
      waits_(waits) {}

std::optional<std::string> Login::Known() const {
  if (!has_user()) return given_token_;
  const std::lock_guard lock(mutex_);
  return token_;
}

void Login::WithToken(const Limit& limit, const std::string& endpoint, Done done) {
  if (std::optional<std::string> token = Known()) return done(*std::move(token));
  if (is_under_way_) {
    waiting_.emplace_back([this, limit, endpoint, done, wait = waits_.Begin(limit, done)] {
      if (wait->End()) WithToken(limit, endpoint, done);
    });
    return;
  }
  is_under_way_ = true;
  Send(limit, endpoint, std::move(done));
}

void Login::Send(const Limit& limit, const std::string& endpoint, Done done) {
  etcdserverpb::AuthenticateRequest request;
  request.set_name(user_);
  request.set_password(password_);
  transport_.Unary({{"/etcdserverpb.Auth/Authenticate", Method::Kind::kRepeatable},
                    std::make_shared<const std::string>(request.SerializeAsString()),
                    limit,
                    /*token=*/"",
                    endpoint,
                    kRecoveryLoginKey},
                   [=, this, first = std::move(done)](const Status& status, const std::string& response) {
                     loop_.Post([=, this] {
                       if (!endpoint.empty() && ErrorOf(status) == Error::kNotSupportedForLearner)
                         return Send(limit, "", first);
                       OnResponse(status, response, first);
                     });
                   });
}

void Login::OnResponse(const Status& status, const std::string& response, const Done& done) {
  Result<std::string> token = status;
  if (ErrorOf(status) == Error::kAuthNotEnabled) {
    token = std::string();
  } else if (etcdserverpb::AuthenticateResponse parsed; status.ok() && parsed.ParseFromString(response)) {
    token = parsed.token();
  } else if (status.ok()) {
    token = Status(Code::kInternal, "the response to a login cannot be read");
  }
  if (token.ok()) {
    const std::lock_guard lock(mutex_);
    token_ = *token;
  }
  is_under_way_ = false;
  done(token);
  // After a failure the next one tries, within its own limit.
  for (base::Task& waiter : std::exchange(waiting_, {})) waiter();
}

bool Login::Expires(const std::string& token, const Status& error) {
  if (!has_user() || error.ok()) return false;
  const Error kind = ErrorOf(error);
  // Without a token: authentication may have been enabled since the login.
  const bool expired = token.empty()
                           ? kind == Error::kUserEmpty || kind == Error::kPermissionDenied
                           : error.code() == Code::kUnauthenticated || kind == Error::kInvalidAuthToken ||
                                 kind == Error::kAuthOldRevision;
  const std::lock_guard lock(mutex_);
  if (expired && token_ == token) token_.reset();
  return expired;
}

}  // namespace kvd::embed
