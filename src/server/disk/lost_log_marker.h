// The file member/lost-log: the member has found that its log lacks entries that it had acknowledged (decision 29).
// A later leader does not know of those entries, so only this file keeps the member from serving again under its ID.
// It holds the message with which the member has exited.
//
// Thread-safety: the functions keep no state, and they block. Errors: they return file system errors.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"

namespace kvd::server {

// The message for a log that ends at `last_index`.
std::string LostLogMessage(uint64_t member, uint64_t leader, uint64_t last_index);

// The marker is durable when this returns.
absl::Status WriteLostLogMarker(base::FileSystem& fs, const std::string& member_dir,
                                std::string_view message);
// The message; nothing if there is no marker.
absl::StatusOr<std::optional<std::string>> ReadLostLogMarker(base::FileSystem& fs,
                                                             const std::string& member_dir);
// OK also if there is no marker.
absl::Status RemoveLostLogMarker(base::FileSystem& fs, const std::string& member_dir);

}  // namespace kvd::server
