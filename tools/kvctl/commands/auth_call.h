// Calls the methods that change users and roles.
#pragma once

#include <string_view>

#include "command.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {

// Makes the call and prints the response; in the format "simple" the text `done`.
template <typename Response, typename Request>
Exit ChangeAuth(Session& session, const Request& request, std::string_view done) {
  Response response;
  const Status status = session.client().Call(request, &response, Retry::kWrite);
  return status.ok() ? session.printer().Changed(response, response.header(), done) : FailedCall(status);
}

}  // namespace kvd::ctl
