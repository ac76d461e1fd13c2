#include "server/node/cluster/silent_peers.h"

#include <algorithm>
#include <string>
#include <vector>

#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kSilentPeerPatience = std::chrono::seconds(10);
constexpr base::Nanos kSilentPeerQuestionPause = std::chrono::milliseconds(500);
// After such a pause the peer may be another process with other data.
constexpr base::Nanos kSilentPeerAbsence = std::chrono::seconds(3);

bool ListedAsRun(const std::vector<Member>& members, uint64_t id) {
  return std::any_of(members.begin(), members.end(),
                     [id](const Member& member) { return member.id == id && HasRun(&member); });
}

}  // namespace

Kinship SilentPeers::Judge(const Member& peer, bool blank) {
  const base::Nanos now = clock_.Monotonic();
  bool ask = false;
  Kinship kinship = Kinship::kUndecided;
  {
    base::MutexLock lock(mutex_);
    const auto [at, is_new] = findings_.try_emplace(peer.id);
    Finding& finding = at->second;
    if (is_new || now > finding.last_tried + kSilentPeerAbsence) {
      finding.kinship = Kinship::kUndecided;
      finding.first_asked = now;
    }
    finding.last_tried = now;
    ask = finding.next_question.has_value() && now >= *finding.next_question;
    if (ask) finding.next_question.reset();
    const bool gives_up =
        finding.kinship == Kinship::kUndecided && now > finding.first_asked + kSilentPeerPatience;
    kinship = gives_up ? Kinship::kSame : finding.kinship;
  }
  if (ask) {
    cluster_.Ask(peer.peer_urls, {"GET", std::string(peer_path::kMembers), {}, std::chrono::seconds(2)},
                 [this, id = peer.id, blank](const absl::StatusOr<PeerAnswer>& response) {
                   OnMembers(id, blank, response);
                 });
  }
  return kinship;
}

void SilentPeers::OnMembers(uint64_t peer, bool blank, const absl::StatusOr<PeerAnswer>& response) {
  if (!response.ok() || response->status != 200) return Conclude(peer, std::nullopt);
  const absl::StatusOr<std::vector<Member>> theirs = MembersFromJson(response->body);
  if (!theirs.ok()) return Conclude(peer, std::nullopt);
  if (blank)
    return Conclude(peer, ListedAsRun(*theirs, members_.local_id()) ? Kinship::kOwnLogLost : Kinship::kSame);
  if (!ListedAsRun(*theirs, peer)) return Conclude(peer, Kinship::kSame);
  // The publication may be one that this member has not applied yet.
  cluster_.LinearizableRead([this, peer](Error error) {
    if (error != Error::kOk) return Conclude(peer, std::nullopt);
    Conclude(peer, HasRun(members_.View()->Find(peer)) ? Kinship::kSame : Kinship::kOtherEpoch);
  });
}

void SilentPeers::Conclude(uint64_t peer, std::optional<Kinship> kinship) {
  base::MutexLock lock(mutex_);
  Finding& finding = findings_[peer];
  if (kinship.has_value()) finding.kinship = *kinship;
  finding.next_question = clock_.Monotonic() + kSilentPeerQuestionPause;
}

}  // namespace kvd::server
