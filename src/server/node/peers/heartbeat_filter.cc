#include "server/node/peers/heartbeat_filter.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "server/membership/read_replicas.h"

namespace kvd::server {

void HeartbeatFilter::Send(std::vector<raft::Message> messages) {
  std::shared_ptr<const ClusterView> view;
  const auto is_needless = [&](const raft::Message& message) {
    if (message.type != raft::MessageType::kHeartbeat || message.context.empty()) return false;
    if (view == nullptr) view = members_.View();
    return IsReadReplica(*view, message.to);
  };
  if (std::any_of(messages.begin(), messages.end(), is_needless)) {
    // While reads wait, the regular heartbeats have a context too.
    const base::Nanos now = clock_.Monotonic();
    if (now < drop_until_.load(std::memory_order_relaxed)) {
      std::erase_if(messages, is_needless);
    } else {
      drop_until_.store(now + interval_ / 2, std::memory_order_relaxed);
    }
  }
  next_.Send(std::move(messages));
}

}  // namespace kvd::server
