// The log gets each request in the bytes that protobuf's encoder writes for it, as from a member of etcd. This holds
// also while all members are kvd, because an etcd that joins later reads the old entries.
//
// Decoders differ on all other bytes. Members of etcd 3.5 and 3.6 end at a known field of another wire type than
// declared. If a message field occurs twice, they take the last one, and other decoders merge the two. They take a
// range_end that is present but empty for "no end".
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/requests/request_view.h"

namespace kvd::server {

// Returns request.bytes(), or a new encoding that `*buffer` holds, without fields that this version does not
// know. Nothing if the bytes are no request of this field.
std::optional<std::string_view> CanonicalRequest(const RequestView& request, std::string* buffer);

}  // namespace kvd::server
