// Calls the services of a member in this process, without a socket and without gRPC's framing.
//
// Ownership: borrows the member's method table, the loop and the waits. The client is closed before the
// member stops, and destroyed after that.
#pragma once

#include <memory>
#include <shared_mutex>

#include "base/executor.h"
#include "client/transport.h"
#include "client/waits.h"
#include "embed/write_thread.h"

namespace kvd::net {
class MethodTable;
}

namespace kvd::embed {

class LocalTransport final : public Transport {
 public:
  // The loop takes the place of a connection's I/O thread. `syncs`: the member waits for its disk.
  LocalTransport(const net::MethodTable& methods, bool syncs, base::Executor& loop, Waits& waits)
      : methods_(methods), syncs_(syncs), loop_(loop), waits_(waits) {}

  void Unary(Request request, Reply reply) override;
  std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) override;
  void Refuse(const Status& why) override;
  // Waits for the write that runs on this transport's thread, and so for the disk. To be called after Refuse, and
  // before the member stops.
  void FinishWrites() { writer_.Finish(); }

 private:
  const net::MethodTable& methods_;
  const bool syncs_;
  base::Executor& loop_;
  Waits& waits_;
  WriteThread writer_{loop_};
  // Calls share it while they run on the threads of the program, so that the member does not stop meanwhile.
  std::shared_mutex mutex_;
  Status refusal_;
};

}  // namespace kvd::embed
