#include "server/node/voter_reports.h"

#include <optional>
#include <string>
#include <utility>

#include "kvdpb/care.pb.h"
#include "server/node/node.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {

void VoterReports::Ask() {
  for (const Member& member : node_.cluster().View()->Members()) {
    if (member.id == node_.member_id() || member.is_learner) continue;
    Voter& voter = voters_.try_emplace(member.id, Voter{.id = member.id}).first->second;
    if (std::exchange(voter.asking, true)) continue;
    network_.Ask(member.peer_urls,
                 {"GET", std::string(peer_path::kState), {}, node_.options().ElectionTimeout()},
                 [this, id = member.id](const absl::StatusOr<PeerAnswer>& response) {
                   node_.consensus().Post([this, id, response] { OnResponse(id, response); });
                 });
  }
}

void VoterReports::OnResponse(uint64_t id, const absl::StatusOr<PeerAnswer>& response) {
  const base::Nanos election = node_.options().ElectionTimeout();
  Voter& voter = voters_[id];
  voter.asking = false;
  const auto take = [&](uint64_t applied, int fitness, bool serves) {
    voter.valid_until = node_.consensus().clock().Monotonic() + 2 * election;
    voter.applied = applied;
    voter.fitness = fitness;
    voter.serves = serves;
  };
  if (const std::optional<kvdpb::Report> report = node_.service().Decode(id, response)) {
    take(report->applied_index(), report->fitness(), report->serves());
  } else if (response.ok() && response->status == 404) {
    // etcd and kvd before 0.4 say nothing. They are taken to apply the committed entries that they have.
    take(node_.replica().state().commit, kvdpb::Report::FIT, true);
    for (const RaftDriver::Lag& lag : node_.replica().driver().Lags()) {
      if (lag.follower == id && lag.time > election / 2) voter.fitness = kvdpb::Report::UNABLE;
    }
  }
}

}  // namespace kvd::server
