#include "server/node/v2_guard.h"

#include <chrono>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/membership/v2_store.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kV2WarningInterval = std::chrono::minutes(1);
// The file is not rewritten for each entry. Until the member has caught up, this path stands for the later keys.
// No deletion in the log removes it.
constexpr std::string_view kUnknownV2Keys =
    "/1/ (perhaps others: the join was interrupted; to find out, remove the member and add it again)";

// Only members of etcd 3.5 and older keep v2 data. Without them, the v2 requests in the log are obsolete. A
// cluster whose version is kept for the way back has had a member of kvd that accepted the loss.
bool HasMembersWithV2Store(const ClusterView& cluster) {
  return !cluster.downgrade.enabled && (!cluster.version || *cluster.version < kFirstVersionWithoutV2);
}

}  // namespace

V2Guard::V2Guard(Options options, base::FileSystem& fs, const base::Clock& clock)
    : options_(std::move(options)),
      file_(base::JoinPath(options_.member_dir, file_name::kV2Keys)),
      fs_(fs),
      clock_(clock),
      joining_(options_.is_new) {}

absl::Status V2Guard::Load() {
  base::MutexLock lock(mutex_);
  if (options_.joins) {
    has_file_ = true;
    return base::WriteFileAtomically(fs_, file_, "");
  }
  const absl::StatusOr<bool> exists = fs_.Exists(file_);
  if (!exists.ok() || !*exists) return exists.status();
  if (options_.is_new) return fs_.Remove(file_);
  const absl::StatusOr<std::string> text = base::ReadFile(fs_, file_);
  if (!text.ok()) return text.status();
  std::vector<std::string> paths;
  for (const absl::string_view line : absl::StrSplit(*text, '\n', absl::SkipEmpty())) {
    if (!absl::CUnescape(line, &paths.emplace_back())) paths.back() = std::string(line);
  }
  keys_ = V2Keys::FromPaths(paths);
  joining_ = has_file_ = true;
  return absl::OkStatus();
}

void V2Guard::OnEntry(const raft::Entry& entry) {
  base::MutexLock lock(mutex_);
  // The takeover, or an earlier run, has seen these entries.
  if (!joining_ && entry.index <= options_.log_at_start) return;
  if (keys_.Apply(entry)) OnData();
}

void V2Guard::OnSnapshot(std::string_view v2_store) {
  V2Keys keys = V2Keys::FromSnapshot(v2_store);
  base::MutexLock lock(mutex_);
  keys_ = std::move(keys);
  if (!keys_.Paths(clock_.Wall()).empty()) OnData();
}

void V2Guard::OnData() {
  if (joining_) {
    if (file_is_partial_) return;
    std::vector<std::string> paths = keys_.Paths(clock_.Wall());
    if (paths.empty()) return;
    paths.emplace_back(kUnknownV2Keys);
    Save(paths);
    file_is_partial_ = true;
    return;
  }
  const V2Keys written = std::exchange(keys_, {});
  if (clock_.Monotonic() < next_warning_) return;
  const std::vector<std::string> paths = written.Paths(clock_.Wall());
  if (paths.empty()) return;
  next_warning_ = clock_.Monotonic() + kV2WarningInterval;
  KVD_LOG(kWarn, "dropping data of etcd's v2 API that other members have; they are lost with the last etcd",
          {"data", DescribeV2Data(paths)});
}

void V2Guard::Save(const std::vector<std::string>& paths) {
  std::string text;
  for (const std::string& path : paths) base::StrAppend(&text, absl::CEscape(path), "\n");
  has_file_ = true;
  if (const absl::Status written = base::WriteFileAtomically(fs_, file_, text); !written.ok()) {
    KVD_LOG(kError, "cannot record the keys of etcd's v2 API for the next start", {"error", written});
  }
}

bool V2Guard::HasAccepted() {
  base::MutexLock lock(mutex_);
  return !joining_;
}

absl::Status V2Guard::CheckCaughtUp(const ClusterView& cluster) {
  base::MutexLock lock(mutex_);
  if (!joining_) return absl::OkStatus();
  const std::vector<std::string> paths = keys_.Paths(clock_.Wall());
  if (!paths.empty() && !options_.may_drop && HasMembersWithV2Store(cluster)) {
    Save(paths);
    return absl::FailedPreconditionError(
        base::StrCat("this member does not serve, because the cluster has ", V2Refusal(paths)));
  }
  if (!paths.empty()) KVD_LOG(kWarn, "dropping data of etcd's v2 API", {"data", DescribeV2Data(paths)});
  keys_ = {};
  joining_ = false;
  if (!has_file_) return absl::OkStatus();
  absl::Status removed = fs_.Remove(file_);
  if (removed.ok()) removed = fs_.SyncDir(options_.member_dir);
  if (!removed.ok()) KVD_LOG(kWarn, "cannot remove the list of v2 keys", {"error", removed});
  return absl::OkStatus();
}

}  // namespace kvd::server
