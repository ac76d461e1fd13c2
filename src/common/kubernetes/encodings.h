// The three encodings in which kube-apiserver stores objects.
//
// Thread-safety: pure functions. Errors: they accept any bytes, and return nothing for those that are malformed, are nested
// too deeply, or would print as more than `most_lines` lines.
#pragma once

#include <algorithm>

#include "common/kubernetes/object.h"

namespace kvd::k8s {

// It is followed by a message with the fields 1 {1 apiVersion, 2 kind} and 2, the object.
inline constexpr std::string_view kProtobufMagic("k8s\0", 4);
inline constexpr std::string_view kCborMagic = "\xd9\xd9\xf7";
inline constexpr int kMaxDepth = 64;

inline int64_t LinesIn(std::string_view text) {
  return 1 + std::ranges::count(text, '\n');
}

// `envelope`: without the magic. The result has no managedFields.
std::optional<Node> DecodeProtobuf(std::string_view envelope, Extent extent, int64_t most_lines);
// The number of the object's field `status`, or 0 if it has none. Nothing for an unknown kind.
std::optional<uint32_t> StatusField(const Node& object);
// These two read any document, and round no number.
std::optional<Node> DecodeJson(std::string_view text, int64_t most_lines = INT64_MAX);
std::optional<Node> DecodeCbor(std::string_view bytes, int64_t most_lines = INT64_MAX);

}  // namespace kvd::k8s
