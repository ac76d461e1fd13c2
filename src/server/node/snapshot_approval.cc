#include "server/node/snapshot_approval.h"

#include <chrono>
#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/strings.h"
#include "server/node/peer_paths.h"
#include "server/node/state_digest.h"

namespace kvd::server {
namespace {

// A follower applies an entry later than the leader, so it may not have a digest for the index of the image yet.
constexpr base::Nanos kPauseForLaggards = std::chrono::milliseconds(100);
constexpr base::Nanos kPatienceWithLaggards = std::chrono::seconds(1);
// A voter that differs may be the correct one, so its restart must not release the snapshot.
constexpr base::Nanos kTimeToReturn = std::chrono::minutes(1);

}  // namespace

struct SnapshotApproval::Inquiry {
  uint64_t receiver = 0;
  raft::Index index = 0;
  Done done = nullptr;
  base::Nanos begun{0};
  // Of the current round.
  std::shared_ptr<const ClusterView> view = nullptr;
  size_t waiting = 0;
  std::set<uint64_t> undecided = {};
  // Of all rounds.
  std::set<uint64_t> agreeing = {};  // at `index` or later
  std::set<uint64_t> without_digests = {};
};

void SnapshotApproval::BeforeImage(uint64_t receiver, Done done) const {
  parts_.background.Post([this, receiver, reply = std::move(done)]() mutable {
    const raft::Index index(parts_.differences.HighestIndex());
    if (index == 0) return Finish(std::move(reply), absl::OkStatus());
    ForImage(receiver, index, std::move(reply));
  });
}

void SnapshotApproval::ForImage(uint64_t receiver, raft::Index index, Done done) const {
  if (!parts_.recorder.enabled()) return Finish(std::move(done), absl::OkStatus());
  auto inquiry = std::make_shared<Inquiry>(
      Inquiry{.receiver = receiver, .index = index, .done = std::move(done), .begun = Now()});
  parts_.apply.Post([this, inquiry] {
    parts_.recorder.Refresh();
    parts_.background.Post([this, inquiry] { Ask(inquiry); });
  });
}

void SnapshotApproval::Ask(const std::shared_ptr<Inquiry>& inquiry) const {
  inquiry->view = parts_.members.View();
  inquiry->undecided.clear();
  for (const auto& [id, member] : inquiry->view->members) {
    const bool is_witness = !member.is_learner && id != inquiry->view->local_id && id != inquiry->receiver;
    if (!is_witness || !parts_.network.ActiveSince(id)) continue;
    ++inquiry->waiting;
    parts_.cluster.Ask(member.peer_urls,
                       {"GET", std::string(peer_path::kDigest), EncodeDigestRequest({}), kDigestTimeout},
                       [this, inquiry, peer = id](const absl::StatusOr<PeerAnswer>& response) {
                         parts_.background.Post([this, inquiry, peer, response] {
                           OnResponse(*inquiry, peer, response);
                           if (--inquiry->waiting == 0) Decide(inquiry);
                         });
                       });
  }
  if (inquiry->waiting == 0) Decide(inquiry);
}

void SnapshotApproval::OnResponse(Inquiry& inquiry, uint64_t member,
                                  const absl::StatusOr<PeerAnswer>& response) const {
  if (response.ok() && response->status == kDigestUnsupported) {
    parts_.differences.Forget(member);
    inquiry.without_digests.insert(member);
    return;
  }
  std::optional<std::vector<StateDigest>> theirs;
  if (response.ok() && response->status == kDigestReady) {
    theirs = DecodeDigestResponse(response->body, inquiry.view->cluster_id, member);
  }
  const auto common = theirs ? NewestCommonDigests(parts_.recorder.Recent(), *theirs) : std::nullopt;
  if (common) parts_.differences.Record(member, common->first, common->second, Now());
  if (common && common->first == common->second && common->first.index >= inquiry.index) {
    inquiry.agreeing.insert(member);
  } else if (parts_.differences.Of(member) == nullptr) {
    inquiry.undecided.insert(member);
  }
}

bool SnapshotApproval::Differs(uint64_t member) const {
  const KnownDifferences::Difference* known = parts_.differences.Of(member);
  return known != nullptr && !known->overruled &&
         (parts_.network.ActiveSince(member) || Now() - known->last_found < kTimeToReturn);
}

void SnapshotApproval::Decide(const std::shared_ptr<Inquiry>& inquiry) const {
  size_t voters = 0;
  size_t agreeing = 0;
  size_t current = 1;  // the voters that can commit a write, as far as this member knows
  std::vector<uint64_t> differing;
  for (const auto& [id, member] : inquiry->view->members) {
    if (member.is_learner) continue;
    ++voters;
    if (id == inquiry->receiver) continue;
    if (Differs(id)) {
      differing.push_back(id);
    } else if (inquiry->agreeing.contains(id)) {
      ++agreeing;
    } else if (!inquiry->without_digests.contains(id)) {
      continue;
    }
    ++current;
  }
  if (!inquiry->undecided.empty() && agreeing <= differing.size() &&
      Now() - inquiry->begun < kPatienceWithLaggards) {
    parts_.background.PostAfter(kPauseForLaggards, [this, inquiry] { Ask(inquiry); });
    return;
  }
  const Member* receiver = inquiry->view->Find(inquiry->receiver);
  const bool quorum_needs_receiver = receiver != nullptr && !receiver->is_learner && current <= voters / 2;
  if (differing.size() <= agreeing || quorum_needs_receiver) {
    return Finish(std::move(inquiry->done), absl::OkStatus());
  }
  Finish(std::move(inquiry->done),
         absl::FailedPreconditionError(base::StrCat(
             "the data of this member differ from those of member ", base::HexId(differing.front()),
             ", and a snapshot would spread them; see \"Members with different data\" in docs/recovery.md")));
}

void SnapshotApproval::Finish(Done done, absl::Status status) const {
  parts_.images.Post([reply = std::move(done), result = std::move(status)]() mutable { reply(result); });
}

}  // namespace kvd::server
