// The peer port of a member that repairs itself and runs no node. It takes the snapshot, refuses Raft messages, and
// sends the member's requests to the others.
//
// Thread-safety: Listen and Stop on the owner's thread; Ask on any. Ownership: borrows its arguments. Stop must be
// called before the executors stop, and the object destroyed after that.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/executor.h"
#include "net/peer/peer_transport.h"
#include "server/config/url.h"
#include "server/disk/database_repair.h"
#include "server/node/peer_link.h"
#include "server/node/repair_client.h"

namespace kvd::server {

class RepairPort final : private net::PeerHandler {
 public:
  // `files` writes the file of the snapshot.
  RepairPort(const PeerLink::Options& options, net::IoThread& io, base::Executor& files,
             DatabaseRepair& disk);

  // Passes snapshots to `client`. Errors: those of net::PeerTransport::ListenPeer.
  absl::Status Listen(const Urls& urls, RepairClient& client);
  // As PeerNetwork::Ask.
  void Ask(std::vector<std::string> urls, PeerRequest request, PeerNetwork::Done done);
  void Stop() { transport_.Stop(); }

 private:
  bool TakesMessages() override { return false; }
  void OnMessages(std::vector<raftpb::Message>&& /*messages*/) override {}
  absl::StatusOr<std::unique_ptr<net::SnapshotSink>> OnSnapshot(raftpb::Message&& message) override;
  void OnUnreachable(uint64_t /*peer*/) override {}
  void OnSnapshotSent(uint64_t /*peer*/, bool /*ok*/) override {}
  void OnRemoved(uint64_t /*by*/) override {}
  bool IsIdRemoved(uint64_t /*id*/) override { return false; }

  const std::shared_ptr<const net::TlsContext> tls_;
  base::Executor& files_;
  DatabaseRepair& disk_;
  RepairClient* client_ = nullptr;
  net::PeerTransport transport_;
};

}  // namespace kvd::server
