// `kvctl failover` within the running members (decision 44). The chosen member records the request and exits; its next
// start begins a new history (member/failover_start.h). From then on it tells the members of the old history, which stop.
//
// Thread-safety: Check on the background executor, the rest on any thread. Ownership: borrows everything; the executors
// must have stopped before it is destroyed.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "kvdpb/care.pb.h"
#include "kvdpb/peers.pb.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class Node;
using kvdpb::FailoverRecord;

// Returns an empty record if the file does not exist. Errors: kDataLoss if it cannot be parsed; file system errors.
absl::StatusOr<FailoverRecord> TryReadFailover(base::FileSystem& fs, const std::string& member_dir);
// Fails only with an error that can pass, and returns an empty record after the others. A start without
// --force-new-cluster reports those.
absl::StatusOr<FailoverRecord> ReadFailover(base::FileSystem& fs, const std::string& member_dir);
absl::Status WriteFailover(base::FileSystem& fs, const std::string& member_dir, const FailoverRecord& record);
// Why a member with this record exits.
std::string FailoverMessage(const FailoverRecord& record);

class Failover {
 public:
  // `on_end` runs when a new record is durable, and the member must exit.
  Failover(Node& node, PeerNetwork& network, base::FileSystem& fs, std::string member_dir,
           std::function<void(const FailoverRecord&)> on_end);

  // Before the other calls. Errors: as ReadFailover.
  absl::Status Load();
  void Request(const kvdpb::FailoverRequest& request,
               std::function<void(const kvdpb::FailoverResponse&)> done);
  // peer_path::kSuccessor.
  PeerAnswer ServeNotice(const PeerRequest& request);
  // Whether a survivor had these URLs.
  bool Awaits(const std::vector<std::string>& peer_urls) const;
  // The peer URLs of another member that runs, and has taken over from the same history; empty if there is none.
  std::string Rival() const;
  // To be called several times a second.
  void Check();

 private:
  std::string Refusal() const;
  FailoverRecord PendingRecord(const kvdpb::FailoverRequest& request) const;

  Node& node_;
  PeerNetwork& network_;
  base::FileSystem& fs_;
  const std::string member_dir_;
  const std::function<void(const FailoverRecord&)> on_end_;
  FailoverRecord record_;  // at the start
  mutable base::Mutex mutex_;
  std::string rival_ ABSL_GUARDED_BY(mutex_);
  base::Nanos rival_seen_ ABSL_GUARDED_BY(mutex_){0};
  // Background executor.
  bool has_ended_ = false;
  base::Nanos next_notice_{0};
};

}  // namespace kvd::server
