// Reads JSON from other members, clients and files, whose text cannot be trusted.
//
//   absl::StatusOr<Json> request = ParseJson(body);
//   int64_t revision = 0;
//   if (!request.ok() || !ReadInteger(*request, "revision", &revision)) return Refuse();
//
// Thread-safety: pure functions. Time and memory grow linearly with the text, also if it is nested deeply.
// The caller limits the length of the text.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace kvd::base {

using Json = nlohmann::json;

// Errors: kInvalidArgument for a text that is not one JSON value.
absl::StatusOr<Json> ParseJson(std::string_view text);

// Sets *value to the member `name` of an object. A member that is missing or null leaves *value unchanged, as
// in Go's encoding/json. False if `object` is not an object, or if the member is not an integer that fits.
bool ReadInteger(const Json& object, std::string_view name, int64_t* value);

// The member `name` of an object. It is empty or false if it is missing, null or of another type.
std::string GetString(const Json& object, std::string_view name);
std::vector<std::string> GetStrings(const Json& object, std::string_view name);
bool GetBool(const Json& object, std::string_view name);

}  // namespace kvd::base
