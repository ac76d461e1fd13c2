#include "server/node/integrity/corruption_check.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/log.h"
#include "base/sites.h"
#include "base/strings.h"
#include "server/membership/read_replicas.h"
#include "server/node/peers/peer_paths.h"
#include "server/replica/alarms.h"
#include "server/replica/fence.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// For the hash of a large store.
constexpr base::Nanos kHashTimeout = std::chrono::minutes(2);
// A follower that is not at the leader's revision yet is asked again.
constexpr base::Nanos kBehindPause = std::chrono::milliseconds(250);
constexpr int kBehindTries = 20;
constexpr base::Nanos kConfirmAfter = std::chrono::seconds(1);
// How long missing members may take to return before an alarm stops the whole cluster.
constexpr base::Nanos kPatience = std::chrono::minutes(1);

std::string Names(const std::vector<uint64_t>& members) {
  std::string names;
  for (uint64_t id : members) base::StrAppend(&names, names.empty() ? "" : ",", base::HexId(id));
  return names;
}

}  // namespace

CorruptionCheck::CorruptionCheck(Options options, const Parts& parts)
    : options_(options),
      parts_(parts),
      background_role_(parts.background),
      // An earlier process has made this compaction, and its hash is lost.
      checked_compaction_(parts.store.compact_revision()) {
  if (options_.interval > base::Nanos(0)) {
    KVD_LOG(kInfo, "enabled corruption checking",
            {"interval-seconds", std::chrono::duration<double>(options_.interval).count()});
  }
}

void CorruptionCheck::Verify(std::function<void(Agreement)> done) {
  background_role_.AssertHeld();
  Start(Kind::kAllData, parts_.store.current_revision(), false, std::move(done));
}

void CorruptionCheck::Check() {
  background_role_.AssertHeld();
  const bool all_data = options_.interval > base::Nanos(0);
  const bool compactions = options_.compaction_interval > base::Nanos(0);
  if (!compares_data()) return;
  if (!parts_.cluster.is_leader()) {
    next_.reset();
    suspicion_.reset();
    return;
  }
  if (!next_) {
    next_ = Now() + options_.interval;
    next_compaction_ = Now() + options_.compaction_interval;
  }
  if (running_) return;
  if ((all_data || suspicion_) && Now() >= *next_) {
    return Start(Kind::kAllData, parts_.store.current_revision(), false);
  }
  if (!compactions || Now() < next_compaction_) return;
  next_compaction_ = Now() + options_.compaction_interval;
  const int64_t compacted = parts_.store.compact_revision();
  if (compacted > checked_compaction_) Start(Kind::kCompaction, compacted, false);
}

void CorruptionCheck::Start(Kind kind, int64_t revision, bool lowered,
                            std::function<void(Agreement)> on_verified) {
  if (!on_verified) running_ = true;
  auto round = std::make_shared<Round>();
  round->on_verified = std::move(on_verified);
  round->kind = kind;
  round->revision = revision;
  round->lowered = lowered;
  const std::shared_ptr<const ClusterView> view = WithoutOtherReplicas(parts_.members.View());
  for (const auto& [id, member] : view->members) round->members.push_back({id, !member.is_learner, {}});
  round->waiting = round->members.size();
  for (size_t at = 0; at < round->members.size(); ++at) {
    if (round->members[at].id != view->local_id) {
      AskMember(round, at, revision, kBehindTries);
      continue;
    }
    auto done = [this, round, at](const storage::HashResult& result) {
      std::optional<MemberHash> hash;
      if (result.error == storage::StoreError::kNone) hash = ToMemberHash(result);
      parts_.background.Post([this, round, at, hash] { Take(round, at, hash); });
    };
    if (!parts_.hashes.HashKv(revision, {nullptr, std::move(done)})) {
      parts_.background.Post([this, round, at] { Take(round, at, std::nullopt); });
    }
  }
}

// `revision` 0 asks for the revision at which the member is.
void CorruptionCheck::AskMember(const RoundPtr& round, size_t at, int64_t revision, int tries_left) {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* member = view->Find(round->members[at].id);
  PeerRequest request{"GET", std::string(peer_path::kHashKv), HashRequest(revision), kHashTimeout};
  parts_.cluster.Ask(member == nullptr ? std::vector<std::string>() : member->peer_urls, std::move(request),
                     [this, round, at, revision, tries_left](const absl::StatusOr<PeerAnswer>& answer) {
                       parts_.background.Post([this, round, at, answer, revision, tries_left] {
                         OnAnswer(round, at, answer, revision, tries_left);
                       });
                     });
}

void CorruptionCheck::OnAnswer(const RoundPtr& round, size_t at, const absl::StatusOr<PeerAnswer>& answer,
                               int64_t revision, int tries_left) {
  background_role_.AssertHeld();
  if (answer.ok() && answer->status != 200 && ErrorFromText(answer->body) == Error::kFutureRevision) {
    if (tries_left > 0) {
      parts_.background.PostAfter(kBehindPause, [this, round, at, revision, tries_left] {
        AskMember(round, at, revision, tries_left - 1);
      });
      return;
    }
    if (!round->lowered && revision != 0) return AskMember(round, at, 0, 0);
  }
  const absl::StatusOr<MemberHash> hash =
      answer.ok() && answer->status == 200 ? ReadMemberHash(answer->body) : absl::UnavailableError("");
  if (hash.ok() && revision == 0) {
    const int64_t reached = hash->hash_revision > 0 ? hash->hash_revision : hash->current_revision;
    round->slowest = round->slowest == 0 ? reached : std::min(round->slowest, reached);
  }
  Take(round, at, hash.ok() && revision != 0 ? std::optional<MemberHash>(*hash) : std::nullopt);
}

void CorruptionCheck::Take(const RoundPtr& round, size_t at, const std::optional<MemberHash>& hash) {
  background_role_.AssertHeld();
  round->members[at].hash = hash;
  if (--round->waiting > 0) return;
  // After this, the leader has at least what each member had when it answered.
  parts_.cluster.LinearizableRead([this, round](Error error) {
    parts_.background.Post([this, round, error] {
      background_role_.AssertHeld();
      if (round->on_verified) return FinishVerify(*round, error);
      running_ = false;
      if (round->kind == Kind::kAllData) next_ = Now() + std::max(options_.interval, kConfirmAfter);
      if (error == Error::kOk && parts_.cluster.is_leader()) Finish(*round);
    });
  });
}

void CorruptionCheck::Finish(const Round& round) {
  const uint64_t leader = parts_.members.local_id();
  const auto own = std::find_if(round.members.begin(), round.members.end(),
                                [leader](const HashedMember& member) { return member.id == leader; });
  if (own == round.members.end() || !own->hash) return;
  if (round.slowest > 0 && !round.lowered && round.kind == Kind::kAllData) {
    KVD_PROBE("node/behind when data are compared");
    return Start(Kind::kAllData, round.slowest, true);
  }
  HashLimits limits;
  if (round.kind == Kind::kAllData) {
    limits = {parts_.store.current_revision(), parts_.store.compact_revision()};
  } else if (own->hash->compact_revision >= round.revision) {
    return;  // the hash of the compaction is not ready yet
  }
  const HashVerdict verdict = CompareHashes(round.members, leader, limits);
  verdict.AnyDifferent() ? OnDifferent(round, verdict) : OnEqual(round, verdict);
}

void CorruptionCheck::FinishVerify(const Round& round, Error read) {
  const uint64_t self = parts_.members.local_id();
  const auto own = std::find_if(round.members.begin(), round.members.end(),
                                [self](const HashedMember& member) { return member.id == self; });
  if (read != Error::kOk || own == round.members.end() || !own->hash)
    return round.on_verified(Agreement::kUnknown);
  if (round.slowest > 0 && !round.lowered)
    return Start(Kind::kAllData, round.slowest, true, round.on_verified);
  const HashVerdict verdict =
      CompareHashes(round.members, self, {parts_.store.current_revision(), parts_.store.compact_revision()});
  if (std::count(verdict.different.begin(), verdict.different.end(), self) > 0) {
    return round.on_verified(Agreement::kMinority);
  }
  if (verdict.unclear) return round.on_verified(Agreement::kDisputed);
  size_t voters = 0;
  size_t agreeing = 0;
  for (const HashedMember& member : round.members) {
    if (!member.votes) continue;
    ++voters;
    if (member.hash && member.hash->hash == own->hash->hash) ++agreeing;
  }
  round.on_verified(agreeing > voters / 2 ? Agreement::kAgrees : Agreement::kUnknown);
}

void CorruptionCheck::OnEqual(const Round& round, const HashVerdict& verdict) {
  if (round.kind == Kind::kAllData) {
    if (verdict.complete) KVD_PROBE("node/data compared");
    KVD_LOG(kInfo, "finished peer corruption check", {"number-of-peers-checked", verdict.compared},
            {"number-of-peers", round.members.size() - 1}, {"revision", round.revision});
    if (!suspicion_) return;
    KVD_LOG(kWarn, "members differed just before, and have equal data now: no alarm",
            {"members", Names(suspicion_->different)}, {"revision", round.revision});
    if (verdict.complete) checked_compaction_ = std::max(checked_compaction_, suspicion_->compaction);
    suspicion_.reset();
  } else if (verdict.complete) {
    KVD_PROBE("node/compactions compared");
    KVD_LOG(kInfo, "successfully checked hash on whole cluster",
            {"number-of-peers-checked", verdict.compared}, {"revision", round.revision});
    checked_compaction_ = round.revision;
  } else {
    KVD_LOG(kWarn, "skipped revision in compaction hash check; was not able to check all peers",
            {"number-of-peers-checked", verdict.compared}, {"number-of-peers", round.members.size() - 1},
            {"revision", round.revision});
  }
}

void CorruptionCheck::OnDifferent(const Round& round, const HashVerdict& verdict) {
  const bool confirmed =
      (round.kind == Kind::kAllData && suspicion_ && suspicion_->different == verdict.different) ||
      KVD_BUGGIFY("node/difference not confirmed");
  if (!confirmed) {
    KVD_LOG(kWarn, "members have different data; comparing them again",
            {"members", verdict.unclear ? "unclear" : Names(verdict.different)},
            {"revision", round.revision});
    if (!suspicion_) suspicion_ = {.since = Now()};
    suspicion_->different = verdict.different;
    if (round.kind == Kind::kCompaction) suspicion_->compaction = round.revision;
    next_ = Now() + kConfirmAfter;
  } else if (verdict.unclear && !verdict.complete && suspicion_ && Now() - suspicion_->since < kPatience) {
    next_ = Now() + kConfirmAfter;
  } else {
    suspicion_.reset();
    Report(round, verdict);
  }
}

void CorruptionCheck::Report(const Round& round, const HashVerdict& verdict) {
  for (const HashedMember& member : round.members) {
    if (!member.hash) continue;
    const bool differs = std::count(verdict.different.begin(), verdict.different.end(), member.id) > 0;
    KVD_LOG(kError,
            verdict.unclear ? "the members have different data, and no majority agrees"
            : differs       ? "this member has other data than the majority"
                            : "this member has the data of the majority",
            {"member", base::HexId(member.id)}, {"revision", round.revision}, {"hash", member.hash->hash},
            {"compact-revision", member.hash->compact_revision});
    if (!differs) continue;
    // While the alarm is raised, no member accepts a lease.
    if (!member.hash->can_fence || parts_.alarms.IsRaised(AlarmType::kCorrupt)) {
      RaiseAlarm(member.id);
    } else {
      parts_.cluster.Propose(RequestField::kLeaseGrant, FenceGrantRequest(member.id));
    }
  }
  if (verdict.unclear) RaiseAlarm(0);
}

void CorruptionCheck::RaiseAlarm(uint64_t member) {
  std::string request;
  AppendUint64Field(request, 1, 1);  // ACTIVATE
  AppendUint64Field(request, 2, member);
  AppendUint64Field(request, 3, static_cast<uint64_t>(AlarmType::kCorrupt));
  parts_.cluster.Propose(RequestField::kAlarm, request);
}

}  // namespace kvd::server
