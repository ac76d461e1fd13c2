#include "server/archive/s3/aws_signature.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "base/check.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

constexpr std::string_view kAlgorithm = "AWS4-HMAC-SHA256";
constexpr size_t kSha256Bytes = 32;
constexpr size_t kMd5Bytes = 16;

std::string Sha256Hex(std::string_view data) {
  std::string digest(kSha256Bytes, '\0');
  const int done = EVP_Digest(data.data(), data.size(), reinterpret_cast<unsigned char*>(digest.data()),
                              nullptr, EVP_sha256(), nullptr);
  KVD_CHECK(done == 1, "SHA-256 is always there");
  return absl::BytesToHexString(digest);
}

std::string HmacSha256(std::string_view key, std::string_view data) {
  std::string digest(kSha256Bytes, '\0');
  const void* done = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                          reinterpret_cast<const unsigned char*>(data.data()), data.size(),
                          reinterpret_cast<unsigned char*>(digest.data()), nullptr);
  KVD_CHECK(done != nullptr, "SHA-256 is always there");
  return digest;
}

}  // namespace

std::string UriEncode(std::string_view text, bool keep_slashes) {
  constexpr char kHex[] = "0123456789ABCDEF";
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || c == '-' || c == '_' || c == '.' || c == '~' ||
        (keep_slashes && c == '/')) {
      out += c;
    } else {
      out += {'%', kHex[byte >> 4], kHex[byte & 15]};
    }
  }
  return out;
}

std::string EncodeQuery(std::vector<std::pair<std::string, std::string>> parameters) {
  for (auto& [name, value] : parameters) {
    name = UriEncode(name, false);
    value = UriEncode(value, false);
  }
  std::sort(parameters.begin(), parameters.end());
  std::string query;
  for (const auto& [name, value] : parameters) {
    base::StrAppend(&query, query.empty() ? "" : "&", name, "=", value);
  }
  return query;
}

std::string ContentMd5(std::string_view body) {
  std::string digest(kMd5Bytes, '\0');
  const int done = EVP_Digest(body.data(), body.size(), reinterpret_cast<unsigned char*>(digest.data()),
                              nullptr, EVP_md5(), nullptr);
  return done == 1 ? absl::Base64Escape(digest) : "";
}

void SignRequest(net::PeerRequest& request, std::string_view authority, const AwsCredentials& credentials,
                 std::string_view region, absl::Time now) {
  const std::string time = absl::FormatTime("%Y%m%dT%H%M%SZ", now, absl::UTCTimeZone());
  const std::string day = time.substr(0, 8);
  const std::string body = Sha256Hex(request.body);
  request.headers.Add("x-amz-content-sha256", body);
  request.headers.Add("x-amz-date", time);
  if (!credentials.session_token.empty())
    request.headers.Add("x-amz-security-token", credentials.session_token);

  std::vector<std::pair<std::string, std::string>> headers{{"host", std::string(authority)}};
  for (const auto& [name, value] : request.headers.fields()) {
    headers.emplace_back(absl::AsciiStrToLower(name), value);
  }
  std::sort(headers.begin(), headers.end());
  std::string lines;
  std::string names;
  for (const auto& [name, value] : headers) {
    base::StrAppend(&lines, name, ":", value, "\n");
    base::StrAppend(&names, names.empty() ? "" : ";", name);
  }
  const std::string canonical = base::StrCat(request.method, "\n", request.path, "\n", request.query, "\n",
                                             lines, "\n", names, "\n", body);
  const std::string scope = base::StrCat(day, "/", region, "/s3/aws4_request");
  const std::string to_sign = base::StrCat(kAlgorithm, "\n", time, "\n", scope, "\n", Sha256Hex(canonical));
  std::string key = base::StrCat("AWS4", credentials.secret_access_key);
  for (const std::string_view part : {std::string_view(day), region, std::string_view("s3"),
                                      std::string_view("aws4_request"), std::string_view(to_sign)}) {
    key = HmacSha256(key, part);
  }
  request.headers.Add("Authorization",
                      base::StrCat(kAlgorithm, " Credential=", credentials.access_key_id, "/", scope,
                                   ", SignedHeaders=", names, ", Signature=", absl::BytesToHexString(key)));
}

}  // namespace kvd::server::archive
