#include "server/archive/s3/xml.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "base/strings.h"

namespace kvd::server::archive {

absl::Status ParseXml(std::string_view body, std::string_view root, pugi::xml_document& document) {
  const pugi::xml_parse_result parsed =
      document.load_buffer(body.data(), body.size(), pugi::parse_default, pugi::encoding_utf8);
  // After an error, the document has what was read until then.
  const std::string_view name = document.document_element().name();
  const bool expected = root.empty() ? !name.empty() && name != "html" : name == root;
  if (expected && parsed) return absl::OkStatus();
  const absl::string_view text = absl::StripAsciiWhitespace(base::ToAbsl(body));
  if (expected || text.empty() || (!parsed && base::FromAbsl(text).starts_with("<?"))) {
    return absl::UnavailableError("the XML of the response is cut off or malformed");
  }
  return absl::InvalidArgumentError(
      base::StrCat("the server does not speak the API; check the endpoint. Its response: ",
                   OneLine(base::FromAbsl(text.substr(0, 80)))));
}

AwsError ErrorOf(const net::PeerResponse& response) {
  pugi::xml_document document;
  document.load_buffer(response.body.data(), response.body.size(), pugi::parse_default, pugi::encoding_utf8);
  pugi::xml_node error = document.child("Error");
  if (error.empty()) error = document.child("ErrorResponse").child("Error");  // of STS
  return {error.child_value("Code"), error.child_value("Message"), error.child_value("Region")};
}

std::string Describe(const net::PeerResponse& response, const AwsError& error) {
  std::string text = base::StrCat("HTTP status ", response.status);
  if (!error.code.empty()) base::StrAppend(&text, " ", OneLine(error.code));
  if (!error.message.empty()) base::StrAppend(&text, ": ", OneLine(error.message));
  return text;
}

std::string OneLine(std::string_view text) {
  constexpr size_t kMaxLineBytes = 400;
  std::string line(text.substr(0, kMaxLineBytes));
  std::replace_if(
      line.begin(), line.end(), [](unsigned char c) { return absl::ascii_iscntrl(c); }, ' ');
  return line;
}

}  // namespace kvd::server::archive
