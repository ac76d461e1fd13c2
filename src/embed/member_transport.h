// The transport of a member's own client. While this process does not run the member, calls go to the socket of a shared
// store, or else wait. Calls and streams that have begun at the socket go on there. Writes also wait while the member
// has no leader, because their outcome would be unknown once it has them.
//
// Threads: as for every Transport. Attach, Detach, UseSocket and FinishWrites on one thread at a time, which is not the loop.
// Ownership: as for LocalTransport.
#pragma once

#include <atomic>
#include <list>
#include <mutex>

#include "embed/local_transport.h"

namespace kvd::embed {

class MemberTransport final : public Transport {
 public:
  // `remote` is null unless the store is shared.
  MemberTransport(std::unique_ptr<Transport> remote, base::Executor& loop, Waits& waits)
      : remote_(std::move(remote)), current_(remote_.get()), loop_(loop), waits_(waits) {}

  void Attach(const server::MemberServer& member, bool syncs);
  // As LocalTransport::End. Further calls wait.
  void Detach(const Status& why);
  // While it is false, calls wait instead. REQUIRES: this process does not run the member.
  void UseSocket(bool use) { current_ = use ? remote_.get() : nullptr; }
  // Why the member does not run or serve in this process, for the errors of calls; OK: no reason is known. Any thread.
  void SetObstacle(const Status& why);
  Status obstacle();
  // As in LocalTransport.
  void FinishWrites() {
    if (!locals_.empty()) locals_.back().FinishWrites();
  }

  void Unary(Request request, Reply reply) override;
  std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) override;
  Status Reachability(const std::string& endpoint) override;
  void Refuse(const Status& why) override;
  void Stop() override {
    if (remote_ != nullptr) remote_->Stop();
  }

 private:
  // Never OK, although the obstacle may have gone while a call waited.
  Status WhyCallsWait();
  // Tries the call again after a pause. At its deadline it fails with `cause`.
  void Postpone(Request request, Reply reply, Status cause);

  const std::unique_ptr<Transport> remote_;
  std::atomic<Transport*> current_;  // null: calls wait
  base::Executor& loop_;
  Waits& waits_;
  std::mutex mutex_;
  bool refuses_ = false;
  Status obstacle_;
  std::atomic<bool> has_obstacle_{false};
  std::list<LocalTransport>
      locals_;  // the former ones stay, because the handles of their streams refer to them
};

}  // namespace kvd::embed
