#include "server/node/cluster/read_replica_role.h"

#include <chrono>
#include <memory>

#include "base/log.h"
#include "base/strings.h"
#include "server/membership/read_replicas.h"
#include "server/replica/apply_level.h"

namespace kvd::server {
namespace {

constexpr std::string_view kKnowsReplicaWord = " you-replicate";
constexpr base::Nanos kTellingPause = std::chrono::seconds(1);
constexpr base::Nanos kUnawareWarningPause = std::chrono::seconds(30);

}  // namespace

base::Nanos ReadReplicaRole::time_without_leader() const {
  const base::Nanos since = unconfirmed_since_.load();
  return since == kNever ? base::Nanos(0) : Now() - since;
}

std::string ReadReplicaRole::GreetingFor(uint64_t peer) const {
  return std::string(IsReadReplica(*parts_.members.View(), peer) ? kKnowsReplicaWord : "");
}

absl::Status ReadReplicaRole::OnGreeting(uint64_t peer, std::string_view greeting) {
  if (!enabled() || greeting.find(kKnowsReplicaWord) != std::string_view::npos) return absl::OkStatus();
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* member = view->Find(peer);
  if (member != nullptr && member->is_read_replica) return absl::OkStatus();
  // A learner may only be behind, and promotes nobody.
  if (member != nullptr && !member->is_learner) unaware_peer_ = peer;
  return absl::UnavailableError("one member is a read replica, and the other does not know that yet");
}

void ReadReplicaRole::Check(bool ready) {
  background_role_.AssertHeld();
  CheckFitness(ready);
  if (!enabled() || failed_) return;
  TellUnawarePeer();
  if (ready) CheckLeader();
}

void ReadReplicaRole::CheckFitness(bool ready) {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* own = view->Find(view->local_id);
  if (own == nullptr) return;
  // Until the member is ready, its state may be one that later entries have replaced.
  const bool is_final = ready || !own->is_learner;
  if (const absl::Status fits = CheckRole(*own, enabled()); is_final && !fits.ok()) {
    return Fail(std::string(fits.message()));
  }
  if (enabled() && ready && parts_.lessor.Exists(LeaseOfApplyLevel(options_.apply_level + 1))) {
    Fail("the voters apply the log by the rules of a newer version of kvd; upgrade this read replica");
  }
}

void ReadReplicaRole::CheckLeader() {
  const base::Nanos now = Now();
  if (cut_off() && now >= next_forgetting_) {
    next_forgetting_ = now + 2 * options_.election_timeout;
    parts_.replica.driver().ForgetLeader();
  }
  if (now < next_probe_ || probing_.exchange(true)) return;
  next_probe_ = now + options_.election_timeout;
  if (unconfirmed_since_.load() == kNever) unconfirmed_since_ = now;
  parts_.replica.driver().ReadIndex([this](Error error, raft::Index) {
    if (error == Error::kOk) unconfirmed_since_ = kNever;
    probing_ = false;
  });
}

void ReadReplicaRole::TellUnawarePeer() {
  if (Now() < next_telling_) return;
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* peer = view->Find(unaware_peer_.exchange(0));
  if (peer == nullptr) return;
  next_telling_ = Now() + kTellingPause;
  Member own;
  own.id = view->local_id;
  parts_.cluster.Ask(peer->peer_urls, {"POST", std::string(kBecomeReplicaPath), MemberToJson(own)},
                     [this, id = peer->id](const absl::StatusOr<PeerAnswer>& response) {
                       parts_.background.Post([this, id, response] { OnTold(id, response); });
                     });
}

void ReadReplicaRole::OnTold(uint64_t peer, const absl::StatusOr<PeerAnswer>& response) {
  background_role_.AssertHeld();
  if (!response.ok() || (response->status != 404 && response->status != 412)) return;
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  if (response->status == 412 && !IsReadReplica(*view, view->local_id)) {
    return Fail(base::StrCat("this member cannot become a read replica: ", response->body));
  }
  if (Now() < next_warning_) return;
  next_warning_ = Now() + kUnawareWarningPause;
  KVD_LOG(
      kWarn,
      "a voter does not know this member as a read replica; this member cannot serve while that one leads",
      {"remote-peer-id", base::HexId(peer)},
      {"reason", response->status == 404 ? ErrorText(Error::kReadReplicasNotSupported) : response->body});
}

void ReadReplicaRole::Fail(std::string why) {
  if (!std::exchange(failed_, true) && options_.on_unfit) options_.on_unfit(std::move(why));
}

}  // namespace kvd::server
