#include "server/features/preferred_leader/leader_hold.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "absl/time/time.h"
#include "base/log.h"
#include "base/mutant.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

// With the transfer that follows, it stays below the 5 s after which clients give up.
constexpr base::Nanos kAnnounceTimeout = std::chrono::seconds(2);

}  // namespace

LeaderHold::LeaderHold(base::Nanos hold, base::Nanos election_timeout, const LeaderCandidacy::Parts& parts)
    : hold_(hold), election_timeout_(election_timeout), parts_(parts), background_role_(parts.background) {}

void LeaderHold::Move(uint64_t target, Done done) {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* member = view->Find(target);
  if (!parts_.replica.is_leader()) return done(Error::kNotLeader, std::nullopt);
  if (member == nullptr || member->is_learner) return done(Error::kBadLeaderTransferee, std::nullopt);
  parts_.background.Post([this, target, urls = member->peer_urls, reply = std::move(done)]() mutable {
    background_role_.AssertHeld();
    ++under_way_;
    if (target == parts_.replica.member_id()) {
      OnAnnounced(hold_, parts_.replica.driver().term());
    } else if (hold_ > base::Nanos(0)) {
      return Announce(target, urls, std::move(reply));
    }
    Transfer(target, hold_, std::move(reply));
  });
}

// A failed announcement does not prevent the transfer, which etcd would make too.
void LeaderHold::Announce(uint64_t target, const std::vector<std::string>& urls, Done done) {
  const LeaderMessage message{.kind = LeaderMessage::Kind::kHold,
                              .cluster_id = parts_.members.cluster_id(),
                              .from = parts_.replica.member_id(),
                              .term = parts_.replica.driver().term(),
                              .hold = hold_};
  const base::Nanos timeout = kAnnounceTimeout / std::max<int64_t>(std::ssize(urls), 1);
  parts_.cluster.Ask(
      urls, LeaderRequest(message, timeout),
      [this, target, reply = std::move(done)](const absl::StatusOr<PeerAnswer>& response) mutable {
        if (LacksPriorities(response)) return Transfer(target, std::nullopt, std::move(reply));
        const bool confirmed = LeaderResponse(response, parts_.members.cluster_id(), target).has_value();
        Transfer(target, confirmed ? hold_ : base::Nanos(0), std::move(reply));
      });
}

// Any thread.
void LeaderHold::Transfer(uint64_t target, std::optional<base::Nanos> hold, Done done) {
  parts_.replica.MoveLeader(target, [this, hold, reply = std::move(done)](Error error) mutable {
    parts_.background.Post([this] {
      background_role_.AssertHeld();
      --under_way_;
    });
    reply(error, hold);
  });
}

void LeaderHold::OnAnnounced(base::Nanos hold, uint64_t term) {
  background_role_.AssertHeld();
  if (KVD_MUTANT("move_leader_does_not_hold")) return;
  announced_ = hold;
  announced_in_ = term;
  // Longer than Replica::MoveLeader waits.
  announced_until_ = Now() + 2 * (kAnnounceTimeout + election_timeout_);
}

void LeaderHold::Check() {
  background_role_.AssertHeld();
  const uint64_t leader = parts_.replica.driver().leader();
  if (leader != parts_.replica.member_id()) {
    if (Now() > announced_until_) announced_ = base::Nanos(0);
    if (leader == raft::kNoNode) return;
    held_until_ = base::Nanos(0);
    predecessor_ = leader;
    followed_at_ = Now();
  } else if (announced_ > base::Nanos(0) && parts_.replica.driver().term() >= announced_in_) {
    KVD_LOG(kInfo,
            "an operator has moved the leadership to this member; priorities do not move it for a time",
            {"hold", absl::FormatDuration(absl::FromChrono(announced_))});
    held_until_ = Now() + std::exchange(announced_, base::Nanos(0));
    predecessor_ = 0;
  }
}

base::Nanos LeaderHold::left() const {
  background_role_.AssertHeld();
  if (!parts_.replica.is_leader()) return base::Nanos(0);
  return std::max({announced_, held_until_ - Now(), base::Nanos(0)});
}

bool LeaderHold::AllowsTransfer() {
  background_role_.AssertHeld();
  if (predecessor_ != 0) AskPredecessor();
  return under_way_ == 0 && left() == base::Nanos(0);
}

// A leader that does not know priorities announces nothing. If it has handed over and still runs, an operator has
// asked for that.
void LeaderHold::AskPredecessor() {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* member = view->Find(std::exchange(predecessor_, 0));
  const RaftDriver& driver = parts_.replica.driver();
  if (member == nullptr || driver.transferred_term() != driver.term()) return;
  ++under_way_;
  const auto conclude = [this, until = followed_at_ + hold_](bool by_operator) {
    background_role_.AssertHeld();
    --under_way_;
    if (!by_operator || until <= Now()) return;
    held_until_ = std::max(held_until_, until);
    KVD_LOG(kInfo, "etcd has moved the leadership to this member; priorities do not move it for a time",
            {"hold", absl::FormatDuration(absl::Trunc(absl::FromChrono(until - Now()), absl::Seconds(1)))});
  };
  parts_.cluster.Ask(
      member->peer_urls, {"GET", std::string(peer_path::kLeadership), {}, kAnnounceTimeout},
      [this, conclude](const absl::StatusOr<PeerAnswer>& response) {
        parts_.background.Post([conclude, lacks = LacksPriorities(response)] { conclude(lacks); });
      });
}

}  // namespace kvd::server
