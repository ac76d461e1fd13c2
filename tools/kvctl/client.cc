#include "client.h"

#include <algorithm>
#include <future>
#include <set>
#include <typeinfo>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "base/utf8.h"
#include "client/channel/endpoint.h"
#include "client/lease_keeper.h"
#include "client/messages.h"
#include "client/remote_transport.h"
#include "connection_options.h"
#include "kvdpb/care.pb.h"
#include "members/member_epoch.h"
#include "net/status_code.h"
#include "server/config/input_text.h"
#include "srv_lookup.h"

namespace kvd::ctl {
namespace {

constexpr std::string_view kDeadlineExceeded = "context deadline exceeded";

// A password in an endpoint has no effect, and messages show endpoints.
void HidePassword(std::string& endpoint) {
  const std::string_view user = base::UrlParts(endpoint).user.value_or("");
  const size_t colon = user.find(':');
  if (!endpoint.starts_with("unix") && colon != std::string::npos)
    endpoint.replace(endpoint.find(user) + colon + 1, user.size() - colon - 1, "xxxxx");
}

embed::Limit LimitOf(absl::Duration timeout) {
  return {embed::After(absl::ToChronoMilliseconds(timeout))};
}

const char* MethodName(const Client::Message& request, const Client::Message& response) {
  // The calls of health probes. To build protobuf's descriptors would be a tenth of such a run.
  if (typeid(response) == typeid(etcdserverpb::RangeResponse)) return "/etcdserverpb.KV/Range";
  if (typeid(response) == typeid(etcdserverpb::AlarmResponse)) return "/etcdserverpb.Maintenance/Alarm";
  if (typeid(response) == typeid(kvdpb::ProblemsResponse)) return "/kvdpb.Care/Problems";
  static std::mutex mutex;
  static auto* const names = new std::set<std::string>;
  const google::protobuf::FileDescriptor& file = *request.GetDescriptor()->file();
  for (int service = 0; service < file.service_count(); ++service) {
    for (int i = 0; i < file.service(service)->method_count(); ++i) {
      const google::protobuf::MethodDescriptor& method = *file.service(service)->method(i);
      if (method.input_type() != request.GetDescriptor() || method.output_type() != response.GetDescriptor())
        continue;
      const std::lock_guard lock(mutex);
      return names->insert(base::StrCat("/", method.service()->full_name(), "/", method.name()))
          .first->c_str();
    }
  }
  KVD_CHECK(false, "a method has these messages");
  return "";
}

embed::Request CallOf(const Client::Message& request, const Client::Message& response, Retry retry,
                      absl::Duration timeout) {
  using Kind = embed::Method::Kind;
  return {{MethodName(request, response), retry == Retry::kRead ? Kind::kRepeatable : Kind::kWrite},
          std::make_shared<const std::string>(request.SerializeAsString()),
          LimitOf(timeout)};
}

Status ParseResponse(const std::string& bytes, Client::Message* response) {
  return response->ParseFromString(bytes) ? Status() : Status(Code::kInternal, "the response cannot be read");
}

// The caller waits for the promise, so `response` stays valid.
embed::Reply ReplyTo(const embed::Promise<Status>& done, Client::Message* response) {
  return [done, response](const Status& status, const std::string& bytes) {
    done.Set(status.ok() ? ParseResponse(bytes, response) : status);
  };
}

// gRPC aborts the process if a header has an unprintable byte.
absl::Status CheckToken(const std::string& given) {
  const std::string_view token = server::WithoutBlanks(given);
  if (token.empty() && !given.empty())
    return absl::InvalidArgumentError("--auth-jwt-token has only white space");
  for (size_t i = 0; i < token.size(); ++i) {
    if (absl::ascii_isprint(static_cast<unsigned char>(token[i]))) continue;
    return absl::InvalidArgumentError(base::StrCat(
        "--auth-jwt-token: byte ", i + 1, " is not printable ASCII; a token is one line, not in UTF-16"));
  }
  return absl::OkStatus();
}

Status GetToken(embed::Connection& connection, const GlobalOptions& options) {
  if (const auto [user, password] = options.Login(); !base::IsUtf8(user) || !base::IsUtf8(password))
    return {Code::kInvalidArgument, "the user name or the password is not UTF-8"};
  // Users of etcdctl raise --dial-timeout for a slow login.
  const bool raised = options.dial_timeout > std::max(options.command_timeout, GlobalOptions().dial_timeout);
  const embed::Limit limit = LimitOf(raised ? options.dial_timeout : options.command_timeout);
  const auto done = connection.Begin<Status>();
  connection.loop().Post([&connection, done, limit] {
    connection.login().WithToken(limit, /*endpoint=*/"",
                                 [done](const Result<std::string>& token) { done.Set(token.status()); });
  });
  return done.future().Get();
}

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> Client::Create(const GlobalOptions& options) {
  if (absl::Status valid = CheckToken(options.auth_jwt_token); !valid.ok()) return valid;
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
  const auto members = std::make_shared<embed::Endpoints>(endpoints, *std::move(connection));
  // One usable endpoint is enough.
  for (const std::string& endpoint : endpoints) {
    if (members->Check(endpoint).ok()) return std::unique_ptr<Client>(new Client(options, members));
  }
  return members->Check(endpoints.front());
}

Client::~Client() {
  if (connection_ == nullptr) return;
  connection_->Close({Code::kUnavailable, embed::kClientStopped});
  connection_->Release();
}

const std::vector<std::string>& Client::endpoints() const {
  return endpoints_->listed();
}

const std::shared_ptr<embed::Connection>& Client::connection() {
  std::call_once(connected_, [this] {
    const absl::Duration share = options_.command_timeout / static_cast<int64_t>(endpoints().size());
    const embed::RemoteOptions remote{.endpoints = endpoints_,
                                      .turn = std::clamp(std::min(options_.dial_timeout, share),
                                                         absl::Milliseconds(25), absl::Milliseconds(500)),
                                      .requires_leader = false,
                                      .diagnoses = false};
    const auto [user, password] = options_.Login();
    const bool logs_in = options_.auth_jwt_token.empty() && !password.empty();
    connection_ = std::make_shared<embed::Connection>(std::bind_front(embed::MakeRemoteTransport, remote),
                                                      logs_in ? user : "", password);
    connection_->login().SetToken(std::string(server::WithoutBlanks(options_.auth_jwt_token)));
  });
  return connection_;
}

Status Client::Explained(const Status& status, const std::string& endpoint) {
  if (const base::MutexLock lock(mutex_); !status.ok()) last_error_ = status;
  if (status.message() != embed::kUnreachable) return status;
  return {Code::kDeadlineExceeded, base::StrCat(kDeadlineExceeded, " (", WhyUnreachable(endpoint), ")")};
}

std::string Client::WhyUnreachable(const std::string& endpoint) {
  std::vector<std::shared_future<std::string>> causes;
  for (const std::string& one : endpoint.empty() ? endpoints() : std::vector{endpoint}) {
    causes.emplace_back(std::async(std::launch::async, [&, one] {
      return (endpoint.empty() ? one + ": " : "") + WithAdvice(endpoints_->WhyNot(one), options_);
    }));
  }
  const auto append = [](std::string* to, const auto& cause) { *to += cause.get(); };
  return absl::StrJoin(causes, "; ", append);
}

bool Client::LacksCertificate() {
  return std::ranges::any_of(endpoints(), [this](const std::string& endpoint) {
    return endpoints_->WhyNot(endpoint).kind == channel::Fault::Kind::kDemandsClientCertificate;
  });
}

Status Client::LogIn() {
  Status status;
  if (options_.LacksPassword()) {
    status = {Code::kInvalidArgument,
              base::StrCat("the password is empty. Give one, or leave ", options_.flag_prefix, "user out")};
  } else {
    if (connection()->login().Known()) return {};
    status = Explained(GetToken(*connection_, options_));
  }
  const base::MutexLock lock(mutex_);
  return login_error_ = status;
}

Status Client::Send(const embed::Request& call, Message* response) {
  const auto done = connection()->Begin<Status>();
  connection_->Call(call, ReplyTo(done, response));
  return Explained(done.future().Get(), call.endpoint);
}

Status Client::Call(const Message& request, Message* response, Retry retry) {
  if (Status login = LogIn(); !login.ok()) return login;
  return Send(CallOf(request, *response, retry, options_.command_timeout), response);
}

Status Client::TransferWithoutLimit(const Message& request, Message* response, Retry retry) {
  if (Status login = LogIn(); !login.ok()) return login;
  embed::Request call = CallOf(request, *response, retry, options_.command_timeout);
  call.limit.is_transfer = true;
  return Send(call, response);
}

Status Client::Transfer(const Message& request, Message* response, Retry retry) {
  return options_.has_command_timeout ? Call(request, response, retry)
                                      : TransferWithoutLimit(request, response, retry);
}

Status Client::CallEndpoint(const std::string& endpoint, const Message& request, Message* response,
                            std::optional<absl::Duration> timeout, const char* flag) {
  if (Status login = LogIn(); !login.ok()) return login;
  if (const absl::Status usable = endpoints_->Check(endpoint); !usable.ok())
    return {Code::kDeadlineExceeded, base::StrCat(kDeadlineExceeded, " (", usable.message(), ")")};
  embed::Request call = CallOf(request, *response, Retry::kWrite, timeout.value_or(options_.command_timeout));
  call.endpoint = endpoint;
  call.flag = flag;
  return Send(call, response);
}

Status Client::Probe(const std::string& endpoint, etcdserverpb::StatusResponse* response,
                     Presence* presence) {
  if (Status login = LogIn(); !login.ok()) return login;
  const auto deadline = [this] { return base::SteadyNow() + options_.dial_timeout; };
  if (endpoints_->Connect(endpoint, deadline()) == nullptr &&
      endpoints_->ConnectMarked(endpoint, deadline()) == nullptr) {
    const channel::Fault fault = endpoints_->WhyNot(endpoint);
    if (presence != nullptr && endpoints_->Check(endpoint).ok()) {
      if (fault.kind == channel::Fault::Kind::kOther) *presence = Presence::kNone;
      if (fault.kind == channel::Fault::Kind::kUncertain) *presence = Presence::kUncertain;
    }
    return {Code::kUnavailable, WithAdvice(fault, options_)};
  }
  return CallEndpoint(endpoint, StatusRequestWithEpoch(), response, options_.dial_timeout);
}

Status Client::Stream(const std::string& endpoint, const Message& request, Message* response,
                      absl::Duration timeout, absl::FunctionRef<bool()> use) {
  if (Status login = LogIn(); !login.ok()) return login;
  const auto messages =
      embed::Messages::OfCall(connection(),
                              {.method = MethodName(request, *response),
                               .first_message = request.SerializeAsString(),
                               .is_only_message = true,
                               .endpoint = endpoint},
                              absl::ToChronoMilliseconds(options_.command_timeout), LimitOf(timeout));
  return Read(*messages, response, use);
}

std::shared_ptr<embed::Messages> Client::Watch(const KeyRange& keys, const WatchOptions& watch) {
  return embed::Messages::OfWatch(connection(), keys, watch,
                                  absl::ToChronoMilliseconds(options_.command_timeout), {});
}

Status Client::Read(embed::Messages& messages, Message* response, absl::FunctionRef<bool()> use,
                    absl::Duration silence) {
  Status status;
  for (bool more = true; more;) {
    const Result<std::string> next = messages.Next({absl::ToChronoMilliseconds(silence)});
    status = next.ok() ? ParseResponse(*next, response) : next.status();
    more = next.ok() && status.ok() && use();
  }
  messages.PostEnd({});
  return Explained(status);
}

Status Client::RenewLease(int64_t id, absl::Duration timeout,
                          etcdserverpb::LeaseKeepAliveResponse* response) {
  const Result<embed::Term> term =
      embed::RenewOnce(connection(), id, {absl::ToChronoMilliseconds(timeout)}).Get();
  return term.ok() ? ParseResponse(term->response, response) : Explained(term.status());
}

Status Client::AskStatus(absl::Duration timeout, etcdserverpb::StatusResponse* response) {
  embed::Request call = CallOf(etcdserverpb::StatusRequest(), *response, Retry::kRead, timeout);
  call.limit.one_round = true;
  call.token = connection()->login().Known().value_or("");
  const auto done = connection_->Begin<Status>();
  connection_->transport().Unary(call, ReplyTo(done, response));
  return done.future().Get();
}

Status Client::Reach(absl::Duration timeout) {
  etcdserverpb::StatusResponse response;
  const Status status = AskStatus(timeout, &response);
  return status.message() == embed::kUnreachable ? Explained(status) : Status();
}

Result<uint64_t> Client::AskForLeader(absl::Duration timeout) {
  etcdserverpb::StatusResponse response;
  if (Status asked = AskStatus(timeout, &response); !asked.ok()) return asked;
  return response.leader();
}

Status Client::login_error() const {
  const base::MutexLock lock(mutex_);
  return login_error_;
}

Status Client::last_error() const {
  const base::MutexLock lock(mutex_);
  return last_error_;
}

std::string ConnectionError(const Status& status) {
  return status.code() == Code::kDeadlineExceeded ? "no response" : status.message();
}

std::string ErrorText(const Status& status) {
  const std::string& text = status.message();
  if (IsErrorOfMember(text)) return text;
  if (status.code() == Code::kDeadlineExceeded)
    return text.starts_with(kDeadlineExceeded) ? text : std::string(kDeadlineExceeded);
  return base::StrCat("rpc error: code = ", net::CodeName(static_cast<net::StatusCode>(status.code())),
                      " desc = ", text);
}

bool IsOverloaded(const Status& status) {
  return ErrorOf(status) == Error::kTooManyRequests;
}

}  // namespace kvd::ctl
