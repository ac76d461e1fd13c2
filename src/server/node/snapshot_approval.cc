#include "server/node/snapshot_approval.h"

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/strings.h"
#include "server/node/peer_paths.h"
#include "server/node/state_digest.h"

namespace kvd::server {
namespace {

// A follower applies an entry later than the leader, so it may not have a digest for the index of the image yet.
constexpr base::Nanos kPauseForLaggards = std::chrono::milliseconds(100);
constexpr int kMostApprovalRounds = 10;

}  // namespace

struct SnapshotApproval::Inquiry {
  // The results of the current round, by voter.
  struct Tally {
    size_t waiting = 0;
    size_t voters = 0;
    size_t with_digests = 0;
    size_t agreeing = 0;  // at the index of the image, or later
    std::vector<uint64_t> differing = {};
  };

  uint64_t receiver = 0;
  raft::Index index = 0;
  Done done = nullptr;
  int rounds = 0;
  Tally tally = {};
};

void SnapshotApproval::Request(uint64_t receiver, raft::Index index, Done done) const {
  if (!parts_.recorder.enabled()) return done(absl::OkStatus());
  auto inquiry =
      std::make_shared<Inquiry>(Inquiry{.receiver = receiver, .index = index, .done = std::move(done)});
  parts_.apply.Post([this, inquiry = std::move(inquiry)]() mutable {
    parts_.recorder.Refresh();
    parts_.background.Post([this, asked = std::move(inquiry)] { Ask(asked); });
  });
}

void SnapshotApproval::Ask(const std::shared_ptr<Inquiry>& inquiry) const {
  ++inquiry->rounds;
  inquiry->tally = {};
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  for (const auto& [id, member] : view->members) {
    if (member.is_learner) continue;
    ++inquiry->tally.voters;
    if (id == view->local_id || id == inquiry->receiver || !parts_.network.ActiveSince(id)) continue;
    ++inquiry->tally.waiting;
    parts_.cluster.Ask(member.peer_urls,
                       {"GET", std::string(peer_path::kDigest), EncodeDigestRequest({}), kDigestTimeout},
                       [this, inquiry, peer = id](const absl::StatusOr<PeerAnswer>& response) {
                         parts_.background.Post([this, inquiry, peer, response] {
                           OnResponse(*inquiry, peer, response);
                           if (--inquiry->tally.waiting == 0) Decide(inquiry);
                         });
                       });
  }
  if (inquiry->tally.waiting == 0) Decide(inquiry);
}

void SnapshotApproval::OnResponse(Inquiry& inquiry, uint64_t member,
                                  const absl::StatusOr<PeerAnswer>& response) const {
  if (!response.ok() || response->status != kDigestReady) return;
  const std::optional<std::vector<StateDigest>> theirs =
      DecodeDigestResponse(response->body, parts_.members.cluster_id(), member);
  if (!theirs) return;
  Inquiry::Tally& tally = inquiry.tally;
  ++tally.with_digests;
  const auto common = NewestCommonDigests(parts_.recorder.Recent(), *theirs);
  if (!common) return;
  if (common->first != common->second) return tally.differing.push_back(member);
  if (common->first.index >= inquiry.index) ++tally.agreeing;
}

void SnapshotApproval::Decide(const std::shared_ptr<Inquiry>& inquiry) const {
  const Inquiry::Tally& tally = inquiry->tally;
  const size_t differing = tally.differing.size();
  const size_t laggards = tally.with_digests - tally.agreeing - differing;
  if (laggards > 0 && tally.agreeing <= differing && inquiry->rounds < kMostApprovalRounds) {
    parts_.background.PostAfter(kPauseForLaggards, [this, inquiry] { Ask(inquiry); });
    return;
  }
  Done done = std::move(inquiry->done);
  const bool is_quorum = tally.with_digests + 1 > tally.voters / 2;
  if (differing <= tally.agreeing || !is_quorum) return done(absl::OkStatus());
  done(absl::FailedPreconditionError(base::StrCat(
      "the data of this member differ from those of member ", base::HexId(tally.differing[0]),
      ", and a snapshot would spread them; see \"Members with different data\" in docs/recovery.md")));
}

}  // namespace kvd::server
