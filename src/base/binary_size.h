// Sizes in the units that ParseByteSize (byte_size.h) reads, for settings and for the sizes that stand beside them.
//
// Thread-safety: pure functions. A negative size counts as 0.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/str_format.h"

namespace kvd::base {

inline constexpr std::array<const char*, 5> kBinaryUnits = {"B", "KiB", "MiB", "GiB", "TiB"};

// A setting, as it can be typed, and so never rounded: "1 GiB", "1536 MiB", "1000 B".
inline std::string ExactBinarySize(int64_t bytes) {
  size_t unit = 0;
  for (; bytes > 0 && bytes % 1024 == 0 && unit + 1 < kBinaryUnits.size(); ++unit) bytes /= 1024;
  return absl::StrFormat("%d %s", std::max<int64_t>(bytes, 0), kBinaryUnits[unit]);
}

// A measured size: "1.5 GiB", "25 KiB".
inline std::string RoundedBinarySize(int64_t bytes) {
  auto value = static_cast<double>(std::max<int64_t>(bytes, 0));
  size_t unit = 0;
  for (; value >= 1023.5 && unit + 1 < kBinaryUnits.size(); ++unit) value /= 1024;
  return absl::StrFormat("%.*f %s", unit > 0 && value < 9.95 ? 1 : 0, value, kBinaryUnits[unit]);
}

}  // namespace kvd::base
