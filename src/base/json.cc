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

}  // namespace kvd::base
