#include "server/observability/metrics/metrics.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/metrics.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "net/http/content_coding.h"
#include "net/http_call.h"
#include "server/membership/version.h"

namespace kvd::server {
namespace {

net::HttpResponse MetricsResponse(const net::HttpRequest& request, std::string text) {
  net::HttpResponse response;
  response.headers = {{"Content-Type", "text/plain; version=0.0.4; charset=utf-8"},
                      {"Vary", "Accept-Encoding"}};
  std::string codings;
  for (const auto& [name, value] : request.headers) {
    if (name == "accept-encoding") base::StrAppend(&codings, value, ",");
  }
  std::optional<std::string> compressed = net::PrefersGzip(codings) ? net::Gzip(text) : std::nullopt;
  if (compressed) response.headers.emplace_back("Content-Encoding", "gzip");
  response.body = net::Message(compressed ? *std::move(compressed) : std::move(text));
  return response;
}

}  // namespace

void RegisterMetrics(net::FrontDoor& door, base::MetricRegistry& registry,
                     std::function<std::string(const net::HttpCall&)> more) {
  // Both are as those of the library that serves etcd's metrics.
  base::CounterFamily& scrapes = registry.AddCounters("promhttp_metric_handler_requests_total",
                                                      "Requests for this page, by HTTP status.", {"code"});
  for (const char* code : {"200", "500", "503"}) scrapes.With({code});
  registry
      .AddGauge("promhttp_metric_handler_requests_in_flight", "Requests for this page that are being served.")
      .Set(1);
  // etcd serves the page for every method.
  door.RegisterHttp("", "/metrics",
                    [&registry, &served = scrapes.With({"200"}),
                     more = std::move(more)](const std::shared_ptr<net::HttpCall>& call) {
                      net::HttpResponse response =
                          MetricsResponse(call->request(), registry.Text() + more(*call));
                      served.Add();
                      call->Reply(std::move(response));
                    });
}

void CollectVersionMetrics(base::MetricSink& sink) {
  sink.Gauge("etcd_server_version",
             "Which version is running. 1 for 'server_version' label with current version.", 1,
             {{"server_version", std::string(kEtcdVersion)}});
  sink.Gauge("etcd_server_go_version", "kvd is not written in Go.", 1, {{"server_go_version", "none"}});
  sink.Gauge("kvd_server_version", "Which version of kvd is running.", 1,
             {{"version", std::string(KvdVersion())}});
}

}  // namespace kvd::server
