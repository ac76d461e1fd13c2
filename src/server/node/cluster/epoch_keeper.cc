#include "server/node/cluster/epoch_keeper.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "membershippb/membership.pb.h"
#include "raft/memory_log.h"
#include "server/disk/epoch_state.h"
#include "server/disk/log_membership.h"
#include "server/lease/lessor.h"
#include "server/replica/alarms.h"
#include "server/requests/log_entry.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A refused member tries again ten times a second, so after this time it has stopped or was replaced.
constexpr base::Nanos kRefusalLifetime = std::chrono::seconds(5);
constexpr base::Nanos kComplaintInterval = std::chrono::minutes(1);

std::string_view ReasonOf(Kinship kinship) {
  switch (kinship) {
    case Kinship::kOtherOrigin:
      return "the members began with different data: they were not restored from the same backup with the "
             "same "
             "command";
    case Kinship::kOwnLogLost:
      return "this member has run before, but its data directory is new or restored";
    case Kinship::kPeerLogLost:
      return "the other member has run before, but its data directory is new or restored";
    default:
      return "a founding, a restore or --force-new-cluster has not reached all "
             "members";
  }
}

}  // namespace

std::set<uint64_t> PublishedInLog(const raft::MemoryLog& log, raft::Index applied) {
  std::set<uint64_t> published;
  for (const raft::Entry& entry : EntriesBetween(log, applied, log.LastIndex())) {
    LogRequest request;
    if (entry.type != raft::EntryType::kNormal || !DecodeLogEntry(entry.data.view(), &request) ||
        request.field != RequestField::kClusterMemberAttrSet) {
      continue;
    }
    membershippb::ClusterMemberAttrSetRequest publication;
    if (publication.ParseFromString(std::string(request.request))) published.insert(publication.member_id());
  }
  return published;
}

EpochKeeper::EpochKeeper(Options options, Events events, const Parts& parts)
    : options_(std::move(options)),
      events_(std::move(events)),
      parts_(parts),
      silent_peers_(parts.members, parts.cluster, parts.background.clock()),
      state_(options_.state),
      saved_(options_.state),
      replaying_(options_.state == EpochState()),
      background_role_(parts.background),
      random_(base::Random(options_.seed).Split("history")) {}

uint64_t EpochKeeper::id() const {
  return state().id;
}

bool EpochKeeper::may_publish() const {
  return !state().blank;
}

bool EpochKeeper::KnowsThatItHasRun(const Member* member) const {
  return member != nullptr && (HasRun(member) || options_.published.contains(member->id));
}

EpochState EpochKeeper::state() const {
  base::MutexLock lock(mutex_);
  return state_;
}

size_t EpochKeeper::refused_members() const {
  base::MutexLock lock(mutex_);
  return refused_.size();
}

Greeting EpochKeeper::OwnGreeting(uint64_t peer) const {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  return {.id = state_.id,
          .origin = state_.origin,
          .blank = state_.blank,
          .replaying = replaying_,
          .knows_you = options_.published.contains(peer) || HasRun(view->Find(peer)),
          .removed_you = view->removed.contains(peer)};
}

std::string EpochKeeper::GreetingFor(uint64_t peer) const {
  base::MutexLock lock(mutex_);
  return EncodeGreeting(OwnGreeting(peer));
}

absl::Status EpochKeeper::OnGreeting(uint64_t peer, std::string_view greeting) {
  if (KVD_MUTANT("history_not_compared")) return absl::OkStatus();
  if (greeting.empty()) return OnSilence(peer);
  const std::optional<Greeting> theirs = DecodeGreeting(greeting);
  if (!theirs) return absl::FailedPreconditionError("the history of the member cannot be read");
  base::MutexLock lock(mutex_);
  Greeting own = OwnGreeting(peer);
  // A client of etcd may have revoked the lease with the ID. So these data are judged as their etcd was (OnSilence).
  if (options_.taken_over && state_ == EpochState() && !replaying_ && theirs->knows_you) own.id = theirs->id;
  const Kinship kinship = CompareGreetings(own, *theirs);
  if (kinship == Kinship::kUndecided) return absl::UnavailableError("a member still reads its log");
  if (kinship != Kinship::kSame) return Refuse(peer, kinship, *theirs);
  refused_.erase(peer);
  met_nameless_ = met_nameless_ || (theirs->blank && theirs->id == 0);
  if (state_.id == 0 && theirs->id != 0) {
    // A restore brings back the IDs of the initial members. A leftover member may know one of them as removed.
    if (theirs->removed_you) return absl::UnavailableError("the other member has removed this one");
    state_.id = theirs->id;
    parts_.background.Post([this] {
      background_role_.AssertHeld();
      Check(ready_);
    });
  }
  // The first entries of all foundings are equal. So an initial member could continue its log with the entries of a second
  // epoch if a crash made it forget the first one.
  const bool is_initial_member = state_.blank && state_.origin != 0;
  if (is_initial_member && theirs->id != saved_.id && theirs->id != 0) {
    return absl::UnavailableError("a member still stores its history");
  }
  return absl::OkStatus();
}

// Only a member that has been there since the founding or the restore knows for certain who has not run.
absl::Status EpochKeeper::OnSilence(uint64_t peer) {
  const EpochState now = state();
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  const Member* const member = view->Find(peer);
  const bool unproven = now.origin != 0 && member != nullptr && !KnowsThatItHasRun(member);
  const Kinship kinship = unproven ? silent_peers_.Judge(*member, now.blank) : Kinship::kSame;
  // This member may have published itself since it asked.
  const bool outdated = kinship == Kinship::kOwnLogLost && !now.blank;
  if (kinship == Kinship::kUndecided || outdated) {
    return absl::UnavailableError("the history of the member is not known yet");
  }
  base::MutexLock lock(mutex_);
  if (kinship != Kinship::kSame) return Refuse(peer, kinship, {});
  refused_.erase(peer);
  return absl::OkStatus();
}

absl::Status EpochKeeper::Refuse(uint64_t peer, Kinship kinship, const Greeting& theirs) {
  if (parts_.members.View()->Find(peer) != nullptr) {
    // The greeting of a new member can be older than its publication. A member without its log reports that itself.
    if (std::exchange(refused_[peer], {kinship, Now()}).kinship != kinship &&
        kinship != Kinship::kPeerLogLost) {
      KVD_LOG(kError,
              "refusing a member of another history (cluster epoch); `kvctl status` shows both sides and the "
              "next step. The minority may have the only copy of the data",
              {"reason", ReasonOf(kinship)}, {"remote-peer-id", base::HexId(peer)},
              {"local-history", base::HexId(state_.id)}, {"remote-history", base::HexId(theirs.id)});
    }
  }
  return absl::FailedPreconditionError("history mismatch");
}

void EpochKeeper::Adopt(uint64_t id) {
  base::MutexLock lock(mutex_);
  if (state_.id == 0) state_.id = id;
}

bool EpochKeeper::AdoptStoredId() {
  const storage::DamageProbe probe;
  const uint64_t newest = NewestEpochIn(parts_.store);
  if (!probe.found()) Adopt(newest);
  return !probe.found();
}

uint64_t EpochKeeper::InLease(uint32_t generation) const {
  const ErrorOr<Lessor::Info> lease = parts_.lessor.TimeToLive(LeaseOfGeneration(generation), false);
  return lease.ok() ? EpochOfLease(lease->id, lease->granted_ttl_s) : 0;
}

bool EpochKeeper::Replayed() const {
  return parts_.store.applied().index >= options_.committed;
}

bool EpochKeeper::GrantsAreRefused() const {
  return parts_.alarms.IsRaised(AlarmType::kNoSpace) || parts_.alarms.IsRaised(AlarmType::kCorrupt);
}

void EpochKeeper::Check(bool ready) {
  background_role_.AssertHeld();
  if (failed_ || parts_.cluster.stopped()) return;
  ready_ = ready;
  // Until then the members may be those of before --force-new-cluster.
  if (Replayed()) {
    FindIdInOldData();
    StopIfInMinority();
  }
  if (failed_) return;
  if (state().blank) {
    Settle();
  } else if (ready_) {
    KeepLease();
  }
  Save(state());
}

void EpochKeeper::FindIdInOldData() {
  {
    base::MutexLock lock(mutex_);
    if (!replaying_) return;
  }
  if (!AdoptStoredId()) return;
  base::MutexLock lock(mutex_);
  replaying_ = false;
}

bool EpochKeeper::Save(const EpochState& wanted) {
  {
    base::MutexLock lock(mutex_);
    if (saved_ == wanted) return true;
  }
  if (const absl::Status saved = events_.save(wanted); !saved.ok()) {
    if (Now() >= next_complaint_) {
      next_complaint_ = Now() + kComplaintInterval;
      KVD_LOG(kError, "cannot store the cluster epoch of this member; trying again", {"error", saved});
    }
    return false;
  }
  base::MutexLock lock(mutex_);
  if (saved_.id != wanted.id)
    KVD_LOG(kInfo, "this member knows its cluster epoch", {"history", base::HexId(wanted.id)});
  saved_ = wanted;
  return true;
}

void EpochKeeper::Settle() {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  // A member of etcd has sent this one its log without a greeting.
  if (HasRun(view->Find(view->local_id))) {
    return Fail(base::StrCat(ReasonOf(Kinship::kOwnLogLost), ", and the other members have kept their data"));
  }
  if (!parts_.cluster.has_leader()) return;
  const EpochState now = state();
  if (!(now.origin != 0 ? InitialMemberHasItsEpoch(now) : JoinerHasItsEpoch())) return;
  EpochState settled = state();
  settled.blank = false;
  if (!Save(settled)) return;
  {
    base::MutexLock lock(mutex_);
    state_.blank = false;
  }
  events_.on_settled();
}

// An initial member that has heard of an ID never proposes one: with others like it, it could serve an empty store under
// the name of an epoch that has data.
bool EpochKeeper::InitialMemberHasItsEpoch(const EpochState& now) {
  const uint64_t in_lease = InLease(now.id != 0 ? GenerationOf(now.id) : now.first_generation);
  if (in_lease != 0) {
    Adopt(in_lease);
    if (id() == in_lease) return true;
    Fail(base::StrCat("the log of this member is that of the cluster epoch ", base::HexId(in_lease),
                      ", but other members have the epoch ", base::HexId(id())));
    return false;
  }
  // A backup can have an alarm. Unless that is about to end, the epoch gets its ID only once it has.
  if (now.id == 0 && GrantsAreRefused()) return !options_.alarm_ends();
  if (asking_) return false;
  if (now.id == 0) {
    ProposeGrant(MakeEpochId(now.first_generation, /*named_late=*/AnyMemberHasRun(), random_.Next()));
  } else if (!caught_up_) {
    CatchUp();
  } else if (Now() >= next_complaint_) {
    next_complaint_ = Now() + kComplaintInterval;
    KVD_LOG(kError,
            "waiting for a member that has the log of this cluster epoch; start it. If none has it, stop all "
            "members, and restore a backup with `kvutl recover` on one machine",
            {"history", base::HexId(now.id)});
  }
  return false;
}

// A joining member gets its whole log from the leader. But the initial members may not have chosen the ID yet. A
// member that stored its state without that ID and then crashed would look older than the epoch.
bool EpochKeeper::JoinerHasItsEpoch() {
  {
    base::MutexLock lock(mutex_);
    if (state_.id != 0 || !met_nameless_) return true;
  }
  if (asking_ || !AnyMemberHasRun()) return false;
  if (!caught_up_) {
    CatchUp();
    return false;
  }
  // If there is no ID yet, it will be marked as late.
  return AdoptStoredId();
}

bool EpochKeeper::AnyMemberHasRun() const {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  return std::any_of(view->members.begin(), view->members.end(),
                     [](const auto& member) { return HasRun(&member.second); });
}

void EpochKeeper::CatchUp() {
  asking_ = true;
  parts_.cluster.LinearizableRead([this](Error error) {
    parts_.background.Post([this, error] {
      background_role_.AssertHeld();
      caught_up_ = error == Error::kOk;
      OnRequestDone(error);
    });
  });
}

// The data directory decides what the ID is, because a client of an etcd member can revoke or grant any lease.
void EpochKeeper::KeepLease() {
  if (asking_ || !parts_.cluster.has_leader()) return;
  const EpochState now = state();
  if (now.id == 0) {
    if (GrantsAreRefused()) return;
    if (now.origin != 0) Adopt(InLease(now.first_generation));
    if ((now.origin == 0 && !AdoptStoredId()) || state().id != 0) return;
    return ProposeGrant(MakeEpochId(std::max(now.first_generation, 1U), /*named_late=*/true, random_.Next()));
  }
  const uint32_t generation = GenerationOf(now.id);
  const uint64_t in_lease = InLease(generation);
  if (in_lease == 0) {
    if (!GrantsAreRefused()) ProposeGrant(now.id);
  } else if (parts_.cluster.is_leader() && !GrantsAreRefused()) {
    if (in_lease != now.id) return ProposeRevoke(generation);
    if (InLease(generation - 1) != 0) ProposeRevoke(generation - 1);
  }
}

void EpochKeeper::ProposeGrant(uint64_t epoch) {
  std::string request;
  AppendInt64Field(request, 1, TtlOfEpoch(epoch));
  AppendInt64Field(request, 2, LeaseOfGeneration(GenerationOf(epoch)));
  asking_ = true;
  parts_.cluster.Propose(RequestField::kLeaseGrant, request, std::nullopt, [this](ApplyOutcome&& outcome) {
    OnRequestDone(outcome.error == Error::kLeaseExists ? Error::kOk : outcome.error);
  });
}

void EpochKeeper::ProposeRevoke(uint32_t generation) {
  std::string request;
  AppendInt64Field(request, 1, LeaseOfGeneration(generation));
  asking_ = true;
  parts_.cluster.Propose(RequestField::kLeaseRevoke, request, std::nullopt,
                         [this](ApplyOutcome&& outcome) { OnRequestDone(outcome.error); });
}

void EpochKeeper::OnRequestDone(Error error) {
  parts_.background.Post([this, error] {
    background_role_.AssertHeld();
    asking_ = false;
    if (error == Error::kOk) Check(ready_);
  });
}

// One member with a wrong data directory must not stop the others, so a majority of the voters must differ. For a
// blank member half of them are enough: it has nothing to lose. A blank peer does not count, since it has no epoch.
void EpochKeeper::StopIfInMinority() {
  const std::shared_ptr<const ClusterView> view = parts_.members.View();
  size_t voters = 0;
  size_t against = 0;
  Kinship reason = Kinship::kSame;
  {
    base::MutexLock lock(mutex_);
    std::erase_if(refused_,
                  [now = Now()](const auto& peer) { return now > peer.second.at + kRefusalLifetime; });
    for (const auto& [member_id, member] : view->members) {
      if (member.is_learner) continue;
      ++voters;
      const auto refusal = refused_.find(member_id);
      if (refusal == refused_.end() || refusal->second.kinship == Kinship::kPeerLogLost) continue;
      ++against;
      reason = refusal->second.kinship;
    }
  }
  const bool outvoted = state().blank ? 2 * against >= voters : 2 * against > voters;
  if (against == 0 || !outvoted || parts_.cluster.has_leader()) return;
  Fail(base::StrCat(against, " of ", voters,
                    " voting members do not share the cluster epoch of this member (", ReasonOf(reason),
                    "). This member cannot tell how many revisions only it has"));
}

void EpochKeeper::Fail(std::string why) {
  failed_ = true;
  if (events_.on_failed) events_.on_failed(std::move(why));
}

}  // namespace kvd::server
