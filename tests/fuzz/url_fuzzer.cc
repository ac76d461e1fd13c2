// Reads any text with each parser of URLs and endpoints. What one accepts must mean the same after it is printed.

#include <string>

#include "base/url_parts.h"
#include "client/channel/endpoint.h"
#include "fuzz_input.h"
#include "net/client/http_client.h"
#include "net/http/request_target.h"
#include "server/archive/s3/s3_location.h"
#include "server/config/url.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using kvd::fuzz::Must;
  namespace server = kvd::server;
  const std::string_view text = kvd::fuzz::Input(data, size).TakeRest();
  const kvd::base::UrlParts parts(text);
  Must(text.ends_with(std::string(parts.authority).append(parts.rest)) &&
       parts.authority.find(parts.host) != std::string_view::npos);
  if (const auto url = server::ParseUrl(text); url.ok()) {
    Must(server::ParseUrl(url->ToString()) == url);
    const auto dialed = kvd::net::ParseHttpUrl(url->ToString());
    Must(url->IsUnix() || !dialed.ok() || dialed->PortNumber() == url->Port());
  }
  server::ParseInitialCluster(text).IgnoreError();
  kvd::net::ParseHttpUrl(text).IgnoreError();
  if (const auto endpoint = kvd::channel::ParseEndpoint(text);
      endpoint.ok() && endpoint->socket_path.empty()) {
    const auto again = kvd::channel::ParseEndpoint("http://" + endpoint->AuthorityWithZone());
    Must(again.ok() && again->host == endpoint->host && again->port == endpoint->port);
  }
  if (const auto bucket = server::archive::ParseS3Url("s3://" + std::string(text), {}, {}); bucket.ok())
    Must(!bucket->bucket.empty() && bucket->AddressOf("file").path.ends_with("/file"));
  if (const auto target = kvd::net::SplitRequestTarget("GET", text)) {
    const std::string clean = kvd::net::CleanPath(target->path);
    Must(clean.find("/../") == std::string::npos && kvd::net::CleanPath(clean) == clean);
  }
  return 0;
}
