#include "server/node/cluster/read_replica_support.h"

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "base/log.h"
#include "server/membership/read_replicas.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kSupportTimeout = std::chrono::seconds(1);

struct SupportRound {
  void CountDown() {
    if (open.fetch_sub(1) > 1) return;
    done(unsupported ? Error::kReadReplicasNotSupported : unknown ? Error::kUnhealthy : Error::kOk);
  }

  std::atomic<size_t> open{1};  // requests, and one for the function that sends them
  std::atomic<bool> unsupported{false};
  std::atomic<bool> unknown{false};
  absl::AnyInvocable<void(Error)> done;
};

}  // namespace

void CheckReadReplicaSupport(const ClusterView& view, ClusterAccess& cluster,
                             absl::AnyInvocable<void(Error)> done) {
  auto round = std::make_shared<SupportRound>();
  round->done = std::move(done);
  const bool is_first = CountReadReplicas(view) == 0;
  for (const auto& [id, member] : view.members) {
    const bool is_new_learner = member.is_learner && !member.IsStarted();
    if (id == view.local_id || member.is_read_replica || is_new_learner) continue;
    ++round->open;
    cluster.Ask(
        member.peer_urls, {"GET", std::string(peer_path::kVersion), {}, kSupportTimeout},
        [round, is_first, peer = id](const absl::StatusOr<PeerAnswer>& response) {
          const absl::StatusOr<VersionReply> reply =
              response.ok() ? VersionReplyFromJson(response->body) : response.status();
          if (reply.ok() && !reply->supports_read_replicas) {
            KVD_LOG(kWarn, "a member does not support read replicas", {"member-id", base::HexId(peer)});
            round->unsupported = true;
          } else if (!reply.ok() && is_first) {
            KVD_LOG(kWarn, "all members must run when the first read replica is added",
                    {"member-id", base::HexId(peer)}, {"error", reply.status()});
            round->unknown = true;
          }
          round->CountDown();
        });
  }
  round->CountDown();
}

}  // namespace kvd::server
