#include "server/node/snapshot_checks.h"

#include <string_view>

#include "absl/strings/str_cat.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "server/auth/auth_store.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/snapshot_files.h"
#include "server/lease/lease_record.h"
#include "server/membership/cluster.h"
#include "server/replica/alarms.h"
#include "server/replica/state_machine.h"

namespace kvd::server {
namespace {

constexpr std::string_view kChecksumPrefix = "crc32c=";

}  // namespace

std::string ChecksumContext(uint32_t crc) {
  return absl::StrCat(base::ToAbsl(kChecksumPrefix), absl::Hex(crc, absl::kZeroPad8));
}

absl::Status CheckSnapshotFile(base::FileSystem& fs, const raft::Message& message, const std::string& path) {
  if (!message.context.starts_with(kChecksumPrefix) || KVD_MUTANT("damaged_snapshot_adopted")) {
    return absl::OkStatus();
  }
  const absl::StatusOr<FileSum> crc = SumOfFile(fs, path);
  if (!crc.ok()) return crc.status();
  if (ChecksumContext(crc->crc32c) != message.context) {
    return absl::DataLossError("the database was damaged on its way: its checksum does not match");
  }
  return absl::OkStatus();
}

absl::Status CheckTables(const storage::Store& store, int64_t max_learners) {
  Cluster cluster(Cluster::Options{max_learners});
  Alarms alarms;
  AuthStore auth;
  absl::Status loaded = LoadTables(store, cluster, alarms, auth, [](const LeaseRecord&) {});
  if (!loaded.ok()) return loaded;
  raft::ConfState members;
  if (!ConfStateFromJson(store.conf_state(), &members) || members.voters.empty()) {
    return absl::DataLossError("the database of the snapshot names no members");
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
