#include "server/node/integrity/digest_check.h"

#include <algorithm>
#include <chrono>
#include <string>

#include "base/backoff.h"
#include "base/log.h"
#include "base/sites.h"
#include "server/membership/read_replicas.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kFirstConfirmPause = std::chrono::seconds(2);
constexpr base::Nanos kLongestConfirmPause = std::chrono::minutes(10);

}  // namespace

DigestCheck::DigestCheck(base::Nanos interval, const Parts& parts)
    : interval_(interval), parts_(parts), background_role_(parts.background), last_round_(Now()) {}

DigestCheck::Stats DigestCheck::stats() const {
  base::MutexLock lock(mutex_);
  Stats result = stats_;
  result.full_comparisons = parts_.full.started();
  return result;
}

void DigestCheck::Check() {
  background_role_.AssertHeld();
  if (!parts_.recorder.enabled()) return;
  parts_.recorder.ExpireMarks();
  if (asking_ || Now() - last_round_ < interval_) return;
  asking_ = true;
  last_round_ = Now();
  // A member that has applied nothing since its start has no digest yet.
  parts_.apply.Post([this] {
    parts_.recorder.Refresh();
    parts_.background.Post([this] { Ask(); });
  });
}

void DigestCheck::Ask() {
  background_role_.AssertHeld();
  auto round = std::make_shared<Round>();
  round->view = WithoutOtherReplicas(parts_.members.View());
  std::erase_if(differences_,
                [&round](const auto& known) { return round->view->Find(known.first) == nullptr; });
  for (const auto& [id, index] : differences_) round->counts_from = std::max(round->counts_from, index);
  round->asked = round->view->members.size() - round->view->members.count(round->view->local_id);
  round->waiting = round->asked;
  if (round->waiting == 0) return Finish(*round);
  for (const auto& [id, member] : round->view->members) {
    if (id == round->view->local_id) continue;
    parts_.cluster.Ask(
        member.peer_urls, {"GET", std::string(peer_path::kDigest), EncodeDigestRequest({}), kDigestTimeout},
        [this, round, peer = id](const absl::StatusOr<PeerAnswer>& response) {
          parts_.background.Post([this, round, peer, response] { OnResponse(*round, peer, response); });
        });
  }
}

void DigestCheck::OnResponse(Round& round, uint64_t member, const absl::StatusOr<PeerAnswer>& response) {
  background_role_.AssertHeld();
  std::optional<std::vector<StateDigest>> theirs;
  if (response.ok() && response->status == kDigestUnsupported) {
    ++round.skipped;
    differences_.erase(member);
  }
  if (response.ok() && response->status == kDigestReady) {
    theirs = DecodeDigestResponse(response->body, round.view->cluster_id, member);
  }
  if (const auto common = theirs ? NewestCommonDigests(parts_.recorder.Recent(), *theirs) : std::nullopt) {
    const bool equal = common->first == common->second;
    round.equal[member] = equal;
    const bool votes = !round.view->members.at(member).is_learner;
    if (equal && votes && common->first.index >= round.counts_from) ++round.agreeing_voters;
    Record(member, common->first, common->second);
  }
  if (--round.waiting == 0) Finish(round);
}

void DigestCheck::Record(uint64_t member, const StateDigest& own, const StateDigest& theirs) {
  const auto known = differences_.find(member);
  if (own != theirs && known == differences_.end()) {
    differences_[member] = own.index;
    KVD_LOG(kWarn, "the digest of a member differs from that of this member", {"member", base::HexId(member)},
            {"index", own.index}, {"parts", DifferentParts(own, theirs)});
  } else if (own == theirs && known != differences_.end() && own.index >= known->second) {
    differences_.erase(known);
    KVD_LOG(kInfo, "the digest of a member is equal again", {"member", base::HexId(member)});
  } else {
    return;
  }
  base::MutexLock lock(mutex_);
  ++stats_.changes;
}

void DigestCheck::Finish(const Round& round) {
  asking_ = false;
  size_t voters = 0;
  size_t agreeing_voters = round.agreeing_voters;
  size_t differing = 0;
  for (const auto& [id, member] : round.view->members) {
    const auto compared = round.equal.find(id);
    differing += compared != round.equal.end() && !compared->second ? 1 : 0;
    if (member.is_learner) continue;
    ++voters;
    agreeing_voters += id == round.view->local_id ? 1 : 0;
  }
  const bool in_majority = agreeing_voters > voters / 2;
  const size_t missed = round.asked - round.equal.size() - round.skipped;
  const bool complete = missed == 0;
  {
    base::MutexLock lock(mutex_);
    stats_.comparisons += round.equal.size();
    stats_.differences += differing;
    stats_.compared_peers = round.equal.size();
    stats_.differing_peers = differing;
    stats_.missed_peers = missed;
    stats_.in_doubt = !differences_.empty() && !in_majority;
    if (in_majority || (complete && differing == 0)) stats_.disputed = false;
    if (complete && differing == 0 && !round.equal.empty()) {
      stats_.last_success = parts_.background.clock().Wall();
    }
  }
  if ((parts_.fence.differs() ? in_majority : differing > 0 && !in_majority) ||
      KVD_BUGGIFY("node/full comparison without cause"))
    return Confirm(round);
  if (complete && !parts_.fence.differs()) confirmed_for_.clear();
}

void DigestCheck::Confirm(const Round& round) {
  if (confirming_ || !parts_.cluster.has_leader()) return;
  if (round.equal != confirmed_for_) {
    confirmed_for_ = round.equal;
    confirm_pause_ = kFirstConfirmPause;
  } else if (Now() < next_confirm_) {
    return;
  }
  confirming_ = true;
  parts_.full.Run([this](Agreement agreement) { OnConfirmed(agreement); });
}

void DigestCheck::OnConfirmed(Agreement agreement) {
  background_role_.AssertHeld();
  confirming_ = false;
  next_confirm_ = Now() + confirm_pause_;
  confirm_pause_ = base::Backoff{kFirstConfirmPause, kLongestConfirmPause}.After(confirm_pause_);
  if (agreement != Agreement::kUnknown) {
    base::MutexLock lock(mutex_);
    stats_.disputed = agreement == Agreement::kDisputed;
  }
  switch (agreement) {
    case Agreement::kMinority:
      return parts_.fence.FenceSelf();
    case Agreement::kDisputed:
      KVD_LOG(kError, "members have different data, and no majority agrees; all of them continue to serve");
      return;
    case Agreement::kAgrees:
      parts_.fence.Unfence();
      KVD_LOG(kWarn,
              "digests differed, but a full comparison shows that this member has the data of the majority");
      return;
    case Agreement::kUnknown:
      KVD_LOG(kWarn,
              "digests differed, and too few members took part in the full comparison; it will be repeated");
      return;
  }
}

}  // namespace kvd::server
