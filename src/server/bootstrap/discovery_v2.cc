// The v2 discovery protocol: a directory in etcd's v2 keys API.

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "base/json.h"
#include "base/strings.h"
#include "net/client/http_client.h"
#include "net/startup/blocking_loop.h"
#include "server/bootstrap/discovery.h"

namespace kvd::server {
namespace {

constexpr Duration kDialLimit = std::chrono::seconds(5);
constexpr Duration kRequestLimit = std::chrono::seconds(5);
constexpr Duration kLongPollLimit = std::chrono::minutes(1);
constexpr size_t kMaxRegistryBytes = 1 << 20;
constexpr int kMaxRedirects = 10;

// Error codes of etcd's v2 keys API.
constexpr int kKeyNotFound = 100;
constexpr int kNodeExists = 105;
constexpr int kIndexCleared = 401;

absl::Status BadEndpoint(std::string_view why) {
  return absl::FailedPreconditionError(base::StrCat("discovery: bad discovery endpoint (", why, ")"));
}

// application/x-www-form-urlencoded.
std::string FormEncode(std::string_view text) {
  constexpr char kHex[] = "0123456789ABCDEF";
  std::string out;
  for (char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || c == '-' || c == '_' || c == '.' || c == '~') {
      out += c;
    } else {
      out += {'%', kHex[byte >> 4], kHex[byte & 15]};
    }
  }
  return out;
}

std::string BaseName(const std::string& key) {
  return key.substr(key.rfind('/') + 1);
}

struct Answer {
  uint64_t index = 0;
  base::Json body;
};

class V2Discovery final : public DiscoveryService {
 public:
  V2Discovery(const Config& config, net::BlockingLoop& loop, DiscoveryTlsPtr tls)
      : url_(config.discovery_url), loop_(loop), tls_(std::move(tls)) {
    const size_t path = url_.find('/', url_.find("://") + 3);
    host_ = url_.substr(0, path);
    path_ = url_.substr(path);
    while (absl::EndsWith(path_, "/")) path_.pop_back();
    if (config.discovery_proxy.empty()) return;
    proxy_ = absl::StrContains(config.discovery_proxy, "://")
                 ? config.discovery_proxy
                 : base::StrCat("http://", config.discovery_proxy);
  }

  std::string Name() const override { return url_; }
  bool Reclaims() const override { return false; }

  absl::StatusOr<std::string> Size() override {
    auto answer = Ask("GET", "/_config/size", "quorum=false&recursive=false&sorted=false", "", kRequestLimit);
    if (!answer.ok()) return answer.status();
    std::string size = base::GetString(answer->body["node"], "value");
    if (size.empty()) return BadEndpoint("its response has no size");
    return size;
  }

  absl::StatusOr<Listing> List() override {
    auto answer = Ask("GET", "", "quorum=false&recursive=false&sorted=false", "", kRequestLimit);
    if (!answer.ok()) return answer.status();
    Listing listing;
    listing.index = answer->index;
    const base::Json& directory = answer->body["node"];
    const auto nodes = directory.find("nodes");
    if (nodes == directory.end()) return listing;  // no member has registered yet
    for (const base::Json& node : *nodes) {
      Entry entry{BaseName(base::GetString(node, "key")), base::GetString(node, "value"), 0};
      if (entry.id == "_config") continue;
      const auto created = node.find("createdIndex");
      if (created == node.end() || !created->is_number_unsigned()) {
        return BadEndpoint("its list has a member without createdIndex");
      }
      entry.created = created->get<uint64_t>();
      listing.entries.push_back(std::move(entry));
    }
    return listing;
  }

  absl::Status Register(const std::string& id, const std::string& value) override {
    auto answer = Ask("PUT", base::StrCat("/", id), "prevExist=false",
                      base::StrCat("value=", FormEncode(value)), kRequestLimit);
    return answer.status();
  }

  absl::Status AwaitChange(uint64_t index) override {
    const std::string query = base::StrCat("recursive=true&wait=true&waitIndex=", index + 1);
    auto answer = Ask("GET", "", query, "", kLongPollLimit);
    // No change for a while, or more changes than the service remembers: the caller lists the members again.
    if (absl::IsDeadlineExceeded(answer.status()) || absl::IsOutOfRange(answer.status())) {
      return absl::OkStatus();
    }
    return answer.status();
  }

 private:
  absl::StatusOr<Answer> Ask(const std::string& method, const std::string& below, const std::string& query,
                             const std::string& form, Duration limit);
  absl::StatusOr<net::PeerResponse> Send(const net::PeerRequest& request, Duration limit);
  absl::StatusOr<Answer> Read(const net::PeerResponse& response, bool may_be_empty);

  const std::string url_;
  net::BlockingLoop& loop_;
  const DiscoveryTlsPtr tls_;
  std::string host_;   // "http://host:port"
  std::string path_;   // "/token"
  std::string proxy_;  // empty: none
};

// Sends a request and follows redirections.
absl::StatusOr<net::PeerResponse> V2Discovery::Send(const net::PeerRequest& request, Duration limit) {
  std::string host = host_;
  net::PeerRequest next = request;
  for (int hop = 0; hop <= kMaxRedirects; ++hop) {
    net::PeerRequest sent = next;
    if (!proxy_.empty()) sent.path = base::StrCat(host, next.path);
    auto response = loop_.Http(
        proxy_.empty() ? host : proxy_, sent,
        {.connect_timeout = kDialLimit, .timeout = limit, .max_body_bytes = kMaxRegistryBytes}, tls_);
    if (!response.ok()) return response;
    if (response->status / 100 != 3) return response;
    const std::string location(response->headers.Get("Location"));
    const size_t path = location.find('/', location.find("://") + 3);
    const bool secure = absl::StartsWith(location, "https://");
    const bool known = absl::StartsWith(location, "http://") || (secure && proxy_.empty());
    // A redirection must not leave TLS.
    const bool worse = absl::StartsWith(host, "https://") && !secure;
    if (!known || worse || path == std::string::npos) {
      return BadEndpoint(base::StrCat("it redirects to \"", location, "\""));
    }
    host = location.substr(0, path);
    const size_t question = std::min(location.find('?'), location.size());
    next.path = location.substr(path, question - path);
    if (question < location.size()) next.query = location.substr(question + 1);
  }
  return BadEndpoint("too many redirects");
}

absl::StatusOr<Answer> V2Discovery::Ask(const std::string& method, const std::string& below,
                                        const std::string& query, const std::string& form, Duration limit) {
  net::PeerRequest request;
  request.method = method;
  request.path = base::StrCat(path_, below);
  request.query = query;
  request.body = form;
  if (!form.empty()) request.headers.Add("Content-Type", "application/x-www-form-urlencoded");
  auto response = Send(request, limit);
  const bool waits = limit == kLongPollLimit;  // otherwise a timeout counts as a lost connection
  if (absl::IsDeadlineExceeded(response.status()) && !waits) {
    return absl::UnavailableError(response.status().message());
  }
  if (absl::IsInvalidArgument(response.status()))
    return BadEndpoint(base::FromAbsl(response.status().message()));
  if (absl::IsResourceExhausted(response.status())) return BadEndpoint("its response is too large");
  if (!response.ok()) return response.status();
  return Read(*response, waits);
}

absl::StatusOr<Answer> V2Discovery::Read(const net::PeerResponse& response, bool may_be_empty) {
  if (response.status / 100 == 5) {
    return absl::UnavailableError(base::StrCat("HTTP status ", response.status));
  }
  const bool good = response.status == 200 || response.status == 201;
  // A service ends a long poll without a change with an empty body.
  if (good && may_be_empty && response.body.empty()) return Answer();
  absl::StatusOr<base::Json> json = base::ParseJson(response.body);
  if (!json.ok() || !json->is_object())
    return BadEndpoint(base::StrCat("HTTP status ", response.status, ", and the body is no JSON"));
  if (!good) {
    const std::string text = base::GetString(*json, "message");
    const std::string message =
        base::StrCat("discovery: ", text.empty() ? "no reason given" : text, " (", url_, ")");
    int64_t code = 0;
    if (!base::ReadInteger(*json, "errorCode", &code)) code = 0;
    switch (code) {
      case kKeyNotFound:
        return absl::NotFoundError(message);
      case kNodeExists:
        return absl::AlreadyExistsError(message);
      case kIndexCleared:
        return absl::OutOfRangeError(message);
      default:
        return absl::FailedPreconditionError(message);
    }
  }
  if (!json->contains("node")) return BadEndpoint("its response is not of the v2 keys API");
  Answer answer{0, *std::move(json)};
  const std::string index(response.headers.Get("X-Etcd-Index"));
  if (!index.empty() && !absl::SimpleAtoi(index, &answer.index))
    return BadEndpoint("X-Etcd-Index is no number");
  return answer;
}

}  // namespace

std::unique_ptr<DiscoveryService> NewV2Discovery(const Config& config, net::BlockingLoop& loop,
                                                 DiscoveryTlsPtr tls) {
  return std::make_unique<V2Discovery>(config, loop, std::move(tls));
}

}  // namespace kvd::server
