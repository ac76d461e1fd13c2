#include "server/node/cluster/failover.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "server/membership/founders.h"
#include "server/node/cluster/founder_notices.h"
#include "server/node/integrity/repair.h"
#include "server/node/node.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kStandingInterval = std::chrono::milliseconds(500);
constexpr base::Nanos kStandingTimeout = std::chrono::seconds(2);

bool HaveCommonUrl(const auto& a, const auto& b) {
  return std::find_first_of(a.begin(), a.end(), b.begin(), b.end()) != a.end();
}

// The notice of kvd 0.4 and 0.5 names one history, and says nothing of its sender.
kvdpb::Standing StandingIn(const FailoverRecord& message) {
  kvdpb::Standing standing = message.standing();
  if (!message.has_standing() && message.former_size() == 1 && message.state() >= FailoverRecord::SUPERSEDED)
    standing.mutable_succession()->add_superseded(message.former(0).history());
  return standing;
}

// For a member of kvd 0.4 or 0.5 at `url`. Every other round names the last history, and the rest take turns.
void AddOldNotice(const std::string& url, uint64_t round, FailoverRecord& message) {
  const Succession& succession = message.standing().succession();
  if (message.standing().is_tentative() || succession.superseded().empty()) return;
  const uint64_t turn = round % 2 == 0 ? 0 : round / 2 % static_cast<uint64_t>(succession.superseded_size());
  const uint64_t history = succession.superseded(static_cast<int>(turn));
  const bool survives =
      history == succession.survivors_history() && HaveCommonUrl(succession.survivor_urls(), std::set{url});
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
    record_ = *record;
    unasked_.insert(record_.old_urls().begin(), record_.old_urls().end());
  }
  LoadSuccession();
  return absl::OkStatus();
}

void Failover::LoadSuccession() {
  Succession succession = SuccessionIn(node_.store(), node_.cluster_id());
  const base::MutexLock lock(mutex_);
  // Only the file has the failovers of kvd 0.4 and 0.5.
  if (record_.state() == FailoverRecord::SUCCESSOR) AddFormerMembers(record_, succession);
  succession_ = std::move(succession);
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
        record = PendingFailover(record_, node_.cluster().View()->Members(), node_.member_id(),
                                 node_.history().id(),
                                 std::set<uint64_t>(request.survivors().begin(), request.survivors().end()));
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

FailoverRecord Failover::OwnMessage() const {
  FailoverRecord message;
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  if (const Member* const own = view->Find(view->local_id)) {
    for (const std::string& url : own->peer_urls) message.add_successor_urls(url);
  }
  kvdpb::Standing& standing = *message.mutable_standing();
  if (has_ended_) return message;
  standing.set_cluster_id(node_.cluster_id());
  standing.set_history(node_.history().id());
  standing.set_is_tentative(record_.is_tentative());
  // A learner never campaigns, so it keeps a leader that is long gone.
  standing.set_has_leader(node_.replica().has_leader() && !view->IsLocalLearner());
  *message.mutable_join_urls() = record_.join_urls();
  *standing.mutable_succession() = succession_;
  return message;
}

void Failover::Meet(const FailoverRecord& message) {
  const FailoverRecord own_message = OwnMessage();
  const kvdpb::Standing& own = own_message.standing();
  kvdpb::Standing other = StandingIn(message);
  if (HaveCommonUrl(record_.join_urls(), message.successor_urls()) ||
      HaveCommonUrl(message.join_urls(), own_message.successor_urls()))
    other.set_cluster_id(own.cluster_id());
  const Succession& theirs = other.succession();
  if (Yields(own, other)) {
    Yield(message, message.has_standing()
                       ? theirs.survivors_history() == own.history() &&
                             HaveCommonUrl(theirs.survivor_urls(), own_message.successor_urls())
                       : message.state() == FailoverRecord::REJOINS);
    return;
  }
  if (Yields(other, own)) return;
  const bool serves_beside = message.has_standing()
                                 ? other.cluster_id() == own.cluster_id() && other.has_leader() &&
                                       other.history() != 0 && other.history() != own.history()
                                 : SharePredecessor(succession_, theirs);
  if (serves_beside && own.has_leader() && own.history() != 0) {
    if (rival_.empty())
      KVD_LOG(kError,
              "another history of this cluster takes writes too; save a backup of each side, and stop one",
              {"other-member", absl::StrJoin(message.successor_urls(), ",")});
    rival_ = absl::StrJoin(message.successor_urls(), ",");
    rival_seen_ = node_.background().clock().Monotonic();
  }
}

void Failover::Yield(const FailoverRecord& message, bool survives) {
  has_ended_ = true;
  FailoverRecord record = record_;
  record.set_state(survives ? FailoverRecord::REJOINS : FailoverRecord::SUPERSEDED);
  *record.mutable_successor_urls() = message.successor_urls();
  *record.mutable_standing() = StandingIn(message);
  node_.background().Post([this, record] {
    // Without the record, the next notice stops the member again.
    WriteFailover(fs_, member_dir_, record).IgnoreError();
    on_end_(record);
  });
}

PeerAnswer Failover::ServeNotice(const PeerRequest& request) {
  FailoverRecord message;
  if (request.method != "POST" || !message.ParseFromString(request.body) ||
      (!message.has_standing() && !StandingIn(message).has_succession()))
    return {400, "not a notice\n"};
  const base::MutexLock lock(mutex_);
  Meet(message);
  return {200, OwnMessage().SerializeAsString()};
}

bool Failover::is_tentative() const {
  const base::MutexLock lock(mutex_);
  return record_.is_tentative();
}

Succession Failover::succession() const {
  const base::MutexLock lock(mutex_);
  return succession_;
}

std::string Failover::Rival() const {
  constexpr std::chrono::seconds kSilence{5};  // ten of its notices
  const base::MutexLock lock(mutex_);
  return node_.background().clock().Monotonic() - rival_seen_ < kSilence ? rival_ : "";
}

bool Failover::Awaits(const std::vector<std::string>& peer_urls) const {
  const base::MutexLock lock(mutex_);
  return HaveCommonUrl(succession_.survivor_urls(), peer_urls);
}

std::set<std::string> Failover::UrlsToTell() const {
  std::set<std::string> urls;
  {
    const base::MutexLock lock(mutex_);
    if (record_.is_tentative()) return unasked_;
    urls.insert(succession_.peer_urls().begin(), succession_.peer_urls().end());
    urls.insert(record_.join_urls().begin(), record_.join_urls().end());
  }
  for (const Member& member : node_.cluster().View()->Members()) {
    if (member.id == node_.member_id() || network_.ActiveSince(member.id)) {
      for (const std::string& url : member.peer_urls) urls.erase(url);
    } else if (!member.is_learner) {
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
  if (has_message) Meet(message);
  unasked_.erase(url);
}

void Failover::ConfirmIfAlone() {
  FailoverRecord confirmed;
  {
    const base::MutexLock lock(mutex_);
    // A later successor yields only to a member with a leader.
    if (!record_.is_tentative() || has_ended_ || !unasked_.empty() || !node_.replica().has_leader()) return;
    confirmed = record_;
  }
  confirmed.clear_is_tentative();
  confirmed.clear_old_urls();
  if (const absl::Status saved = WriteFailover(fs_, member_dir_, confirmed); !saved.ok()) {
    KVD_LOG(kError, "cannot record that this member has taken over; trying again", {"error", saved});
    return;
  }
  const base::MutexLock lock(mutex_);
  if (!has_ended_) record_ = std::move(confirmed);
  next_round_ = {};
}

void Failover::Check() {
  ConfirmIfAlone();
  const base::Nanos now = node_.background().clock().Monotonic();
  if (now < next_round_) return;
  next_round_ = now + kStandingInterval;
  for (const std::string& url : UrlsToTell()) Tell(url);
}

}  // namespace kvd::server
