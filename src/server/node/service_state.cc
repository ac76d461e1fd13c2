#include "server/node/service_state.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "kvdpb/care.pb.h"
#include "server/node/cluster/silent_peers.h"
#include "server/node/disk_watch.h"
#include "server/node/integrity/repair.h"
#include "server/node/leadership/handover.h"
#include "server/node/node.h"
#include "server/node/unapplied_auth.h"
#include "server/node/v2_guard.h"
#include "server/replica/fence.h"

namespace kvd::server {
namespace {

// A member that reaches a quorum knows a leader well before so many election timeouts have passed.
constexpr int kTimeoutsWithoutQuorum = 3;
// A member may be this much and an election timeout behind the others. With the time that it takes to notice, a stall of
// 4 s costs a client with one endpoint nothing, and clients with all endpoints have left within 5 s.
constexpr base::Nanos kBeforeLeaving = std::chrono::milliseconds(2500);
// With a very short election timeout, ordinary syncs would count as stalls.
constexpr base::Nanos kShortestStall = std::chrono::milliseconds(250);
constexpr const char* kDisplaced = "its data directory was moved, replaced or deleted";
constexpr std::string_view kFlawOfData = "its data are damaged, or differ from those of another member";

}  // namespace

ServiceState::ServiceState(Node& node, VoterReports& reports, V2Guard& v2_guard, base::Executor& consensus)
    : node_(node),
      reports_(reports),
      v2_guard_(v2_guard),
      consensus_(consensus),
      election_(node.options().ElectionTimeout()) {}

void ServiceState::Observe(std::function<void(ServicePhase)> on_change) {
  const base::MutexLock lock(mutex_);
  observers_.push_back(std::move(on_change));
}

void ServiceState::OnReady() {
  ready_ = true;
  Publish();
}

bool ServiceState::auth_in_doubt() const {
  return phase() == ServicePhase::kWithoutQuorum ? unapplied_auth_.load() : !node_.own_membership().ready();
}

base::Nanos ServiceState::stalled_for() const {
  const base::Nanos since = apply_waits_since_;
  return std::max(since == base::Nanos(0) ? since : Now() - since,
                  node_.replica().log_writer().waiting_for());
}

kvdpb::Report ServiceState::Describe() const {
  kvdpb::Report report;
  report.set_cluster_id(node_.cluster_id());
  report.set_member_id(node_.member_id());
  report.set_applied_index(node_.replica().applier().applied_index());
  report.set_serves(phase() == ServicePhase::kServing);
  report.set_fitness(static_cast<kvdpb::Report::Fitness>(Judge().fitness));
  return report;
}

ServiceState::Verdict ServiceState::Judge() const {
  using kvdpb::Report;
  if (withdrawn_) return {Report::UNABLE, "it is stopping"};
  if (!node_.disk_watch().displacement().empty()) return {Report::UNABLE, kDisplaced};
  if (node_.replica().applier().halted() || node_.repair().running()) return {Report::UNABLE, kFlawOfData};
  if (stalled_for() > std::max(election_ / 2, kShortestStall)) return {Report::UNABLE, "its disk is slow"};
  if (node_.trust() == Trust::kDiffers) return {Report::DIFFERS, kFlawOfData};
  if (node_.repair().wanted()) return {Report::FLAWED, kFlawOfData};
  if (node_.space().disk_nearly_full()) return {Report::FLAWED, "its disk is nearly full"};
  if (phase() == ServicePhase::kOutOfService) return {Report::FLAWED, "it is behind the others"};
  if (phase() != ServicePhase::kServing) return {Report::FLAWED, "it is starting"};
  return {};
}

std::optional<kvdpb::Report> ServiceState::Decode(uint64_t member,
                                                  const absl::StatusOr<PeerAnswer>& response) const {
  kvdpb::Report report;
  const bool valid = response.ok() && response->status == 200 && report.ParseFromString(response->body) &&
                     report.cluster_id() == node_.cluster_id() && report.member_id() == member;
  return valid ? std::optional(report) : std::nullopt;
}

void ServiceState::Check() {
  const raft::Index applied = node_.replica().applier().applied_index();
  const bool moved = std::exchange(applied_, applied) != applied;
  if (applied >= node_.replica().driver().commit()) {
    apply_waits_since_ = base::Nanos(0);
  } else if (moved || apply_waits_since_.load() == base::Nanos(0)) {
    apply_waits_since_ = Now();
  }
  const base::Nanos stalled = stalled_for();
  const Replica& replica = node_.replica();
  const bool is_out = phase() == ServicePhase::kOutOfService;
  const bool lacks_space = node_.options().leaves_without_space && node_.space().disk_nearly_full();
  // A leader without disk space keeps no log for a follower, whose snapshots would then repeat.
  const bool should_follow = replica.is_leader() && (is_out || lacks_space || node_.repair().wanted());
  // Over a slow link a member makes steady progress, and only its writes show how late it is.
  const bool waits = stalled > election_ / 2 ||
                     (replica.has_leader() && replica.proposals().LongestWait(Now()) > election_ / 2);
  if (FollowGoals() || is_out || should_follow || lacks_space || waits) AskVoters();

  // Voters that stall too are no better. Once this member has left, a pause of theirs does not bring it back.
  const auto works = [is_out](const Voter& voter) {
    return is_out || voter.fitness != kvdpb::Report::UNABLE;
  };
  behind_ = ready_ &&
            MostServing([&](const Voter& voter) { return goals_[voter.id].missed && works(voter); }) &&
            !KVD_MUTANT("stalled_member_serves");
  if (KVD_MUTANT("all_stalled_members_leave") && ready_ && stalled > election_) behind_ = true;
  lacks_space_ = ready_ && lacks_space && MajorityHasSpace();
  others_serve_ = CountServing([](const Voter&) { return true; }) > 0 &&
                  node_.time_without_leader() < kTimeoutsWithoutQuorum * election_;
  if (should_follow || (replica.is_leader() && stalled > election_ && MostServing(works)))
    node_.handover().YieldToFitter();
  if (!ready_) CheckQuorum();
  Publish();
}

// The same rule takes a member out and brings it back: it has to apply in time what the others have applied. Returns
// whether a goal is open.
bool ServiceState::FollowGoals() {
  bool is_open = false;
  for (const auto& [id, voter] : reports_.voters()) {
    Goal& goal = goals_[id];
    const bool reached = applied_ >= goal.index;
    if (reached || Now() >= goal.until) goal = {voter.applied, Now() + election_ + kBeforeLeaving, !reached};
    is_open = is_open || (applied_ < goal.index && Now() < voter.valid_until);
  }
  return is_open;
}

void ServiceState::AskVoters() {
  if (Now() < next_question_) return;
  next_question_ = Now() + election_ / 4;
  reports_.Ask();
}

int ServiceState::CountServing(absl::FunctionRef<bool(const Voter&)> counts) const {
  int count = 0;
  for (const auto& [id, voter] : reports_.voters()) {
    if (Now() < voter.valid_until && voter.serves && counts(voter)) ++count;
  }
  return count;
}

bool ServiceState::MostServing(absl::FunctionRef<bool(const Voter&)> counts) const {
  return 2 * CountServing(counts) > CountServing([](const Voter&) { return true; });
}

// Otherwise the clients need this member, to delete keys and compact.
bool ServiceState::MajorityHasSpace() const {
  const auto voters = std::ranges::count(node_.cluster().View()->Members(), false, &Member::is_learner);
  // A voter that stalls does not report its disk space. It is no reason to leave, and none to return.
  const auto has_space = [this](const Voter& voter) {
    return voter.fitness == kvdpb::Report::FIT || (lacks_space_ && voter.fitness == kvdpb::Report::UNABLE);
  };
  return CountServing(has_space) > voters / 2;
}

// The member's data must be those of its cluster at some point in time, and the newest that it knows of.
void ServiceState::CheckQuorum() {
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  if (node_.time_without_leader() < kTimeoutsWithoutQuorum * election_ ||
      applied_ < node_.replica().driver().commit() || !HasRun(view->Find(view->local_id)) ||
      !v2_guard_.HasAccepted() || IsFenced(node_.lessor(), view->local_id)) {
    without_quorum_ = false;
    return;
  }
  // Only a leader changes the log, and a leader ends this phase. So the log is read once for each phase.
  if (without_quorum_) return;
  node_.replica().driver().WithLog([this](const raft::MemoryLog& log) {
    unapplied_auth_ = HasUnappliedAuthChange(node_, log);
    without_quorum_ = true;
    KVD_LOG(kWarn,
            unapplied_auth_
                ? "this member finds no quorum, and its log has a change of authentication, "
                  "users or roles that is not "
                  "known to be committed; it refuses logins, its status and backups. Start the "
                  "other members. If a majority is lost for good, stop the survivors. On the one with the "
                  "newest log in `kvutl check`, use --force-new-cluster or the offline `kvutl`"
                : "this member finds no quorum; it serves its status and backups only. A backup "
                  "lacks the entries of "
                  "the log that are not known to be committed",
            {"commit-index", node_.replica().driver().commit()}, {"last-index", log.LastIndex()});
    Publish();
  });
}

void ServiceState::Publish() {
  const char* const bad_data = !node_.disk_watch().displacement().empty() ? kDisplaced
                               : node_.repair().running()                 ? "its database is being replaced"
                               : node_.replica().applier().halted() ? "its database cannot apply the log"
                               : node_.trust() == Trust::kDiffers   ? "it is fenced"
                                                                    : nullptr;
  {
    const base::MutexLock lock(mutex_);
    const char* const cause = bad_data != nullptr ? bad_data
                              : lacks_space_      ? "its disk is nearly full, and a majority has disk space"
                              : behind_ ? "its disk or its link is too slow, and the others are ahead"
                                        : nullptr;
    const ServicePhase next = cause != nullptr  ? ServicePhase::kOutOfService
                              : ready_          ? ServicePhase::kServing
                              : without_quorum_ ? ServicePhase::kWithoutQuorum
                                                : ServicePhase::kStarting;
    const ServicePhase before = phase_.exchange(next);
    const bool shuns = cause != nullptr && others_serve_;
    if (shuns_.exchange(shuns) == shuns && before == next) return;
    for (const auto& on_change : observers_) on_change(next);
    if (before == next) return;
    node_.replica().driver().SetReluctant(cause != nullptr);
    if (before == ServicePhase::kOutOfService) KVD_LOG(kInfo, "this member is back in service");
    if (cause == nullptr) return;
    KVD_LOG(kWarn, "this member is out of service; it keeps voting if its log works", {"cause", cause},
            {"advice", "kvctl status"});
  }
  node_.watch_hub().EndStreams();
  // A member that is only late still applies the writes under way, and their clients could not safely repeat them.
  if (bad_data != nullptr) node_.replica().FailWaiting();
}

}  // namespace kvd::server
