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

}  // namespace kvd::server::json_internal
