#include "server/http/gateway/status_json.h"

#include <utility>

#include "base/strings.h"
#include "server/http/gateway/go_json.h"

namespace kvd::server {

int HttpStatusOf(net::StatusCode code) {
  switch (code) {
    case net::StatusCode::kOk:
      return 200;
    case net::StatusCode::kCancelled:
      return 499;
    case net::StatusCode::kInvalidArgument:
    case net::StatusCode::kFailedPrecondition:
    case net::StatusCode::kOutOfRange:
      return 400;
    case net::StatusCode::kDeadlineExceeded:
      return 504;
    case net::StatusCode::kNotFound:
      return 404;
    case net::StatusCode::kAlreadyExists:
    case net::StatusCode::kAborted:
      return 409;
    case net::StatusCode::kPermissionDenied:
      return 403;
    case net::StatusCode::kUnauthenticated:
      return 401;
    case net::StatusCode::kResourceExhausted:
      return 429;
    case net::StatusCode::kUnimplemented:
      return 501;
    case net::StatusCode::kUnavailable:
      return 503;
    case net::StatusCode::kUnknown:
    case net::StatusCode::kInternal:
    case net::StatusCode::kDataLoss:
      break;
  }
  return 500;
}

std::string StatusJson(net::StatusCode code, std::string_view message, bool for_html) {
  std::string json = base::StrCat("{\"code\":", static_cast<int>(code));
  if (!message.empty()) {
    json.append(",\"message\":");
    AppendGoJsonString(&json, message, for_html);
  }
  json.push_back('}');
  return json;
}

net::HttpResponse OkResponse(std::string json) {
  net::HttpResponse response;
  response.headers.emplace_back("Content-Type", "application/json");
  response.headers.emplace_back("Grpc-Metadata-Content-Type", "application/grpc");
  response.body = std::move(json);
  return response;
}

net::HttpResponse ErrorResponse(net::StatusCode code, std::string_view message) {
  net::HttpResponse response;
  response.status = HttpStatusOf(code);
  response.headers.emplace_back("Content-Type", "application/json");
  if (code == net::StatusCode::kUnauthenticated) {
    response.headers.emplace_back("Www-Authenticate", std::string(message));
  }
  response.body = StatusJson(code, message, /*for_html=*/false);
  return response;
}

}  // namespace kvd::server
