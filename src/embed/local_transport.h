// Calls the services of a member in this process, without a socket and without gRPC's framing.
//
// Ownership: borrows the member and the loop. Before the member stops, the client is closed or End is
// called. This object is destroyed after the member and the loop have stopped.
#pragma once

#include <memory>
#include <shared_mutex>

#include "base/executor.h"
#include "client/transport.h"
#include "client/waits.h"
#include "embed/member_loop.h"
#include "embed/write_thread.h"

namespace kvd::server {
class MemberServer;
}

namespace kvd::embed {

// Adds to the error for a full store what its program can do. It has no operator who would know.
Status WithAdviceOnSpace(Status status);

class LocalTransport final : public Transport {
 public:
  // The loop takes the place of a connection's I/O thread. `syncs`: the member waits for its disk.
  LocalTransport(const server::MemberServer& member, bool syncs, base::Executor& loop)
      : member_(member), syncs_(syncs), loop_(loop) {}

  void Unary(Request request, Reply reply) override;
  std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) override;
  // kUnavailable while the member has no leader. Any thread.
  Status Reachability(const std::string& endpoint) override;
  void Refuse(const Status& why) override;
  // Waits for the write that runs on this transport's thread, and so for the disk. To be called after Refuse, and
  // before the member stops.
  void FinishWrites() { writer_.Finish(); }
  // Ends all calls and streams with `why`, while the client goes on. Nothing uses the member afterwards. Not for the
  // loop.
  void End(const Status& why);

 private:
  const server::MemberServer& member_;
  const bool syncs_;
  MemberLoop loop_;
  Waits calls_{loop_};
  Waits streams_{loop_};
  WriteThread writer_{loop_};
  // Calls share it while they run on the threads of the program, so that the member does not stop meanwhile.
  std::shared_mutex mutex_;
  Status refusal_;
};

}  // namespace kvd::embed
