#include "server/features/preferred_leader/leader_candidacy.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/log.h"

namespace kvd::server {
namespace {

// Check is not called more often, so shorter delays cannot be told from none.
constexpr base::Nanos kLeastSlowLimit = std::chrono::milliseconds(250);
constexpr std::string_view kUnfitStarting = "it is starting";

}  // namespace

LeaderCandidacy::LeaderCandidacy(uint32_t priority, base::Nanos election_timeout, LeaderHealth health,
                                 const Parts& parts, TransferBackoff& backoff)
    : priority_(priority),
      silence_limit_(SilenceLimit(election_timeout)),
      slow_limit_(std::max(election_timeout / 2, kLeastSlowLimit)),
      health_(std::move(health)),
      parts_(parts),
      background_role_(parts.background),
      backoff_(backoff),
      problem_(priority == 0 ? std::string_view() : kUnfitStarting),
      unfit_at_(Now()),
      checked_at_(unfit_at_) {}

void LeaderCandidacy::Check() {
  background_role_.AssertHeld();
  if (priority_ == 0) return;
  const bool was_fit = problem_.empty();
  SetProblem(FindProblem());
  checked_at_ = Now();
  if (Now() >= next_report_ || was_fit != problem_.empty()) Report();
}

std::string_view LeaderCandidacy::FindProblem() const {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const uint64_t leader = parts_.replica.driver().leader();
  if (withdrawn()) return "it is stopping";
  if (const std::string_view flaw = health_.flaw(); !flaw.empty()) return flaw;
  if (view->IsLocalLearner()) return "it does not vote";
  if (health_.data_in_doubt()) return "its data are damaged, or differ from those of another member";
  if (Now() - checked_at_ > 2 * slow_limit_) return "its process has paused";
  if (leader == raft::kNoNode) return "it knows no leader";
  if (2 * (Reached().size() + 1) <= voters_.size() + 1) return "it does not reach a majority of the voters";
  const auto leading = voters_.find(leader);
  if (leading != voters_.end() && leading->second.lacks_priorities) {
    return "the leader is etcd, which does not know priorities";
  }
  return {};
}

void LeaderCandidacy::SetProblem(std::string_view found) {
  if (!found.empty() || !problem_.empty()) unfit_at_ = Now();
  if (std::exchange(problem_, found) == found) return;
  if (found.empty()) {
    KVD_LOG(kInfo, "this member is fit to lead", {"priority", priority_});
  } else {
    KVD_LOG(kInfo, "this member is not fit to lead", {"priority", priority_}, {"reason", found});
  }
}

// A response alone does not show that the voter takes this member's Raft messages.
std::vector<uint64_t> LeaderCandidacy::Reached() const {
  std::vector<uint64_t> reached;
  for (const auto& [id, voter] : voters_) {
    if (Now() < voter.reached_until && parts_.network.ActiveSince(id)) reached.push_back(id);
  }
  return reached;
}

LeaderMessage LeaderCandidacy::Describe() const {
  background_role_.AssertHeld();
  const bool fit = priority_ > 0 && problem_.empty() && !withdrawn();
  const TransferBackoff::Record record = backoff_.record(Now());
  return {.cluster_id = parts_.members.cluster_id(),
          .from = parts_.replica.member_id(),
          .term = parts_.replica.driver().term(),
          .applied = parts_.replica.applier().applied_index(),
          .priority = priority_,
          .fit_for = fit ? Now() - unfit_at_ : base::Nanos(0),
          .reaches = Reached(),
          .transfers = record.transfers,
          .debt = record.debt};
}

std::string_view LeaderCandidacy::problem() const {
  background_role_.AssertHeld();
  return problem_;
}

void LeaderCandidacy::Report() {
  next_report_ = Now() + kReportInterval;
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  if (view->IsLocalLearner()) return;
  std::erase_if(voters_, [&view](const auto& voter) { return view->Find(voter.first) == nullptr; });
  const PeerRequest request = LeaderRequest(Describe(), silence_limit_);
  for (const auto& [id, member] : view->members) {
    if (id == view->local_id || member.is_learner || std::exchange(voters_[id].asking, true)) continue;
    parts_.cluster.Ask(member.peer_urls, request,
                       [this, voter = id](const absl::StatusOr<PeerAnswer>& response) {
                         parts_.background.Post([this, voter, response] { OnResponse(voter, response); });
                       });
  }
}

void LeaderCandidacy::OnResponse(uint64_t id, const absl::StatusOr<PeerAnswer>& response) {
  background_role_.AssertHeld();
  const auto found = voters_.find(id);
  if (found == voters_.end()) return;
  Voter& voter = found->second;
  voter.asking = false;
  const std::optional<LeaderMessage> message = LeaderResponse(response, parts_.members.cluster_id(), id);
  if (!message && !LacksPriorities(response)) return;
  voter.reached_until = Now() + silence_limit_;
  voter.lacks_priorities = !message;
  if (message) backoff_.Merge({message->transfers, message->debt}, Now());
}

// In an idle cluster nothing else would show a disk that hangs. An alarm request without fields lists the alarms.
void LeaderCandidacy::Try(absl::AnyInvocable<void()> done) {
  background_role_.AssertHeld();
  if (priority_ == 0 || !problem_.empty()) return done();
  auto finish = [this, start = Now(), respond = std::move(done)](Error error) mutable {
    background_role_.AssertHeld();
    const bool passed = error == Error::kOk && Now() - start <= slow_limit_;
    SetProblem(passed ? FindProblem() : "it has not written and applied a log entry in time");
    respond();
  };
  parts_.cluster.Propose(
      RequestField::kAlarm, {}, std::nullopt,
      [this, then = std::move(finish)](ApplyOutcome&& outcome) mutable {
        parts_.background.Post([last = std::move(then), error = outcome.error]() mutable { last(error); });
      });
}

}  // namespace kvd::server
