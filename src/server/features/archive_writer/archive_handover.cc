#include "server/features/archive_writer/archive_handover.h"

#include <algorithm>

#include "base/backoff.h"
#include "base/log.h"
#include "server/node/service_state.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kLongestArchivePause = std::chrono::minutes(5);

kvdpb::Duties::Writer WriterOf(const VoterReports::Voter& voter) {
  return voter.report == nullptr ? kvdpb::Duties::NONE : voter.report->details().duties().writer();
}

// Whether each voter that `leader` reaches would have a leader in `next_leader` too. etcd sends no report, and counts as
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

// A member that is UNSURE neither gives nor gets the leadership. So a target that fails for all members moves nothing.
bool ArchiveHandover::IsBetterWriter(const VoterReports::Voter& voter) const {
  return Now() < voter.valid_until && voter.serves && voter.fitness == kvdpb::Report::FIT &&
         WriterOf(voter) == kvdpb::Duties::ABLE && writer() <= kvdpb::Duties::FAILING;
}

bool ArchiveHandover::KnowsBetterWriter() const {
  return std::ranges::any_of(parts_.reports.Copy(),
                             [this](const auto& voter) { return IsBetterWriter(voter.second); });
}

bool ArchiveHandover::WritesAsWell(uint64_t voter) const {
  return WriterOf(parts_.reports.Copy()[voter]) >= writer();
}

bool ArchiveHandover::HasOnlyTarget() const {
  const SharedSettings& shared = parts_.shared_settings;
  return shared.has_target() && core_.cluster.View()->IsLocalLearner() && shared.KnowsLeader() &&
         !shared.AwaitsVoter() && std::ranges::none_of(shared.OfOthers(), &kvdpb::Duties::has_target);
}

bool ArchiveHandover::StopsArchive() const {
  const SharedSettings& shared = parts_.shared_settings;
  return core_.replica.is_leader() && writer() <= kvdpb::Duties::FAILING &&
         (shared.has_target() || std::ranges::any_of(shared.OfOthers(), &kvdpb::Duties::has_target));
}

bool ArchiveHandover::LeaderNeglectsArchive() const {
  const SharedSettings::Archive& archive = parts_.shared_settings.archive();
  return writer() == kvdpb::Duties::ABLE && core_.replica.has_leader() &&
         std::min(archive.age(), Now() - core_.replica.leader_elected()) > archive.usual_age &&
         !parts_.shared_settings.KnowsLeader();
}

void ArchiveHandover::ListProblems(const Problems::Add& add) const {
  if (StopsArchive()) {
    const kvdpb::Duties own = parts_.shared_settings.Own();
    const std::string cause = !own.has_target()             ? "it has no --backup-to"
                              : own.archive_error().empty() ? "the target does not respond"
                                                            : own.archive_error();
    add("archiveStopped", "leads, and cannot write the backup archive: " + cause,
        own.writer() == kvdpb::Duties::FAILING
            ? "Repair the target, or give it more space. The archive then goes on by itself."
            : "Give all members the same --backup-to and --backup-encryption-key-file. Another key, or none, "
              "needs "
              "a new target.");
  } else if (LeaderNeglectsArchive()) {
    add("archiveStopped", "finds that the leader is etcd, which does not write the backup archive",
        "A voter with --backup-to becomes the leader once it reaches all voters. To move the leadership at "
        "once, run `kvctl move-leader`.");
  } else if (HasOnlyTarget()) {
    add("archiveStopped", "has --backup-to, but no voter has, so nobody writes the backup archive",
        "Give all members the same --backup-to.");
  }
}

void ArchiveHandover::Check() {
  if (Now() < next_look_ || Candidates().empty()) return;
  next_look_ = base::Nanos::max();
  // Only the full reports say whom each voter reaches.
  parts_.problems.Collect(/*with_verdict=*/false, [this](const kvdpb::ProblemsResponse& all) {
    core_.executors.consensus.Post([this, all] { Move(all); });
  });
}

std::vector<NextLeader> ArchiveHandover::Candidates() const {
  // The member that has handed over must see its transfer succeed first.
  if (Now() < std::max(core_.replica.leader_elected(), parts_.handover.begun_at()) +
                  2 * core_.options.ElectionTimeout())
    return {};
  if (!core_.replica.is_leader()) {
    const bool asks_to_lead = LeaderNeglectsArchive() && !core_.cluster.View()->IsLocalLearner() &&
                              parts_.service.condition().fitness == kvdpb::Report::FIT;
    return asks_to_lead ? std::vector<NextLeader>{{.id = core_.member_id}} : std::vector<NextLeader>();
  }
  if (!KnowsBetterWriter()) return {};
  std::vector<NextLeader> voters = parts_.handover.VotersBeside(core_.member_id, base::Nanos::min());
  std::erase_if(voters, [&](const NextLeader& voter) {
    return !voter.responds || !voter.keeps_up || !IsBetterWriter(parts_.reports.voters().at(voter.id));
  });
  return voters;
}

void ArchiveHandover::Move(const kvdpb::ProblemsResponse& all) {
  const base::Nanos shortest_pause = 2 * core_.options.ElectionTimeout();
  next_look_ = Now() + shortest_pause;
  const uint64_t leader = core_.replica.driver().leader();
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  std::vector<NextLeader> voters = Candidates();
  std::erase_if(voters,
                [&](const NextLeader& voter) { return !KeepsAllVoters(voter.id, leader, all, *view); });
  const uint64_t target = ChooseNextLeader(voters);
  if (target == 0) return;
  // The leadership may keep coming back, for example from a writer that keeps crashing.
  if (Now() > moved_at_ + 2 * kLongestArchivePause) pause_ = base::Nanos(0);
  pause_ = base::Backoff{shortest_pause, kLongestArchivePause}.After(pause_);
  moved_at_ = Now();
  next_look_ = Now() + pause_;
  KVD_LOG(kWarn, "the leader cannot write the archive; moving the leadership to a member that can",
          {"successor", base::HexId(target)}, {"advice", "kvctl status"});
  parts_.handover.Transfer(leader, target, [](bool) {});
}

}  // namespace kvd::server
