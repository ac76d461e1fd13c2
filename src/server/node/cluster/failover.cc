#include "server/node/cluster/failover.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/io_error.h"
#include "base/strings.h"
#include "server/membership/founders.h"
#include "server/membership/member_files.h"
#include "server/node/integrity/repair.h"
#include "server/node/node.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {

absl::StatusOr<FailoverRecord> TryReadFailover(base::FileSystem& fs, const std::string& member_dir) {
  const std::string path = base::JoinPath(member_dir, file_name::kFailover);
  const absl::StatusOr<std::string> bytes = base::ReadFile(fs, path);
  if (!bytes.ok() && !absl::IsNotFound(bytes.status())) return bytes.status();
  FailoverRecord record;
  if (!record.ParseFromString(bytes.value_or(""))) return absl::DataLossError(path + " is damaged");
  return record;
}

absl::StatusOr<FailoverRecord> ReadFailover(base::FileSystem& fs, const std::string& member_dir) {
  const absl::StatusOr<FailoverRecord> record = TryReadFailover(fs, member_dir);
  return record.ok() || base::CanPass(record.status()) ? record : FailoverRecord();
}

absl::Status WriteFailover(base::FileSystem& fs, const std::string& member_dir,
                           const FailoverRecord& record) {
  return base::WriteFileAtomically(fs, base::JoinPath(member_dir, file_name::kFailover),
                                   record.SerializeAsString());
}

std::string FailoverMessage(const FailoverRecord& record) {
  if (record.state() == FailoverRecord::PENDING) return "`kvctl failover` has chosen this member";
  return base::StrCat("the cluster has failed over to the member at ",
                      absl::StrJoin(record.successor_urls(), ","),
                      ", and the data of this member may have writes that the cluster lacks");
}

Failover::Failover(Node& node, PeerNetwork& network, base::FileSystem& fs, std::string member_dir,
                   std::function<void(const FailoverRecord&)> on_end)
    : node_(node),
      network_(network),
      fs_(fs),
      member_dir_(std::move(member_dir)),
      on_end_(std::move(on_end)) {}

absl::Status Failover::Load() {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs_, member_dir_);
  if (record.ok()) record_ = *record;
  return record.status();
}

std::string Failover::Refusal() const {
  if (has_ended_) return "a failover is under way";
  if (node_.trust() == Trust::kDiffers || node_.repair().wanted())
    return "its data are damaged, or differ from those of the majority";
  if (node_.history().id() == 0 || !HasRun(node_.cluster().View()->Find(node_.member_id())))
    return "it has never caught up with the cluster";
  return "";
}

// The members of earlier failovers may still return too.
FailoverRecord Failover::PendingRecord(const kvdpb::FailoverRequest& request) const {
  FailoverRecord record = record_;
  record.set_state(FailoverRecord::PENDING);
  for (const Member& member : node_.cluster().View()->Members()) {
    if (member.id == node_.member_id()) continue;
    FailoverRecord::Former& former = *record.add_former();
    for (const std::string& url : member.peer_urls) former.add_peer_urls(url);
    former.set_history(node_.history().id());
    former.set_survives(std::count(request.survivors().begin(), request.survivors().end(), member.id) > 0);
  }
  return record;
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
      const FailoverRecord record = PendingRecord(request);
      response.set_refusal(std::string(WriteFailover(fs_, member_dir_, record).message()));
      has_ended_ = response.refusal().empty();
      reply(response);
      constexpr std::chrono::milliseconds kForResponse{200};
      if (has_ended_) node_.background().PostAfter(kForResponse, [this, record] { on_end_(record); });
    });
  });
}

PeerAnswer Failover::ServeNotice(const PeerRequest& request) {
  FailoverRecord notice;
  if (request.method != "POST" || !notice.ParseFromString(request.body) || notice.former_size() != 1 ||
      (notice.state() != FailoverRecord::SUPERSEDED && notice.state() != FailoverRecord::REJOINS))
    return {400, "not a notice\n"};
  const uint64_t ended = notice.former(0).history();
  if (node_.history().id() == 0 || ended != node_.history().id()) {
    const auto had_it = [ended](const FailoverRecord::Former& former) { return former.history() == ended; };
    if (std::any_of(record_.former().begin(), record_.former().end(), had_it)) {
      const base::MutexLock lock(mutex_);
      rival_ = absl::StrJoin(notice.successor_urls(), ",");
      rival_seen_ = node_.background().clock().Monotonic();
    }
    return {409, "another history\n"};
  }
  node_.background().Post([this, notice] {
    if (std::exchange(has_ended_, true)) return;
    // Without the record, the next notice stops the member again.
    WriteFailover(fs_, member_dir_, notice).IgnoreError();
    on_end_(notice);
  });
  return {};
}

std::string Failover::Rival() const {
  constexpr std::chrono::seconds kSilence{5};  // ten of its notices
  const base::MutexLock lock(mutex_);
  return node_.background().clock().Monotonic() - rival_seen_ < kSilence ? rival_ : "";
}

bool Failover::Awaits(const std::vector<std::string>& peer_urls) const {
  return std::any_of(
      record_.former().begin(), record_.former().end(), [&](const FailoverRecord::Former& former) {
        return former.survives() && std::is_permutation(peer_urls.begin(), peer_urls.end(),
                                                        former.peer_urls().begin(), former.peer_urls().end());
      });
}

void Failover::Check() {
  const base::Nanos now = node_.background().clock().Monotonic();
  // The start of a successor changes its record only after this object has read it.
  const bool is_successor =
      record_.state() == FailoverRecord::PENDING || record_.state() == FailoverRecord::SUCCESSOR;
  if (!is_successor || now < next_notice_) return;
  next_notice_ = now + std::chrono::milliseconds(500);
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  const Member* const own = view->Find(view->local_id);
  for (const FailoverRecord::Former& former : record_.former()) {
    const std::vector<std::string> urls(former.peer_urls().begin(), former.peer_urls().end());
    const Member* const present = FindByPeerUrls(*view, urls);
    if (own == nullptr || (present != nullptr && network_.ActiveSince(present->id))) continue;
    FailoverRecord notice;
    notice.set_state(former.survives() ? FailoverRecord::REJOINS : FailoverRecord::SUPERSEDED);
    *notice.add_former() = former;
    for (const std::string& url : own->peer_urls) notice.add_successor_urls(url);
    network_.Ask(
        urls,
        {"POST", std::string(peer_path::kSuccessor), notice.SerializeAsString(), std::chrono::seconds(2)},
        [](const absl::StatusOr<PeerAnswer>&) {});
  }
}

}  // namespace kvd::server
