// Sizes for people to read.
//
// Thread-safety: a pure function.
#pragma once

#include <cmath>
#include <cstdint>
#include <string>

#include "absl/strings/str_format.h"

namespace kvd::base {

// In decimal units, as etcdctl prints them: "8.0 GB", "25 kB".
inline std::string HumanBytes(uint64_t bytes) {
  if (bytes < 10) return absl::StrFormat("%d B", bytes);
  constexpr const char* kUnits[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
  const double exponent = std::floor(std::log(static_cast<double>(bytes)) / std::log(1000.0));
  const double value = std::floor(static_cast<double>(bytes) / std::pow(1000.0, exponent) * 10 + 0.5) / 10;
  const char* unit = kUnits[static_cast<size_t>(exponent)];
  return value < 10 ? absl::StrFormat("%.1f %s", value, unit) : absl::StrFormat("%.0f %s", value, unit);
}

}  // namespace kvd::base
