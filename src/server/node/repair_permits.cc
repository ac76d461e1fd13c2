#include "server/node/repair_permits.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/strings.h"
#include "server/membership/read_replicas.h"
#include "server/node/digest_check.h"
#include "server/replica/fence.h"

namespace kvd::server {
namespace {

// From the holder's last request. It covers the restart of the holder with its new database.
constexpr base::Nanos kPermitTime = std::chrono::seconds(10);

const raft::PeerStatus* ProgressOf(const raft::Status& status, uint64_t id) {
  const auto found = std::find_if(status.peers.begin(), status.peers.end(),
                                  [id](const raft::PeerStatus& peer) { return peer.id == id; });
  return found == status.peers.end() ? nullptr : &*found;
}

}  // namespace

void RepairPermits::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  const absl::StatusOr<RepairRequest> decoded = DecodeRepairRequest(request.body);
  if (!decoded.ok()) return respond({400, std::string(decoded.status().message())});
  // The address may belong to another cluster by now, so this refusal is not final.
  const std::optional<Greeting> own = DecodeGreeting(parts_.history.GreetingFor(decoded->member_id));
  if (decoded->cluster_id != parts_.members.cluster_id() || !own.has_value() ||
      CompareGreetings(*own, {.id = decoded->history, .origin = decoded->origin}) != Kinship::kSame) {
    return respond({repair_status::kNotNow, "it belongs to another cluster or history"});
  }
  if (!parts_.replica.is_leader()) return respond(NotLeader());
  // Members that repair themselves send no Raft messages, so the read needs a quorum of the others. After it,
  // this member has applied everything that was committed.
  parts_.replica.LinearizableRead([this, asked = *decoded, reply = std::move(respond)](Error error) mutable {
    if (error != Error::kOk) return reply({repair_status::kNotNow, "it has no quorum"});
    parts_.replica.driver().GetStatus(
        [this, asked, answer = std::move(reply)](const raft::Status& status) mutable {
          answer(Decide(asked, status));
        });
  });
}

PeerAnswer RepairPermits::NotLeader() const {
  return {repair_status::kNotLeader, MembersToJson(parts_.members.View()->Members())};
}

std::optional<PeerAnswer> RepairPermits::CheckMember(const RepairRequest& request,
                                                     const raft::PeerStatus* peer) const {
  if (peer == nullptr) return PeerAnswer{repair_status::kNever, "this member is not in the cluster any more"};
  if (peer->recent_active || peer->id == parts_.members.local_id()) {
    return PeerAnswer{repair_status::kNotNow, "it has just heard from a running member with this ID"};
  }
  // A snapshot would hide that the member may also have forgotten a vote.
  if (peer->match > request.last_index) {
    return PeerAnswer{repair_status::kNever,
                      base::StrCat("the log of this member ends at index ", request.last_index,
                                   ", but it had acknowledged index ", peer->match)};
  }
  return std::nullopt;
}

bool RepairPermits::AreOthersHealthy(uint64_t member, const raft::ConfState& membership) const {
  const std::vector<Alarm> alarms = parts_.alarms.List(AlarmType::kCorrupt);
  const auto differs = [&](uint64_t id) {
    // An alarm of member 0 means that no majority agrees on the data.
    return IsFenced(parts_.lessor, id) || std::any_of(alarms.begin(), alarms.end(), [id](const Alarm& alarm) {
             return alarm.member == id || alarm.member == 0;
           });
  };
  const uint64_t local = parts_.members.local_id();
  const auto healthy = std::count_if(membership.voters.begin(), membership.voters.end(), [&](uint64_t id) {
    return id != member && !differs(id) && (id == local || parts_.network.ActiveSince(id).has_value());
  });
  return !differs(local) && static_cast<size_t>(healthy) > membership.voters.size() / 2;
}

PeerAnswer RepairPermits::Decide(const RepairRequest& request, const raft::Status& status) {
  consensus_role_.AssertHeld();
  if (status.soft.role != raft::Role::kLeader) return NotLeader();
  const raft::PeerStatus* peer = ProgressOf(status, request.member_id);
  if (std::optional<PeerAnswer> refusal = CheckMember(request, peer)) return *std::move(refusal);
  if (!AreOthersHealthy(request.member_id, status.conf_state)) {
    return {repair_status::kNotNow, "the other members are no healthy majority"};
  }
  // No snapshot would come (snapshot_approval.h). After a refusal the member can start with its old database.
  if (parts_.digests.stats().disputed)
    return {repair_status::kNotNow, "the other members have different data"};
  // A read replica is in no quorum, so it neither waits for the permission nor keeps it from a voter.
  if (!IsReadReplica(*parts_.members.View(), request.member_id)) {
    if (std::optional<PeerAnswer> refusal = TakePermission(request.member_id, status))
      return *std::move(refusal);
  }
  parts_.replica.driver().SupportRepair(request.member_id, request.wants_snapshot);
  const bool sending = request.wants_snapshot || peer->state == raft::ProgressState::kSnapshot;
  return {sending ? repair_status::kSending : repair_status::kGranted, ""};
}

std::optional<PeerAnswer> RepairPermits::TakePermission(uint64_t member, const raft::Status& status) {
  const base::Nanos now = parts_.consensus.clock().Monotonic();
  const raft::PeerStatus* holder = ProgressOf(status, holder_);
  const bool held = holder != nullptr && !holder->recent_active && now < held_until_;
  if (held && holder_ != member) {
    return PeerAnswer{repair_status::kOtherRepairs,
                      base::StrCat("member ", base::HexId(holder_), " repairs itself first")};
  }
  if (!held) KVD_LOG(kWarn, "a member may replace its database", {"member-id", base::HexId(member)});
  holder_ = member;
  held_until_ = now + kPermitTime;
  return std::nullopt;
}

}  // namespace kvd::server
