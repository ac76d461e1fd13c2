#include "server/observability/tracing/span_exporter.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <numeric>
#include <utility>

#include "base/backoff.h"
#include "base/log.h"
#include "base/notification.h"
#include "server/observability/tracing/span.h"

namespace kvd::server {
namespace {

// Spans are sent after this time, or as soon as there are so many, as OpenTelemetry's libraries do.
constexpr base::Nanos kExportInterval = std::chrono::seconds(5);
constexpr size_t kSpansWorthSending = 512;
// A span has about 250 bytes, and collectors take requests of 4 MiB.
constexpr size_t kMostSpansInBatch = 4096;
constexpr size_t kMostUnsentSpans = 32'768;

constexpr base::Nanos kFirstBackoff = std::chrono::seconds(1);
constexpr base::Nanos kLongestBackoff = std::chrono::seconds(30);
constexpr base::Nanos kRetryTime = std::chrono::minutes(1);
constexpr base::Nanos kFlushTime = std::chrono::seconds(2);

constexpr std::array<const char*, 3> kLossNames = {"queue_full", "rejected", "undelivered"};

}  // namespace

SpanExporter::SpanExporter(Options options, base::Executor& executor, base::Random random)
    : options_(std::move(options)),
      executor_(executor),
      interrupt_fd_(eventfd(0, EFD_CLOEXEC)),
      client_(std::make_unique<CollectorClient>(options_.collector, interrupt_fd_)),
      random_(random) {}

SpanExporter::~SpanExporter() {
  client_.reset();
  close(interrupt_fd_);
}

void SpanExporter::Add(std::string span) {
  base::MutexLock lock(mutex_);
  if (unsent_ >= kMostUnsentSpans) return Drop(kQueueFull, 1, "the collector is too slow or unreachable");
  queue_.push_back(std::move(span));
  ++unsent_;
  Schedule();
}

void SpanExporter::Schedule() {
  if (exporting_ || unsent_ == 0) return;
  if (unsent_ >= kSpansWorthSending) {
    exporting_ = true;
    executor_.Post([this] { ExportNext(); });
  } else if (!std::exchange(timer_set_, true)) {
    executor_.PostAfter(kExportInterval, [this] { OnInterval(); });
  }
}

void SpanExporter::OnInterval() {
  {
    base::MutexLock lock(mutex_);
    timer_set_ = false;
    if (std::exchange(exporting_, true)) return;
  }
  ExportNext();
}

void SpanExporter::ExportNext() {
  if (FillBatch()) {
    const ExportResult result = SendBatch();
    if (result.may_retry) {
      if (executor_.clock().Monotonic() - batch_begun_ >= kRetryTime) EndBatch(result);
      executor_.PostAfter(std::max(NextPause(), result.retry_after), [this] { ExportNext(); });
      return;
    }
    backoff_ = base::Nanos(0);
    EndBatch(result);
  }
  base::MutexLock lock(mutex_);
  exporting_ = false;
  Schedule();
}

// From half of the backoff to all of it, so that the members of a cluster do not return at the same time.
base::Nanos SpanExporter::NextPause() {
  backoff_ = base::Backoff{kFirstBackoff, kLongestBackoff}.After(backoff_);
  return backoff_ - base::Nanos(random_.Below(static_cast<uint64_t>(backoff_.count() / 2)));
}

bool SpanExporter::FillBatch() {
  if (!batch_.empty()) return true;
  batch_begun_ = executor_.clock().Monotonic();
  base::MutexLock lock(mutex_);
  const auto end = queue_.begin() + static_cast<ptrdiff_t>(std::min(queue_.size(), kMostSpansInBatch));
  batch_.assign(std::make_move_iterator(queue_.begin()), std::make_move_iterator(end));
  queue_.erase(queue_.begin(), end);
  return !batch_.empty();
}

ExportResult SpanExporter::SendBatch() {
  ExportResult result = client_->Send(EncodeExport(options_.service_name, options_.instance_id, batch_));
  if (result.may_retry && error_log_.Allow(executor_.clock().Monotonic())) {
    KVD_LOG(kWarn, "cannot send traces to the collector", {"address", options_.collector},
            {"error", result.status});
  }
  return result;
}

void SpanExporter::EndBatch(const ExportResult& result) {
  const size_t spans = batch_.size();
  batch_.clear();
  const size_t lost = result.status.ok() ? std::min<uint64_t>(result.rejected_spans, spans) : spans;
  base::MutexLock lock(mutex_);
  unsent_ -= spans;
  exported_ += spans - lost;
  if (lost == 0) return;
  Drop(result.may_retry ? kUndelivered : kRejected, lost,
       result.status.ok() ? result.rejection : result.status.ToString());
}

void SpanExporter::Drop(Loss loss, size_t spans, std::string_view why) {
  dropped_[loss] += spans;
  if (!drop_log_[loss].Allow(executor_.clock().Monotonic())) return;
  KVD_LOG(kWarn, "dropping spans of traces", {"reason", kLossNames[loss]}, {"dropped-so-far", dropped_[loss]},
          {"address", options_.collector}, {"error", why.substr(0, 2 * net::LogLimit::kMaxTextBytes)});
}

void SpanExporter::Stop() {
  const auto flushed = std::make_shared<base::Notification>();
  executor_.Post([this, flushed] {
    Flush();
    flushed->Notify();
  });
  flushed->WaitForNotificationWithTimeout(kFlushTime);
  eventfd_write(interrupt_fd_, 1);
  flushed->WaitForNotification();
}

// There is no time for pauses, so the rest is dropped once the collector is unavailable.
void SpanExporter::Flush() {
  ExportResult result;
  while (FillBatch()) {
    if (!result.may_retry) result = SendBatch();
    EndBatch(result);
  }
  base::MutexLock lock(mutex_);
  const uint64_t dropped = std::accumulate(dropped_.begin(), dropped_.end(), uint64_t{0});
  if (dropped > 0)
    KVD_LOG(kWarn, "spans of traces were dropped", {"dropped", dropped}, {"exported", exported_});
}

void SpanExporter::Collect(base::MetricSink& sink) const {
  base::MutexLock lock(mutex_);
  sink.Gauge("kvd_trace_spans_queued", "Spans that the collector has not confirmed yet.",
             static_cast<double>(unsent_));
  sink.Counter("kvd_trace_spans_exported_total", "Spans that the collector has accepted.",
               static_cast<double>(exported_));
  for (size_t loss = 0; loss < kLosses; ++loss) {
    sink.Counter("kvd_trace_spans_dropped_total", "Sampled spans that were lost.",
                 static_cast<double>(dropped_[loss]), {{"reason", kLossNames[loss]}});
  }
}

}  // namespace kvd::server
