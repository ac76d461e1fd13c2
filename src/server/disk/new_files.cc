#include "server/disk/new_files.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/file_system.h"
#include "base/log.h"

namespace kvd::server {

NewFiles::NewFiles(base::FileSystem& fs, std::string dir) : fs_(&fs), dir_(std::move(dir)) {
  for (std::filesystem::path at = dir_; at.has_relative_path() && !fs.Exists(at).value_or(true);
       at = at.parent_path()) {
    if (at.has_filename()) missing_.push_back(at);
  }
  if (!missing_.empty()) {
    names_.emplace();
  } else if (absl::StatusOr<std::vector<std::string>> names = fs.List(dir_); names.ok()) {
    names_ = *std::move(names);
  }
}

void NewFiles::Remove() const {
  if (!names_.has_value()) return;
  const std::vector<std::string> now = fs_->List(dir_).value_or(std::vector<std::string>());
  // In reverse order, the record of a received database is removed before the database, and the log before it too.
  for (auto name = now.rbegin(); name != now.rend(); ++name) {
    if (std::binary_search(names_->begin(), names_->end(), *name)) continue;
    absl::Status removed = fs_->RemoveAll(base::JoinPath(dir_, *name));
    if (removed.ok()) removed = fs_->SyncDir(dir_);
    if (!removed.ok()) {
      KVD_LOG(kWarn, "cannot remove an unfinished file", {"error", removed});
      return;
    }
  }
  RemoveEmptyDirectories();
}

void NewFiles::RemoveEmptyDirectories() const {
  // Remove fails for a directory that is not empty, and then also for those above it.
  for (const std::string& dir : missing_) fs_->Remove(dir).IgnoreError();
}

}  // namespace kvd::server
