// Reads JSON without rounding its numbers.
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/json.h"

namespace kvd::ctl::k8s {

// As base::ParseJson, but a number that is no integer of 64 bits becomes a binary value with its text.
std::optional<base::Json> ParseExactJson(std::string_view text);

// The text of a number, true, false or null from ParseExactJson.
std::string TextOfLiteral(const base::Json& literal);

}  // namespace kvd::ctl::k8s
