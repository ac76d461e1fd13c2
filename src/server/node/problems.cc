#include "server/node/problems.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/utf8.h"
#include "common/formats/member_word.h"
#include "kvdpb/care.pb.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/integrity/integrity.h"
#include "server/node/own_view.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/repair/repair.h"
#include "server/node/service_state.h"
#include "server/node/snapshot_transfer.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kReportTimeout = std::chrono::seconds(1);
// Less than the page waits.
constexpr base::Nanos kVerdictTimeout = std::chrono::seconds(3);
constexpr base::Nanos kLateAcknowledgement = std::chrono::seconds(1);

// A path need not be UTF-8.
void Describe(const std::string& code, const std::string& what, const std::string& next,
              kvdpb::Problem& problem) {
  const auto valid = [](const std::string& text) {
    return base::IsUtf8(text) ? text : absl::CHexEscape(text);
  };
  problem.set_what(valid(what));
  problem.set_next(valid(next));
  problem.set_code(code);
}

void Describe(const health::ClusterReport& report, kvdpb::Verdict& verdict) {
  verdict.set_state(health::StateName(report.state));
  verdict.set_summary(report.summary);
  for (const health::ClusterReport::Problem& problem : report.problems)
    Describe(problem.code, problem.what, problem.next, *verdict.add_problems());
}

}  // namespace

std::string Problems::NameOf(uint64_t member) const {
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  const Member* const found = view->Find(member);
  return found == nullptr || found->name.empty() ? base::HexId(member) : found->name;
}

health::Condition Problems::Condition() const {
  health::OwnFacts facts = parts_.service.facts(/*with_details=*/true);
  facts.word = MemberWord(NameOf(core_.member_id), core_.member_id);
  return health::ConditionOf(facts);
}

kvdpb::Report Problems::Own() const {
  kvdpb::Report report = parts_.service.Describe();
  const RepairRecord record = parts_.repair.record();
  report.set_copied_from(record.copied_from);
  report.set_copied_at_index(record.copied_at);
  report.set_repairs(record.repairs);
  report.set_members_differ(parts_.integrity.trust() != Trust::kTrusted);
  const Add add = [&](const char* code, const std::string& what, const std::string& next) {
    Describe(code, base::StrCat(NameOf(core_.member_id), " ", what, "."), next, *report.add_problems());
  };
  for (const health::Condition::Problem& problem : Condition().problems)
    add(problem.code, problem.what, problem.next);
  for (const Source& source : urgent_sources_) source(add);
  OfPeers(add);
  for (const Source& source : sources_) source(add);
  ListUnreached(*report.mutable_details());
  if (fill_details_ != nullptr) fill_details_(*report.mutable_details());
  return report;
}

void Problems::ListUnreached(kvdpb::Details& details) const {
  const std::map<uint64_t, VoterReports::Voter> voters = parts_.reports.Copy();
  for (const Member& member : core_.cluster.View()->Members()) {
    if (member.id == core_.member_id || member.is_learner) continue;
    const std::optional<base::Nanos> since = core_.network.ActiveSince(member.id);
    const auto voter = voters.find(member.id);
    if (!since || !core_.network.HasOwnStream(member.id) ||
        (voter != voters.end() && parts_.service.KeepsFailing(voter->second, *since)))
      details.add_unreached(member.id);
  }
}

void Problems::OfPeers(const Add& add) const {
  // A candidate syncs its vote, and so does each voter. Both must fit into the candidate's timeout.
  const base::Nanos sync = core_.replica.log_writer().slow_writes();
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  if (4 * sync > 3 * core_.options.ElectionTimeout() && !view->IsLocalLearner() &&
      std::ranges::count(view->Members(), false, &Member::is_learner) > 1) {
    add("slowVote", "syncs too slowly for an election, so the cluster may find no new leader with its vote",
        "Use a faster disk, or raise --election-timeout on all members to four times the time of a sync.");
  }
  std::set<uint64_t> receivers;
  for (const auto& [to, sent, bytes] : parts_.snapshots.Sending()) {
    receivers.insert(to);
    add("sendingSnapshot",
        base::StrCat("is sending a snapshot to ", NameOf(to), ": ", sent >> 20, " of ", bytes >> 20, " MiB"),
        "Wait.");
  }
  for (const RaftDriver::Lag& lag : core_.replica.driver().Lags()) {
    if (lag.time <= kLateAcknowledgement || receivers.contains(lag.follower) ||
        !core_.network.ActiveSince(lag.follower))
      continue;
    add("slowPeer",
        base::StrCat("has a slow peer: ", NameOf(lag.follower), " has acknowledged no entry for ",
                     lag.time / std::chrono::milliseconds(1), " ms"),
        "Check the disk of that member, and the network between them.");
  }
}

void Problems::Collect(bool with_verdict, std::function<void(const kvdpb::ProblemsResponse&)> done) const {
  struct Round {
    base::Mutex mutex;
    kvdpb::ProblemsResponse all;
    Responses responses;
    size_t waiting = 0;
  };
  std::vector<Member> others = core_.cluster.View()->Members();
  std::erase_if(others, [&](const Member& member) {
    // A member of another epoch is not active, and belongs into the verdict.
    const bool may_respond =
        core_.network.ActiveSince(member.id) || (with_verdict && parts_.epoch.refused_members() > 0);
    return member.id == core_.member_id || !may_respond;
  });
  const auto round = std::make_shared<Round>();
  round->responses[core_.member_id] = *round->all.add_reports() = Own();
  round->waiting = others.size();
  const auto finish = [this, round, with_verdict, done = std::move(done)] {
    if (with_verdict) {
      Describe(health::Judge(ViewOfCluster(core_, parts_.epoch, round->responses, /*has_asked_all=*/true)),
               *round->all.mutable_verdict());
    }
    done(round->all);
  };
  if (others.empty()) return finish();
  for (const Member& member : others) {
    core_.network.Ask(
        member.peer_urls,
        {"GET", std::string(peer_path::kProblems), {}, with_verdict ? kVerdictTimeout : kReportTimeout},
        [this, round, finish, id = member.id](const absl::StatusOr<PeerAnswer>& response) {
          const base::MutexLock lock(round->mutex);
          if (auto report = DecodeReport(core_.cluster_id, id, response)) {
            round->responses[id] = *round->all.add_reports() = *std::move(report);
          } else if (response.ok() && response->status == 404) {
            round->responses[id] = std::nullopt;
          }
          if (--round->waiting == 0) finish();
        });
  }
}

health::ClusterReport Problems::OwnVerdict() const {
  Responses responses = {{core_.member_id, Own()}};
  for (const auto& [id, voter] : parts_.reports.Copy()) {
    if (core_.executors.background.clock().Monotonic() >= voter.valid_until) continue;
    responses[id] = voter.report == nullptr ? std::nullopt : std::optional(*voter.report);
  }
  const health::ClusterFacts facts = ViewOfCluster(core_, parts_.epoch, responses, /*has_asked_all=*/false);
  health::ClusterReport verdict = health::Judge(facts);
  std::erase_if(verdict.problems, [&](const health::ClusterReport::Problem& problem) {
    return problem.member != core_.member_id && facts.reports.contains(problem.member);
  });
  return verdict;
}

}  // namespace kvd::server
