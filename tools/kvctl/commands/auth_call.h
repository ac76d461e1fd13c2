// Calls the methods that change users and roles.
#pragma once

#include <string_view>

#include "command.h"
#include "etcdserverpb/rpc.grpc.pb.h"

namespace kvd::ctl {

// Makes the call and prints the response; in the format "simple" the text `done`.
template <typename Request, typename Response>
Exit ChangeAuth(Session& session,
                grpc::Status (etcdserverpb::Auth::Stub::*method)(grpc::ClientContext*, const Request&,
                                                                 Response*),
                const Request& request, std::string_view done) {
  Response response;
  const grpc::Status status = session.client().Call(method, request, &response, Retry::kWrite);
  return status.ok() ? session.printer().Changed(response, response.header(), done) : FailedCall(status);
}

}  // namespace kvd::ctl
