// A backup that gets its name when it is complete, checked and on disk. It never destroys a newer backup of its cluster.
//
// Thread-compatible; the calls block. Errors: those of the file system, and as noted.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"

namespace kvd::embed {

class BackupFile {
 public:
  // What is known of the member that sends the data.
  enum class Source {
    kCurrent,      // it has all committed writes
    kMaybeBehind,  // no quorum has confirmed that
    kMaybeWrong,   // its data differ from another member's
  };

  // `path` is a result of base::FileToReplace. The data go to `part` first, which must not exist.
  absl::Status Create(std::string path, const std::string& part);
  absl::Status Append(std::string_view bytes);
  // Returns the name to which a newer backup at `path` has moved, or "". An error of `go_on` ends the call.
  // Errors: kDataLoss if the data are incomplete; kFailedPrecondition if `source` is not good enough to replace the file.
  absl::StatusOr<std::string> Publish(Source source, absl::FunctionRef<absl::Status()> go_on);
  // Removes the data, unless they are published.
  void Discard();
  // Makes the name durable, after Publish.
  absl::Status SyncName();
  uint64_t size() const { return size_; }

 private:
  absl::StatusOr<std::string> NameForOldFile(Source source, absl::FunctionRef<absl::Status()> go_on);

  base::FileSystem& fs_ = base::PosixFileSystem();
  std::string path_;
  std::unique_ptr<base::File> file_;
  uint64_t size_ = 0;
};

}  // namespace kvd::embed
