#include "client.h"

#include <algorithm>
#include <future>
#include <utility>

#include "base/strings.h"
#include "connection_options.h"
#include "etcdserverpb/rpc.grpc.pb.h"
#include "members/member_history.h"
#include "net/status_code.h"
#include "server/errors/error.h"
#include "server/requests/service_phase.h"
#include "srv_lookup.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kRetryPause = absl::Milliseconds(25);
// After this time the next endpoint is tried. The attempt at the slow one goes on.
constexpr absl::Duration kNextEndpoint = absl::Milliseconds(500);
constexpr std::string_view kBadToken = "etcdserver: invalid auth token";
constexpr std::string_view kOldAuthRevision = "etcdserver: revision of auth store is old";
constexpr std::string_view kNoUser = "etcdserver: user name is empty";
constexpr std::string_view kNotEnabled = "etcdserver: authentication is not enabled";
constexpr std::string_view kDeadlineExceeded = "context deadline exceeded";
constexpr char kTokenKey[] = "token";  // in a call's metadata

// A password in an endpoint has no effect, and messages show endpoints.
void HidePassword(std::string& endpoint) {
  if (endpoint.starts_with("unix")) return;
  const size_t scheme = endpoint.find("://");
  const size_t start = scheme == std::string::npos ? 0 : scheme + 3;
  const size_t colon = endpoint.find(':', start);
  const size_t at = endpoint.rfind('@', endpoint.find_first_of("/?#", start));
  if (at != std::string::npos && colon < at) endpoint.replace(colon + 1, at - colon - 1, "xxxxx");
}

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> Client::Create(const GlobalOptions& options) {
  std::vector<std::string> endpoints = channel::SplitEndpoints(options.endpoints);
  for (std::string& endpoint : endpoints) HidePassword(endpoint);
  if (!options.discovery_srv.empty()) {
    absl::StatusOr<std::vector<std::string>> found =
        LookUpEndpoints({options.discovery_srv, options.discovery_srv_name, options.discovery_dns_servers},
                        options.insecure_discovery);
    if (!found.ok()) return found.status();
    if (!found->empty()) endpoints = *found;
  }
  if (endpoints.empty()) return absl::InvalidArgumentError("no available endpoints");
  absl::StatusOr<channel::Options> connection = ConnectionOptions(options);
  if (!connection.ok()) return connection.status();
  std::unique_ptr<Client> client(new Client(options, std::move(endpoints), *std::move(connection)));
  // One usable endpoint is enough.
  for (const std::string& endpoint : client->endpoints_) {
    if (client->LinkTo(endpoint).ok()) return client;
  }
  return client->LinkTo(client->endpoints_.front()).status();
}

const Client::Link& Client::LinkTo(const std::string& endpoint) {
  base::MutexLock lock(mutex_);
  auto link = links_.find(endpoint);
  if (link == links_.end())
    link = links_.emplace(endpoint, channel::Connector::Create(endpoint, connection_)).first;
  return link->second;
}

std::shared_ptr<grpc::Channel> Client::TryEndpoint(const std::string& endpoint, absl::Time deadline) {
  const Link& link = LinkTo(endpoint);
  return link.ok() ? (*link)->Connect(deadline) : nullptr;
}

std::string Client::WhyUnreachable(const std::string& endpoint) {
  const Link& link = LinkTo(endpoint);
  return link.ok() ? WithAdvice((*link)->WhyNot(), options_) : std::string(link.status().message());
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Client::ReachOnce(const std::string& endpoint,
                                                                 absl::Time deadline) {
  if (std::shared_ptr<grpc::Channel> channel = TryEndpoint(endpoint, deadline)) return channel;
  return absl::UnavailableError(WhyUnreachable(endpoint));
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Client::Reach(const std::string& endpoint,
                                                             absl::Time deadline) {
  while (LinkTo(endpoint).ok()) {
    if (std::shared_ptr<grpc::Channel> channel = TryEndpoint(endpoint, deadline)) return channel;
    if (absl::Now() >= deadline) break;
    absl::SleepFor(kRetryPause);
  }
  return absl::DeadlineExceededError(base::StrCat(kDeadlineExceeded, " (", WhyUnreachable(endpoint), ")"));
}

void Client::Skip() {
  current_ = (current_ + 1) % endpoints_.size();
}

std::shared_ptr<grpc::Channel> Client::TryEndpoints(absl::Time deadline) {
  const absl::Duration share = (deadline - absl::Now()) / static_cast<int64_t>(endpoints_.size());
  const absl::Duration turn = std::min({kNextEndpoint, options_.dial_timeout, share});
  while (true) {
    for (size_t i = 0; i < endpoints_.size(); ++i) {
      const absl::Time limit = std::min(deadline, absl::Now() + std::max(turn, kRetryPause));
      if (std::shared_ptr<grpc::Channel> channel = TryEndpoint(endpoints_[current_], limit)) return channel;
      Skip();
    }
    if (absl::Now() >= deadline) return nullptr;
    absl::SleepFor(kRetryPause);
  }
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Client::Connect(absl::Time deadline) {
  if (std::shared_ptr<grpc::Channel> channel = TryEndpoints(deadline)) return channel;
  std::vector<std::future<std::string>> reasons;
  reasons.reserve(endpoints_.size());
  for (const std::string& endpoint : endpoints_) {
    reasons.push_back(std::async(std::launch::async, [this, &endpoint] { return WhyUnreachable(endpoint); }));
  }
  std::string error = base::StrCat(kDeadlineExceeded, " (");
  for (size_t i = 0; i < endpoints_.size(); ++i) {
    base::StrAppend(&error, endpoints_[i], ": ", reasons[i].get(), i + 1 < endpoints_.size() ? "; " : ")");
  }
  if (NeedsLogin()) login_error_ = error;
  return absl::DeadlineExceededError(error);
}

bool SaysNoLeader(const grpc::Status& status) {
  return status.error_message() == "etcdserver: no leader" ||
         status.error_message() == server::ErrorText(server::Error::kOutOfService);
}

grpc::Status Client::Repeat(Retry retry, absl::Time deadline, Attempt attempt) {
  size_t without_leader = 0;
  grpc::Status previous;
  while (true) {
    const absl::StatusOr<std::shared_ptr<grpc::Channel>> channel = Connect(deadline);
    if (!channel.ok()) return ToGrpc(channel.status());
    // A login within the attempt may move on too, so Skip could pass over the endpoint that works.
    const size_t next = (current_ + 1) % endpoints_.size();
    grpc::Status status = attempt(*channel);
    // The last attempt of a read may have had too little time to get the same error.
    const bool late = status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED;
    if (retry == Retry::kRead && late && previous.error_message().starts_with("etcdserver: "))
      return previous;
    previous = status;
    // A member says this only of a request that has had no effect, so a write can go to the next endpoint.
    if (retry != Retry::kRead && SaysNoLeader(status) && ++without_leader < endpoints_.size()) {
      current_ = next;
      continue;
    }
    if (status.error_code() != grpc::StatusCode::UNAVAILABLE || retry != Retry::kRead ||
        absl::Now() + kRetryPause >= deadline) {
      return status;
    }
    current_ = next;
    absl::SleepFor(kRetryPause);
  }
}

bool Client::NeedsLogin() const {
  const auto [user, password] = options_.Login();
  return !token_.has_value() && options_.auth_jwt_token.empty() && !user.empty() && !password.empty();
}

grpc::Status Client::LogIn() {
  if (!NeedsLogin()) return grpc::Status::OK;
  const auto [user, password] = options_.Login();
  etcdserverpb::AuthenticateRequest request;
  request.set_name(user);
  request.set_password(password);
  etcdserverpb::AuthenticateResponse response;
  // Users of etcdctl raise --dial-timeout for a slow login.
  const bool raised =
      options_.dial_timeout > std::max(options_.command_timeout, GlobalOptions().dial_timeout);
  const absl::Time deadline = absl::Now() + (raised ? options_.dial_timeout : options_.command_timeout);
  grpc::Status status = Repeat(Retry::kRead, deadline, [&](const std::shared_ptr<grpc::Channel>& channel) {
    grpc::ClientContext context;
    context.set_deadline(absl::ToChronoTime(deadline));
    context.AddMetadata(server::kFailsOverKey, "true");
    return etcdserverpb::Auth::Stub(channel).Authenticate(&context, request, &response);
  });
  // A cluster without authentication accepts requests without a token.
  if (status.error_message() == kNotEnabled) status = grpc::Status::OK;
  login_error_ = status.ok() ? "" : ErrorText(status);
  if (status.ok()) token_ = response.token();
  return status;
}

grpc::Status Client::Prepare(grpc::ClientContext& context) {
  context.AddMetadata(server::kFailsOverKey, "true");
  if (!options_.auth_jwt_token.empty()) {
    context.AddMetadata(kTokenKey, options_.auth_jwt_token);
    return grpc::Status::OK;
  }
  grpc::Status status = LogIn();
  if (status.ok() && token_.has_value() && !token_->empty()) context.AddMetadata(kTokenKey, *token_);
  return status;
}

bool Client::ForgetToken(std::string_view error) {
  if (!options_.auth_jwt_token.empty()) return false;
  // The identity may be a certificate, which needs no token. The call then succeeds when it is repeated.
  const bool old_revision = error.ends_with(kOldAuthRevision);
  // "User name is empty" comes if authentication was enabled after the login.
  const bool bad_token = error.ends_with(kBadToken) || error.ends_with(kNoUser);
  if (!old_revision && !(bad_token && token_.has_value())) return false;
  token_.reset();
  return true;
}

grpc::Status Client::WithLogin(absl::FunctionRef<grpc::Status(grpc::ClientContext&)> call) {
  for (bool repeated = false;; repeated = true) {
    grpc::ClientContext context;
    if (grpc::Status status = Prepare(context); !status.ok()) return status;
    grpc::Status status = call(context);
    if (status.ok() || repeated || !ForgetToken(status.error_message())) return status;
  }
}

grpc::Status Client::Probe(const std::string& endpoint, etcdserverpb::StatusResponse* response) {
  const etcdserverpb::StatusRequest request = StatusRequestWithHistory();
  return WithLogin([&](grpc::ClientContext& context) {
    const absl::Time deadline = absl::Now() + options_.dial_timeout;
    const absl::StatusOr<std::shared_ptr<grpc::Channel>> channel = ReachOnce(endpoint, deadline);
    if (!channel.ok())
      return grpc::Status(grpc::StatusCode::UNAVAILABLE, std::string(channel.status().message()));
    context.set_deadline(absl::ToChronoTime(deadline));
    return etcdserverpb::Maintenance::Stub(*channel).Status(&context, request, response);
  });
}

std::optional<uint64_t> Client::AskForLeader(absl::Duration limit) {
  const absl::Time deadline = absl::Now() + limit;
  const std::shared_ptr<grpc::Channel> channel = TryEndpoint(endpoints_[current_], deadline);
  grpc::ClientContext context;
  if (channel == nullptr || (!NeedsLogin() && !Prepare(context).ok())) return std::nullopt;
  context.set_deadline(absl::ToChronoTime(deadline));
  etcdserverpb::StatusResponse response;
  if (!etcdserverpb::Maintenance::Stub(channel).Status(&context, {}, &response).ok()) return std::nullopt;
  return response.leader();
}

grpc::Status ToGrpc(const absl::Status& unconnected) {
  return {grpc::StatusCode::DEADLINE_EXCEEDED, std::string(unconnected.message())};
}

std::string ConnectionError(const grpc::Status& status) {
  return status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED ? "no response" : status.error_message();
}

std::string ErrorText(const grpc::Status& status) {
  std::string text = status.error_message();
  if (text.starts_with("etcdserver: ")) return text;
  if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED) {
    return text.starts_with(kDeadlineExceeded) ? text : std::string(kDeadlineExceeded);
  }
  return base::StrCat("rpc error: code = ", net::CodeName(static_cast<net::StatusCode>(status.error_code())),
                      " desc = ", text);
}

bool IsOverloaded(const grpc::Status& status) {
  return ErrorText(status) == "etcdserver: too many requests";
}

}  // namespace kvd::ctl
