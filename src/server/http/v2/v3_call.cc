#include "server/http/v2/v3_call.h"

#include <atomic>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "base/check.h"
#include "base/json_text.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "common/errors/error.h"
#include "net/call_observer.h"
#include "net/http_certificate.h"
#include "net/io_threads.h"
#include "server/http/gateway/status_json.h"

namespace kvd::server {
namespace {

struct V3Outcome {
  net::StatusCode code;
  std::string error;
  std::string response;
};

// One call of a unary method. It keeps itself alive while the handler has a handle.
class V3Call final : public net::UnaryCall::State, public std::enable_shared_from_this<V3Call> {
 public:
  using Done = std::function<void(const V3Outcome&)>;

  V3Call(const net::MethodTable& methods, std::shared_ptr<net::HttpCall> http, std::string_view name,
         std::string token)
      : methods_(methods), method_(*methods.Find(name)), http_(std::move(http)), token_(std::move(token)) {}

  void Start(std::string message, Done done) {
    request_ = std::move(message);
    done_ = std::move(done);
    begun_ = executor().clock().Monotonic();
    self_ = shared_from_this();
    Stats().started.Add();
    Stats().Receive(request_.size());
    method_.unary(net::UnaryCall(this));
  }

  std::string_view method() const override { return method_.name; }
  std::optional<std::string_view> metadata(std::string_view key) const override {
    if (key != "authorization" || token_.empty()) return std::nullopt;
    return token_;
  }
  base::Nanos deadline() const override { return base::Nanos::max(); }
  std::string_view peer() const override { return http_->request().peer; }
  std::string_view certificate_name() const override { return net::CertificateUser(http_->request()); }
  bool cancelled() const override { return http_->cancelled(); }
  base::Executor& executor() const override { return http_->executor(); }
  std::string* note() const override { return &note_; }

  std::string_view request() const override { return request_; }
  void OnCancelled(base::Task task) override { http_->OnCancelled(std::move(task)); }
  void Answer(net::StatusCode code, std::string error, net::Message reply) override {
    KVD_CHECK(!answered_.exchange(true), "a call is answered once");
    executor().Post([self = shared_from_this(), outcome = V3Outcome{code, std::move(error), reply.Join()}] {
      self->End(outcome);
    });
  }
  void AnswerInParts(uint64_t, std::shared_ptr<net::WriteEvents>) override { NoParts(); }
  void WritePart(net::Message) override { NoParts(); }
  void BreakOff() override { NoParts(); }
  size_t queued_bytes() const override { return 0; }
  bool AskForRoom() override { return http_->AskForRoom(); }
  void WhenRoom(size_t bytes, base::Task task) override { http_->WhenRoom(bytes, std::move(task)); }
  void Expect(size_t bytes) override { http_->Expect(bytes); }

  void AddHandle() override { ++handles_; }
  void DropHandle() override {
    if (--handles_ > 0) return;
    const std::shared_ptr<V3Call> last = std::exchange(self_, nullptr);
    if (!answered_) Answer(net::StatusCode::kUnavailable, "the server dropped the call", {});
  }

 private:
  static void NoParts() { KVD_CHECK(false, "the methods behind the v2 API respond in one part"); }
  net::MethodStats::Cell& Stats() const { return method_.stats->Of(net::IoThreads::CurrentNumber()); }

  void End(const V3Outcome& outcome) {
    http_->OnCancelled(nullptr);
    const base::Nanos duration = executor().clock().Monotonic() - begun_;
    Stats().Send(outcome.code == net::StatusCode::kOk ? 1 : 0, outcome.response.size());
    Stats().Finish(outcome.code, duration);
    methods_.ReportEnd({method_, *this, request_, outcome.code, duration, outcome.response.size()});
    done_(outcome);
  }

  const net::MethodTable& methods_;
  const net::GrpcMethod& method_;
  const std::shared_ptr<net::HttpCall> http_;
  const std::string token_;  // empty: none
  std::string request_;
  Done done_;
  base::Nanos begun_{0};
  mutable std::string note_;
  std::shared_ptr<V3Call> self_;
  std::atomic<uint32_t> handles_{1};
  std::atomic<bool> answered_{false};
};

int V2StatusOf(const V3Outcome& outcome) {
  switch (ErrorFromText(outcome.error)) {
    case Error::kUserEmpty:
    case Error::kUserNotFound:
    case Error::kAuthFailed:
    case Error::kPermissionDenied:
      return 401;
    case Error::kMemberExists:
    case Error::kPeerUrlExists:
      return 409;
    case Error::kMemberNotEnoughStarted:
    case Error::kNotSupportedForLearner:
      return 503;
    default:
      return HttpStatusOf(outcome.code);
  }
}

void ReplyV3Error(net::HttpCall& http, const V3Outcome& outcome) {
  std::string message = outcome.error;
  if (ErrorFromText(message) == Error::kUserEmpty) message += ": send a token, or a name and password";
  http.Reply(V2Message(V2StatusOf(outcome), message));
}

// The encoded AuthenticateRequest{name=1, password=2} for the credentials of a Basic header. Nothing if
// malformed.
std::optional<std::string> LoginOfBasic(std::string_view credentials) {
  std::string plain, login;
  if (!absl::Base64Unescape(base::ToAbsl(credentials), &plain)) return std::nullopt;
  const size_t colon = plain.find(':');
  if (colon == std::string::npos) return std::nullopt;
  base::AppendBytesField(login, 1, plain.substr(0, colon));
  base::AppendBytesField(login, 2, plain.substr(colon + 1));
  return login;
}

}  // namespace

void CallV3(const net::MethodTable& methods, const std::shared_ptr<net::HttpCall>& http,
            std::string_view method, std::string request,
            std::function<void(const std::string& response)> done) {
  auto call_with = [&methods, http, name = std::string(method), message = std::move(request),
                    on_success = std::move(done)](std::string_view token) {
    std::make_shared<V3Call>(methods, http, name, std::string(token))
        ->Start(message, [http, on_success](const V3Outcome& outcome) {
          if (outcome.code != net::StatusCode::kOk) return ReplyV3Error(*http, outcome);
          on_success(outcome.response);
        });
  };
  constexpr std::string_view kBasic = "Basic ";
  const std::string_view authorization = http->request().Header("authorization");
  if (!absl::StartsWithIgnoreCase(base::ToAbsl(authorization), base::ToAbsl(kBasic)))
    return call_with(authorization);
  std::optional<std::string> login = LoginOfBasic(authorization.substr(kBasic.size()));
  if (!login) return http->Reply(V2Message(401, "malformed Authorization header"));
  std::make_shared<V3Call>(methods, http, "/etcdserverpb.Auth/Authenticate", "")
      ->Start(*std::move(login), [http, call_with](const V3Outcome& outcome) {
        const bool needless = ErrorFromText(outcome.error) == Error::kAuthNotEnabled;
        if (outcome.code != net::StatusCode::kOk && !needless) return ReplyV3Error(*http, outcome);
        call_with(base::BytesOf(outcome.response, 2));  // AuthenticateResponse{token=2}
      });
}

net::HttpResponse V2Response(int status, std::string json) {
  net::HttpResponse response;
  response.status = status;
  response.headers.emplace_back("Content-Type", "application/json");
  response.body = std::move(json);
  return response;
}

net::HttpResponse V2Message(int status, std::string_view message) {
  std::string json = "{\"message\":";
  base::AppendJsonString(json, message);
  return V2Response(status, json + "}\n");
}

}  // namespace kvd::server
