// The flags with which a restore names the new member and its cluster. They are etcdutl's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "command.h"
#include "restored_cluster.h"
#include "server/config/config.h"
#include "server/restore/restored_member.h"

namespace kvd::utl {

class NewMemberFlags {
 public:
  void Define(FlagSet& flags);
  // Checks the flags, and derives those that were not given. Before the functions below.
  Exit Resolve();

  const std::string& data_dir() const { return data_dir_; }
  const std::string& wal_dir() const { return wal_dir_; }
  bool in_place() const { return in_place_; }
  // How much the operator wants the revision to be raised; nothing if the restore chooses.
  std::optional<int64_t> given_raise() const { return given_raise_; }
  // Whether this is the archive that the member of the cluster file writes.
  bool IsOwnArchive(const std::string& url) const;
  absl::StatusOr<server::RestoredIdentity> Identity(const ArchivedMembers& archived = nullptr) const;
  // Whether there is something to restore. Always, except with --seed-cluster, which may wait (cluster_seed.h).
  absl::StatusOr<bool> AwaitTurn() const;

 private:
  absl::StatusOr<server::Config> MemberConfig() const;

  Exit TakeDefaultsOfMember();

  FlagSet* flags_ = nullptr;
  std::string cluster_file_;
  std::vector<std::string> members_;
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
  server::TlsConfig peer_tls_;
};

// Adds each NAME=ADDRESS to the members of the file.
Exit AddMembers(const std::vector<std::string>& members, server::ClusterFile& file);

// For the log, after a restore.
void LogMembers(const server::RestoredIdentity& identity);

}  // namespace kvd::utl
