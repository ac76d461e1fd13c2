#include <sys/stat.h>

#include "base/cause.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/founding_record.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::server {
namespace {

using bootstrap_internal::FoundingRecord;

absl::Status Annotated(std::string_view what, const absl::Status& status) {
  return base::Prefixed(base::StrCat(what, ": "), status);
}

// Checks that a file can be created and removed.
absl::Status CheckWritable(base::FileSystem& fs, const std::string& dir) {
  const std::string probe = base::JoinPath(dir, ".touch");
  auto file = fs.Open(probe, base::FileSystem::Mode::kCreate);
  if (!file.ok()) return file.status();
  file->reset();
  return fs.Remove(probe);
}

// Warns if other users may read the directory. As in etcd, the permissions stay as they are.
void WarnOfPermissions(const std::string& dir) {
  struct stat info {};
  if (::stat(dir.c_str(), &info) != 0 || (info.st_mode & 0777) == 0700) return;
  char mode[8];
  std::snprintf(mode, sizeof(mode), "%04o", info.st_mode & 0777U);
  KVD_LOG(kWarn, "directory has other permissions than the recommended 0700", {"dir", dir},
          {"permission", mode});
}

absl::Status CheckEntries(const Config& config, base::FileSystem& fs) {
  auto names = fs.List(config.data_dir);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (name == "proxy") {
      return absl::FailedPreconditionError(base::StrCat(
          "the data directory ", config.data_dir,
          " is that of a v2 proxy, which kvd does not have. Name another directory in --data-dir"));
    }
    // "fixtures" holds the certificates that --auto-tls has made, and "shared" the socket of a shared store.
    const bool known = name == "member" || name == "fixtures" || name == "shared" || name == ".touch" ||
                       name == "lost+found" || ReasonOfName(name);
    if (known) continue;
    KVD_LOG(kWarn, "found invalid file under data directory", {"filename", name},
            {"data-dir", config.data_dir});
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status DataDir::Create(const std::string& dir) {
  auto existed = fs_.Exists(dir);
  if (!existed.ok()) return existed.status();
  if (!*existed) created_.push_back(dir);
  return fs_.CreateDirs(dir);
}

absl::Status DataDir::Prepare() {
  if (prepared_) return absl::OkStatus();
  if (absl::Status status = Create(config_.data_dir); !status.ok()) {
    return Annotated("cannot access data directory", status);
  }
  if (absl::Status status = CheckEntries(config_, fs_); !status.ok()) return status;
  if (created_.empty() && fs_.is_real()) WarnOfPermissions(config_.data_dir);
  for (const std::string& dir : {config_.MemberDir(), config_.SnapDir()}) {
    if (absl::Status status = Create(dir); !status.ok()) {
      return Annotated("cannot access member directory", status);
    }
  }
  if (absl::Status status = CheckWritable(fs_, config_.MemberDir()); !status.ok()) {
    return Annotated("cannot write to member directory", status);
  }
  prepared_ = true;
  return absl::OkStatus();
}

absl::Status DataDir::EndFounding() {
  return FoundingRecord(config_, fs_).Clear();
}

absl::Status DataDir::RenameOldData(const std::vector<Member>& members) {
  // Without the file, the next start still queries the members of --initial-cluster.
  if (absl::Status saved = WritePeers(fs_, config_.MemberDir(), members); !saved.ok()) {
    KVD_LOG(kWarn, "cannot save the peer URLs of the remaining members", {"error", saved});
  }
  if (absl::Status moved = RenameRemoved(fs_, config_.data_dir, config_.wal_dir); !moved.ok()) return moved;
  KVD_LOG(kInfo, "the data of the removed member are renamed; the next start joins the cluster again",
          {"directory", base::JoinPath(config_.data_dir, file_name::kRemovedMember)});
  return absl::OkStatus();
}

void DataDir::Undo() {
  for (auto dir = created_.rbegin(); dir != created_.rend(); ++dir) {
    // Remove fails for a directory that is not empty.
    if (absl::Status removed = fs_.Remove(*dir); !removed.ok()) break;
  }
  created_.clear();
  prepared_ = false;
}

}  // namespace kvd::server
