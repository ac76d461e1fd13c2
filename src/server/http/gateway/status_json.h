// How etcd's gateway reports the status of a gRPC call over HTTP.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "net/http_call.h"
#include "net/status_code.h"

namespace kvd::server {

// The HTTP status that stands for a code.
int HttpStatusOf(net::StatusCode code);
// {"code":5,"message":"..."}. `for_html`: see AppendGoJsonString.
std::string StatusJson(net::StatusCode code, std::string_view message, bool for_html);
// The response to a call that has an answer, or the beginning of it.
net::HttpResponse OkResponse(std::string json);
// The response to a call that failed before it had an answer.
net::HttpResponse ErrorResponse(net::StatusCode code, std::string_view message);

}  // namespace kvd::server
