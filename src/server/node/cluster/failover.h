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
#include <string_view>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "kvdpb/care.pb.h"
#include "server/node/peers/peer_network.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

class Node;

inline constexpr std::string_view kHowToEndASide =
    "Save a backup of each side with `kvctl snapshot save`. To end either side, stop each of its members: "
    "`systemctl disable --now kvd`. To use such a machine in the other side, run `kvctl member recover NAME` "
    "there, or with a cluster file follow \"A disk is lost\" in docs/recovery.md.";

class Failover {
 public:
  // `on_end` runs when a new record is durable, and the member must exit.
  Failover(Node& node, PeerNetwork& network, base::FileSystem& fs, std::string member_dir,
           std::function<void(const FailoverRecord&)> on_end);

  // Before the other calls. Errors: as ReadFailover.
  absl::Status Load();
  // To be called when the store was replaced, and when the members have changed.
  void OnMembership();
  void Request(const kvdpb::FailoverRequest& request,
               std::function<void(const kvdpb::FailoverResponse&)> done);
  // peer_path::kSuccessor.
  PeerAnswer ServeNotice(const PeerRequest& request);
  // To be called several times a second.
  void Check();

  // This member is a successor that does not know yet whether it is the only one. It must not serve, or admit a member.
  bool is_tentative() const;
  // False before the first service, and once it has given way.
  bool may_archive() const;
  Succession succession() const;
  // Whether a survivor had these URLs.
  bool Awaits(const std::vector<std::string>& peer_urls) const;
  // The peer URLs of a member that serves another history of this cluster, if neither side stops; otherwise empty.
  std::string Rival() const;

 private:
  struct Met {
    kvdpb::Standing standing;
    std::string responds_at;  // as in Meeting
    base::Nanos at{0};
  };

  void LoadSuccession();
  base::Nanos Now() const;
  std::string Refusal() const;
  kvdpb::Standing OwnStanding() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  FailoverRecord OwnMessage() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Meet(const std::string& responds_at, const FailoverRecord& message)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Ends this member if it gives way.
  void Obey() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void GiveWay(const kvdpb::Standing& other) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void StopAfterReplay(const kvdpb::Standing& other, base::Nanos until);
  std::set<std::string> UrlsToTell() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Tell(const std::string& url);
  void OnResponse(const std::string& url, const absl::StatusOr<PeerAnswer>& response);
  void BeginService();

  Node& node_;
  PeerNetwork& network_;
  base::FileSystem& fs_;
  const std::string member_dir_;
  const std::function<void(const FailoverRecord&)> on_end_;
  mutable base::Mutex mutex_;
  FailoverRecord record_ ABSL_GUARDED_BY(mutex_);
  Succession succession_ ABSL_GUARDED_BY(mutex_);
  bool has_ended_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<base::Nanos> listens_since_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Met> met_
      ABSL_GUARDED_BY(mutex_);  // by the URL of a response, or "from " and that of a caller
  // The URLs that were called, and whether they are vacant, as in Meeting.
  std::map<std::string, bool> asked_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> in_flight_ ABSL_GUARDED_BY(mutex_);           // URLs
  std::set<std::string> in_flight_outdated_ ABSL_GUARDED_BY(mutex_);  // called before the members changed
  std::string judged_with_ ABSL_GUARDED_BY(mutex_);                   // the members at the last judgement
  base::Nanos checked_at_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos awake_from_ ABSL_GUARDED_BY(mutex_){0};
  std::string rival_ ABSL_GUARDED_BY(mutex_);
  base::Nanos rival_since_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos rival_seen_ ABSL_GUARDED_BY(mutex_){0};
  // Background executor.
  base::Nanos next_round_{0};
};

}  // namespace kvd::server
