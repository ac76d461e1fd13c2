#include "server/observability/tracing/tracer.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <chrono>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/call_observer.h"
#include "net/dns/dns_client.h"
#include "net/method_table.h"
#include "net/startup/blocking_loop.h"
#include "net/startup/grpc_connection.h"
#include "server/observability/tracing/span.h"

namespace kvd::server {
namespace {

constexpr std::string_view kExportMethod = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
// As OpenTelemetry's libraries do by default.
constexpr base::Nanos kInterval = std::chrono::seconds(5);
constexpr base::Nanos kTimeout = std::chrono::seconds(10);
constexpr size_t kMostSpans = 2048;  // that wait

std::string IdOf(base::Random& random, size_t words) {
  std::string id(words * sizeof(uint64_t), '\0');
  for (size_t i = 0; i < words; ++i) base::StoreLittleEndian64(&id[i * sizeof(uint64_t)], random.Next() | 1);
  return id;
}

}  // namespace

Tracer::Tracer(Options options, base::Executor& exporter)
    : options_(std::move(options)),
      exporter_(exporter),
      stop_fd_(eventfd(0, EFD_CLOEXEC)),
      random_(options_.seed),
      loop_(std::make_unique<net::BlockingLoop>(stop_fd_)) {}

Tracer::~Tracer() {
  connection_.reset();
  loop_.reset();
  close(stop_fd_);
}

void Tracer::Stop() {
  eventfd_write(stop_fd_, 1);
}

void Tracer::Add(const net::FinishedCall& call) {
  std::optional<SpanContext> parent;
  if (const auto header = call.context.metadata("traceparent")) parent = ParseTraceParent(*header);
  if (parent ? !parent->is_sampled : options_.share <= 0) return;

  base::MutexLock lock(mutex_);
  if (!parent && !random_.Chance(options_.share)) return;
  if (spans_.size() >= kMostSpans) return;
  const int64_t end = call.context.executor().clock().Wall().count();
  ServerSpan span{.context = {.trace_id = parent ? parent->trace_id : IdOf(random_, 2),
                              .span_id = IdOf(random_, 1),
                              .is_sampled = true},
                  .parent_span_id = parent ? parent->span_id : "",
                  .method = call.method.name,
                  .peer = call.context.peer(),
                  .status = static_cast<int>(call.code),
                  .start_ns = end - call.duration.count(),
                  .end_ns = end};
  spans_.push_back(EncodeSpan(span));
  if (std::exchange(export_due_, true)) return;
  exporter_.PostAfter(kInterval, [this] { Export(); });
}

void Tracer::Export() {
  std::vector<std::string> spans;
  {
    base::MutexLock lock(mutex_);
    spans.swap(spans_);
    export_due_ = false;
  }
  // The collector may have closed a connection that was idle.
  if (Send(spans) || Send(spans)) return;
  connection_.reset();
}

// Resolves names itself, because a lookup of the system cannot be broken off when the member stops.
absl::StatusOr<std::vector<std::string>> Tracer::Addresses(const std::string& host) const {
  if (host == "localhost") return std::vector<std::string>{"127.0.0.1", "::1"};
  if (host.starts_with('[')) return std::vector<std::string>{host.substr(1, host.size() - 2)};
  if (host.find_first_not_of("0123456789.") == std::string::npos) return std::vector<std::string>{host};
  auto names = net::DnsClient::Create({.servers = {}, .interrupt_fd = stop_fd_});
  if (!names.ok()) return names.status();
  return (*names)->Addresses(host);
}

absl::Status Tracer::Connect() {
  const size_t colon = options_.collector.rfind(':');
  const std::string port = colon == std::string::npos ? ":4317" : options_.collector.substr(colon);
  const absl::StatusOr<std::vector<std::string>> addresses = Addresses(options_.collector.substr(0, colon));
  absl::Status status = addresses.status();
  for (size_t i = 0; addresses.ok() && i < addresses->size() && connection_ == nullptr; ++i) {
    const std::string& address = (*addresses)[i];
    const bool is_v6 = address.find(':') != std::string::npos;
    auto connected = net::GrpcConnection::Connect(
        *loop_, base::StrCat("http://", is_v6 ? "[" : "", address, is_v6 ? "]" : "", port), {});
    status = connected.status();
    if (connected.ok()) connection_ = *std::move(connected);
  }
  return status;
}

bool Tracer::Send(const std::vector<std::string>& spans) {
  absl::Status status = connection_ == nullptr ? Connect() : absl::OkStatus();
  if (status.ok()) {
    const std::string request = EncodeExport(options_.service_name, options_.instance_id, spans);
    status = connection_->Unary(kExportMethod, {}, request, kTimeout).status();
    if (status.ok()) return true;
    connection_.reset();
  }
  if (!absl::IsCancelled(status) && error_log_.Allow(exporter_.clock().Monotonic())) {
    KVD_LOG(kWarn, "cannot send traces to the collector", {"address", options_.collector}, {"error", status});
  }
  return false;
}

}  // namespace kvd::server
