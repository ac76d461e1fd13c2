// Parses requests as etcd does, including those that protobuf refuses because of their unknown fields.
//
// Members of etcd write the unknown fields of a client's request to the log, and apply the entry. They accept
// groups nested to any depth, which protobuf's parser refuses. If kvd refused such an entry, its data would
// differ from theirs.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string_view>

namespace google::protobuf {
class Message;
}

namespace kvd {

// The most levels of nested transactions, the outermost included. Members refuse a deeper one, so that recursive
// functions do not exhaust the stack.
inline constexpr int64_t kMaxTxnDepth = 400;

// False if the request is invalid for etcd too, or its declared messages are nested deeper than `max_levels`.
bool ParseRequest(std::string_view request, google::protobuf::Message* out, int max_levels = 100);

}  // namespace kvd
