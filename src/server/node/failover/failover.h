// The part of a recovery that running members do (decision 48). The member that `kvctl failover` chooses records the
// request and exits. Its next start begins a new cluster epoch (recovery/failover/promotion.h). Members exchange
// status messages with those of other epochs, and recovery/split_brain.h decides which side shuts down.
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
#include "server/node/node_core.h"
#include "server/node/problems.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

class OwnMembership;

inline constexpr std::string_view kHowToEndASide =
    "Save a backup of each side with `kvctl snapshot save`. To end either side, stop each of its members: "
    "`systemctl disable --now kvd`. To use such a machine in the other side, run `kvctl member recover NAME` "
    "there, or with a cluster file follow \"A disk is lost\" in docs/recovery.md.";

class Failover {
 public:
  struct Parts {
    const EpochKeeper& epoch;
    const OwnMembership& own_membership;
    const Integrity& integrity;
    const Repair& repair;
    const ServiceState& service;
  };
  struct Events {
    std::function<void(const FailoverRecord&)> on_end;  // a new record is durable, and the member must exit
    std::function<void(const std::string& url)>
        on_machine_without_data;  // it has responded to a status message
  };
  Failover(const NodeCore& core, const Parts& parts, base::FileSystem& fs, std::string member_dir,
           Events events);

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

  // This member was recovered, and does not know yet whether another one was too. It must not serve, or admit a member.
  bool is_tentative() const;
  // False until a recovered member first serves, and once this member shuts down for another side.
  bool may_archive() const;
  Succession succession() const;
  // Whether a survivor had these URLs.
  bool Awaits(const std::vector<std::string>& peer_urls) const;
  // The peer URLs of a member that serves another epoch of this cluster, if neither side stops; otherwise empty.
  std::string Rival() const;
  void ListProblems(const Problems::Add& add) const;

 private:
  void LoadSuccession();
  base::Nanos Now() const { return core_.executors.background.clock().Monotonic(); }
  bool HasWrongData() const;
  std::string Refusal() const;
  kvdpb::Standing OwnStatusMessage() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  FailoverRecord OwnMessage() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Reports the sender of the message, or ends this member. `responds_at`: as for MustShutDown.
  void Meet(const std::string& responds_at, const FailoverRecord& message)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void StopAfterReplay(const kvdpb::Standing& other, const std::string& responds_at, base::Nanos until);
  const std::vector<std::string>& RanAt(const Member& member) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::set<std::string> UrlsToTell() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Tell(const std::string& url);
  void OnResponse(const std::string& url, const absl::StatusOr<PeerAnswer>& response);
  void BeginService();

  const NodeCore core_;
  const Parts parts_;
  base::FileSystem& fs_;
  const std::string member_dir_;
  const Events events_;
  mutable base::Mutex mutex_;
  FailoverRecord record_ ABSL_GUARDED_BY(mutex_);
  Succession succession_ ABSL_GUARDED_BY(mutex_);
  bool has_ended_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<base::Nanos> listens_since_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> asked_ ABSL_GUARDED_BY(mutex_);      // URLs
  std::set<std::string> in_flight_ ABSL_GUARDED_BY(mutex_);  // likewise
  // The peer URLs by member ID. After `member update`, they change only once the member responds at a new one.
  std::map<uint64_t, std::vector<std::string>> ran_at_ ABSL_GUARDED_BY(mutex_);
  base::Nanos asks_learners_until_ ABSL_GUARDED_BY(mutex_){0};
  std::string rival_ ABSL_GUARDED_BY(mutex_);
  base::Nanos rival_since_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos rival_seen_ ABSL_GUARDED_BY(mutex_){0};
  // Background executor.
  base::Nanos next_round_{0};
};

}  // namespace kvd::server
