// Calls of gRPC methods that come as JSON over HTTP. The handlers of the services cannot tell them from calls
// over gRPC.
//
// Threads: the functions below are for the I/O thread of the connection, while the handler of the HTTP request
// runs. Ownership: a call keeps itself alive until it has ended.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "net/call_observer.h"
#include "net/http_call.h"
#include "net/method_table.h"

namespace google::protobuf {
class Descriptor;
}

namespace kvd::server {

class ArrivingMessages;

// What the kinds of calls have in common.
struct JsonCallSetup {
  std::shared_ptr<net::HttpCall> http;
  const net::MethodTable* methods;  // learns of the end of the call
  const net::GrpcMethod* method;
  const google::protobuf::Descriptor* response;  // the type of the answers
  base::Nanos deadline;                          // as in net::CallContext
  std::string token = {};            // of a WebSocket; if set, it replaces the header Authorization
  base::Nanos progress_interval{0};  // of a watch with kProgressHeader (json_body.h); otherwise 0
};

// `request` is the encoded message.
void StartJsonUnaryCall(const JsonCallSetup& setup, std::string request);
// `requests` are the encoded messages of the client: exactly one for a server stream.
void StartJsonStreamCall(const JsonCallSetup& setup, std::vector<std::string> requests);
// For a method that takes a stream, whose messages the client is still sending.
void StartJsonStreamCall(const JsonCallSetup& setup, std::shared_ptr<ArrivingMessages> requests);
// Ends a call that no handler will see.
void RefuseJsonCall(const JsonCallSetup& setup, net::StatusCode code, std::string message);

}  // namespace kvd::server
