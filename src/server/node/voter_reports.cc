#include "server/node/voter_reports.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "kvdpb/care.pb.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {

std::optional<kvdpb::Report> DecodeReport(uint64_t cluster_id, uint64_t member,
                                          const absl::StatusOr<PeerAnswer>& response) {
  kvdpb::Report report;
  const bool valid = response.ok() && response->status == 200 && report.ParseFromString(response->body) &&
                     report.cluster_id() == cluster_id && report.member_id() == member;
  return valid ? std::optional(report) : std::nullopt;
}

base::Nanos VoterReports::Voter::FailingFor(base::Nanos start, base::Nanos now) const {
  if (!failing_since || now >= failure_valid_until) return base::Nanos(0);
  return std::max(failed_at - std::max(*failing_since, start), base::Nanos(0));
}

std::map<uint64_t, VoterReports::Voter> VoterReports::Copy() const {
  const base::MutexLock lock(mutex_);
  return published_;
}

void VoterReports::Ask() {
  for (const Member& member : core_.cluster.View()->Members()) {
    if (member.id == core_.member_id || member.is_learner) continue;
    Voter& voter = voters_.try_emplace(member.id, Voter{.id = member.id}).first->second;
    if (std::exchange(voter.asking, true)) continue;
    // After a failure, the request gets as much time as a keep-alive: the voter may only be far away.
    const base::Nanos timeout =
        voter.failing_since ? core_.options.RequestTimeout() : core_.options.ElectionTimeout();
    core_.network.Ask(
        member.peer_urls, {"GET", std::string(peer_path::kState), {}, timeout},
        [this, id = member.id, now = Now()](const absl::StatusOr<PeerAnswer>& response) {
          core_.executors.consensus.Post([this, id, now, response] { OnResponse(id, now, response); });
        });
  }
}

void VoterReports::OnResponse(uint64_t id, base::Nanos asked_at, const absl::StatusOr<PeerAnswer>& response) {
  const base::Nanos election = core_.options.ElectionTimeout();
  Voter& voter = voters_[id];
  voter.asking = false;
  // Any other status is that of a proxy, or of a member that refuses this one.
  if (response.ok() && (response->status == 200 || response->status == 404)) {
    voter.failing_since.reset();
  } else {
    voter.failing_since = voter.failing_since.value_or(asked_at);
    voter.failed_at = Now();
    voter.failure_valid_until = Now() + core_.options.RequestTimeout() + 2 * election;
  }
  const auto take = [&](uint64_t applied, int fitness, bool serves) {
    voter.responded_at = Now();
    voter.valid_until = Now() + 2 * election;
    voter.applied = applied;
    voter.fitness = fitness;
    voter.serves = serves;
  };
  if (std::optional<kvdpb::Report> report = DecodeReport(core_.cluster_id, id, response)) {
    // The index of another epoch says nothing about this member, and its members cannot serve its clients.
    const uint64_t epoch = report->details().history(), own = epoch_.id();
    const bool is_related = epoch == 0 || own == 0 || epoch == own;
    take(is_related ? report->applied_index() : 0, report->fitness(), is_related && report->serves());
    voter.report = std::make_shared<const kvdpb::Report>(*std::move(report));
  } else if (response.ok() && response->status == 404) {
    // Members of etcd send no report. They are taken to apply the committed entries that they have.
    take(core_.replica.state().commit, kvdpb::Report::FIT, true);
    voter.report = nullptr;
    for (const RaftDriver::Lag& lag : core_.replica.driver().Lags()) {
      if (lag.follower == id && lag.time > election / 2) voter.fitness = kvdpb::Report::UNABLE;
    }
  }
  const base::MutexLock lock(mutex_);
  published_[id] = voter;
}

}  // namespace kvd::server
