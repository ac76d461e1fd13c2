#include "server/node/handover/handover.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "base/backoff.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "common/health/condition.h"
#include "kvdpb/care.pb.h"
#include "server/features/preferred_leader/preferred_leader.h"
#include "server/features/shared_settings/shared_settings.h"
#include "server/node/node.h"
#include "server/node/problems.h"

namespace kvd::server {
namespace {

// A voter that hangs must leave most of a stop's 1.5 s for the transfer.
constexpr base::Nanos kReportsLimit = std::chrono::milliseconds(300);
constexpr base::Nanos kReportsPoll = std::chrono::milliseconds(2);
// A leader that has more entries than this to apply refuses writes.
constexpr uint64_t kMostEntriesBehind = 5000;
constexpr int kTimeoutsToForgetFailure = 10;
constexpr base::Nanos kLongestArchivePause = std::chrono::minutes(5);

bool Archives(const kvdpb::Report& report) {
  return report.details().duties().writer() >= kvdpb::Duties::UNSURE;
}

// Whether each voter that `leader` reaches would have a leader in `successor` too. etcd sends no report, and counts as
// reaching all.
bool KeepsAllVoters(uint64_t next_leader, uint64_t leader, const kvdpb::ProblemsResponse& all,
                    const ClusterView& view) {
  const auto misses = [&all](uint64_t from, uint64_t to) {
    const auto report = std::ranges::find(all.reports(), from, &kvdpb::Report::member_id);
    return report != all.reports().end() && std::ranges::count(report->details().unreached(), to) > 0;
  };
  return std::ranges::count(all.reports(), next_leader, &kvdpb::Report::member_id) > 0 &&
         std::ranges::all_of(view.Members(), [&](const Member& voter) {
           return voter.is_learner || misses(leader, voter.id) ||
                  !(misses(next_leader, voter.id) || misses(voter.id, next_leader));
         });
}

}  // namespace

base::Nanos Handover::Now() const {
  return node_.consensus().clock().Monotonic();
}

void Handover::Replace(uint64_t leader, Done done) {
  node_.consensus().Post([this, leader, then = std::move(done)]() mutable {
    if (!KVD_MUTANT("successor_is_not_asked")) reports_.Ask();
    AwaitReports(leader, Now() + kReportsLimit, std::move(then));
  });
}

void Handover::AwaitReports(uint64_t leader, base::Nanos deadline, Done done) {
  if (node_.replica().driver().leader() != leader) return done(true);
  const bool waits = std::ranges::any_of(reports_.voters(), [&](const auto& voter) {
    return voter.first != leader && voter.second.asking && network_.ActiveSince(voter.first).has_value();
  });
  if (waits && Now() < deadline) {
    node_.consensus().PostAfter(kReportsPoll, [this, leader, deadline, then = std::move(done)]() mutable {
      AwaitReports(leader, deadline, std::move(then));
    });
    return;
  }
  const uint64_t target = ChooseNextLeader(VotersBeside(leader, deadline - kReportsLimit));
  if (target == 0) return done(false);
  if (leader == node_.member_id()) return Transfer(target, std::move(done));
  node_.replica().driver().TransferLeadership(target, [](raft::TransferResult) {});
  done(true);
}

void Handover::YieldToFitter() {
  // Proposals wait during a transfer, so one that fails is not repeated at once.
  if (Now() < begun_at_ + 2 * node_.options().ElectionTimeout() || KVD_MUTANT("sick_member_leads")) return;
  const kvdpb::Report::Fitness own = node_.service().condition().fitness;
  std::vector<NextLeader> voters = VotersBeside(node_.member_id(), base::Nanos::min());
  std::erase_if(voters, [own](const NextLeader& voter) { return !voter.responds || voter.fitness >= own; });
  const uint64_t target = ChooseNextLeader(voters);
  if (target == 0) return;
  KVD_LOG(kWarn, "another member is fitter; giving up the leadership", {"successor", base::HexId(target)},
          {"fitness", kvdpb::Report::Fitness_Name(own)},
          {"stalled-for-ms", node_.service().stalled_for() / std::chrono::milliseconds(1)});
  Transfer(target, [](bool) {});
}

void Handover::FollowArchive() {
  if (Now() < next_archive_look_ || ArchiveCandidates().empty()) return;
  next_archive_look_ = base::Nanos::max();
  // Only the full reports say whom each voter reaches.
  node_.problems().Collect(/*with_verdict=*/false, [this](const kvdpb::ProblemsResponse& all) {
    node_.consensus().Post([this, all] { MoveForArchive(all); });
  });
}

std::vector<NextLeader> Handover::ArchiveCandidates() const {
  const SharedSettings& shared_settings = node_.shared_settings();
  // The member that has handed over must see its transfer succeed first.
  if (Now() < std::max(node_.replica().leader_elected(), begun_at_) + 2 * node_.options().ElectionTimeout())
    return {};
  if (!node_.replica().is_leader()) {
    const bool takes_over = shared_settings.LeaderNeglectsArchive() &&
                            !node_.cluster().View()->IsLocalLearner() &&
                            node_.service().condition().fitness == kvdpb::Report::FIT;
    return takes_over ? std::vector<NextLeader>{{.id = node_.member_id()}} : std::vector<NextLeader>();
  }
  if (!shared_settings.KnowsBetterWriter()) return {};
  std::vector<NextLeader> voters = VotersBeside(node_.member_id(), base::Nanos::min());
  std::erase_if(voters, [&](const NextLeader& voter) {
    return !voter.responds || !voter.keeps_up ||
           !shared_settings.IsBetterWriter(reports_.voters().at(voter.id));
  });
  return voters;
}

void Handover::MoveForArchive(const kvdpb::ProblemsResponse& all) {
  const base::Nanos shortest_pause = 2 * node_.options().ElectionTimeout();
  next_archive_look_ = Now() + shortest_pause;
  const uint64_t leader = node_.replica().driver().leader();
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  std::vector<NextLeader> voters = ArchiveCandidates();
  std::erase_if(voters,
                [&](const NextLeader& voter) { return !KeepsAllVoters(voter.id, leader, all, *view); });
  const uint64_t target = ChooseNextLeader(voters);
  if (target == 0) return;
  // The leadership may keep coming back, for example from a writer that keeps crashing.
  if (Now() > moved_for_archive_at_ + 2 * kLongestArchivePause) archive_pause_ = base::Nanos(0);
  archive_pause_ = base::Backoff{shortest_pause, kLongestArchivePause}.After(archive_pause_);
  moved_for_archive_at_ = Now();
  next_archive_look_ = Now() + archive_pause_;
  KVD_LOG(kWarn, "the leader cannot write the archive; moving the leadership to a member that can",
          {"successor", base::HexId(target)}, {"advice", "kvctl status"});
  if (leader == node_.member_id()) return Transfer(target, [](bool) {});
  node_.replica().driver().TransferLeadership(target, [](raft::TransferResult) {});
}

std::vector<NextLeader> Handover::VotersBeside(uint64_t leader, base::Nanos asked_at) const {
  std::vector<NextLeader> voters;
  for (const Member& member : node_.cluster().View()->Members()) {
    if (member.id == leader || member.is_learner) continue;
    if (member.id == node_.member_id()) {
      const kvdpb::Report own = node_.service().Describe();
      voters.push_back(
          {.id = member.id, .fitness = own.fitness(), .serves = own.serves(), .archives = Archives(own)});
    } else if (const std::optional<base::Nanos> since = network_.ActiveSince(member.id)) {
      voters.push_back(DescribeOther(member.id, *since, asked_at));
    }
  }
  return voters;
}

NextLeader Handover::DescribeOther(uint64_t id, base::Nanos connected_since, base::Nanos asked_at) const {
  NextLeader voter{
      .id = id, .priority = node_.preferred_leader().StablePriority(id), .connected_since = connected_since};
  voter.failed =
      id == unconfirmed_ && Now() < begun_at_ + kTimeoutsToForgetFailure * node_.options().ElectionTimeout();
  voter.keeps_up = std::ranges::none_of(node_.replica().driver().Lags(), [&](const RaftDriver::Lag& lag) {
    return lag.follower == id &&
           (lag.time > 2 * node_.options().heartbeat || lag.entries > kMostEntriesBehind);
  });
  const auto found = reports_.voters().find(id);
  voter.responds = found != reports_.voters().end() && Now() < found->second.valid_until &&
                   found->second.responded_at >= asked_at;
  if (!voter.responds) {
    // A voter that takes entries may only be far away.
    voter.fitness = voter.keeps_up ? kvdpb::Report::FIT : kvdpb::Report::UNABLE;
    return voter;
  }
  const VoterReports::Voter& report = found->second;
  voter.fitness = report.fitness;
  voter.serves = report.serves;
  voter.archives = report.report != nullptr && Archives(*report.report);
  if (report.applied + kMostEntriesBehind < node_.replica().driver().commit()) voter.keeps_up = false;
  return voter;
}

void Handover::Transfer(uint64_t target, Done done) {
  unconfirmed_ = target;
  begun_at_ = Now();
  node_.replica().MoveLeader(target, [this, then = std::move(done)](Error error) mutable {
    if (error == Error::kOk) unconfirmed_ = 0;
    then(error == Error::kOk);
  });
}

}  // namespace kvd::server
