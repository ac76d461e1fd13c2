#include "base/json.h"

#include <limits>

namespace kvd::base {

absl::StatusOr<Json> ParseJson(std::string_view text) {
  Json value = Json::parse(text.begin(), text.end(), nullptr, /*allow_exceptions=*/false);
  if (value.is_discarded()) return absl::InvalidArgumentError("not a JSON value");
  return value;
}

bool ReadInteger(const Json& object, std::string_view name, int64_t* value) {
  if (!object.is_object()) return object.is_null();
  const auto member = object.find(name);
  if (member == object.end() || member->is_null()) return true;
  if (!member->is_number_integer()) return false;
  if (member->is_number_unsigned() &&
      member->get<uint64_t>() > static_cast<uint64_t>(std::numeric_limits<int64_t>::max())) {
    return false;
  }
  *value = member->get<int64_t>();
  return true;
}

std::string GetString(const Json& object, std::string_view name) {
  const auto value = object.find(name);
  return value != object.end() && value->is_string() ? value->get<std::string>() : std::string();
}

std::vector<std::string> GetStrings(const Json& object, std::string_view name) {
  std::vector<std::string> texts;
  const auto list = object.find(name);
  if (list == object.end() || !list->is_array()) return texts;
  for (const Json& value : *list) {
    if (value.is_string()) texts.push_back(value.get<std::string>());
  }
  return texts;
}

bool GetBool(const Json& object, std::string_view name) {
  const auto value = object.find(name);
  return value != object.end() && value->is_boolean() && value->get<bool>();
}

}  // namespace kvd::base
