#include "server/node/failover/failover.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/disk/log_membership.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/cluster/own_membership.h"
#include "server/node/cluster/silent_peers.h"
#include "server/node/integrity/integrity.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/repair/repair.h"
#include "server/node/service_state.h"
#include "server/recovery/intersect.h"
#include "server/recovery/split_brain.h"
#include "server/requests/log_entry.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kStatusMessageInterval = std::chrono::milliseconds(500);
constexpr base::Nanos kStatusMessageTimeout = std::chrono::seconds(2);
// A cluster that this member does not know may know its address, and calls twice in this time.
constexpr base::Nanos kListeningTime = 2 * kStatusMessageInterval;
constexpr base::Nanos kReplayLimit = std::chrono::seconds(30);
constexpr base::Nanos kReplayPoll = std::chrono::milliseconds(10);
// A side that must shut down has done so by then, even if it had to wait for a call.
constexpr base::Nanos kTimeToShutDown = kStatusMessageTimeout + 4 * kStatusMessageInterval;
constexpr base::Nanos kSilenceOfRival = 10 * kStatusMessageInterval;

// An upper bound. Each of these entries may have been acknowledged, and adds at most one revision.
int64_t CountUnappliedWrites(const Replica& replica, const raft::MemoryLog& log) {
  const raft::Index applied(replica.applier().applied_index());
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

}  // namespace

Failover::Failover(const NodeCore& core, const Parts& parts, base::FileSystem& fs, std::string member_dir,
                   Events events)
    : core_(core), parts_(parts), fs_(fs), member_dir_(std::move(member_dir)), events_(std::move(events)) {}

absl::Status Failover::Load() {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs_, member_dir_);
  if (!record.ok()) return record.status();
  {
    const base::MutexLock lock(mutex_);
    record_ = *record;
  }
  LoadSuccession();
  return absl::OkStatus();
}

void Failover::LoadSuccession() {
  Succession succession = SuccessionIn(core_.store, core_.cluster_id);
  const base::MutexLock lock(mutex_);
  // In data of kvd 0.4 and 0.5, only the file records a failover.
  if (succession.history() == 0 && PhaseOf(record_) == FailoverPhase::kRecovered)
    AddFormerMembers(record_, succession);
  succession_ = std::move(succession);
}

// After a crash, a member knows its peers only once it has replayed its log. It calls them at once, so that it finds a
// recovered member before it takes a write.
void Failover::OnMembership() {
  LoadSuccession();
  core_.executors.background.Post([this] {
    next_round_ = {};
    if (!core_.replica.stopped() && !core_.replica.applier().halted()) Check();
  });
}

bool Failover::HasWrongData() const {
  return parts_.integrity.trust() == Trust::kDiffers || parts_.repair.wanted();
}

std::string Failover::Refusal() const {
  if (const base::MutexLock lock(mutex_); has_ended_) return "a failover is under way";
  if (HasWrongData()) return "its data are damaged, or differ from those of the majority";
  if (parts_.epoch.id() == 0 || !HasRun(core_.cluster.View()->Find(core_.member_id)))
    return "it has never caught up with the cluster";
  return "";
}

void Failover::Request(const kvdpb::FailoverRequest& request,
                       std::function<void(const kvdpb::FailoverResponse&)> done) {
  core_.replica.driver().WithLog([this, request, reply = std::move(done)](const raft::MemoryLog& log) {
    kvdpb::FailoverResponse response;
    response.set_last_index(log.LastIndex());
    response.set_last_term(log.TermAt(log.LastIndex()).value_or(0));
    core_.executors.background.Post([this, request, reply, response]() mutable {
      response.set_has_leader(parts_.service.time_without_leader() < 2 * core_.options.ElectionTimeout());
      response.set_refusal(response.has_leader() ? "it has a leader, or has just lost it" : Refusal());
      if (!request.confirmed() || !response.refusal().empty()) return reply(response);
      FailoverRecord record;
      {
        const base::MutexLock lock(mutex_);
        record = After(record_, failover_event::Chosen{
                                    .own = OwnStatusMessage(),
                                    .members = core_.cluster.View()->Members(),
                                    .own_id = core_.member_id,
                                    .survivors = {request.survivors().begin(), request.survivors().end()}});
      }
      response.set_refusal(std::string(WriteFailover(fs_, member_dir_, record).message()));
      reply(response);
      const base::MutexLock lock(mutex_);
      if (!response.refusal().empty() || std::exchange(has_ended_, true)) return;
      constexpr std::chrono::milliseconds kForResponse{200};
      core_.executors.background.PostAfter(kForResponse, [this, record] { events_.on_end(record); });
    });
  });
}

const std::vector<std::string>& Failover::RanAt(const Member& member) const {
  const auto known = ran_at_.find(member.id);
  return known == ran_at_.end() ? member.peer_urls : known->second;
}

kvdpb::Standing Failover::OwnStatusMessage() const {
  kvdpb::Standing own;
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  for (const auto& [id, member] : view->members) {
    if (id == view->local_id || parts_.epoch.KnowsThatItHasRun(&member))
      own.mutable_member_urls()->Add(RanAt(member).begin(), RanAt(member).end());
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
  own.mutable_client_urls()->Assign(core_.options.client_urls.begin(), core_.options.client_urls.end());
  own.set_cluster_id(core_.cluster_id);
  own.set_history(parts_.epoch.id());
  own.set_revision(core_.store.current_revision());
  own.set_is_tentative(PhaseOf(record_) == FailoverPhase::kUnserved);
  // A learner never campaigns, so it keeps a leader that is long gone.
  own.set_has_leader(core_.replica.has_leader() && !view->IsLocalLearner());
  *own.mutable_join_urls() = record_.join_urls();
  *own.mutable_succession() = succession_;
  return own;
}

// On the wire, the peer URLs and the join URLs are outside the status message.
FailoverRecord Failover::OwnMessage() const {
  FailoverRecord message;
  kvdpb::Standing own = OwnStatusMessage();
  message.mutable_successor_urls()->Swap(own.mutable_peer_urls());
  message.mutable_join_urls()->Swap(own.mutable_join_urls());
  *message.mutable_standing() = has_ended_ ? kvdpb::Standing() : std::move(own);
  return message;
}

void Failover::Meet(const std::string& responds_at, const FailoverRecord& message) {
  const kvdpb::Standing own = OwnStatusMessage();
  kvdpb::Standing other = message.standing();
  *other.mutable_peer_urls() = message.successor_urls();
  *other.mutable_join_urls() = message.join_urls();
  if (other.history() == own.history()) {
    for (const Member& member : core_.cluster.View()->Members()) {
      if (std::ranges::count(member.peer_urls, responds_at) > 0) ran_at_[member.id] = member.peer_urls;
    }
  } else if (other.history() != 0) {
    asks_learners_until_ = Now() + kTimeToShutDown;
  }
  if (MustShutDown(own, other, responds_at) && !std::exchange(has_ended_, true)) {
    return core_.executors.background.Post([this, other, responds_at, until = Now() + kReplayLimit] {
      StopAfterReplay(other, responds_at, until);
    });
  }
  if (!AreRivals(own, other)) return;
  if (rival_seen_ == base::Nanos(0) || Now() - rival_seen_ >= kSilenceOfRival) {
    rival_.clear();
    rival_since_ = Now();
  }
  rival_seen_ = Now();
  const std::string sender = absl::StrJoin(other.peer_urls(), ",");
  if (Now() - rival_since_ >= kTimeToShutDown && std::exchange(rival_, sender).empty())
    KVD_LOG(kError, "split brain: another epoch of this cluster takes writes too", {"other-member", sender},
            {"advice", kHowToEndASide});
}

// After a crash, the store is behind the log.
void Failover::StopAfterReplay(const kvdpb::Standing& other, const std::string& responds_at,
                               base::Nanos until) {
  Replica& replica = core_.replica;
  if (!parts_.own_membership.ready() && replica.applier().applied_index() < replica.driver().commit() &&
      !replica.applier().halted() && Now() < until) {
    core_.executors.background.PostAfter(kReplayPoll,
                                         [=, this] { StopAfterReplay(other, responds_at, until); });
    return;
  }
  {
    // The log may have removed the member at that address.
    const base::MutexLock lock(mutex_);
    has_ended_ = MustShutDown(OwnStatusMessage(), other, responds_at);
    if (!has_ended_) return;
  }
  replica.driver().WithLog([this, other](const raft::MemoryLog& log) {
    // No write may be acknowledged after they were counted.
    core_.replica.Stop();
    const int64_t unapplied = CountUnappliedWrites(core_.replica, log);
    core_.executors.background.Post([this, other, unapplied] {
      const std::optional<int64_t> writes = HasWrongData() ? std::nullopt : std::optional(unapplied);
      FailoverRecord record;
      {
        const base::MutexLock lock(mutex_);
        record = After(record_, failover_event::ShutDown{OwnStatusMessage(), other, writes});
      }
      // Without the record, the next notice stops the member again.
      WriteFailover(fs_, member_dir_, record).IgnoreError();
      events_.on_end(record);
    });
  });
}

PeerAnswer Failover::ServeNotice(const PeerRequest& request) {
  FailoverRecord message;
  if (request.method != "POST" || !message.ParseFromString(request.body) || !message.has_standing())
    return {400, "not a notice\n"};
  const base::MutexLock lock(mutex_);
  Meet("", message);
  return {200, OwnMessage().SerializeAsString()};
}

bool Failover::is_tentative() const {
  const base::MutexLock lock(mutex_);
  return PhaseOf(record_) == FailoverPhase::kUnserved;
}

bool Failover::may_archive() const {
  const base::MutexLock lock(mutex_);
  return PhaseOf(record_) != FailoverPhase::kUnserved && !(has_ended_ && core_.replica.stopped());
}

Succession Failover::succession() const {
  const base::MutexLock lock(mutex_);
  return succession_;
}

std::string Failover::Rival() const {
  const base::MutexLock lock(mutex_);
  return Now() - rival_seen_ < kSilenceOfRival ? rival_ : "";
}

void Failover::ListProblems(const Problems::Add& add) const {
  if (const std::string rival = Rival(); !rival.empty()) {
    add("rivalSuccessor",
        base::StrCat(
            "and the member at ", rival,
            " take different writes (split brain): one side was recovered at other addresses or without "
            "knowing the other, is a copy, or has begun empty"),
        std::string(kHowToEndASide));
  }
}

bool Failover::Awaits(const std::vector<std::string>& peer_urls) const {
  const base::MutexLock lock(mutex_);
  return Intersect(succession_.survivor_urls(), peer_urls);
}

std::set<std::string> Failover::UrlsToTell() const {
  std::set<std::string> urls(succession_.peer_urls().begin(), succession_.peer_urls().end());
  urls.insert(record_.old_urls().begin(), record_.old_urls().end());
  urls.insert(record_.join_urls().begin(), record_.join_urls().end());
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  for (const auto& [id, member] : view->members) {
    const bool has_moved = RanAt(member) != member.peer_urls;
    if (id == view->local_id || (core_.network.ActiveSince(id) && !has_moved)) {
      for (const std::string& url : member.peer_urls) urls.erase(url);
    } else if (!member.is_learner || has_moved || Now() < asks_learners_until_) {
      // Learners are left out otherwise, because read replicas never connect to each other.
      urls.insert(member.peer_urls.begin(), member.peer_urls.end());
    }
  }
  return urls;
}

void Failover::Tell(const std::string& url) {
  FailoverRecord message;
  {
    const base::MutexLock lock(mutex_);
    if (has_ended_ || !in_flight_.insert(url).second) return;
    message = OwnMessage();
  }
  core_.network.Ask(
      {url}, {"POST", std::string(peer_path::kSuccessor), message.SerializeAsString(), kStatusMessageTimeout},
      [this, url](const absl::StatusOr<PeerAnswer>& response) { OnResponse(url, response); });
}

void Failover::OnResponse(const std::string& url, const absl::StatusOr<PeerAnswer>& response) {
  if (response.ok() && response->status == 404 && !is_tentative()) events_.on_machine_without_data(url);
  FailoverRecord message;
  const base::MutexLock lock(mutex_);
  in_flight_.erase(url);
  asked_.insert(url);
  if (response.ok() && response->status == 200 && message.ParseFromString(response->body)) Meet(url, message);
}

void Failover::BeginService() {
  FailoverRecord confirmed;
  {
    const base::MutexLock lock(mutex_);
    if (PhaseOf(record_) != FailoverPhase::kUnserved) return;
    if (!listens_since_) listens_since_ = Now();
    const kvdpb::Standing own = OwnStatusMessage();
    if (has_ended_ || !own.has_leader()) return;
    const bool has_port = own.peer_urls().empty() || !own.peer_urls(0).starts_with(kNoUrl);
    if (has_port && Now() < *listens_since_ + kListeningTime) return;
    for (const std::string& url : UrlsToTell()) {
      if (!asked_.contains(url)) return;
    }
    next_round_ = {};
    confirmed = After(record_, failover_event::Confirmed{});
  }
  if (const absl::Status saved = WriteFailover(fs_, member_dir_, confirmed); !saved.ok()) {
    KVD_LOG(kError, "cannot record that this member is the recovered member; trying again", {"error", saved});
    return;
  }
  const base::MutexLock lock(mutex_);
  if (!has_ended_) record_ = std::move(confirmed);
}

void Failover::Check() {
  BeginService();
  if (Now() < next_round_) return;
  next_round_ = Now() + kStatusMessageInterval;
  std::set<std::string> urls;
  {
    const base::MutexLock lock(mutex_);
    // Until the member has caught up, a change of an address may be long past.
    if (parts_.own_membership.ready()) {
      for (const Member& member : core_.cluster.View()->Members()) {
        if (member.id != core_.member_id) ran_at_.try_emplace(member.id, member.peer_urls);
      }
    }
    urls = UrlsToTell();
  }
  for (const std::string& url : urls) Tell(url);
}

}  // namespace kvd::server
