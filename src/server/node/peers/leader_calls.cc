#include "server/node/peers/leader_calls.h"

#include <atomic>
#include <utility>

namespace kvd::server {

struct LeaderCalls::Call {
  void End(absl::StatusOr<PeerAnswer> response) {
    if (!ended.exchange(true)) std::exchange(done, nullptr)(std::move(response));
  }

  uint64_t leader = 0;
  PeerNetwork::Done done;
  std::atomic<bool> ended{false};
};

PeerNetwork::Done LeaderCalls::Track(uint64_t leader, PeerNetwork::Done done) {
  auto call = std::make_shared<Call>();
  call->leader = leader;
  call->done = std::move(done);
  base::MutexLock lock(mutex_);
  while (!calls_.empty() && calls_.front().expired()) calls_.pop_front();
  calls_.push_back(call);
  return [call](absl::StatusOr<PeerAnswer> response) { call->End(std::move(response)); };
}

void LeaderCalls::OnLeader(uint64_t leader) {
  if (leader == raft::kNoNode) return;
  std::deque<std::weak_ptr<Call>> calls;
  {
    base::MutexLock lock(mutex_);
    calls = calls_;
  }
  for (const std::weak_ptr<Call>& weak : calls) {
    const std::shared_ptr<Call> call = weak.lock();
    if (call != nullptr && call->leader != leader) call->End(absl::AbortedError("the leader has changed"));
  }
}

}  // namespace kvd::server
