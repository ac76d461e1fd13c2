#include "server/node/integrity/full_comparison.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "base/log.h"
#include "server/membership/read_replicas.h"
#include "server/node/peers/peer_paths.h"
#include "server/replica/comparison_mark.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kFullPollPause = std::chrono::milliseconds(100);
constexpr base::Nanos kFullPollTimeout = std::chrono::seconds(2);
// For a member that does not respond, or has not applied the mark.
constexpr base::Nanos kFullMarkPatience = std::chrono::seconds(5);
// For a member that reads its database.
constexpr base::Nanos kFullReadPatience = std::chrono::minutes(30);

}  // namespace

FullComparison::FullComparison(const Cluster& members, DigestRecorder& recorder, ClusterAccess& cluster,
                               base::Executor& background, uint64_t seed)
    : members_(members),
      recorder_(recorder),
      cluster_(cluster),
      background_(background),
      background_role_(background),
      random_(seed) {}

void FullComparison::Run(Done done) {
  background_role_.AssertHeld();
  if (running_ != nullptr) return running_->callers.push_back(std::move(done));
  started_.Add();
  running_ = std::make_shared<Round>();
  running_->mark = ComparisonMark(random_.Next());
  running_->callers.push_back(std::move(done));
  // Also a proposal that has failed may be in the log.
  cluster_.Propose(
      RequestField::kAlarm, EncodeMarkRequest(running_->mark), std::nullopt,
      [this, round = running_](ApplyOutcome&&) { background_.Post([this, round] { Begin(round); }); });
}

void FullComparison::Abandon() {
  background_role_.AssertHeld();
  if (const RoundPtr round = running_) Finish(*round, Agreement::kUnknown);
}

void FullComparison::Begin(const RoundPtr& round) {
  background_role_.AssertHeld();
  if (round != running_) return;
  if (recorder_.FullAt(round->mark).status == kDigestNoMark) return Finish(*round, Agreement::kUnknown);
  round->begun = Now();
  const std::shared_ptr<const ClusterView> view = WithoutOtherReplicas(members_.View());
  for (const auto& [id, member] : view->members) round->members.push_back({id, !member.is_learner});
  round->open = round->members.size();
  for (size_t at = 0; at < round->members.size(); ++at) Poll(round, at);
}

void FullComparison::Poll(const RoundPtr& round, size_t at) {
  background_role_.AssertHeld();
  if (round != running_) return;
  const std::shared_ptr<const ClusterView> view = members_.View();
  if (round->members[at].id == view->local_id) return OnStatus(round, at, recorder_.FullAt(round->mark));
  const Member* member = view->Find(round->members[at].id);
  if (member == nullptr) return OnStatus(round, at, {.status = kDigestUnsupported});
  cluster_.Ask(
      member->peer_urls,
      {"GET", std::string(peer_path::kDigest), EncodeDigestRequest({.mark = round->mark}), kFullPollTimeout},
      [this, round, at](const absl::StatusOr<PeerAnswer>& response) {
        background_.Post([this, round, at, response] { OnResponse(round, at, response); });
      });
}

void FullComparison::OnResponse(const RoundPtr& round, size_t at,
                                const absl::StatusOr<PeerAnswer>& response) {
  if (!response.ok()) return OnStatus(round, at, {.status = kDigestNoMark});
  if (response->status != kDigestReady) return OnStatus(round, at, {.status = response->status});
  const std::optional<std::vector<StateDigest>> digests =
      DecodeDigestResponse(response->body, members_.cluster_id(), round->members[at].id);
  if (!digests || digests->size() != 1) return OnStatus(round, at, {.status = kDigestUnsupported});
  OnStatus(round, at, {kDigestReady, digests->front()});
}

void FullComparison::OnStatus(const RoundPtr& round, size_t at, const DigestRecorder::Full& full) {
  background_role_.AssertHeld();
  if (round != running_) return;
  const base::Nanos waited = Now() - round->begun;
  if ((full.status == kDigestRunning && waited < kFullReadPatience) ||
      (full.status == kDigestNoMark && waited < kFullMarkPatience)) {
    background_.PostAfter(kFullPollPause, [this, round, at] { Poll(round, at); });
    return;
  }
  if (full.status == kDigestReady) round->members[at].digest = full.digest;
  --round->open;
  const Agreement agreement = AgreementOf(members_.local_id(), round->members);
  if (round->open == 0 || agreement == Agreement::kAgrees || agreement == Agreement::kMinority) {
    Finish(*round, agreement);
  }
}

void FullComparison::Finish(Round& round, Agreement agreement) {
  const std::vector<Done> callers = std::move(round.callers);
  const uint64_t self = members_.local_id();
  const auto own = std::find_if(round.members.begin(), round.members.end(),
                                [self](const ComparedMember& member) { return member.id == self; });
  const std::optional<StateDigest> own_digest = own == round.members.end() ? std::nullopt : own->digest;
  for (const ComparedMember& member : round.members) {
    if (!own_digest || !member.digest || member.digest->parts == own_digest->parts) continue;
    KVD_LOG(kError, "a full comparison has found other data on a member", {"member", base::HexId(member.id)},
            {"index", own_digest->index}, {"parts", DifferentParts(*own_digest, *member.digest)});
  }
  running_.reset();
  for (const Done& done : callers) done(agreement);
}

}  // namespace kvd::server
