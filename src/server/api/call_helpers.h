// What the gRPC services have in common: reading requests, errors and response headers.
//
// Thread-safety: thread-safe functions.
#pragma once

#include <string>
#include <string_view>
#include <type_traits>

#include "net/grpc_call.h"
#include "server/gate/gate.h"

namespace google::protobuf {
class MessageLite;
}

namespace kvd::server {

// False if the bytes are not a message of this type.
bool Parse(std::string_view bytes, google::protobuf::MessageLite* message);

// End a call with etcd's code and text for the error.
void Fail(const net::UnaryCall& call, Error error);
void Fail(const net::UnaryCall& call, const ApplyOutcome& outcome);
void Finish(net::StreamCall& call, Error error);
// End a call whose request is not a message of its type.
void FailMalformed(const net::UnaryCall& call);
void FinishMalformed(net::StreamCall& call);

// Ends the call if it is to get a long response, of `bytes`, and there is no memory for it.
bool RefuseForMemory(const net::UnaryCall& call, size_t bytes);
bool RefuseForMemory(net::StreamCall& call, size_t bytes);
// The same for a stream of unknown length.
bool RefuseForMemory(net::StreamCall& call);

// A response: its header (field 1) and then `body`, the other fields.
std::string WithHeader(const ResponseHeaderFields& header, std::string body);

// Whether an absl::AnyInvocable holds a callback of this type without an allocation. A lambda that copies a
// `const net::UnaryCall&` has a const member, which cannot be moved, and so does not fit.
template <typename Callback>
inline constexpr bool kFitsInline =
    sizeof(Callback) <= 2 * sizeof(void*) && std::is_nothrow_move_constructible_v<Callback>;

// Puts the request into the log and answers the call with the outcome. The response must be short.
void ProposeAndReply(Gate& gate, net::UnaryCall call, const Caller& caller, const RequestView& request);

}  // namespace kvd::server
