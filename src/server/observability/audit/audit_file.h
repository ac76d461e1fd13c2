// Appends lines to a file that may be full, renamed, removed, or a FIFO whose reader is slow or gone. Lines wait
// in memory until they are written. No function waits for a reader.
//
// Thread-compatible.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace kvd::server {

class AuditFile {
 public:
  explicit AuditFile(std::string path) : path_(std::move(path)) {}
  ~AuditFile();
  AuditFile(const AuditFile&) = delete;
  AuditFile& operator=(const AuditFile&) = delete;

  // Opens the file, and creates it if there is none, readable for its owner only. If it ends inside a line,
  // the next line begins a new one. A FIFO without a reader is no error. Errors: kInvalidArgument if the file
  // cannot be opened.
  absl::Status Open();
  // Whether Append may be called: less than kMostWaitingBytes wait.
  bool HasRoom() const { return waiting_.size() < kMostWaitingBytes; }
  // `line` ends with a newline and has no other.
  void Append(std::string_view line) { waiting_.append(line); }
  bool empty() const { return waiting_.empty(); }
  // Writes as much as the file takes. If the path does not name the open file any more, goes on in the one that
  // it names, with a whole line. Errors: why lines still wait.
  absl::Status Write();

  static constexpr size_t kMostWaitingBytes = size_t{4} << 20;

 private:
  void FollowPath();
  bool EndsInsideLine() const;
  void Close();
  void DropWritten();  // removes the lines from waiting_ that the open file has
  absl::Status Error(const char* what) const;

  const std::string path_;
  int fd_ = -1;
  std::string waiting_;  // begins with a whole line
  size_t written_ = 0;   // bytes of waiting_ that the open file already has
};

}  // namespace kvd::server
