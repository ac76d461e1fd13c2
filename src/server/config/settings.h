// The values of kvd's flags, as settings.inc declares them. A part that depends on a flag reads it here.
//
// Thread-compatible: a value, which does not change once the member has started.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "server/config/url.h"

namespace kvd::server {

using Duration = std::chrono::nanoseconds;

struct Settings {
  using Strings = std::vector<std::string>;

#define KVD_SETTING(flag, group, status, type, field, initial, ...) \
  type field = initial;  // NOLINT(bugprone-macro-parentheses)
#define KVD_FLAG(...)
#include "server/config/settings.inc"
#undef KVD_SETTING
#undef KVD_FLAG
};

inline const Settings& DefaultSettings() {
  static const auto* const defaults = new Settings();
  return *defaults;
}

}  // namespace kvd::server
