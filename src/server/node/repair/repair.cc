#include "server/node/repair/repair.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/backoff.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "server/disk/member_disk.h"
#include "server/node/cluster/own_membership.h"
#include "server/node/integrity/integrity.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/snapshot_transfer.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr int kCopyUnderWay = 202;
// For a source that does not respond, and for a copy that has arrived before its entries.
constexpr base::Nanos kCopyPatience = std::chrono::seconds(10);
// After each transfer the pause doubles, because the next one may fail too, or the disk may damage the copy.
constexpr base::Nanos kFirstRepairPause = std::chrono::milliseconds(500);
constexpr base::Nanos kLongestRepairPause = std::chrono::minutes(5);

}  // namespace

Repair::Repair(const NodeCore& core, const Parts& parts, MemberDisk& disk, std::string unusable)
    : core_(core),
      parts_(parts),
      disk_(disk),
      saved_peers_(ReadPeers(disk.file_system(), disk.options().member_dir)),
      unusable_(std::move(unusable)),
      record_(ReadRepairRecord(disk.file_system(), disk.options())) {}

std::string Repair::damage() const {
  if (!core_.store.failure().empty()) return {};
  if (std::string found = core_.store.damage(); !found.empty() || !core_.replica.applier().halted())
    return found;
  const base::MutexLock lock(mutex_);
  return unusable_.empty() ? "it takes no writes" : unusable_;
}

bool Repair::wanted() const {
  if (!damage().empty() ||
      (KVD_MUTANT("outvoted_member_is_replaced") && parts_.integrity.trust() == Trust::kDiffers))
    return true;
  const base::MutexLock lock(mutex_);
  return requested_.has_value();
}

std::string Repair::obstacle() const {
  const base::MutexLock lock(mutex_);
  return obstacle_;
}

RepairRecord Repair::record() const {
  const base::MutexLock lock(mutex_);
  return record_;
}

bool Repair::DataAreInDoubt() const {
  return parts_.integrity.trust() >= Trust::kInDoubt && !KVD_MUTANT("outvoted_member_is_replaced");
}

Error Repair::Request(uint64_t source) {
  const std::vector<Member> members = core_.cluster.View()->Members();
  const auto can_send = [&](const Member& member) {
    return member.id != core_.member_id && !member.is_learner && (source == 0 || member.id == source);
  };
  if (std::none_of(members.begin(), members.end(), can_send)) return Error::kMemberNotFound;
  const base::MutexLock lock(mutex_);
  if (holding_ && source != 0 && source != source_) EndAttempt({});
  requested_ = source;
  next_attempt_ = {};
  return Error::kOk;
}

// After a failed write, as on a full disk, the next call tries again.
void Repair::SavePeers() {
  if (!parts_.own_membership.ready()) return;
  std::vector<Member> members = core_.cluster.View()->Members();
  if (members != saved_peers_ && WritePeers(disk_.file_system(), disk_.options().member_dir, members).ok())
    saved_peers_ = std::move(members);
}

void Repair::Check() {
  SavePeers();
  const bool is_wanted = wanted();
  if (KVD_MUTANT("damaged_member_stops") && is_wanted) core_.replica.driver().Stop();
  PeerRequest request{"POST", std::string(peer_path::kCopy), {}, core_.options.ElectionTimeout()};
  std::vector<std::string> urls;
  {
    const base::MutexLock lock(mutex_);
    if (asking_ || (!holding_ && (!is_wanted || Now() < next_attempt_))) return;
    const char* const word = holding_ ? "poll" : requested_.value_or(0) != 0 ? "force" : "send";
    if (!holding_) {
      const uint64_t source = NextSource();
      if (source == 0) return;
      source_ = source;
      holding_ = true;
      core_.replica.applier().Hold(true);
      parts_.snapshots.ExpectCopy(true);
    }
    asking_ = true;
    request.body = base::StrCat(core_.cluster_id, " ", core_.member_id, " ", word);
    const std::shared_ptr<const ClusterView> view = core_.cluster.View();
    if (const Member* source = view->Find(source_)) urls = source->peer_urls;
  }
  core_.network.Ask(std::move(urls), std::move(request),
                    [this](const absl::StatusOr<PeerAnswer>& response) { OnResponse(response); });
}

uint64_t Repair::NextSource() {
  std::vector<uint64_t> voters;
  const uint64_t named = requested_.value_or(0);
  for (const Member& member : core_.cluster.View()->Members()) {
    if (member.id == core_.member_id || member.is_learner || !core_.network.ActiveSince(member.id)) continue;
    if (named == 0 || member.id == named) voters.push_back(member.id);
  }
  if (voters.empty()) {
    SetObstacle("no voter that could send a copy is connected");
  } else if (!requested_ && !core_.options.settings.self_repair) {
    SetObstacle("--self-repair is false");
  } else if (!requested_ && DataAreInDoubt()) {
    SetObstacle("the members have different data");
  } else if (!core_.replica.has_leader()) {
    SetObstacle("a copy needs a quorum; start the other voters, or run `kvctl failover` if they are lost");
  } else if (!requested_ && core_.replica.is_leader()) {
    SetObstacle("no other member leads");
  } else {
    const auto next = std::upper_bound(voters.begin(), voters.end(), source_);
    return next == voters.end() ? voters.front() : *next;
  }
  return 0;
}

void Repair::OnResponse(const absl::StatusOr<PeerAnswer>& response) {
  const base::MutexLock lock(mutex_);
  asking_ = false;
  if (!holding_) return;
  if (response.ok() && response->status == kCopyUnderWay) {
    confirmed_at_ = Now();
    if (!running_.exchange(true))
      KVD_LOG(kWarn, "self-repair begins: another member sends a copy of its database",
              {"source", base::HexId(source_)});
    return;
  }
  const bool arrived = parts_.snapshots.received_index() > core_.replica.applier().applied_index();
  if (running_ && (arrived || !response.ok()) && Now() - confirmed_at_ < kCopyPatience) return;
  const std::string why = !response.ok()            ? std::string(response.status().message())
                          : response->status == 404 ? "it is etcd"
                                                    : response->body.substr(0, 200);
  EndAttempt(base::StrCat("member ", base::HexId(source_), " sends no copy: ", why));
}

void Repair::EndAttempt(std::string why) {
  if (Now() - next_attempt_ > 2 * kLongestRepairPause && why.empty()) pause_ = {};
  const bool was_running = running_.exchange(false);
  if (was_running) pause_ = base::Backoff{kFirstRepairPause, kLongestRepairPause}.After(pause_);
  next_attempt_ = Now() + (was_running ? pause_ : kFirstRepairPause);
  holding_ = false;
  parts_.snapshots.ExpectCopy(false);
  core_.replica.applier().Hold(false);
  SetObstacle(std::move(why));
}

void Repair::SetObstacle(std::string why) {
  obstacle_ = std::move(why);
  if (obstacle_.empty() || Now() < next_warning_) return;
  next_warning_ = Now() + kCopyPatience;
  KVD_LOG(kWarn, "self-repair waits", {"reason", obstacle_});
}

void Repair::OnInstalled(raft::Index index, bool was_wanted) {
  const base::MutexLock lock(mutex_);
  record_.copied_from = parts_.snapshots.received_from();
  record_.copied_at = index;
  unusable_.clear();
  EndAttempt({});
  // A snapshot of the leader is not the copy that the operator has named.
  if (was_wanted && (requested_.value_or(0) == 0 || requested_ == record_.copied_from)) {
    requested_.reset();
    ++record_.repairs;
    record_.repaired_at =
        static_cast<uint64_t>(core_.executors.background.clock().Wall() / std::chrono::seconds(1));
    KVD_LOG(kWarn, "self-repair has replaced the database of this member",
            {"source", base::HexId(record_.copied_from)}, {"repairs", record_.repairs});
  }
  core_.executors.background.Post([this] {
    const absl::Status written = WriteRepairRecord(disk_.file_system(), disk_.options(), record());
    if (!written.ok()) KVD_LOG(kWarn, "cannot record where the database came from", {"error", written});
  });
}

// The copy goes to the registered URLs of the member, so the request gives no data to its caller.
PeerAnswer Repair::Serve(const PeerRequest& request, bool applies_entries) {
  if (request.method != "POST") return {405, "Method Not Allowed\n"};
  const std::vector<absl::string_view> words = absl::StrSplit(request.body, absl::MaxSplits(' ', 2));
  uint64_t member = 0;
  if (words.size() != 3 || words[0] != std::to_string(core_.cluster_id) ||
      !absl::SimpleAtoi(words[1], &member) || member == core_.member_id ||
      core_.cluster.View()->Find(member) == nullptr) {
    return {400, "the request is not from a member of its cluster"};
  }
  if (parts_.snapshots.IsSendingCopy(member)) return {kCopyUnderWay, ""};
  if (wanted()) return {503, "its own database needs a repair"};
  if (words[2] != "send" && words[2] != "force")
    return {503, "the transfer has failed; the logs of both members say why"};
  if (words[2] == "send" && DataAreInDoubt()) return {503, "the members have different data"};
  if (!applies_entries) return {503, "it applies no entries"};
  parts_.snapshots.SendCopy(member);
  return {kCopyUnderWay, ""};
}

}  // namespace kvd::server
