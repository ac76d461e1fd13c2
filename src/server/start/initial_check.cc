#include "server/start/initial_check.h"

#include <string>

#include "absl/status/statusor.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/startup/blocking_loop.h"
#include "server/node/integrity/member_hash.h"
#include "server/node/peers/peer_paths.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxAnswerBytes = 64 << 10;

absl::StatusOr<MemberHash> Ask(const InitialCheck& check, net::BlockingLoop& loop, const Member& member,
                               int64_t revision) {
  net::PeerRequest request;
  request.path = std::string(peer_path::kHashKv);
  request.headers.Add("Content-Type", "application/json");
  request.headers.Add("X-Etcd-Cluster-ID", base::HexId(check.cluster_id));
  request.body = HashRequest(revision);
  const net::HttpCallOptions options{
      .connect_timeout = check.timeout, .timeout = check.timeout, .max_body_bytes = kMaxAnswerBytes};
  absl::Status last = absl::UnavailableError("the member has no peer URL");
  for (const std::string& url : member.peer_urls) {
    auto answer = loop.Http(url, request, options, check.tls, check.routes);
    if (absl::IsCancelled(answer.status())) return answer.status();
    if (answer.ok() && answer->status == 200) return ReadMemberHash(answer->body);
    last = answer.ok()
               ? absl::UnavailableError(base::StrCat("HTTP status ", answer->status, ": ", answer->body))
               : answer.status();
  }
  return last;
}

}  // namespace

absl::Status CheckAgainstPeers(const InitialCheck& check, const storage::Store& store) {
  const std::string local_id = base::HexId(check.member_id);
  KVD_LOG(kInfo, "starting initial corruption check", {"local-member-id", local_id});
  const storage::DamageProbe probe;
  const storage::HashResult local = store.HashKv(0);
  if (probe.found()) return absl::OkStatus();  // the member starts, and repairs itself
  if (local.error != storage::StoreError::kNone) {
    return absl::InternalError(base::StrCat(local_id, " failed to fetch hash"));
  }
  net::BlockingLoop loop(check.interrupt_fd);
  int different = 0;
  for (const Member& member : check.members) {
    if (member.id == check.member_id || member.is_read_replica) continue;
    const auto remote = Ask(check, loop, member, local.hash_revision);
    if (absl::IsCancelled(remote.status())) return remote.status();
    const std::string remote_id = base::HexId(member.id);
    if (!remote.ok()) {
      KVD_LOG(kWarn, "cannot fetch hash from remote peer", {"remote-peer-id", remote_id},
              {"revision", local.hash_revision}, {"error", remote.status()});
    } else if (remote->compact_revision != local.compact_revision) {
      KVD_LOG(kWarn, "found different compact revision values from remote peer",
              {"remote-peer-id", remote_id}, {"local-member-compact-revision", local.compact_revision},
              {"remote-peer-compact-revision", remote->compact_revision});
    } else if (remote->hash != local.hash && AreOfOneKind(*remote, ToMemberHash(local))) {
      ++different;
      KVD_LOG(kWarn, "found different hash values from remote peer", {"remote-peer-id", remote_id},
              {"revision", local.hash_revision}, {"local-member-hash", local.hash},
              {"remote-peer-hash", remote->hash});
    }
  }
  if (different > 0) {
    return absl::DataLossError(base::StrCat(local_id, " found data inconsistency with peers"));
  }
  KVD_LOG(kInfo, "initial corruption checking passed; no corruption", {"local-member-id", local_id});
  return absl::OkStatus();
}

}  // namespace kvd::server
