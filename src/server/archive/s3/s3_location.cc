#include "server/archive/s3/s3_location.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "net/client/proxy.h"
#include "net/http/http_wire.h"
#include "server/archive/s3/aws_signature.h"
#include "server/archive/s3/s3_target.h"

namespace kvd::server::archive {
namespace {

constexpr const char* kDefaultRegion = "us-east-1";

// Whether `text` has only letters, digits and characters of `others`.
bool IsMadeOf(std::string_view text, std::string_view others) {
  return std::all_of(text.begin(), text.end(), [&](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || others.find(c) != std::string_view::npos;
  });
}

using UrlParameters = std::map<std::string, std::string>;

// All known parameters are in the result. Errors continue a sentence that begins with the URL.
absl::StatusOr<UrlParameters> ParseUrlParameters(std::string_view query) {
  UrlParameters parameters{
      {"endpoint", ""}, {"region", ""}, {"addressing", ""}, {"sse", ""}, {"sse-kms-key-id", ""}};
  for (const absl::string_view parameter : absl::StrSplit(base::ToAbsl(query), '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    const auto known = parameters.find(pair.first);
    if (known == parameters.end()) {
      return absl::InvalidArgumentError(base::StrCat("has the unknown parameter ", pair.first));
    }
    if (!net::PercentDecode(pair.second, &known->second))
      return absl::InvalidArgumentError("has a wrong escape");
  }
  return parameters;
}

absl::Status SetEndpoint(S3Location& location, const std::string& endpoint, std::string_view origin) {
  absl::StatusOr<WebAddress> address = ParseWebAddress(endpoint);
  if (address.ok() && !address->query.empty()) address = absl::InvalidArgumentError("it has a query");
  if (!address.ok()) {
    return absl::InvalidArgumentError(
        base::StrCat("has an endpoint", origin, " that is no HTTP URL: ", address.status().message()));
  }
  location.endpoint = *std::move(address);
  std::string& path = location.endpoint.path;
  while (path.ends_with('/')) path.pop_back();
  // Some providers show the endpoint with the bucket appended.
  if (path == "/" + location.bucket) path.clear();
  return absl::OkStatus();
}

absl::Status SetAddressing(S3Location& location, const std::string& style) {
  if (!style.empty() && style != "path" && style != "virtual") {
    return absl::InvalidArgumentError("must have addressing=path or addressing=virtual");
  }
  location.virtual_host = style == "virtual";
  if (location.virtual_host &&
      (net::IsIpAddress(location.endpoint.server.host) || !IsMadeOf(location.bucket, "-."))) {
    return absl::InvalidArgumentError(
        "has addressing=virtual, but its bucket and endpoint do not form a host name");
  }
  return absl::OkStatus();
}

absl::Status SetEncryption(S3Location& location, const std::string& sse, const std::string& key_id) {
  location.sse = sse.empty() && !key_id.empty() ? "aws:kms" : sse;
  location.sse_kms_key_id = key_id;
  const bool kms = location.sse == "aws:kms" || location.sse == "aws:kms:dsse";
  if (!kms && !sse.empty() && sse != "AES256") {
    return absl::InvalidArgumentError("must have sse=AES256, sse=aws:kms or sse=aws:kms:dsse");
  }
  if (!kms && !key_id.empty())
    return absl::InvalidArgumentError("has sse-kms-key-id, which needs sse=aws:kms");
  if (!IsMadeOf(key_id, "-_.:/"))
    return absl::InvalidArgumentError("has an sse-kms-key-id that is no ID, ARN or alias");
  return absl::OkStatus();
}

absl::Status FillLocation(S3Location& location, std::string_view text, const S3Access& access,
                          const AwsProfile& profile) {
  const size_t mark = std::min(text.find('?'), text.size());
  const std::string_view path = text.substr(0, mark);
  const size_t slash = std::min(path.find('/'), path.size());
  location.bucket = std::string(path.substr(0, slash));
  location.prefix = std::string(path.substr(std::min(slash + 1, path.size())));
  while (location.prefix.ends_with('/')) location.prefix.pop_back();
  if (!location.prefix.empty()) location.prefix += '/';
  if (location.bucket.empty()) return absl::InvalidArgumentError("names no bucket: s3://BUCKET/PREFIX");
  if (location.bucket.find('@') != std::string::npos)
    return absl::InvalidArgumentError(
        "must not have credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  absl::StatusOr<UrlParameters> parsed = ParseUrlParameters(text.substr(std::min(mark + 1, text.size())));
  if (!parsed.ok()) return parsed.status();
  UrlParameters& given = *parsed;

  const std::string endpoint = FirstSet(
      {given["endpoint"], access.endpoint, profile.Get("s3.endpoint_url"), profile.Get("endpoint_url")});
  location.default_endpoint = endpoint.empty();
  const std::string region =
      FirstSet({given["region"], access.region, profile.Get("region"), kDefaultRegion});
  if (!location.MoveTo(region))
    return absl::InvalidArgumentError(base::StrCat("has the malformed region \"", region, "\""));
  if (!endpoint.empty()) {
    const std::string_view origin = !given["endpoint"].empty() ? ""
                                    : !access.endpoint.empty() ? " in AWS_ENDPOINT_URL(_S3)"
                                                               : " in its profile";
    if (absl::Status set = SetEndpoint(location, endpoint, origin); !set.ok()) return set;
  }
  const bool profile_wants_host = profile.Get("s3.addressing_style") == "virtual";
  absl::Status set =
      SetAddressing(location, FirstSet({given["addressing"], profile_wants_host ? "virtual" : ""}));
  return set.ok() ? SetEncryption(location, given["sse"], given["sse-kms-key-id"]) : set;
}

}  // namespace

std::string WebAddress::Origin() const {
  return base::StrCat(server.scheme, "://", server.Authority());
}

absl::StatusOr<WebAddress> ParseWebAddress(std::string_view url) {
  if (!url.starts_with("http://") && !url.starts_with("https://")) {
    return absl::InvalidArgumentError("it must begin with http:// or https://");
  }
  url = url.substr(0, url.find('#'));
  const base::UrlParts parts(url);
  const size_t mark = std::min(url.find('?'), url.size());
  absl::StatusOr<net::HttpUrl> server = net::ParseHttpUrl(url);
  if (!server.ok() || !IsMadeOf(parts.authority, "-_.:[]%")) {
    return absl::InvalidArgumentError("it needs HOST or HOST:PORT, without a user");
  }
  if (!std::all_of(url.begin(), url.end(), [](unsigned char c) { return absl::ascii_isgraph(c); })) {
    return absl::InvalidArgumentError("it has a character that needs an escape");
  }
  return WebAddress{*std::move(server), std::string(parts.rest.substr(0, parts.rest.find('?'))),
                    std::string(url.substr(std::min(mark + 1, url.size())))};
}

WebAddress S3Location::AddressOf(const std::string& path) const {
  WebAddress address = endpoint;
  if (virtual_host) {
    address.server.host = base::StrCat(bucket, ".", address.server.host);
  } else {
    base::StrAppend(&address.path, "/", UriEncode(bucket, false));
  }
  if (virtual_host || !path.empty()) address.path += '/';
  if (!path.empty()) address.path += UriEncode(prefix + path, true);
  return address;
}

bool S3Location::MoveTo(const std::string& name) {
  if (name.empty() || !IsMadeOf(name, default_endpoint ? "-" : "-_.:")) return false;
  region = name;
  if (default_endpoint) endpoint = *ParseWebAddress(AmazonEndpoint("s3", region));
  return true;
}

absl::StatusOr<S3Location> ParseS3Url(std::string_view url, const S3Access& access,
                                      const AwsProfile& profile) {
  S3Location location;
  const absl::Status filled = FillLocation(location, url.substr(kS3Scheme.size()), access, profile);
  if (!filled.ok()) return absl::InvalidArgumentError(base::StrCat("\"", url, "\" ", filled.message()));
  return location;
}

std::string AmazonEndpoint(std::string_view service, std::string_view region) {
  return base::StrCat("https://", service, ".", region, ".amazonaws.com",
                      region.starts_with("cn-") ? ".cn" : "");
}

std::string FirstSet(std::initializer_list<std::string> values) {
  const auto* found =
      std::find_if(values.begin(), values.end(), [](const std::string& value) { return !value.empty(); });
  return found == values.end() ? "" : *found;
}

}  // namespace kvd::server::archive
