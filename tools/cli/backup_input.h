// A backup that a user names as a file, as a pipe, or as "-" for stdin. A database is not read in order, so a stream is
// copied to a temporary file first. That file has no name, and so cannot outlast the process.
//
// Thread-compatible; Open blocks.
#pragma once

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"

namespace kvd::ctl {

class BackupInput {
 public:
  BackupInput() = default;
  ~BackupInput();
  BackupInput(const BackupInput&) = delete;
  BackupInput& operator=(const BackupInput&) = delete;

  // The copy is made in `directory`, or the nearest one above it that exists. Empty: $TMPDIR or /tmp. An error of
  // `go_on` ends the call. Errors: kInvalidArgument if stdin is a terminal; as base::IoError.
  absl::Status Open(
      const std::string& name, const std::string& directory = "",
      absl::FunctionRef<absl::Status()> go_on = [] { return absl::OkStatus(); });
  // A regular file, while this object lives.
  const std::string& path() const { return path_; }
  // `error` with the user's name in the place of path().
  absl::Status Named(const absl::Status& error) const;

 private:
  std::string name_, path_;
  int copy_ = -1;
};

}  // namespace kvd::ctl
