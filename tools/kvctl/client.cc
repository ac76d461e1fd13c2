#include "client.h"

#include <grpcpp/security/tls_credentials_options.h>
#include <netdb.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <limits>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.grpc.pb.h"
#include "go_format.h"
#include "member_history.h"
#include "net/status_code.h"
#include "net/tls/system_cas.h"
#include "srv_lookup.h"
#include "text.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kRetryPause = absl::Milliseconds(25);
// Members refuse pings that come more often than every 5 s.
constexpr absl::Duration kShortestKeepalive = absl::Seconds(10);
constexpr std::string_view kBadToken = "etcdserver: invalid auth token";
constexpr std::string_view kOldAuthRevision = "etcdserver: revision of auth store is old";
constexpr std::string_view kNoUser = "etcdserver: user name is empty";
constexpr std::string_view kNotEnabled = "etcdserver: authentication is not enabled";
constexpr std::string_view kDeadlineExceeded = "context deadline exceeded";
// How long an endpoint may take to say why it cannot be reached. gRPC knows the reason of the last attempt.
constexpr absl::Duration kReasonTimeout = absl::Milliseconds(200);
constexpr char kTokenKey[] = "token";  // in a call's metadata

struct Endpoint {
  std::string target;  // as gRPC names it
  bool tls = false;
  bool loopback = false;
};

Endpoint ParseEndpoint(std::string_view text) {
  Endpoint endpoint;
  if (ConsumePrefix(&text, "unixs://")) {
    return {base::StrCat("unix:", text), true, true};
  }
  if (ConsumePrefix(&text, "unix://") || ConsumePrefix(&text, "unix:")) {
    return {base::StrCat("unix:", text), false, true};
  }
  endpoint.tls = ConsumePrefix(&text, "https://");
  ConsumePrefix(&text, "http://");
  text = text.substr(0, text.find('/'));
  endpoint.target = std::string(text);
  endpoint.loopback = text.starts_with("127.") || text.starts_with("localhost") || text.starts_with("[::1]");
  return endpoint;
}

// False in a container without /etc/hosts.
bool ResolvesLocalhost() {
  addrinfo* found = nullptr;
  const bool resolves = getaddrinfo("localhost", nullptr, nullptr, &found) == 0;
  if (resolves) freeaddrinfo(found);
  return resolves;
}

absl::StatusOr<std::string> ReadFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return absl::InvalidArgumentError(base::StrCat("open ", path, ": no such file or directory"));
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

// gRPC's own search knows fewer places, and ignores SSL_CERT_FILE. Empty leaves the choice to gRPC.
const std::string& DefaultRoots() {
  static const std::string roots =
      std::getenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH") == nullptr ? net::SystemCasAsPem() : "";
  return roots;
}

int Bytes(int64_t limit) {
  return limit <= 0 ? -1 : static_cast<int>(std::min<int64_t>(limit, std::numeric_limits<int>::max()));
}

int Milliseconds(absl::Duration duration) {
  return static_cast<int>(absl::ToInt64Milliseconds(duration));
}

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> Client::Create(const GlobalOptions& options) {
  std::vector<std::string> endpoints = options.endpoints;
  if (!options.discovery_srv.empty()) {
    absl::StatusOr<std::vector<std::string>> found =
        LookUpEndpoints({options.discovery_srv, options.discovery_srv_name, options.discovery_dns_servers},
                        options.insecure_discovery);
    if (!found.ok()) return found.status();
    if (!found->empty()) endpoints = *found;
  }
  if (endpoints.empty()) return absl::InvalidArgumentError("no available endpoints");
  for (const std::string* path : {&options.cert, &options.key, &options.cacert}) {
    if (path->empty()) continue;
    if (absl::StatusOr<std::string> text = ReadFile(*path); !text.ok()) return text.status();
  }
  if (options.cert.empty() != options.key.empty()) {
    return absl::InvalidArgumentError("KeyFile and CertFile must both be present[key: " + options.key +
                                      ", cert: " + options.cert + "]");
  }
  return std::unique_ptr<Client>(new Client(options, std::move(endpoints)));
}

std::shared_ptr<grpc::ChannelCredentials> Client::Credentials(bool tls) const {
  if (!tls) return grpc::InsecureChannelCredentials();
  // Create has read the files before. If one is missing now, the handshake fails.
  const std::string roots = options_.cacert.empty() ? "" : ReadFile(options_.cacert).value_or("");
  const std::string cert = options_.cert.empty() ? "" : ReadFile(options_.cert).value_or("");
  const std::string key = options_.key.empty() ? "" : ReadFile(options_.key).value_or("");
  if (!options_.insecure_skip_tls_verify) {
    return grpc::SslCredentials({options_.cacert.empty() ? DefaultRoots() : roots, key, cert});
  }
  grpc::experimental::TlsChannelCredentialsOptions tls_options;
  tls_options.set_verify_server_certs(false);
  tls_options.set_check_call_host(false);
  if (!cert.empty()) {
    tls_options.set_certificate_provider(std::make_shared<grpc::experimental::StaticDataCertificateProvider>(
        std::vector<grpc::experimental::IdentityKeyCertPair>{{key, cert}}));
    tls_options.watch_identity_key_cert_pairs();
  }
  return grpc::experimental::TlsCredentials(tls_options);
}

std::shared_ptr<grpc::Channel> Client::Channel(const std::string& endpoint) {
  std::shared_ptr<grpc::Channel>& channel = channels_[endpoint];
  if (channel != nullptr) return channel;
  const Endpoint parsed = ParseEndpoint(endpoint);
  const bool certificates = !options_.cacert.empty() || !options_.cert.empty();
  const bool plain = endpoint.starts_with("http://") || endpoint.starts_with("unix:");
  const bool tls = parsed.tls || (!plain && (certificates || !options_.insecure_transport));

  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(Bytes(options_.max_recv_bytes));
  arguments.SetMaxSendMessageSize(Bytes(options_.max_request_bytes));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS,
                   Milliseconds(std::max(options_.keepalive_time, kShortestKeepalive)));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, Milliseconds(options_.keepalive_timeout));
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 50);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  if (parsed.loopback) arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  std::string target = parsed.target;
  if (std::string_view port = target; ConsumePrefix(&port, "localhost:") && !ResolvesLocalhost()) {
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, target);
    if (tls) arguments.SetSslTargetNameOverride("localhost");
    target = base::StrCat("ipv4:127.0.0.1:", port);
  }
  channel = grpc::CreateCustomChannel(target, Credentials(tls), arguments);
  return channel;
}

std::string Client::WhyUnreachable() {
  std::string all;
  for (const std::string& endpoint : endpoints_) {
    grpc::ClientContext context;
    context.set_deadline(absl::ToChronoTime(absl::Now() + kReasonTimeout));
    etcdserverpb::StatusResponse response;
    const grpc::Status status = etcdserverpb::Maintenance::Stub(Channel(endpoint))
                                    .Status(&context, etcdserverpb::StatusRequest(), &response);
    base::StrAppend(&all, all.empty() ? "" : "; ", endpoint, ": ", ConnectionError(status));
  }
  return all;
}

void Client::Skip() {
  current_ = (current_ + 1) % endpoints_.size();
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Client::Connect(absl::Time deadline) {
  while (true) {
    for (size_t i = 0; i < endpoints_.size(); ++i) {
      const std::shared_ptr<grpc::Channel> channel = Channel(endpoints_[current_]);
      const absl::Time limit = std::min(deadline, absl::Now() + options_.dial_timeout);
      grpc_connectivity_state state = channel->GetState(true);
      while (state != GRPC_CHANNEL_READY && state != GRPC_CHANNEL_TRANSIENT_FAILURE &&
             channel->WaitForStateChange(state, absl::ToChronoTime(limit))) {
        state = channel->GetState(true);
      }
      if (state == GRPC_CHANNEL_READY) return channel;
      Skip();
      if (absl::Now() < deadline) continue;
      const std::string error = base::StrCat(kDeadlineExceeded, " (", WhyUnreachable(), ")");
      if (NeedsLogin()) login_error_ = error;
      return absl::DeadlineExceededError(error);
    }
    // gRPC connects only while somebody waits for a channel, so this must not sleep.
    const absl::Duration pause = kRetryPause / static_cast<int64_t>(endpoints_.size());
    for (const std::string& endpoint : endpoints_) {
      const absl::Time until = std::min(deadline, absl::Now() + pause);
      Channel(endpoint)->WaitForStateChange(GRPC_CHANNEL_TRANSIENT_FAILURE, absl::ToChronoTime(until));
    }
  }
}

bool SaysNoLeader(const grpc::Status& status) {
  return status.error_message() == "etcdserver: no leader";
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
    if (retry == Retry::kRead && late && SaysNoLeader(previous)) return previous;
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
  const absl::Time deadline = absl::Now() + options_.command_timeout;
  grpc::Status status = Repeat(Retry::kRead, deadline, [&](const std::shared_ptr<grpc::Channel>& channel) {
    grpc::ClientContext context;
    context.set_deadline(absl::ToChronoTime(deadline));
    return etcdserverpb::Auth::Stub(channel).Authenticate(&context, request, &response);
  });
  // A cluster without authentication accepts requests without a token.
  if (status.error_message() == kNotEnabled) status = grpc::Status::OK;
  login_error_ = status.ok() ? "" : ErrorText(status);
  if (status.ok()) token_ = response.token();
  return status;
}

grpc::Status Client::Prepare(grpc::ClientContext& context) {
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
    context.set_deadline(absl::ToChronoTime(absl::Now() + options_.dial_timeout));
    return etcdserverpb::Maintenance::Stub(Channel(endpoint)).Status(&context, request, response);
  });
}

grpc::Status ToGrpc(const absl::Status& unconnected) {
  return {grpc::StatusCode::DEADLINE_EXCEEDED, std::string(unconnected.message())};
}

std::string ConnectionError(const grpc::Status& status) {
  if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED) return "no answer";
  const std::string text = status.error_message();
  std::string_view reason = text;
  // "failed to connect to all addresses; last error: UNKNOWN: ipv4:127.0.0.1:1: Failed to connect to remote
  // host: Connection refused"
  for (const std::string_view before : {"last error: ", "Failed to connect to remote host: "}) {
    if (const size_t at = reason.find(before); at != std::string_view::npos)
      reason.remove_prefix(at + before.size());
  }
  return std::string(reason);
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
