// Finds the cluster of a member without data: it forms a new one, or joins a running one. The rules and the
// error texts are etcd's. server/start calls it, and then creates the data.
//
// Thread-safety: functions of their arguments. They block on the disk and the network.
// Errors: kFailedPrecondition and kInvalidArgument, whose text tells the operator what is wrong; kUnavailable
// and kPermissionDenied from the file system; kCancelled. A start that fails leaves the data directory as it
// was.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/dns/dns_client.h"
#include "server/config/config.h"
#include "server/membership/member_entry.h"
#include "server/membership/version.h"

namespace kvd::base {
class FileSystem;
}  // namespace kvd::base

namespace kvd::server {

class DiscoveryService;  // server/bootstrap/discovery.h

enum class StartMode {
  kNew,   // form a cluster: the log begins with the entries that add its members, the same on each of them
  kJoin,  // join a running cluster: the log is empty, and the leader sends everything
};

struct BootstrapResult {
  StartMode mode = StartMode::kNew;
  uint64_t local_id = 0;
  uint64_t cluster_id = 0;
  // All members of the cluster, this one among them, sorted by ID. Their names are empty if the cluster was
  // found through DNS.
  std::vector<Member> members;
};

// etcd members before this version end when they apply entries that kvd writes (as does etcd from 3.6 on).
inline constexpr Version kOldestPeerVersion{3, 5, 0};

// What another member says about the cluster.
struct RemoteCluster {
  uint64_t cluster_id = 0;
  std::vector<Member> members;
};

// Who responds at a peer URL.
struct RemoteMember {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t epoch = 0;  // 0: unknown
};

// What a member of --initial-cluster without data tells the others, with --initial-cluster-state=auto.
enum class InitialMemberState {
  kNone,     // nothing: it knows that the cluster exists
  kWaiting,  // it has no data
  kReady,    // it has no data, and can take its founding ID also after a crash
};
struct Announced {
  std::string cluster;  // the text of its --initial-cluster
  bool ready = false;   // kReady; otherwise kWaiting
};

// The peer port of such a member, and of any member with a cluster file and no data. Its first state is kNone.
class Announcer {
 public:
  virtual ~Announcer() = default;
  virtual void SetState(InitialMemberState state) = 0;
  // What the member waits for, for `kvctl status`.
  virtual void SetObstacle(const std::string& /*obstacle*/) {}
  // The peer URLs of the running members of the cluster that have sent a Raft request or a notice
  // (server/features/joining/initial_member_notices.h) so far.
  virtual std::vector<std::string> Callers() const = 0;
};

// The disk, the network and the name service that a bootstrap uses. Tests replace them.
struct BootstrapEnvironment {
  base::FileSystem* fs = nullptr;
  // GET /members from the first of these peer URLs that answers. `timeout` is for each URL.
  std::function<absl::StatusOr<RemoteCluster>(const std::vector<std::string>& peer_urls, Duration timeout)>
      fetch_cluster;
  // GET /members/state, which members of etcd do not serve.
  std::function<absl::StatusOr<RemoteMember>(const std::string& peer_url, Duration timeout)> fetch_member;
  // The body of one member's response to an empty notice (node/failover/failover.h). It is empty for a member of etcd.
  std::function<absl::StatusOr<std::string>(const std::vector<std::string>& peer_urls, Duration timeout)>
      fetch_status_message;
  // The cluster version that one member reports (GET /version at one of its peer URLs); none if the cluster
  // has not decided it yet. If the member itself is older than kOldestPeerVersion, the member's version.
  std::function<absl::StatusOr<std::optional<Version>>(const std::vector<std::string>& peer_urls,
                                                       Duration timeout)>
      fetch_version;
  // The version of the program that one member runs, from the same request.
  std::function<absl::StatusOr<Version>(const std::vector<std::string>& peer_urls, Duration timeout)>
      fetch_server_version;
  // Succeeds if the member at these peer URLs completes a linearizable read, which needs a leader with a quorum.
  std::function<absl::Status(const std::vector<std::string>& peer_urls, Duration timeout)> read_with_quorum;
  // For --initial-cluster-state=auto. Serves the peer port until the result is destroyed. `cluster`: the text of
  // --initial-cluster; `cluster_id`: the ID of the cluster that its members found.
  std::function<absl::StatusOr<std::shared_ptr<Announcer>>(const std::string& cluster, uint64_t cluster_id)>
      announce;
  // What the member at these peer URLs announces. An error if it announces nothing.
  std::function<absl::StatusOr<Announced>(const std::vector<std::string>& peer_urls, Duration timeout)>
      fetch_announcement;
  // Asks the members at these peer URLs, one after the other, to add this one as a learner (join_requests.h).
  // `former_id`: the ID that the cluster has had for this member, or 0. Returns the cluster after that. Errors:
  // kFailedPrecondition for HTTP 401 and 412; otherwise kUnavailable. With --read-replica it asks for that role.
  std::function<absl::StatusOr<RemoteCluster>(const std::vector<std::string>& peer_urls, uint64_t former_id,
                                              Duration timeout)>
      ask_to_join;
  // Asks them to make the learner `id` a read replica. The result is as above.
  std::function<absl::StatusOr<RemoteCluster>(const std::vector<std::string>& peer_urls, uint64_t id,
                                              Duration timeout)>
      ask_to_become_replica;
  // The addresses of a host name.
  std::function<absl::StatusOr<std::vector<std::string>>(const std::string& host)> resolve;
  // The SRV records of "_service._proto.domain".
  std::function<absl::StatusOr<std::vector<net::SrvRecord>>(const std::string& name)> services;
  // The discovery service that the settings name.
  std::function<std::unique_ptr<DiscoveryService>(const Config& config)> discovery;
  std::function<absl::Status(Duration)> pause;
  // Tells the service manager what the start waits for.
  std::function<void(const std::string& obstacle)> report_wait = [](const std::string&) {};
  // How long a step is repeated while a name does not resolve or a network is unreachable.
  Duration patience{0};
  // An error if something other than a member shows that the cluster has existed.
  std::function<absl::Status(uint64_t cluster_id, uint64_t member_id)> check_founding =
      [](uint64_t, uint64_t) { return absl::OkStatus(); };
};
// The real ones. Everything that waits ends with kCancelled once `interrupt_fd` is readable (-1: never).
// Borrows the settings.
absl::StatusOr<BootstrapEnvironment> SystemBootstrapEnvironment(const Config& config, int interrupt_fd = -1);

// Finds the cluster, and creates the data directory if it is missing. If `join_at` has URLs, the member joins
// there as with --initial-cluster-state=auto, and ignores the members in its settings.
// REQUIRES: Validate(config) is OK.
absl::StatusOr<BootstrapResult> Bootstrap(const Config& config, const BootstrapEnvironment& environment,
                                          const Urls& join_at = {});

// For the operator: that the member at `who` does not respond on its peer port, with the cause in `error`.
std::string DescribeSilence(const Config& config, const std::string& who, const absl::Status& error);

// For a start without data: kFailedPrecondition if a member with --read-replica would found a cluster.
absl::Status CheckReadReplicaJoins(const Config& config);

// Creates and checks the directories of a member. Borrows its arguments.
class DataDir {
 public:
  DataDir(const Config& config, base::FileSystem& fs) : config_(config), fs_(fs) {}

  // Creates missing directories (mode 0700), checks that they can be written, and warns about unknown files.
  // After a success, further calls do nothing.
  absl::Status Prepare();
  // Removes the directories that Prepare has created, if they are empty.
  void Undo();
  // Renames the data of a member that was removed from its cluster to "member.removed"
  // (membership/renamed_data/renames.h), so that the next start finds no data. The member must be stopped.
  // `members`: the remaining ones, which the next start queries.
  absl::Status RenameOldData(const std::vector<Member>& members);
  // Ends the member's right to take its founding ID without data. Call it in every start, after the log was created
  // or opened and before the member runs.
  absl::Status EndFounding();

 private:
  absl::Status Create(const std::string& dir);

  const Config& config_;
  base::FileSystem& fs_;
  std::vector<std::string> created_;  // outermost first
  bool prepared_ = false;
};

// On the first start on the data of an etcd: whether no other member is older than kOldestPeerVersion.
// Members that do not answer do not count. Errors: kFailedPrecondition.
absl::Status CheckVersionsOfOthers(uint64_t local_id, const std::vector<Member>& members,
                                   const BootstrapEnvironment& environment);
// The new cluster that --initial-cluster names, after the checks of a member that forms it, with the same
// errors. Uses only the resolver of `environment`. REQUIRES: config.initial_cluster can be parsed.
absl::StatusOr<BootstrapResult> StaticCluster(const Config& config, const BootstrapEnvironment& environment);

// The members that --initial-cluster names, with the IDs that they have in a new cluster. Errors: two members
// with the same ID.
absl::StatusOr<std::vector<Member>> InitialMembers(const Config& config);

}  // namespace kvd::server
