// The transport of a member's own client. With a shared store it calls the socket until this process runs the member. Calls
// and streams that have begun there go on there.
//
// Threads: as for every Transport; Attach and FinishWrites on any thread. Ownership: as for LocalTransport.
#pragma once

#include <atomic>
#include <mutex>

#include "embed/local_transport.h"

namespace kvd::embed {

class MemberTransport final : public Transport {
 public:
  // `remote` may be null; then Attach comes before the first call.
  MemberTransport(std::unique_ptr<Transport> remote, base::Executor& loop, Waits& waits)
      : remote_(std::move(remote)), current_(remote_.get()), loop_(loop), waits_(waits) {}

  void Attach(const net::MethodTable& methods, bool syncs) {
    const std::lock_guard lock(mutex_);
    if (refuses_) return;
    local_ = std::make_unique<LocalTransport>(methods, syncs, loop_, waits_);
    current_ = local_.get();
  }
  // As in LocalTransport.
  void FinishWrites() {
    if (local_ != nullptr) local_->FinishWrites();
  }

  void Unary(Request request, Reply reply) override {
    current_.load()->Unary(std::move(request), std::move(reply));
  }
  std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) override {
    return current_.load()->Open(std::move(request), std::move(events));
  }
  Status Reachability(const std::string& endpoint) override {
    return current_.load()->Reachability(endpoint);
  }
  void Refuse(const Status& why) override {
    const std::lock_guard lock(mutex_);
    refuses_ = true;
    if (local_ != nullptr) local_->Refuse(why);
    if (remote_ != nullptr) remote_->Refuse(why);
  }
  void Stop() override {
    if (remote_ != nullptr) remote_->Stop();
  }

 private:
  const std::unique_ptr<Transport> remote_;
  std::atomic<Transport*> current_;
  base::Executor& loop_;
  Waits& waits_;
  std::mutex mutex_;
  bool refuses_ = false;
  std::unique_ptr<LocalTransport> local_;
};

}  // namespace kvd::embed
