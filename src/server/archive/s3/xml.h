// The XML documents in the responses of S3 and STS.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <pugixml.hpp>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "net/http/http_types.h"

namespace kvd::server::archive {

// Parses `body` into `document`. `root` is the name that the root element must have; empty: any.
// Errors: kUnavailable if the document is cut off, so that another attempt may succeed; kInvalidArgument if
// it is another document, such as a web page.
absl::Status ParseXml(std::string_view body, std::string_view root, pugi::xml_document& document);

// The error document of a response. All fields are empty if it has none.
struct AwsError {
  std::string code;
  std::string message;
  std::string region;  // of the bucket, if the request was signed for another one
};
AwsError ErrorOf(const net::PeerResponse& response);
// For messages: "HTTP status 403 AccessDenied: Access Denied".
std::string Describe(const net::PeerResponse& response, const AwsError& error);

// Text from a server, shortened and without control characters, so that it fits into one line of a message.
std::string OneLine(std::string_view text);

}  // namespace kvd::server::archive
