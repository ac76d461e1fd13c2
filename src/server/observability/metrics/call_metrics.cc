#include "server/observability/metrics/call_metrics.h"

#include <array>
#include <string>

#include "base/metrics.h"
#include "net/method_table.h"
#include "net/status_code.h"
#include "server/gate/gate.h"

namespace kvd::server {
namespace {

using CallLabels = base::MetricSink::Labels;

constexpr std::string_view kRangeMethod = "/etcdserverpb.KV/Range";
constexpr std::array<double, 11> kCallBounds = {.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10};

std::string_view TypeName(net::GrpcMethod::Kind kind) {
  switch (kind) {
    case net::GrpcMethod::Kind::kUnary:
      return "unary";
    case net::GrpcMethod::Kind::kServerStream:
      return "server_stream";
    case net::GrpcMethod::Kind::kBidi:
      break;
  }
  return "bidi_stream";
}

CallLabels LabelsOf(const net::GrpcMethod& method) {
  const std::string_view name = method.name;  // "/service/method"
  const size_t slash = name.rfind('/');
  return {{"grpc_type", std::string(TypeName(method.kind))},
          {"grpc_service", std::string(name.substr(1, slash - 1))},
          {"grpc_method", std::string(name.substr(slash + 1))}};
}

// etcd measures these within the server. Here they are the time of the whole call.
void CollectRanges(const net::GrpcMethod& method, base::MetricSink& sink) {
  for (const bool ok : {true, false}) {
    const std::string success = ok ? "true" : "false";
    const base::HistogramValues requests = method.stats->Durations(ok, base::ExponentialBounds(0.001, 2, 14));
    if (requests.sum == 0) continue;
    sink.Histogram("etcd_server_request_duration_seconds", "How long requests take, by kind and result.",
                   requests, {{"type", "Range"}, {"success", success}});
    sink.Histogram(
        "etcd_server_range_duration_seconds", "How long ranges take, with the wait for the quorum.",
        method.stats->Durations(ok, base::ExponentialBounds(0.0001, 2, 20)), {{"success", success}});
  }
}

void CollectMethod(const net::GrpcMethod& method, bool extensive, base::MetricSink& sink, uint64_t* received,
                   uint64_t* sent) {
  const net::MethodStats::Totals totals = method.stats->Sum();
  *received += totals.received_bytes;
  *sent += totals.sent_bytes;
  CallLabels labels = LabelsOf(method);
  const auto count = [&](std::string_view name, std::string_view help, uint64_t value) {
    sink.Counter(name, help, static_cast<double>(value), labels);
  };
  count("grpc_server_started_total", "Calls that a handler has begun to serve.", totals.started);
  count("grpc_server_msg_received_total", "Messages of clients.", totals.received_messages);
  count("grpc_server_msg_sent_total", "Messages to clients.", totals.sent_messages);
  if (extensive) {
    base::HistogramValues all = method.stats->Durations(true, kCallBounds);
    const base::HistogramValues failed = method.stats->Durations(false, kCallBounds);
    for (size_t i = 0; i < all.counts.size(); ++i) all.counts[i] += failed.counts[i];
    all.sum += failed.sum;
    sink.Histogram("grpc_server_handling_seconds", "How long calls take, from their headers to their end.",
                   all, labels);
  }
  labels.emplace_back("grpc_code", "");
  for (size_t code = 0; code < totals.finished.size(); ++code) {
    labels.back().second = net::CodeName(static_cast<net::StatusCode>(code));
    count("grpc_server_handled_total", "Calls that have ended, by their status.", totals.finished[code]);
  }
}

}  // namespace

void CollectCallMetrics(const net::MethodTable& methods, const Gate& gate, bool extensive,
                        base::MetricSink& sink) {
  uint64_t received = 0;
  uint64_t sent = 0;
  for (const net::GrpcMethod* method : methods.List()) {
    CollectMethod(*method, extensive, sink, &received, &sent);
    if (method->name == kRangeMethod) CollectRanges(*method, sink);
  }
  sink.Counter("etcd_network_client_grpc_received_bytes_total", "Bytes of messages from gRPC clients.",
               static_cast<double>(received));
  sink.Counter("etcd_network_client_grpc_sent_bytes_total", "Bytes of messages to gRPC clients.",
               static_cast<double>(sent));
  for (const ClientVersions::Row& row : gate.client_versions().Rows()) {
    const auto add = [&](std::string type, uint64_t value) {
      if (value == 0) return;
      sink.Counter("etcd_server_client_requests_total",
                   "Requests of clients, by the API version that they name.", static_cast<double>(value),
                   {{"type", std::move(type)}, {"client_api_version", row.version}});
    };
    add("unary", row.unary);
    add("stream", row.streams);
  }
}

}  // namespace kvd::server
