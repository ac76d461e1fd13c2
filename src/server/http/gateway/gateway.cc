#include "server/http/gateway/gateway.h"

#include <google/protobuf/descriptor.h>

#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "net/grpc_wire.h"
#include "net/http/request_target.h"
#include "server/http/access_control.h"
#include "server/http/gateway/arriving_messages.h"
#include "server/http/gateway/go_json.h"
#include "server/http/gateway/json_body.h"
#include "server/http/gateway/json_calls.h"
#include "server/http/gateway/json_request.h"
#include "server/http/gateway/json_response.h"
#include "server/http/gateway/openapi.h"
#include "server/http/gateway/routes.h"
#include "server/http/gateway/status_json.h"
#include "server/http/gateway/websocket_login.h"

namespace kvd::server {
namespace {

constexpr std::string_view kPrefix = "/v3/";
constexpr std::string_view kOldPrefix = "/v3beta/";
// The most messages in the body of one request. Each takes 32 bytes besides its own, and "{}" is a message.
constexpr size_t kMostMessages = 10'000;

void Refuse(net::HttpCall& call, net::StatusCode code, std::string_view message) {
  call.Reply(ErrorResponse(code, message));
}

void RefuseCall(const JsonCallSetup& setup, const absl::Status& why) {
  RefuseJsonCall(setup, static_cast<net::StatusCode>(why.code()), std::string(why.message()));
}

// The messages in the body of a request: one, or any number if the method takes a stream. Without a body the
// one message is empty.
absl::StatusOr<std::vector<std::string>> ReadMessages(std::string_view body,
                                                      const google::protobuf::Descriptor& type, bool stream) {
  std::vector<std::string> messages;
  do {
    const absl::StatusOr<std::string_view> json = TakeJsonValue(&body);
    if (!json.ok()) return json.status();
    if (json->empty()) {
      if (!stream) messages.emplace_back();
      break;
    }
    if (messages.size() == kMostMessages) {
      return absl::InvalidArgumentError(
          base::StrCat("more than ", kMostMessages, " messages in a request: send them in several"));
    }
    absl::StatusOr<std::string> message = MessageFromJson(*json, type);
    if (!message.ok()) return message.status();
    messages.push_back(*std::move(message));
  } while (stream);
  return messages;
}

}  // namespace

Gateway::Gateway(const net::MethodTable& methods, base::Executor& lists, GatewayOptions options)
    : methods_(methods), lists_(lists), options_(std::move(options)) {
  for (const GatewayRoute& route : GatewayRoutes()) {
    const google::protobuf::MethodDescriptor& descriptor = DescriptorOf(route);
    const Binding binding{methods.Find(route.grpc_method), descriptor.input_type(), descriptor.output_type()};
    KVD_CHECK(binding.method != nullptr, "no service has the method of a route");
    KVD_CHECK(HasJsonForm(*binding.request, Direction::kRequest) &&
                  HasJsonForm(*binding.response, Direction::kResponse),
              "the gateway does not know a type of field");
    bindings_.emplace(route.path, binding);
  }
}

void Gateway::Register(net::FrontDoor& door) {
  for (const std::string_view prefix : {kPrefix, kOldPrefix}) {
    door.RegisterHttp("", prefix, [this](std::shared_ptr<net::HttpCall> call) { Serve(std::move(call)); });
    for (const auto& [path, binding] : bindings_) {
      if (binding.method->kind == net::GrpcMethod::Kind::kBidi)
        door.StreamHttpBodies(base::StrCat(prefix, path.substr(kPrefix.size())));
    }
  }
  door.RegisterHttp("", "/v3", [](const std::shared_ptr<net::HttpCall>& call) {
    net::HttpResponse response;
    response.status = 307;
    response.headers.emplace_back("Location", net::LocationOf(kPrefix, call->request().query));
    call->Reply(std::move(response));
  });
  door.RegisterHttp("GET", "/openapi.json", [](const std::shared_ptr<net::HttpCall>& call) {
    net::HttpResponse response;
    response.headers.emplace_back("Content-Type", "application/json");
    response.body = OpenApiJson();
    call->Reply(std::move(response));
  });
}

void Gateway::Serve(std::shared_ptr<net::HttpCall> call) {
  const net::HttpRequest& request = call->request();
  std::shared_ptr<net::BodyStream> body = request.body_stream;
  WebSocketLogin login;
  if (request.AsksForWebSocket()) {
    login = LoginOfWebSocket(request, IsTrustedOrigin(request, options_.origins));
    absl::StatusOr<std::shared_ptr<net::BodyStream>> messages = call->AcceptWebSocket(login.protocol);
    if (!messages.ok()) {
      net::HttpResponse response =
          ErrorResponse(net::StatusCode::kInvalidArgument, std::string(messages.status().message()));
      response.headers.emplace_back("Sec-WebSocket-Version", "13");
      return call->Reply(std::move(response));
    }
    body = *std::move(messages);
  }
  std::string path = request.path;
  if (path.starts_with(kOldPrefix)) path.replace(0, kOldPrefix.size(), kPrefix);
  const auto route = bindings_.find(path);
  if (route == bindings_.end()) return Refuse(*call, net::StatusCode::kNotFound, "Not Found");
  if (request.method != "POST" && !request.AsksForWebSocket()) {
    return Refuse(*call, net::StatusCode::kUnimplemented, "Method Not Allowed");
  }
  const Binding& binding = route->second;
  JsonCallSetup setup{
      call, &methods_, binding.method, binding.response, base::Nanos::max(), std::move(login.token)};
  if (const std::string_view text = request.Header("grpc-timeout"); !text.empty()) {
    const std::optional<base::Nanos> timeout = net::ParseGrpcTimeout(text);
    if (!timeout) {
      return RefuseJsonCall(setup, net::StatusCode::kInvalidArgument,
                            base::StrCat("invalid grpc-timeout: ", text));
    }
    const base::Nanos now = call->executor().clock().Monotonic();
    if (*timeout < base::Nanos::max() - now) setup.deadline = now + *timeout;
  }
  if (const std::string_view text = request.Header(kProgressHeader); !text.empty() && path == "/v3/watch") {
    const std::optional<base::Nanos> interval = net::ParseGrpcTimeout(text);
    if (!interval || *interval < std::chrono::milliseconds(100) || *interval > std::chrono::minutes(1)) {
      return RefuseJsonCall(setup, net::StatusCode::kInvalidArgument,
                            base::StrCat("Kvd-Progress-Interval must be between 100m and 60S, not ", text));
    }
    setup.progress_interval = *interval;
  }
  if (body != nullptr) return StartArriving(binding, setup, std::move(body));
  const auto read = [&binding, call] {
    const bool takes_stream = binding.method->kind == net::GrpcMethod::Kind::kBidi;
    return ReadMessages(call->request().body, *binding.request, takes_stream);
  };
  if (request.body.size() <= kMostJsonAtOnce) return Start(binding, setup, read());
  lists_.Post([this, &binding, setup = std::move(setup), read] {
    Messages messages = setup.http->cancelled() ? absl::CancelledError() : read();
    setup.http->executor().Post([this, &binding, setup, messages = std::move(messages)]() mutable {
      Start(binding, setup, std::move(messages));
    });
  });
}

void Gateway::Start(const Binding& binding, const JsonCallSetup& setup, Messages messages) const {
  if (setup.http->cancelled()) return RefuseJsonCall(setup, net::StatusCode::kCancelled, "");
  if (!messages.ok()) return RefuseCall(setup, messages.status());
  for (const std::string& message : *messages) {
    if (const absl::Status fits = CheckMessageSize(message, options_.max_message_bytes); !fits.ok())
      return RefuseCall(setup, fits);
  }
  if (binding.method->kind == net::GrpcMethod::Kind::kUnary) {
    StartJsonUnaryCall(setup, std::move(messages->front()));
  } else {
    StartJsonStreamCall(setup, *std::move(messages));
  }
}

void Gateway::StartArriving(const Binding& binding, const JsonCallSetup& setup,
                            std::shared_ptr<net::BodyStream> body) const {
  auto messages = std::make_shared<ArrivingMessages>(
      std::move(body), *binding.request, options_.max_message_bytes, setup.http->executor(), lists_);
  if (binding.method->kind == net::GrpcMethod::Kind::kBidi)
    return StartJsonStreamCall(setup, std::move(messages));
  messages->Read([this, &binding, setup](ArrivingMessages::Next first) {
    if (!first.ok()) return RefuseCall(setup, first.status());
    std::optional<std::string>& message = *first;
    if (!message) return RefuseCall(setup, absl::InvalidArgumentError("the request has no message"));
    Start(binding, setup, std::vector{*std::move(message)});
  });
}

}  // namespace kvd::server
