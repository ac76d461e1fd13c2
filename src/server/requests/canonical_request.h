// A client's request goes into the log unchanged if all members decode its bytes alike. Members of etcd 3.5 and
// 3.6 end at a known field of another wire type than declared. If a message field occurs twice, they take the
// last one, and other decoders merge the two. They take a range_end that is present but empty for "no end". So a
// request is encoded again unless a protobuf encoder would write the same bytes.
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/requests/request_view.h"

namespace kvd::server {

// Returns request.bytes(), or a new encoding that `*buffer` holds, without fields that this version does not
// know. Nothing if the bytes are no request of this field. A put must have passed ReadPut
// (server/requests/kv_requests.h), which leaves nothing to correct.
std::optional<std::string_view> CanonicalRequest(const RequestView& request, std::string* buffer);

}  // namespace kvd::server
