// Translates JSON into protobuf messages, as etcd's gateway does with Go's protojson: field names of both
// kinds, 64-bit integers as numbers or strings, bytes in either base64, enums by name or number. Unknown
// fields are ignored. The error texts are those of protojson.
//
// Thread-safety: pure functions. They need no more stack for deeply nested values.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace google::protobuf {
class Descriptor;
}

namespace kvd::server {

// The encoded message of this type. `json` is a value that TakeJsonValue has returned.
// Errors: kInvalidArgument.
absl::StatusOr<std::string> MessageFromJson(std::string_view json, const google::protobuf::Descriptor& type);

}  // namespace kvd::server
