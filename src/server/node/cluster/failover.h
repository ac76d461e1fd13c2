// Recoveries within the running members. The member that `kvctl failover` chooses records the request and exits; its next
// start begins a new history (member/failover_start.h, decision 44). After any recovery, the members exchange their
// Standing with members of other histories, and one side stops (decision 48).
//
// Thread-safety: Check on the background executor, the rest on any thread. Ownership: borrows everything; the executors
// and the network must have stopped before it is destroyed.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "kvdpb/care.pb.h"
#include "server/node/peers/peer_network.h"
#include "server/recovery/succession.h"

namespace kvd::server {

class Node;

class Failover {
 public:
  // `on_end` runs when a new record is durable, and the member must exit.
  Failover(Node& node, PeerNetwork& network, base::FileSystem& fs, std::string member_dir,
           std::function<void(const FailoverRecord&)> on_end);

  // Before the other calls. Errors: as ReadFailover.
  absl::Status Load();
  // To be called when the store was replaced.
  void LoadSuccession();
  void Request(const kvdpb::FailoverRequest& request,
               std::function<void(const kvdpb::FailoverResponse&)> done);
  // peer_path::kSuccessor.
  PeerAnswer ServeNotice(const PeerRequest& request);
  // To be called several times a second.
  void Check();

  // This member is a successor that does not know yet whether it is the only one. It must not serve, admit a member, or
  // write the archive.
  bool is_tentative() const;
  Succession succession() const;
  // Whether a survivor had these URLs.
  bool Awaits(const std::vector<std::string>& peer_urls) const;
  // The peer URLs of a member that serves another history of this cluster, if neither side stops; otherwise empty.
  std::string Rival() const;

 private:
  std::string Refusal() const;
  FailoverRecord OwnMessage() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Ends this member if it yields to the sender.
  void Meet(const FailoverRecord& message) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Yield(const FailoverRecord& message, bool survives) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::set<std::string> UrlsToTell() const;
  void Tell(const std::string& url);
  void OnResponse(const std::string& url, const absl::StatusOr<PeerAnswer>& response);
  void ConfirmIfAlone();

  Node& node_;
  PeerNetwork& network_;
  base::FileSystem& fs_;
  const std::string member_dir_;
  const std::function<void(const FailoverRecord&)> on_end_;
  mutable base::Mutex mutex_;
  FailoverRecord record_ ABSL_GUARDED_BY(mutex_);
  Succession succession_ ABSL_GUARDED_BY(mutex_);
  bool has_ended_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<std::string> unasked_ ABSL_GUARDED_BY(mutex_);    // another successor may be at these URLs
  std::set<std::string> in_flight_ ABSL_GUARDED_BY(mutex_);  // URLs
  std::string rival_ ABSL_GUARDED_BY(mutex_);
  base::Nanos rival_seen_ ABSL_GUARDED_BY(mutex_){0};
  // Background executor.
  base::Nanos next_round_{0};
  std::map<std::string, uint64_t> sent_;  // messages, by URL
};

}  // namespace kvd::server
