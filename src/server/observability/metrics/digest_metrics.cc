#include "server/observability/metrics/digest_metrics.h"

#include <chrono>

#include "server/node/node.h"

namespace kvd::server {

void CollectDigestMetrics(const Node& node, base::MetricSink& sink) {
  if (node.options().settings.digest_check_interval <= base::Nanos(0)) return;
  const DigestCheck::Stats stats = node.integrity().stats();
  sink.Counter("kvd_digest_comparisons_total",
               "Comparisons of this member's digest with that of another member.",
               static_cast<double>(stats.comparisons));
  sink.Counter("kvd_digest_differences_total", "Comparisons of digests that have found a difference.",
               static_cast<double>(stats.differences));
  sink.Counter("kvd_digest_full_comparisons_total", "Comparisons of all data that this member has started.",
               static_cast<double>(stats.full_comparisons));
  sink.Gauge("kvd_digest_compared_peers", "Members with which the last round has compared the digest.",
             static_cast<double>(stats.compared_peers));
  sink.Gauge("kvd_digest_differing_peers", "Members whose digest differed in the last round.",
             static_cast<double>(stats.differing_peers));
  sink.Gauge("kvd_digest_missed_peers",
             "Members that were unreachable in the last round, or had no index in common.",
             static_cast<double>(stats.missed_peers));
  sink.Gauge("kvd_digest_disputed", "1 if members have different data, and no majority is known to agree.",
             stats.disputed ? 1 : 0);
  sink.Gauge(
      "kvd_digest_last_complete_timestamp_seconds",
      "When this member's digest last was equal to those of all other members that have one; 0: never.",
      std::chrono::duration<double>(stats.last_success).count());
}

}  // namespace kvd::server
