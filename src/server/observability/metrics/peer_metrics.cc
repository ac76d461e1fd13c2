#include "server/observability/metrics/peer_metrics.h"

#include <optional>
#include <string>

#include "base/log.h"
#include "base/metrics.h"
#include "net/peer/peer_transport.h"
#include "server/node/node.h"
#include "server/node/peers/peer_link.h"

namespace kvd::server {
namespace {

using PeerLabels = base::MetricSink::Labels;

// Both directions have the same metrics, with a label that names the other member.
struct SnapshotNames {
  std::string_view under_way, succeeded, failed, seconds;
};
constexpr SnapshotNames kSent = {"etcd_network_snapshot_send_inflights_total",
                                 "etcd_network_snapshot_send_success", "etcd_network_snapshot_send_failures",
                                 "etcd_network_snapshot_send_total_duration_seconds"};
constexpr SnapshotNames kReceived = {
    "etcd_network_snapshot_receive_inflights_total", "etcd_network_snapshot_receive_success",
    "etcd_network_snapshot_receive_failures", "etcd_network_snapshot_receive_total_duration_seconds"};

// As in etcd, there is no value before the first transfer.
void CollectSnapshots(const net::PeerCounters::Snapshots& snapshots, const SnapshotNames& names,
                      const PeerLabels& labels, base::MetricSink& sink) {
  if (snapshots.succeeded + snapshots.failed + snapshots.under_way == 0) return;
  sink.Gauge(names.under_way, "Snapshots that are being transferred.",
             static_cast<double>(snapshots.under_way), labels);
  if (snapshots.failed > 0) {
    sink.Counter(names.failed, "Snapshots whose transfer failed.", static_cast<double>(snapshots.failed),
                 labels);
  }
  if (snapshots.succeeded == 0) return;
  sink.Counter(names.succeeded, "Snapshots that were transferred.", static_cast<double>(snapshots.succeeded),
               labels);
  sink.Histogram(names.seconds, "How long the transfer of a snapshot takes.", snapshots.seconds, labels);
}

void CollectPeer(const std::string& id, const net::PeerCounters& peer, base::MetricSink& sink) {
  const PeerLabels to = {{"To", id}};
  const PeerLabels from = {{"From", id}};
  sink.Counter("etcd_network_peer_sent_bytes_total", "Bytes sent to the member.",
               static_cast<double>(peer.sent_bytes), to);
  sink.Counter("etcd_network_peer_received_bytes_total", "Bytes received from the member.",
               static_cast<double>(peer.received_bytes), from);
  if (peer.sent_failures > 0) {
    sink.Counter("etcd_network_peer_sent_failures_total",
                 "Messages to the member that were lost or not sent.",
                 static_cast<double>(peer.sent_failures), to);
  }
  if (peer.received_failures > 0) {
    sink.Counter("etcd_network_peer_received_failures_total", "Streams of the member that broke.",
                 static_cast<double>(peer.received_failures), from);
  }
  sink.Histogram("etcd_network_peer_round_trip_time_seconds",
                 "How long the member takes to respond to a probe.", peer.round_trips, to);
  CollectSnapshots(peer.snapshots_sent, kSent, to, sink);
  CollectSnapshots(peer.snapshots_received, kReceived, from, sink);
}

}  // namespace

void CollectPeerMetrics(const Node& node, const PeerLink& peers, base::MetricSink& sink) {
  const std::string local = base::HexId(node.member_id());
  for (const Member& member : node.cluster().View()->Members()) {
    const std::string remote = base::HexId(member.id);
    const PeerLabels pair = {{"Local", local}, {"Remote", remote}};
    sink.Gauge("etcd_network_known_peers", "The members of the cluster, this one included.", 1, pair);
    const std::optional<net::PeerCounters> counters = peers.Counters(member.id);
    if (!counters) continue;
    // A stream from the peer makes it active until the next dial fails, also if its URL is wrong.
    sink.Gauge("etcd_network_active_peers", "Whether the member is reachable: 1 if it is.",
               peers.HasOwnStream(member.id) ? 1 : 0, pair);
    if (counters->disconnects > 0) {
      sink.Counter("etcd_network_disconnected_peers_total", "How often the member has become unreachable.",
                   static_cast<double>(counters->disconnects), pair);
    }
    CollectPeer(remote, *counters, sink);
  }
}

}  // namespace kvd::server
