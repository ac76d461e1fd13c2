#include "server/node/cluster/failover.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "server/config/start_checks.h"
#include "server/disk/log_membership.h"
#include "server/membership/founders.h"
#include "server/node/cluster/founder_notices.h"
#include "server/node/integrity/repair.h"
#include "server/node/node.h"
#include "server/node/peers/peer_paths.h"
#include "server/recovery/intersect.h"
#include "server/recovery/meeting.h"
#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kStandingInterval = std::chrono::milliseconds(500);
constexpr base::Nanos kStandingTimeout = std::chrono::seconds(2);
// A cluster that this member does not know may know its address, and calls twice in this time.
constexpr base::Nanos kListeningTime = 2 * kStandingInterval;
constexpr base::Nanos kStandingLifetime = kStandingTimeout + 2 * kStandingInterval;
// The notices come from the network.
constexpr size_t kMostStandings = 256;
constexpr base::Nanos kReplayLimit = std::chrono::seconds(30);
constexpr base::Nanos kReplayPoll = std::chrono::milliseconds(10);
// An ordinary election is over before so many election timeouts.
constexpr int kTimeoutsBeforeProbation = 3;

// The notice of kvd 0.4 and 0.5 names one history, and says nothing of its sender.
bool IsOldNotice(const FailoverRecord& message) {
  return !message.has_standing() && message.former_size() == 1 && HasGivenWay(message);
}

// kvd 0.6 has the URLs only outside the standing.
kvdpb::Standing StandingIn(const FailoverRecord& message, const kvdpb::Standing& receiver) {
  kvdpb::Standing standing = message.standing();
  *standing.mutable_peer_urls() = message.successor_urls();
  *standing.mutable_join_urls() = message.join_urls();
  if (!IsOldNotice(message)) return standing;
  Succession& succession = *standing.mutable_succession();
  succession.add_superseded(message.former(0).history());
  if (PhaseOf(message) == FailoverPhase::kRejoining) {
    succession.set_survivors_history(message.former(0).history());
    *succession.mutable_survivor_urls() = receiver.peer_urls();
  }
  return standing;
}

// An upper bound. Each of these entries may have been acknowledged, and adds at most one revision.
int64_t CountUnappliedWrites(const Node& node, const raft::MemoryLog& log) {
  const raft::Index applied(node.replica().applier().applied_index());
  const uint64_t only_on_disk = log.FirstIndex() > applied + 1 ? log.FirstIndex() - applied - 1 : 0;
  const auto may_write = [](const raft::Entry& entry) {
    LogRequest request;
    return entry.type == raft::EntryType::kNormal && DecodeLogEntry(entry.data.view(), &request) &&
           (request.field == RequestField::kPut || request.field == RequestField::kDeleteRange ||
            request.field == RequestField::kTxn || request.field == RequestField::kLeaseRevoke);
  };
  return static_cast<int64_t>(only_on_disk) +
         std::ranges::count_if(EntriesBetween(log, applied, log.LastIndex()), may_write);
}

// For a member of kvd 0.4 or 0.5 at `url`. Every other round names the last history, and the rest take turns.
void AddOldNotice(const std::string& url, uint64_t round, FailoverRecord& message) {
  const Succession& succession = message.standing().succession();
  if (message.standing().is_tentative() || succession.superseded().empty()) return;
  const uint64_t turn = round % 2 == 0 ? 0 : round / 2 % static_cast<uint64_t>(succession.superseded_size());
  const uint64_t history = succession.superseded(static_cast<int>(turn));
  const bool survives =
      history == succession.survivors_history() && Intersect(succession.survivor_urls(), std::set{url});
  message.set_state(survives ? FailoverRecord::REJOINS : FailoverRecord::SUPERSEDED);
  message.add_former()->set_history(history);
}

}  // namespace

Failover::Failover(Node& node, PeerNetwork& network, base::FileSystem& fs, std::string member_dir,
                   std::function<void(const FailoverRecord&)> on_end)
    : node_(node),
      network_(network),
      fs_(fs),
      member_dir_(std::move(member_dir)),
      on_end_(std::move(on_end)) {}

absl::Status Failover::Load() {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs_, member_dir_);
  if (!record.ok()) return record.status();
  {
    const base::MutexLock lock(mutex_);
    // The start records this event only in its last step.
    record_ = node_.options().settings.force_new_cluster ? After(*record, failover_event::Forced{}) : *record;
    holds_ = IsSkipped(node_.options().settings, StartCheck::kLeader);
  }
  LoadSuccession();
  return absl::OkStatus();
}

void Failover::LoadSuccession() {
  Succession succession = SuccessionIn(node_.store(), node_.cluster_id());
  const base::MutexLock lock(mutex_);
  // Only the file has the failovers of kvd 0.4 and 0.5.
  if (PhaseOf(record_) == FailoverPhase::kUnserved || PhaseOf(record_) == FailoverPhase::kSuccessor)
    AddFormerMembers(record_, succession);
  succession_ = std::move(succession);
}

base::Nanos Failover::Now() const {
  return node_.background().clock().Monotonic();
}

std::string Failover::Refusal() const {
  if (const base::MutexLock lock(mutex_); has_ended_) return "a failover is under way";
  if (node_.trust() == Trust::kDiffers || node_.repair().wanted())
    return "its data are damaged, or differ from those of the majority";
  if (node_.history().id() == 0 || !HasRun(node_.cluster().View()->Find(node_.member_id())))
    return "it has never caught up with the cluster";
  return "";
}

void Failover::Request(const kvdpb::FailoverRequest& request,
                       std::function<void(const kvdpb::FailoverResponse&)> done) {
  node_.replica().driver().WithLog([this, request, reply = std::move(done)](const raft::MemoryLog& log) {
    kvdpb::FailoverResponse response;
    response.set_last_index(log.LastIndex());
    response.set_last_term(log.TermAt(log.LastIndex()).value_or(0));
    node_.background().Post([this, request, reply, response]() mutable {
      response.set_has_leader(node_.time_without_leader() < 2 * node_.options().ElectionTimeout());
      response.set_refusal(response.has_leader() ? "it has a leader, or has just lost it" : Refusal());
      if (!request.confirmed() || !response.refusal().empty()) return reply(response);
      FailoverRecord record;
      {
        const base::MutexLock lock(mutex_);
        record =
            After(record_, failover_event::Chosen{
                               OwnStanding(), node_.cluster().View()->Members(), node_.member_id(),
                               std::set<uint64_t>(request.survivors().begin(), request.survivors().end())});
      }
      response.set_refusal(std::string(WriteFailover(fs_, member_dir_, record).message()));
      reply(response);
      const base::MutexLock lock(mutex_);
      if (!response.refusal().empty() || std::exchange(has_ended_, true)) return;
      constexpr std::chrono::milliseconds kForResponse{200};
      node_.background().PostAfter(kForResponse, [this, record] { on_end_(record); });
    });
  });
}

bool Failover::IsOnProbation() const {
  return PhaseOf(record_) == FailoverPhase::kUnserved || (!holds_ && NeedsProbation(succession_));
}

kvdpb::Standing Failover::OwnStanding() const {
  kvdpb::Standing own;
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  for (const auto& [id, member] : view->members) {
    if (id == view->local_id) {
      own.set_name(member.name);
      own.mutable_peer_urls()->Assign(member.peer_urls.begin(), member.peer_urls.end());
    } else if (!member.is_learner) {
      for (const std::string& url : member.peer_urls) {
        own.add_voter_urls(url);
        own.add_voter_names(member.name);
      }
    }
  }
  own.mutable_client_urls()->Assign(node_.options().client_urls.begin(), node_.options().client_urls.end());
  own.set_cluster_id(node_.cluster_id());
  own.set_history(node_.history().id());
  own.set_revision(node_.store().current_revision());
  own.set_is_tentative(IsOnProbation());
  own.set_has_served(PhaseOf(record_) != FailoverPhase::kUnserved);
  // A learner never campaigns, so it keeps a leader that is long gone.
  own.set_has_leader(node_.replica().has_leader() && !view->IsLocalLearner());
  own.set_is_current(own.has_leader() && (!own.has_served() || node_.own_membership().ready()));
  own.set_is_sole_founder(record_.is_sole_founder() && own.voter_urls().empty());
  *own.mutable_join_urls() = record_.join_urls();
  *own.mutable_succession() = succession_;
  return own;
}

FailoverRecord Failover::OwnMessage() const {
  FailoverRecord message;
  kvdpb::Standing own = OwnStanding();
  message.mutable_successor_urls()->Swap(own.mutable_peer_urls());
  message.mutable_join_urls()->Swap(own.mutable_join_urls());
  *message.mutable_standing() = has_ended_ ? kvdpb::Standing() : std::move(own);
  return message;
}

void Failover::Meet(const std::string& url, const FailoverRecord& message) {
  const kvdpb::Standing own = OwnStanding();
  kvdpb::Standing other = StandingIn(message, own);
  if (AreRivals(own, other)) {
    if (rival_.empty())
      KVD_LOG(kError,
              "another history of this cluster takes writes too; save a backup of each side, and stop one",
              {"other-member", absl::StrJoin(other.peer_urls(), ",")});
    rival_ = absl::StrJoin(other.peer_urls(), ",");
    rival_seen_ = Now();
  }
  if (met_.size() >= kMostStandings) met_.erase(met_.begin());
  met_[url] = {std::move(other), Now()};
  Obey();
}

bool Failover::Obey() {
  if (has_ended_) return false;
  std::erase_if(met_, [now = Now()](const auto& met) { return now > met.second.at + kStandingLifetime; });
  std::vector<kvdpb::Standing> met;
  met.reserve(met_.size());
  for (const auto& [url, entry] : met_) met.push_back(entry.standing);
  const bool has_listened =
      succession_.peer_urls().empty() || (listens_since_ && Now() >= *listens_since_ + kListeningTime);
  const Judgement judgement = Judge(OwnStanding(), met, has_listened && HasAskedAll());
  if (judgement.kind == Judgement::Kind::kGivesWay) GiveWay(*judgement.to);
  return judgement.kind == Judgement::Kind::kHolds;
}

void Failover::GiveWay(const kvdpb::Standing& other) {
  has_ended_ = true;
  node_.background().Post([this, other, until = Now() + kReplayLimit] { StopAfterReplay(other, until); });
}

// After a crash, the store is behind the log.
void Failover::StopAfterReplay(const kvdpb::Standing& other, base::Nanos until) {
  Replica& replica = node_.replica();
  if (!node_.own_membership().ready() && replica.applier().applied_index() < replica.driver().commit() &&
      !replica.applier().halted() && Now() < until) {
    node_.background().PostAfter(kReplayPoll, [this, other, until] { StopAfterReplay(other, until); });
    return;
  }
  replica.driver().WithLog([this, other](const raft::MemoryLog& log) {
    // No write may be acknowledged after they were counted.
    node_.replica().Stop();
    const int64_t unapplied = CountUnappliedWrites(node_, log);
    node_.background().Post([this, other, unapplied] {
      FailoverRecord record;
      {
        const base::MutexLock lock(mutex_);
        record = After(record_, failover_event::GaveWay{OwnStanding(), other, unapplied});
      }
      // Without the record, the next notice stops the member again.
      WriteFailover(fs_, member_dir_, record).IgnoreError();
      on_end_(record);
    });
  });
}

PeerAnswer Failover::ServeNotice(const PeerRequest& request) {
  FailoverRecord message;
  if (request.method != "POST" || !message.ParseFromString(request.body) ||
      (!message.has_standing() && !IsOldNotice(message)))
    return {400, "not a notice\n"};
  const base::MutexLock lock(mutex_);
  Meet(message.successor_urls().empty() ? "" : message.successor_urls(0), message);
  return {200, OwnMessage().SerializeAsString()};
}

bool Failover::is_tentative() const {
  const base::MutexLock lock(mutex_);
  return PhaseOf(record_) == FailoverPhase::kUnserved;
}

// It does not wait for the end of a probation, because a program may close its store before that.
bool Failover::may_archive() const {
  const base::MutexLock lock(mutex_);
  if (PhaseOf(record_) == FailoverPhase::kUnserved || (has_ended_ && node_.replica().stopped())) return false;
  const auto serves_beside = [own = node_.history().id()](const auto& met) {
    return met.second.standing.has_leader() && met.second.standing.history() != own;
  };
  return !IsOnProbation() || (HasAskedAll() && std::ranges::none_of(met_, serves_beside));
}

Succession Failover::succession() const {
  const base::MutexLock lock(mutex_);
  return succession_;
}

std::string Failover::Rival() const {
  constexpr std::chrono::seconds kSilence{5};  // ten of its notices
  const base::MutexLock lock(mutex_);
  return Now() - rival_seen_ < kSilence ? rival_ : "";
}

bool Failover::Awaits(const std::vector<std::string>& peer_urls) const {
  const base::MutexLock lock(mutex_);
  return Intersect(succession_.survivor_urls(), peer_urls);
}

std::set<std::string> Failover::UrlsToTell() const {
  std::set<std::string> urls(succession_.peer_urls().begin(), succession_.peer_urls().end());
  urls.insert(record_.old_urls().begin(), record_.old_urls().end());
  urls.insert(record_.join_urls().begin(), record_.join_urls().end());
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  // Another voter may hold already, or have more writes.
  const bool asks_own_side = IsOnProbation() && !view->IsLocalLearner();
  for (const auto& [id, member] : view->members) {
    const bool is_connected = id == view->local_id || network_.ActiveSince(id);
    if (id != view->local_id && !member.is_learner && (asks_own_side || !is_connected)) {
      urls.insert(member.peer_urls.begin(), member.peer_urls.end());
    } else if (is_connected) {
      for (const std::string& url : member.peer_urls) urls.erase(url);
    }
  }
  return urls;
}

bool Failover::HasAskedAll() const {
  return std::ranges::includes(asked_, UrlsToTell());
}

void Failover::Tell(const std::string& url) {
  FailoverRecord message;
  {
    const base::MutexLock lock(mutex_);
    if (has_ended_ || !in_flight_.insert(url).second) return;
    message = OwnMessage();
  }
  AddOldNotice(url, sent_[url]++, message);
  network_.Ask({url},
               {"POST", std::string(peer_path::kSuccessor), message.SerializeAsString(), kStandingTimeout},
               [this, url](const absl::StatusOr<PeerAnswer>& response) { OnResponse(url, response); });
}

void Failover::OnResponse(const std::string& url, const absl::StatusOr<PeerAnswer>& response) {
  const Founders& founders = node_.options().founders;
  // A machine without data responds so. Its settings may name none of today's members.
  if (response.ok() && response->status == 404 && !founders.members.empty() && !is_tentative())
    SendFounderNotice(founders, *node_.cluster().View(), {url}, network_,
                      [](const absl::StatusOr<PeerAnswer>&) {});
  FailoverRecord message;
  const bool has_message =
      response.ok() && response->status == 200 && message.ParseFromString(response->body);
  const base::MutexLock lock(mutex_);
  in_flight_.erase(url);
  asked_.insert(url);
  met_.erase(url);
  if (has_message) Meet(url, message);
}

void Failover::EndProbation() {
  FailoverRecord confirmed;
  bool is_first_service = false;
  {
    const base::MutexLock lock(mutex_);
    if (!listens_since_) listens_since_ = Now();
    const bool held = holds_;
    if (node_.cluster().View()->IsLocalLearner() ||
        node_.time_without_leader() > kTimeoutsBeforeProbation * node_.options().ElectionTimeout())
      holds_ = false;
    if (!IsOnProbation() || !Obey()) return;
    is_first_service = PhaseOf(record_) == FailoverPhase::kUnserved;
    holds_ = true;
    if (!held) next_round_ = {};
    confirmed = After(record_, failover_event::Confirmed{});
  }
  if (!is_first_service) return;
  if (const absl::Status saved = WriteFailover(fs_, member_dir_, confirmed); !saved.ok()) {
    KVD_LOG(kError, "cannot record that this member has taken over; trying again", {"error", saved});
    return;
  }
  const base::MutexLock lock(mutex_);
  if (!has_ended_) record_ = std::move(confirmed);
}

void Failover::Check() {
  EndProbation();
  if (Now() < next_round_) return;
  next_round_ = Now() + kStandingInterval;
  std::set<std::string> urls;
  {
    const base::MutexLock lock(mutex_);
    urls = UrlsToTell();
  }
  for (const std::string& url : urls) Tell(url);
}

}  // namespace kvd::server
