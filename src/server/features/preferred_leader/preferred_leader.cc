#include "server/features/preferred_leader/preferred_leader.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/sites.h"

namespace kvd::server {

PreferredLeader::PreferredLeader(const Settings& settings, base::Nanos election_timeout, LeaderHealth health,
                                 std::function<bool(uint64_t voter)> may_succeed,
                                 const LeaderCandidacy::Parts& parts)
    : priority_(settings.leader_priority),
      delay_(settings.leader_priority_delay),
      silence_limit_(LeaderCandidacy::SilenceLimit(election_timeout)),
      parts_(parts),
      knows_priorities_(priority_ > 0),
      background_role_(parts.background),
      backoff_(delay_),
      candidacy_(priority_, election_timeout, std::move(health), parts, backoff_),
      hold_(settings.move_leader_hold, election_timeout, parts),
      choice_(silence_limit_),
      may_succeed_(std::move(may_succeed)) {}

PreferredLeader::State PreferredLeader::state() const {
  base::MutexLock lock(mutex_);
  return state_;
}

void PreferredLeader::Move(uint64_t target, LeaderHold::Done done) {
  const bool stays = target == parts_.replica.member_id();
  hold_.Move(target,
             [this, stays, reply = std::move(done)](Error error, std::optional<base::Nanos> hold) mutable {
               // A move to the leader itself succeeds at once, but does not stop a transfer that has begun.
               if (stays && transferring_.load(std::memory_order_acquire)) hold = base::Nanos(0);
               if (!knows_priorities_.load(std::memory_order_acquire)) hold.reset();
               reply(error, hold);
             });
}

uint64_t PreferredLeader::StablePriority(uint64_t voter) const {
  base::MutexLock lock(mutex_);
  const auto found = std::ranges::find(stable_, voter, &NextLeader::id);
  return found == stable_.end() || found->failed ? 0 : found->priority;
}

void PreferredLeader::Check() {
  background_role_.AssertHeld();
  candidacy_.Check();
  hold_.Check();
  if (const uint64_t target = under_way_ ? 0 : Due(); target != 0) Offer(target);
  const auto can_lead = [this](const LeaderMessage& report) { return CanLead(report); };
  std::vector<NextLeader> stable;
  if (Leads()) stable = choice_.Stable(delay_, Now(), can_lead);
  base::MutexLock lock(mutex_);
  stable_ = std::move(stable);
  state_.problem = candidacy_.problem();
  state_.wait = backoff_.Wait(Now());
  state_.hold = hold_.left();
}

void PreferredLeader::Collect(base::MetricSink& sink) const {
  const State now = state();
  sink.Gauge("kvd_leader_priority", "This member's --leader-priority.", priority_);
  sink.Gauge("kvd_leader_priority_fit", "1 while this member has a priority and is fit to lead.",
             priority_ > 0 && now.problem.empty() ? 1 : 0);
  sink.Gauge("kvd_leader_priority_wait_seconds",
             "For how long a member must be stable before it gets the leadership for its priority.",
             std::chrono::duration<double>(now.wait).count());
  sink.Counter("kvd_leader_priority_transfers_total",
               "Transfers to a member with a higher priority that this member has begun.",
               static_cast<double>(now.transfers));
  sink.Counter(
      "kvd_leader_priority_failures_total",
      "Transfers for a priority that have failed, including failed checks of the other member before them.",
      static_cast<double>(now.failures));
  sink.Gauge("kvd_leader_hold_seconds",
             "For how much longer this leader ignores priorities after move-leader.",
             std::chrono::duration<double>(now.hold).count());
}

// --- Messages. ---

void PreferredLeader::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  const std::optional<LeaderMessage> message = DecodeLeaderMessage(request.body, parts_.members.cluster_id());
  if (!message || parts_.members.View()->Find(message->from) == nullptr) {
    return respond({400, "not a message from a member of this cluster\n"});
  }
  parts_.background.Post(
      [this, asked = *message, reply = std::move(respond)]() mutable { OnRequest(asked, std::move(reply)); });
}

void PreferredLeader::OnRequest(const LeaderMessage& message, PeerReceiver::Respond respond) {
  background_role_.AssertHeld();
  auto describe = [this, reply = std::move(respond)]() mutable {
    reply({200, EncodeLeaderMessage(candidacy_.Describe())});
  };
  if (message.kind == LeaderMessage::Kind::kHold) {
    hold_.OnAnnounced(message.hold, message.term);
    return describe();
  }
  Hear(message);
  if (message.kind == LeaderMessage::Kind::kOffer) return candidacy_.Try(std::move(describe));
  describe();
}

void PreferredLeader::Hear(const LeaderMessage& message) {
  backoff_.Merge({message.transfers, message.debt}, Now());
  if (message.priority > 0) knows_priorities_.store(true, std::memory_order_release);
  if (Leads() && message.term == term_) choice_.OnReport(message, parts_.cluster.raft().commit, Now());
}

// --- The leader's side. ---

// Each leader watches the members for the whole time itself.
bool PreferredLeader::Leads() {
  const RaftDriver::State raft = parts_.cluster.raft();
  if (std::exchange(term_, raft.term) != raft.term) {
    choice_.Clear();
    passed_over_ = 0;
  }
  return raft.role == raft::Role::kLeader;
}

// A voter that only this leader reaches would have no leader after the transfer.
bool PreferredLeader::CanLead(const LeaderMessage& report) const {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* member = view->Find(report.from);
  if (member == nullptr || member->is_learner || !parts_.network.ActiveSince(report.from)) return false;
  return std::all_of(view->members.begin(), view->members.end(), [&](const auto& entry) {
    const uint64_t id = entry.first;
    return id == report.from || entry.second.is_learner ||
           std::find(report.reaches.begin(), report.reaches.end(), id) != report.reaches.end() ||
           (id != view->local_id && !parts_.network.ActiveSince(id));
  });
}

// The member that is to get the leadership now; 0 if there is none.
uint64_t PreferredLeader::Due() {
  const base::Nanos now = Now();
  const base::Nanos wait = backoff_.Wait(now);
  if (!Leads() || candidacy_.withdrawn() || now - failed_at_ < wait) return 0;
  const auto higher = [this](const LeaderMessage& report) {
    return report.priority > priority_ && may_succeed_(report.from);
  };
  const auto allowed = [&](const LeaderMessage& report) { return higher(report) && CanLead(report); };
  const uint64_t highest = choice_.Best(wait, now, higher);
  if (highest == 0) return 0;
  if (highest != choice_.Best(wait, now, allowed) && std::exchange(passed_over_, highest) != highest) {
    KVD_LOG(
        kWarn,
        "a member with a higher priority is stable, but does not reach all voters that this leader reaches",
        {"member-id", base::HexId(highest)});
  }
  const uint64_t target = choice_.Choose(wait, now, allowed);
  return target != 0 && hold_.AllowsTransfer() ? target : 0;
}

void PreferredLeader::Offer(uint64_t target) {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* member = view->Find(target);
  if (member == nullptr) return;
  under_way_ = true;
  LeaderMessage offer = candidacy_.Describe();
  offer.kind = LeaderMessage::Kind::kOffer;
  parts_.cluster.Ask(
      member->peer_urls, LeaderRequest(offer, silence_limit_),
      [this, target](const absl::StatusOr<PeerAnswer>& response) {
        parts_.background.Post([this, target, response] { OnOfferResponse(target, response); });
      });
}

void PreferredLeader::OnOfferResponse(uint64_t target, const absl::StatusOr<PeerAnswer>& response) {
  background_role_.AssertHeld();
  under_way_ = false;
  const std::optional<LeaderMessage> report = LeaderResponse(response, parts_.members.cluster_id(), target);
  if (!report || report->fit_for == base::Nanos(0)) {
    KVD_PROBE("node/offer of the leadership fails");
    return Fail(target, report ? "it is not fit to lead; its log has the reason" : "it does not respond");
  }
  Hear(*report);
  // The member may have restarted meanwhile, or an operator may have moved the leadership.
  if (Due() == target) Transfer(target, report->priority);
}

void PreferredLeader::Transfer(uint64_t target, uint64_t target_priority) {
  KVD_PROBE("node/leadership moves for a priority");
  KVD_LOG(kInfo, "moving the leadership to a stable member with a higher priority",
          {"member-id", base::HexId(target)}, {"priority", target_priority}, {"own-priority", priority_});
  under_way_ = true;
  transferring_.store(true, std::memory_order_release);
  backoff_.OnTransfer(Now());
  {
    base::MutexLock lock(mutex_);
    ++state_.transfers;
    state_.last_target = target;
  }
  parts_.replica.MoveLeader(target, [this, target](Error error) {
    parts_.background.Post([this, target, error] {
      background_role_.AssertHeld();
      under_way_ = false;
      transferring_.store(false, std::memory_order_release);
      if (error == Error::kOk) return;
      failed_at_ = Now();
      Fail(target, ErrorText(error));
    });
  });
}

void PreferredLeader::Fail(uint64_t target, std::string_view why) {
  KVD_LOG(kWarn, "the leadership has not moved to the member with a higher priority",
          {"member-id", base::HexId(target)}, {"reason", why});
  choice_.OnFailure(target, Now());
  base::MutexLock lock(mutex_);
  ++state_.failures;
}

}  // namespace kvd::server
