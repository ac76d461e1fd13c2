#include "server/observability/metrics/limit_metrics.h"

#include <optional>
#include <string_view>

#include "absl/strings/escaping.h"
#include "base/metrics.h"
#include "kvdpb/usage.pb.h"
#include "net/grpc_call.h"
#include "net/http_call.h"
#include "net/http_certificate.h"
#include "server/gate/gate.h"

namespace kvd::server {
namespace {

class ScrapeContext final : public net::CallContext {
 public:
  explicit ScrapeContext(const net::HttpCall& call) : call_(call) {}

  std::string_view method() const override { return call_.request().path; }
  std::optional<std::string_view> metadata(std::string_view key) const override {
    const std::string_view value = call_.request().Header(key);
    return value.empty() ? std::nullopt : std::optional(value);
  }
  base::Nanos deadline() const override { return base::Nanos::max(); }
  std::string_view peer() const override { return call_.request().peer; }
  std::string_view certificate_name() const override { return net::CertificateUser(call_.request()); }
  bool cancelled() const override { return call_.cancelled(); }
  base::Executor& executor() const override { return call_.executor(); }

 private:
  const net::HttpCall& call_;
};

}  // namespace

Caller ScraperOf(const Gate& gate, const net::HttpCall& call) {
  return gate.CallerOf(ScrapeContext(call));
}

std::string LimitMetrics(Gate& gate, const Caller& caller) {
  base::MetricSink sink;
  const kvdpb::LimitsResponse response = gate.keys().Limits(caller);
  for (const kvdpb::LimitUse& use : response.limits()) {
    // A label must be UTF-8.
    const base::MetricSink::Labels labels = {{"prefix", absl::CHexEscape(use.prefix())},
                                             {"user", absl::CHexEscape(use.user())}};
    const auto gauge = [&](std::string_view name, std::string_view help, auto value) {
      sink.Gauge(name, help, static_cast<double>(value), labels);
    };
    sink.Counter("kvd_limit_puts_total", "Keys that were put under this limit, in the whole cluster.",
                 static_cast<double>(use.puts()), labels);
    sink.Counter("kvd_limit_put_bytes_total",
                 "Bytes of the keys and values that were put under this limit, in the whole cluster.",
                 static_cast<double>(use.put_bytes()), labels);
    gauge("kvd_limit_waiting_writes", "Writes under this limit that wait for their turn at this member.",
          use.waiting());
    sink.Counter("kvd_limit_refusals_total", "Requests that this member has refused for this limit.",
                 static_cast<double>(use.refusals()), labels);
    gauge("kvd_limit_watches_behind",
          "Watches of this prefix or user that have lacked events for a second or more.",
          use.watches_behind());
    if (use.writes_per_second() > 0)
      gauge("kvd_limit_max_writes_per_second", "The limit's --writes-per-second.", use.writes_per_second());
    if (use.bytes_per_second() > 0)
      gauge("kvd_limit_max_bytes_per_second", "The limit's --bytes-per-second.", use.bytes_per_second());
    if (!use.user().empty()) continue;
    gauge("kvd_limit_used_bytes", "Size of the keys with this prefix.", use.bytes());
    gauge("kvd_limit_history_bytes", "Size of the old revisions of the keys with this prefix.",
          use.old_bytes());
    if (use.max_bytes() == 0) continue;
    gauge("kvd_limit_max_bytes", "The limit's --max-bytes.", use.max_bytes());
    gauge("kvd_limit_fill_ratio",
          "Used part of the space that the keys, or their old revisions, may take now.", use.fill());
  }
  return sink.Text();
}

}  // namespace kvd::server
