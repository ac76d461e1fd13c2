#include "server/archive/s3/aws_http.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <utility>

#include "absl/strings/match.h"
#include "base/strings.h"
#include "net/tls/tls_context.h"

namespace kvd::server::archive {
namespace {

constexpr base::Nanos kConnectLimit = std::chrono::seconds(10);
// Longer than the default of --backup-sync-interval, so that a member needs only one connection.
constexpr base::Nanos kIdleLimit = std::chrono::seconds(15);
constexpr size_t kMaxResponseBytes = 16 << 20;

}  // namespace

absl::StatusOr<std::unique_ptr<AwsHttp>> AwsHttp::Create(std::string ca_bundle, net::ProxySettings proxies) {
  const int interrupt_fd = eventfd(0, EFD_CLOEXEC);
  if (interrupt_fd < 0) return absl::ResourceExhaustedError("no file descriptor is left");
  return std::unique_ptr<AwsHttp>(new AwsHttp(std::move(ca_bundle), std::move(proxies), interrupt_fd));
}

AwsHttp::AwsHttp(std::string ca_bundle, net::ProxySettings proxies, int interrupt_fd)
    : ca_bundle_(std::move(ca_bundle)),
      proxies_(std::move(proxies)),
      interrupt_fd_(interrupt_fd),
      loop_(interrupt_fd),
      plain_(loop_, nullptr) {}

AwsHttp::~AwsHttp() {
  close(interrupt_fd_);
}

absl::StatusOr<std::optional<net::HttpProxy>> AwsHttp::Prepare(const WebAddress& address, Route route) {
  if (address.server.Secure() && !secure_) {
    net::TlsOptions options;
    options.trusted_ca_file = ca_bundle_;
    absl::StatusOr<std::shared_ptr<const net::TlsContext>> tls = net::TlsContext::Create(std::move(options));
    if (!tls.ok()) return absl::InvalidArgumentError(base::StrCat("AWS_CA_BUNDLE: ", tls.status().message()));
    secure_.emplace(loop_, *std::move(tls));
  }
  if (route == Route::kDirect) return std::optional<net::HttpProxy>();
  return net::ProxyFor(address.server, proxies_);
}

absl::Status AwsHttp::Check(const WebAddress& address, Route route) {
  return Prepare(address, route).status();
}

absl::StatusOr<net::PeerResponse> AwsHttp::Call(const WebAddress& address, const net::PeerRequest& request,
                                                base::Nanos timeout, Route route) {
  if (interrupted_) return absl::CancelledError("interrupted");
  const absl::StatusOr<std::optional<net::HttpProxy>> proxy = Prepare(address, route);
  if (!proxy.ok()) return proxy.status();
  const net::HttpCallOptions options{.connect_timeout = kConnectLimit,
                                     .timeout = timeout,
                                     .max_body_bytes = kMaxResponseBytes,
                                     .idle_timeout = kIdleLimit,
                                     .proxy = proxy->has_value() ? &**proxy : nullptr};
  absl::StatusOr<net::PeerResponse> response =
      (address.server.Secure() ? *secure_ : plain_).Call(address.Origin(), request, options);
  if (response.ok() || absl::IsCancelled(response.status())) return response;
  std::string text = address.Origin();
  if (proxy->has_value()) base::StrAppend(&text, " through the proxy ", (*proxy)->url.Authority());
  base::StrAppend(&text, ": ", response.status().message());
  if (absl::StrContains(response.status().message(), "failed to verify certificate")) {
    return absl::InvalidArgumentError(base::StrCat(
        text, " (trusted: ",
        ca_bundle_.empty() ? "the system's CAs; AWS_CA_BUNDLE can name others" : ca_bundle_, ")"));
  }
  return absl::Status(response.status().code(), text);
}

absl::Status AwsHttp::Pause(base::Nanos time) {
  return loop_.Pause(time);
}

void AwsHttp::Interrupt() {
  interrupted_ = true;
  eventfd_write(interrupt_fd_, 1);
}

bool IsTransientStatus(int status) {
  return status == 408 || status == 429 || (status / 100 == 5 && status != 501);
}

}  // namespace kvd::server::archive
