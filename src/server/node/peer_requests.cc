#include "server/node/peer_requests.h"

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/json.h"
#include "base/strings.h"
#include "kvdpb/care.pb.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/problems.h"
#include "server/node/service_state.h"
#include "server/node/snapshot_transfer.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxHashRequestBytes = 1024;

// Reads {"revision":N}, the form in which etcd's corruption check asks for a hash; 0 if there is no revision.
std::optional<int64_t> HashRevision(std::string_view body) {
  int64_t revision = 0;
  if (body.empty()) return revision;
  if (body.size() > kMaxHashRequestBytes) return std::nullopt;
  const absl::StatusOr<base::Json> request = base::ParseJson(body);
  if (!request.ok() || !base::ReadInteger(*request, "revision", &revision)) return std::nullopt;
  return revision;
}

}  // namespace

void PeerRequests::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  const std::string_view path = request.path;
  if (path.starts_with(peer_path::kPromote)) return parts_.members.ServePromote(request, std::move(respond));
  if (path == peer_path::kLeave || path == peer_path::kStay)
    return parts_.members.departure().Serve(request, std::move(respond));
  if (path == peer_path::kFiles) return parts_.snapshots.ServeFiles(std::move(respond));
  if (const auto added = handlers_.find(path); added != handlers_.end())
    return added->second(request, std::move(respond));
  if (path == peer_path::kHashKv) return ServeHashKv(request, std::move(respond));
  const bool of_leases = path == peer_path::kLeases || path == peer_path::kLeasesInternal;
  const bool allowed =
      of_leases ? request.method == "POST" : request.method == "GET" || request.method == "HEAD";
  if (!allowed) return respond({405, "Method Not Allowed\n"});
  if (path == peer_path::kLeases) return parts_.leases.ServeRenew(request, std::move(respond));
  if (path == peer_path::kLeasesInternal) return parts_.leases.ServeTimeToLive(request, std::move(respond));
  if (path == peer_path::kDigest) return respond(parts_.digests.Serve(request));
  if (path == peer_path::kState) return respond({200, parts_.service.Describe().SerializeAsString()});
  if (path == peer_path::kProblems) return respond({200, parts_.problems.Own().SerializeAsString()});
  if (path == peer_path::kVersion) return parts_.version.ServeVersion(std::move(respond));
  if (path == peer_path::kDowngradeEnabled) return parts_.version.ServeDowngradeEnabled(std::move(respond));
  if (path != peer_path::kMembers) return respond({404, "404 page not found\n"});
  respond({200, absl::StrCat(MembersToJson(parts_.cluster.View()->Members()), "\n")});
}

void PeerRequests::ServeHashKv(const PeerRequest& request, PeerReceiver::Respond respond) {
  const std::optional<int64_t> revision = HashRevision(request.body);
  if (!revision) return respond({400, "error unmarshalling request\n"});
  // A leader of etcd would stop the whole cluster for a member that has taken itself out already.
  if (parts_.service.phase() == ServicePhase::kOutOfService)
    return respond({503, std::string(ErrorText(Error::kOutOfService))});
  auto answer = std::make_shared<PeerReceiver::Respond>(std::move(respond));
  auto done = [&header = parts_.header, can_fence = parts_.can_fence,
               answer](const storage::HashResult& hash) {
    if (hash.error != storage::StoreError::kNone) {
      return (*answer)({400, std::string(ErrorText(ToError(hash.error)))});
    }
    (*answer)(
        {200, absl::StrCat("{\"header\":{\"cluster_id\":", header.cluster_id(),
                           ",\"member_id\":", header.member_id(), ",\"revision\":", hash.current_revision,
                           ",\"raft_term\":", header.term(), "},\"hash\":", hash.hash,
                           ",\"compact_revision\":", hash.compact_revision,
                           ",\"hash_revision\":", hash.hash_revision, ",\"kvdcanfence\":", can_fence ? 1 : 0,
                           ",\"kvdofcompaction\":", hash.of_compaction ? 1 : 0, "}")});
  };
  if (!parts_.hashes.HashKv(*revision, {nullptr, std::move(done)})) {
    (*answer)({503, std::string(ErrorText(Error::kTooManyRequests))});
  }
}

}  // namespace kvd::server
