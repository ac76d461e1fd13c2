// Reads the values of --to-time and --to-revision.
//
// Thread-safety: functions of their arguments and of the clock.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/strings.h"
#include "server/recovery/replay/recovery_plan.h"

namespace kvd::server {

// RFC 3339; the seconds may be left out. Errors: kInvalidArgument.
inline absl::StatusOr<archive::WallTime> ParsePointInTime(const std::string& text) {
  for (const char* format : {"%Y-%m-%d%ET%H:%M%Ez", "%Y-%m-%d%ET%H:%M:%E*S%Ez"}) {
    absl::Time time;
    if (absl::ParseTime(format, text, &time, nullptr)) return absl::ToUnixMillis(time);
  }
  return absl::InvalidArgumentError(
      base::StrCat("--to-time: \"", text, "\" is no time with a zone, like 2026-12-17T04:00:30Z"));
}

// Errors: kInvalidArgument.
inline absl::StatusOr<archive::Wanted> WantedState(const std::optional<std::string>& time,
                                                   std::optional<int64_t> revision,
                                                   const std::string& timeline) {
  if (time && revision) return absl::InvalidArgumentError("--to-time and --to-revision exclude each other");
  if (revision.value_or(1) < 1) return absl::InvalidArgumentError("--to-revision must be at least 1");
  if (!time) return archive::Wanted{std::nullopt, revision, timeline};
  const absl::StatusOr<archive::WallTime> parsed = ParsePointInTime(*time);
  if (!parsed.ok()) return parsed.status();
  return archive::Wanted{*parsed, std::nullopt, timeline, archive::ToWallTime(base::SystemClock().Wall())};
}

}  // namespace kvd::server
