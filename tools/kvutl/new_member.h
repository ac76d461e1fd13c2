// The flags with which a restore names the new member and its cluster. They are etcdutl's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "command.h"
#include "restored_cluster.h"
#include "server/config/config.h"
#include "server/recovery/restore/restore.h"

namespace kvd::utl {

inline constexpr std::string_view kHowOthersJoin =
    "Once this member serves, rename the old data of each other member, and start that member: see \"Restore "
    "the cluster\" in docs/recovery.md. A member that still has its old data prints the command for that.\n";

class NewMemberFlags {
 public:
  // `recovers`: for `kvutl recover` and `take-back`, which have no flags for other voters or for the revision.
  void Define(FlagSet& flags, bool recovers);
  // Checks the flags, and derives those that were not given. Before the functions below.
  Exit Resolve();

  // Without the voters. Errors: kInvalidArgument for a wrong URL.
  absl::StatusOr<server::RestoreRequest> Request() const;
  // Sets the voters of a restore on each machine, and leaves them out for a recovered member. Errors: as IdentityOf.
  absl::Status ChooseVoters(const RestoreSource& source, server::RestoreRequest& request) const;
  // Whether there is something to restore. Always, except with --seed-cluster, which may wait (cluster_seed.h).
  absl::StatusOr<bool> AwaitTurn() const;

 private:
  absl::StatusOr<server::Config> MemberConfig() const;

  void DefineForEachMachine(FlagSet& flags);
  Exit TakeDefaultsOfMember();
  Exit TakeDefaultsOfOldData();

  FlagSet* flags_ = nullptr;
  std::string cluster_file_;
  std::vector<std::string> members_, given_up_;
  std::optional<RestoredCluster> cluster_;  // with a cluster file, unless the flags name a cluster
  std::string data_dir_, wal_dir_;
  std::string name_ = "default";
  std::string initial_cluster_ = "default=http://localhost:2380";
  std::string token_ = "etcd-cluster";
  std::string peer_urls_ = "http://localhost:2380";
  uint64_t raise_ = 0;
  bool mark_compacted_ = false;
  std::optional<int64_t> given_raise_;
  bool in_place_ = false;
  bool seeds_ = false;
  std::string backup_to_, backup_key_file_, again_;
  bool recovers_ = false;
  server::TlsConfig peer_tls_;
};

// Adds each NAME=ADDRESS to the members of the file.
Exit AddMembers(const std::vector<std::string>& members, server::ClusterFile& file);

}  // namespace kvd::utl
