#include "server/node/handover/handover.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "common/health/condition.h"
#include "kvdpb/care.pb.h"
#include "server/node/service_state.h"

namespace kvd::server {
namespace {

// A voter that hangs must leave most of a stop's 1.5 s for the transfer.
constexpr base::Nanos kReportsLimit = std::chrono::milliseconds(300);
constexpr base::Nanos kReportsPoll = std::chrono::milliseconds(2);
// A leader that has more entries than this to apply refuses writes.
constexpr uint64_t kMostEntriesBehind = 5000;
constexpr int kTimeoutsToForgetFailure = 10;

bool Archives(const kvdpb::Report& report) {
  return report.details().duties().writer() >= kvdpb::Duties::UNSURE;
}

}  // namespace

void Handover::Replace(uint64_t leader, Done done) {
  core_.executors.consensus.Post([this, leader, then = std::move(done)]() mutable {
    if (!KVD_MUTANT("successor_is_not_asked")) reports_.Ask();
    AwaitReports(leader, Now() + kReportsLimit, std::move(then));
  });
}

void Handover::AwaitReports(uint64_t leader, base::Nanos deadline, Done done) {
  if (core_.replica.driver().leader() != leader) return done(true);
  const bool waits = std::ranges::any_of(reports_.voters(), [&](const auto& voter) {
    return voter.first != leader && voter.second.asking && core_.network.ActiveSince(voter.first).has_value();
  });
  if (waits && Now() < deadline) {
    core_.executors.consensus.PostAfter(kReportsPoll,
                                        [this, leader, deadline, then = std::move(done)]() mutable {
                                          AwaitReports(leader, deadline, std::move(then));
                                        });
    return;
  }
  const uint64_t target = ChooseNextLeader(VotersBeside(leader, deadline - kReportsLimit));
  if (target == 0) return done(false);
  Transfer(leader, target, std::move(done));
}

void Handover::YieldToFitter() {
  // Proposals wait during a transfer, so one that fails is not repeated at once.
  if (Now() < begun_at_ + 2 * core_.options.ElectionTimeout() || KVD_MUTANT("sick_member_leads")) return;
  const kvdpb::Report::Fitness own = service_.condition().fitness;
  std::vector<NextLeader> voters = VotersBeside(core_.member_id, base::Nanos::min());
  std::erase_if(voters, [own](const NextLeader& voter) { return !voter.responds || voter.fitness >= own; });
  const uint64_t target = ChooseNextLeader(voters);
  if (target == 0) return;
  KVD_LOG(kWarn, "another member is fitter; giving up the leadership", {"successor", base::HexId(target)},
          {"fitness", kvdpb::Report::Fitness_Name(own)},
          {"stalled-for-ms", service_.stalled_for() / std::chrono::milliseconds(1)});
  Transfer(core_.member_id, target, [](bool) {});
}

std::vector<NextLeader> Handover::VotersBeside(uint64_t leader, base::Nanos asked_at) const {
  std::vector<NextLeader> voters;
  for (const Member& member : core_.cluster.View()->Members()) {
    if (member.id == leader || member.is_learner) continue;
    if (member.id == core_.member_id) {
      const kvdpb::Report own = service_.Describe();
      voters.push_back(
          {.id = member.id, .fitness = own.fitness(), .serves = own.serves(), .archives = Archives(own)});
    } else if (const std::optional<base::Nanos> since = core_.network.ActiveSince(member.id)) {
      voters.push_back(DescribeOther(member.id, *since, asked_at));
    }
  }
  return voters;
}

NextLeader Handover::DescribeOther(uint64_t id, base::Nanos connected_since, base::Nanos asked_at) const {
  NextLeader voter{.id = id, .priority = priority_of_(id), .connected_since = connected_since};
  voter.failed =
      id == unconfirmed_ && Now() < begun_at_ + kTimeoutsToForgetFailure * core_.options.ElectionTimeout();
  voter.keeps_up = std::ranges::none_of(core_.replica.driver().Lags(), [&](const RaftDriver::Lag& lag) {
    return lag.follower == id && (lag.time > 2 * core_.options.heartbeat || lag.entries > kMostEntriesBehind);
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
  if (report.applied + kMostEntriesBehind < core_.replica.driver().commit()) voter.keeps_up = false;
  return voter;
}

void Handover::Transfer(uint64_t leader, uint64_t target, Done done) {
  if (leader != core_.member_id) {
    core_.replica.driver().TransferLeadership(target, [](raft::TransferResult) {});
    return done(true);
  }
  unconfirmed_ = target;
  begun_at_ = Now();
  core_.replica.MoveLeader(target, [this, then = std::move(done)](Error error) mutable {
    if (error == Error::kOk) unconfirmed_ = 0;
    then(error == Error::kOk);
  });
}

}  // namespace kvd::server
