#include "server/membership/json.h"

#include "base/json_text.h"

namespace kvd::server::json_internal {

void AppendString(std::string* out, std::string_view text) {
  base::AppendJsonString(*out, text, {.html = true});
}

void AppendStrings(std::string* out, const std::vector<std::string>& texts) {
  if (texts.empty()) {
    *out += "null";
    return;
  }
  char separator = '[';
  for (const std::string& text : texts) {
    *out += separator;
    AppendString(out, text);
    separator = ',';
  }
  *out += ']';
}

std::string GetString(const base::Json& object, std::string_view name) {
  const auto value = object.find(name);
  return value != object.end() && value->is_string() ? value->get<std::string>() : std::string();
}

std::vector<std::string> GetStrings(const base::Json& object, std::string_view name) {
  std::vector<std::string> texts;
  const auto list = object.find(name);
  if (list == object.end() || !list->is_array()) return texts;
  for (const base::Json& value : *list) {
    if (value.is_string()) texts.push_back(value.get<std::string>());
  }
  return texts;
}

bool GetBool(const base::Json& object, std::string_view name) {
  const auto value = object.find(name);
  return value != object.end() && value->is_boolean() && value->get<bool>();
}

}  // namespace kvd::server::json_internal
