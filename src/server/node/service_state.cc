#include "server/node/service_state.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "common/health/condition.h"
#include "kvdpb/care.pb.h"
#include "server/membership/version.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/cluster/own_membership.h"
#include "server/node/cluster/read_replica_role.h"
#include "server/node/cluster/silent_peers.h"
#include "server/node/lease_keeper.h"
#include "server/node/space_guard.h"
#include "server/node/unapplied_auth.h"
#include "server/node/v2_guard.h"
#include "server/replica/fence.h"
#include "server/watch/watch_hub.h"

namespace kvd::server {
namespace {

// A member that reaches a quorum knows a leader well before so many election timeouts have passed.
constexpr int kTimeoutsWithoutQuorum = 3;
// A member may be this much and an election timeout behind the others. With the time that it takes to notice, a stall of
// 4 s costs a client with one endpoint nothing, and clients with all endpoints have left within 5 s.
constexpr base::Nanos kBeforeLeaving = std::chrono::milliseconds(2500);
// An embedded member asks nobody once it has applied no entry for so long, so that an idle program sleeps.
constexpr base::Nanos kUntilIdle = std::chrono::seconds(10);

}  // namespace

ServiceState::ServiceState(const NodeCore& core, Parts parts)
    : core_(core),
      parts_(std::move(parts)),
      election_(core.options.ElectionTimeout()),
      comparison_(Comparison()) {}

void ServiceState::Observe(std::function<void(ServicePhase)> on_change) {
  const base::MutexLock lock(mutex_);
  observers_.push_back(std::move(on_change));
}

void ServiceState::OnReady() {
  ready_ = true;
  Publish();
}

bool ServiceState::auth_in_doubt() const {
  return phase() == ServicePhase::kWithoutQuorum ? unapplied_auth_.load() : !parts_.own_membership.ready();
}

base::Nanos ServiceState::database_wait() const {
  const base::Nanos since = apply_waits_since_;
  return since == base::Nanos(0) ? since : Now() - since;
}

base::Nanos ServiceState::stalled_for() const {
  return std::max(database_wait(), core_.replica.log_writer().waiting_for());
}

base::Nanos ServiceState::time_without_leader() const {
  const std::optional<base::Nanos> since = core_.replica.driver().no_leader_since();
  return std::max(since ? core_.executors.background.clock().Monotonic() - *since : base::Nanos(0),
                  parts_.role.time_without_leader());
}

health::OwnFacts ServiceState::facts(bool with_details) const {
  const Replica& replica = core_.replica;
  const Comparison others = comparison_;
  health::OwnFacts facts{.election_timeout = election_,
                         .request_timeout = core_.options.RequestTimeout(),
                         .is_embedded = !core_.options.leaves_without_space,
                         .is_read_replica = parts_.role.enabled(),
                         .has_caught_up = ready_,
                         .found_no_quorum = without_quorum_,
                         .is_stopping = withdrawn_,
                         .was_out_of_service = phase() == ServicePhase::kOutOfService,
                         .has_leader = replica.has_leader(),
                         .is_leader = replica.is_leader(),
                         .is_halted = replica.applier().halted(),
                         .log_wait = replica.log_writer().waiting_for(),
                         .database_wait = database_wait(),
                         .slow_sync = replica.log_writer().slow_writes(),
                         .log_is_full = replica.log_writer().is_full(),
                         .others_serve = others.others_serve,
                         .others_work = others.others_work,
                         .is_behind = others.is_behind,
                         .writes_wait = others.writes_wait,
                         .majority_has_space = others.majority_has_space,
                         .misses_leader = others.misses_leader,
                         .renewals_wait = others.renewals_wait,
                         .is_missed_as_leader = others.is_missed_as_leader};
  parts_.add_facts(facts, with_details);
  return facts;
}

health::Condition ServiceState::condition() const {
  return health::ConditionOf(facts());
}

kvdpb::Report ServiceState::Describe() const {
  const health::Condition now = condition();
  kvdpb::Report report;
  report.set_cluster_id(core_.cluster_id);
  report.set_member_id(core_.member_id);
  report.set_applied_index(core_.replica.applier().applied_index());
  report.set_serves(phase() == ServicePhase::kServing);
  report.set_fitness(now.fitness);
  kvdpb::Details& details = *report.mutable_details();
  details.set_release(std::string(KvdVersion()));
  details.set_history(parts_.epoch.id());
  details.set_leader(core_.replica.driver().leader());
  // Above its quota, a read replica raises no alarm that would show it.
  details.set_takes_writes(now.takes_writes && !(parts_.role.enabled() && parts_.space.WouldExceed(0)));
  details.set_log_works(now.log_works);
  details.set_misses_leader(!now.leader_failure.empty());
  parts_.add_details(details);
  return report;
}

bool ServiceState::Check() {
  const raft::Index applied = core_.replica.applier().applied_index();
  const bool moved = std::exchange(applied_, applied) != applied;
  if (moved) moved_at_ = Now();
  if (applied >= core_.replica.driver().commit()) {
    apply_waits_since_ = base::Nanos(0);
  } else if (moved || apply_waits_since_.load() == base::Nanos(0)) {
    apply_waits_since_ = Now();
  }
  const bool has_open_goal = FollowGoals();
  comparison_ = CompareWithVoters();
  const health::OwnFacts own = facts();
  const health::Condition now = health::ConditionOf(own);
  AskVoters(has_open_goal || now.phase == ServicePhase::kOutOfService || now.should_yield ||
            own.writes_wait || (own.refuses_puts && !own.is_embedded) || stalled_for() > election_ / 2);
  return now.should_yield;
}

void ServiceState::UpdatePhase() {
  if (!ready_) CheckQuorum();
  Publish();
}

ServiceState::Comparison ServiceState::CompareWithVoters() {
  const Replica& replica = core_.replica;
  // Voters that stall too, or have no quorum, are no better. Once this member has left, a pause of theirs does not bring it
  // back.
  const auto works = [is_out = phase() == ServicePhase::kOutOfService,
                      has_leader = replica.has_leader()](const Voter& voter) {
    const bool follows_leader =
        has_leader || voter.report == nullptr || voter.report->details().leader() != 0;
    return is_out || (voter.fitness != kvdpb::Report::UNABLE && follows_leader);
  };
  Comparison comparison;
  comparison.others_serve = CountServing([](const Voter&) { return true; }) > 0 &&
                            time_without_leader() < kTimeoutsWithoutQuorum * election_;
  comparison.others_work =
      MostServing([](const Voter& voter) { return voter.fitness == kvdpb::Report::FIT; });
  comparison.is_behind =
      ready_ && MostServing([&](const Voter& voter) { return goals_[voter.id].missed && works(voter); }) &&
      !KVD_MUTANT("stalled_member_serves");
  if (KVD_MUTANT("all_stalled_members_leave") && ready_ && stalled_for() > election_)
    comparison.is_behind = true;
  comparison.writes_wait = replica.has_leader() && replica.proposals().LongestWait(Now()) > election_ / 2;
  comparison.majority_has_space = parts_.space.disk_nearly_full() && MajorityHasSpace();
  CheckWayToLeader(comparison);
  return comparison;
}

bool ServiceState::KeepsFailing(const Voter& voter, base::Nanos start) const {
  return voter.FailingFor(start, Now()) >= election_ + kBeforeLeaving;
}

// Raft's streams stay open when a firewall begins to drop new connections, or when a peer URL has become wrong.
void ServiceState::CheckWayToLeader(Comparison& comparison) {
  const uint64_t leader = core_.replica.driver().leader();
  // Failures from before count for nothing: the member may have been down.
  if (std::exchange(leader_, leader) != leader) leader_since_ = Now();
  int followers = 0, missing = 0;
  for (const auto& [id, voter] : parts_.reports.voters()) {
    if (id == leader && KeepsFailing(voter, leader_since_)) {
      comparison.misses_leader = true;
      comparison.renewals_wait =
          parts_.leases.forwarded_at() >= std::max(*voter.failing_since, leader_since_);
    }
    if (Now() >= voter.valid_until) continue;
    ++followers;
    if (voter.report != nullptr && voter.report->details().misses_leader() &&
        voter.report->details().leader() == core_.member_id)
      ++missing;
  }
  comparison.is_missed_as_leader = leader == core_.member_id && 2 * missing > followers;
}

// The same rule takes a member out and brings it back: it has to apply in time what the others have applied. Returns
// whether a goal is open.
bool ServiceState::FollowGoals() {
  // The report that sets a goal can come at the very beginning of a stall, which must not shorten it.
  const base::Nanos waited = std::max(stalled_for(), core_.replica.proposals().LongestWait(Now()));
  const base::Nanos to_notice =
      phase() == ServicePhase::kServing ? std::max(election_ / 2 - waited, base::Nanos(0)) : base::Nanos(0);
  const base::Nanos until = Now() + to_notice + election_ + kBeforeLeaving;
  bool is_open = false;
  for (const auto& [id, voter] : parts_.reports.voters()) {
    Goal& goal = goals_[id];
    const bool reached = applied_ >= goal.index;
    if (reached || Now() >= goal.until) goal = {voter.applied, until, !reached};
    is_open = is_open || (applied_ < goal.index && Now() < voter.valid_until);
  }
  return is_open;
}

// A member behind a slow link makes steady progress. If its clients only read, nothing else shows how late it is.
void ServiceState::AskVoters(bool is_urgent) {
  const bool sleeps = !core_.options.leaves_without_space && Now() > moved_at_ + kUntilIdle;
  if (is_urgent ? Now() < asked_at_ + election_ / 4 : sleeps || Now() < asked_at_ + election_) return;
  asked_at_ = Now();
  parts_.reports.Ask();
}

int ServiceState::CountServing(absl::FunctionRef<bool(const Voter&)> counts) const {
  int count = 0;
  for (const auto& [id, voter] : parts_.reports.voters()) {
    if (Now() < voter.valid_until && voter.serves && counts(voter)) ++count;
  }
  return count;
}

bool ServiceState::MostServing(absl::FunctionRef<bool(const Voter&)> counts) const {
  return 2 * CountServing(counts) > CountServing([](const Voter&) { return true; });
}

// Otherwise the clients need this member, to delete keys and compact.
bool ServiceState::MajorityHasSpace() const {
  const auto voters = std::ranges::count(core_.cluster.View()->Members(), false, &Member::is_learner);
  // A voter that stalls does not report its disk space. It is no reason to leave, and none to return.
  const auto has_space = [had = comparison_.load().majority_has_space](const Voter& voter) {
    return voter.fitness == kvdpb::Report::FIT || (had && voter.fitness == kvdpb::Report::UNABLE);
  };
  return CountServing(has_space) > voters / 2;
}

// The member's data must be those of its cluster at some point in time, and the newest that it knows of.
void ServiceState::CheckQuorum() {
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  if (time_without_leader() < kTimeoutsWithoutQuorum * election_ ||
      applied_ < core_.replica.driver().commit() || !HasRun(view->Find(view->local_id)) ||
      !parts_.v2_guard.HasAccepted() || IsFenced(core_.lessor, view->local_id)) {
    without_quorum_ = false;
    return;
  }
  // Only a leader changes the log, and a leader ends this phase. So the log is read once for each phase.
  if (without_quorum_) return;
  core_.replica.driver().WithLog([this](const raft::MemoryLog& log) {
    unapplied_auth_ = HasUnappliedAuthChange(core_.replica, core_.auth, log);
    without_quorum_ = true;
    KVD_LOG(kWarn,
            unapplied_auth_
                ? "this member finds no quorum, and its log has a change of authentication, users or roles "
                  "that is not known to be committed; it refuses logins, its status and backups. Start the "
                  "other members. If a majority is lost for good, stop the survivors. Find the one with the "
                  "newest log with `kvutl check`. On that one, use --force-new-cluster or the offline `kvutl`"
                : "this member finds no quorum; it serves its status and backups only. A backup "
                  "lacks the entries of "
                  "the log that are not known to be committed",
            {"commit-index", core_.replica.driver().commit()}, {"last-index", log.LastIndex()});
    Publish();
  });
}

void ServiceState::Publish() {
  health::OwnFacts own = facts();
  bool fails_waiting_calls = false;
  {
    const base::MutexLock lock(mutex_);
    // OnReady runs on another thread, and must not be undone.
    own.has_caught_up = ready_;
    const health::Condition next = health::ConditionOf(own);
    const ServicePhase before = phase_.exchange(next.phase);
    const bool shuns = next.leaves_clients_to_others;
    if (shuns_.exchange(shuns) == shuns && before == next.phase) return;
    for (const auto& on_change : observers_) on_change(next.phase);
    if (before == next.phase) return;
    const bool is_out = next.phase == ServicePhase::kOutOfService;
    core_.replica.driver().SetReluctant(is_out);
    if (before == ServicePhase::kOutOfService) KVD_LOG(kInfo, "this member is back in service");
    if (!is_out) return;
    KVD_LOG(kWarn, "this member is out of service; it keeps voting if its log works", {"cause", next.cause},
            {"advice", "kvctl status"});
    fails_waiting_calls = next.fails_waiting_calls;
  }
  parts_.watch_hub.EndStreams(absl::StatusCode::kUnavailable, ErrorText(Error::kOutOfService));
  if (fails_waiting_calls) core_.replica.FailWaiting();
}

}  // namespace kvd::server
