// Reads the values that kube-apiserver stores: protobuf, JSON, CBOR, or encrypted. `kvctl` and the page show
// objects with it, and the write limits use it to recognise the deletion of an object.
//
// Thread-safety: pure functions. Any bytes are accepted.
#pragma once

#include <optional>
#include <string_view>

#include "common/kubernetes/tree.h"

namespace kvd::k8s {

inline bool IsEncrypted(std::string_view value) {
  return value.starts_with("k8s:enc:");
}

// By --storage-compression-config of Kubernetes 1.38.
inline bool IsCompressed(std::string_view value) {
  return value.starts_with(std::string_view("\0k8s", 4));
}
// Whether an API server may have written the value, in any of its encodings. It decodes nothing.
bool MayBeObject(std::string_view value);
// For a value of an API server: whether it is encrypted, compressed, damaged, or in an unknown encoding.
bool IsUnreadable(std::string_view value);

// kHead may leave out everything but apiVersion, kind and metadata, which is faster.
enum class Extent { kHead, kWhole };
// Nothing if the value is no object, is encrypted, or has more than `most_lines` lines. Values of Secrets are not hidden in the result.
std::optional<Node> DecodeObject(std::string_view value, Extent extent, int64_t most_lines = INT64_MAX);

// Whether the value is an object with a deletionTimestamp.
bool IsBeingDeleted(std::string_view value, int64_t most_lines = INT64_MAX);

// The value as it is shown. The node's name is "object", "encrypted", or "value" for all other bytes.
Node ShownValue(std::string_view value, bool show_secrets, int64_t most_lines = INT64_MAX);

}  // namespace kvd::k8s
