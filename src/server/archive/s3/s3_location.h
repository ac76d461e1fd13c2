// Where a bucket is, and how it is addressed: the content of an s3:// URL (docs/archive.md#object-stores).
//
// Thread-safety: plain values and pure functions.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "net/client/http_client.h"
#include "server/archive/s3/aws_profile.h"
#include "server/config/config.h"

namespace kvd::server::archive {

// A server, and a path on it.
struct WebAddress {
  net::HttpUrl server;
  std::string path;   // percent-encoded; empty, or begins with "/"
  std::string query;  // percent-encoded, without "?"

  // "SCHEME://HOST[:PORT]"
  std::string Origin() const;
};
// Errors: kInvalidArgument unless `url` is an http or https URL without a user. The text does not repeat
// `url`.
absl::StatusOr<WebAddress> ParseWebAddress(std::string_view url);

struct S3Location {
  std::string bucket;
  std::string prefix;  // of all keys; ends with "/", or is empty
  std::string region;
  WebAddress endpoint;
  bool default_endpoint = false;  // Amazon's endpoint for the region
  bool virtual_host = false;      // the bucket is part of the host's name, and not of the path
  std::string sse;                // the kind of server-side encryption; empty: the bucket's default
  std::string sse_kms_key_id;

  // The address of the file `path` below the prefix, or of the bucket if `path` is empty.
  WebAddress AddressOf(const std::string& path) const;
  // Changes the region, and with it a default endpoint. Does nothing and returns false if `name` is no
  // region.
  bool MoveTo(const std::string& name);
};

// A setting in the URL takes precedence over the environment, and that over the profile.
// Errors: kInvalidArgument.
absl::StatusOr<S3Location> ParseS3Url(std::string_view url, const S3Access& access,
                                      const AwsProfile& profile);

// The URL of one of Amazon's services, such as "sts".
std::string AmazonEndpoint(std::string_view service, std::string_view region);

// The first of `values` that is not empty.
std::string FirstSet(std::initializer_list<std::string> values);

}  // namespace kvd::server::archive
