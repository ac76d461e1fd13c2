// Signs requests to an object store: AWS Signature Version 4, with the SHA-256 of the body.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "net/http/http_types.h"
#include "server/archive/s3/aws_credentials.h"

namespace kvd::server::archive {

// Percent-encodes all bytes but letters, digits and "-_.~", and "/" if `keep_slashes`.
std::string UriEncode(std::string_view text, bool keep_slashes);
// The query of a URL, sorted as the signature needs it.
std::string EncodeQuery(std::vector<std::pair<std::string, std::string>> parameters);
// The value of the Content-MD5 header. Empty if OpenSSL is configured without MD5, as in FIPS mode.
std::string ContentMd5(std::string_view body);

// Adds the headers that authorise `request`. Its path and query are encoded by the functions above.
// `authority` is the value of the Host header.
void SignRequest(net::PeerRequest& request, std::string_view authority, const AwsCredentials& credentials,
                 std::string_view region, absl::Time now);

}  // namespace kvd::server::archive
