// Streams and calls without a deadline, which Client::Call cannot make, with its choice of the endpoint.
//
// Thread-safety: as Client. Ownership: borrows the client during the call.
#pragma once

#include <grpcpp/grpcpp.h>

#include <cstddef>
#include <memory>

#include "absl/time/time.h"
#include "client.h"

namespace kvd::ctl {

// Logs in, and gives the channel of the endpoint that is then in use. Errors: those of Client::Connect and
// Client::LogIn.
inline grpc::Status ConnectAndLogIn(Client& client, absl::Time deadline,
                                    std::shared_ptr<grpc::Channel>* channel) {
  if (const auto reached = client.Connect(deadline); !reached.ok()) return ToGrpc(reached.status());
  if (grpc::Status login = client.LogIn(); !login.ok()) return login;
  // The login may have moved on to another endpoint.
  const auto in_use = client.Connect(deadline);
  if (!in_use.ok()) return ToGrpc(in_use.status());
  *channel = *in_use;
  return grpc::Status::OK;
}

// Makes `call(channel, context)` as Client::WithLogin does. After "no leader" it tries each other endpoint once.
// `deadline` limits only the search for an endpoint. Errors: those of ConnectAndLogIn and of the last call.
template <typename F>
grpc::Status CallWhereLeaderIsKnown(Client& client, absl::Time deadline, F call) {
  for (size_t tries = 1;; ++tries) {
    std::shared_ptr<grpc::Channel> channel;
    if (grpc::Status connected = ConnectAndLogIn(client, deadline, &channel); !connected.ok())
      return connected;
    grpc::Status status =
        client.WithLogin([&](grpc::ClientContext& context) { return call(channel, context); });
    if (!SaysNoLeader(status) || tries >= client.endpoints().size()) return status;
    client.Skip();
  }
}

}  // namespace kvd::ctl
