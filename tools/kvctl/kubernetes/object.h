// Reads the values that kube-apiserver stores: protobuf, JSON, or encrypted. All rules for showing them are in
// object.cc: the names of the fields, the tree of the other fields, and what is hidden.
//
// Thread-safety: pure functions. Any bytes are accepted.
#pragma once

#include <optional>
#include <string_view>

#include "output/tree.h"

namespace kvd::ctl::k8s {

inline bool IsEncrypted(std::string_view value) {
  return value.starts_with("k8s:enc:");
}

// kHead may leave out everything but apiVersion, kind and metadata, which is faster.
enum class Extent { kHead, kWhole };
// Nothing if the value is no object, or is encrypted. Values of Secrets are not hidden in the result.
std::optional<Node> DecodeObject(std::string_view value, Extent extent);

// Whether the value is an object with a deletionTimestamp.
bool IsBeingDeleted(std::string_view value);

// The value as it is shown. The node's name is "object", "encrypted", or "value" for all other bytes.
Node ShownValue(std::string_view value, bool show_secrets);

}  // namespace kvd::ctl::k8s
