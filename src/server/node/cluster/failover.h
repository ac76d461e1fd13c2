// Recoveries within the running members (decision 48). The member that `kvctl failover` chooses records the request and
// exits; its next start begins a new history (member/failover_start.h). The members exchange their Standing with members
// of other histories, and obey the result of recovery/meeting.h.
//
// Thread-safety: Check on the background executor, the rest on any thread. Ownership: borrows everything; the executors
// and the network must have stopped before it is destroyed.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "kvdpb/care.pb.h"
#include "server/node/peers/peer_network.h"
#include "server/recovery/failover_record.h"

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

  // This member is a successor that does not know yet whether it is the only one. It must not serve, or admit a member.
  bool is_tentative() const;
  // The archive may be that of a cluster to which this member is about to give way.
  bool may_archive() const;
  Succession succession() const;
  // Whether a survivor had these URLs.
  bool Awaits(const std::vector<std::string>& peer_urls) const;
  // The peer URLs of a member that serves another history of this cluster, if neither side stops; otherwise empty.
  std::string Rival() const;

 private:
  struct Met {
    kvdpb::Standing standing;
    base::Nanos at{0};
  };

  base::Nanos Now() const;
  std::string Refusal() const;
  bool IsOnProbation() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  kvdpb::Standing OwnStanding() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  FailoverRecord OwnMessage() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Meet(const std::string& url, const FailoverRecord& message) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns whether this member holds, and ends it if it gives way.
  bool Obey() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void GiveWay(const kvdpb::Standing& other) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void StopAfterReplay(const kvdpb::Standing& other, base::Nanos until);
  std::set<std::string> UrlsToTell() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasAskedAll() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Tell(const std::string& url);
  void OnResponse(const std::string& url, const absl::StatusOr<PeerAnswer>& response);
  void EndProbation();

  Node& node_;
  PeerNetwork& network_;
  base::FileSystem& fs_;
  const std::string member_dir_;
  const std::function<void(const FailoverRecord&)> on_end_;
  mutable base::Mutex mutex_;
  FailoverRecord record_ ABSL_GUARDED_BY(mutex_);
  Succession succession_ ABSL_GUARDED_BY(mutex_);
  bool has_ended_ ABSL_GUARDED_BY(mutex_) = false;
  bool holds_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<base::Nanos> listens_since_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Met> met_ ABSL_GUARDED_BY(mutex_);   // by peer URL
  std::set<std::string> asked_ ABSL_GUARDED_BY(mutex_);      // URLs, since the start
  std::set<std::string> in_flight_ ABSL_GUARDED_BY(mutex_);  // URLs
  std::string rival_ ABSL_GUARDED_BY(mutex_);
  base::Nanos rival_seen_ ABSL_GUARDED_BY(mutex_){0};
  // Background executor.
  base::Nanos next_round_{0};
  std::map<std::string, uint64_t> sent_;  // messages, by URL
};

}  // namespace kvd::server
