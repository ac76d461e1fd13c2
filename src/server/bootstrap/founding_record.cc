#include "server/bootstrap/founding_record.h"

#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::server::bootstrap_internal {
namespace {

std::string ReadyText(uint64_t cluster_id, uint64_t member_id) {
  return base::StrCat("cluster ", base::HexId(cluster_id), "\nmember ", base::HexId(member_id), "\n");
}

// Empty if the file does not exist.
absl::StatusOr<std::string> ContentOf(base::FileSystem& fs, const std::string& path) {
  const absl::StatusOr<bool> exists = fs.Exists(path);
  if (!exists.ok()) return exists.status();
  if (!*exists) return std::string();
  return base::ReadFile(fs, path);
}

}  // namespace

std::string FoundingRecord::ReadyFile() const {
  return base::JoinPath(config_.MemberDir(), file_name::kFounding);
}

absl::StatusOr<bool> FoundingRecord::IsReady(uint64_t cluster_id, uint64_t member_id) const {
  const absl::StatusOr<std::string> text = ContentOf(fs_, ReadyFile());
  if (!text.ok()) return text.status();
  return *text == ReadyText(cluster_id, member_id);
}

absl::Status FoundingRecord::SetReady(uint64_t cluster_id, uint64_t member_id) {
  return base::WriteFileAtomically(fs_, ReadyFile(), ReadyText(cluster_id, member_id));
}

absl::Status FoundingRecord::Clear() {
  const absl::StatusOr<bool> exists = fs_.Exists(ReadyFile());
  if (!exists.ok() || !*exists) return exists.status();
  if (absl::Status removed = fs_.Remove(ReadyFile()); !removed.ok()) return removed;
  return fs_.SyncDir(config_.MemberDir());
}

absl::StatusOr<std::optional<std::vector<std::string>>> FoundingRecord::LastPeers() const {
  const std::string dir = base::JoinPath(config_.data_dir, file_name::kRemovedMember);
  const absl::StatusOr<bool> exists = fs_.Exists(dir);
  if (!exists.ok()) return exists.status();
  if (!*exists) return std::nullopt;
  const absl::StatusOr<std::string> text = ContentOf(fs_, base::JoinPath(dir, file_name::kPeers));
  if (!text.ok()) return text.status();
  std::vector<std::string> urls;
  std::vector<std::string> lines = absl::StrSplit(*text, '\n');  // version 0.3 left one URL in each line
  for (const Member& member : ReadPeers(fs_, dir))
    lines.insert(lines.end(), member.peer_urls.begin(), member.peer_urls.end());
  for (const std::string& line : lines) {
    // A damaged line must not stop the start: --initial-cluster may still lead to the cluster.
    const absl::StatusOr<Url> url = ParseUrl(line);
    if (url.ok()) urls.push_back(url->ToString());
  }
  return std::make_optional(std::move(urls));
}

}  // namespace kvd::server::bootstrap_internal
