// Where the files of an archive are: a directory, or a bucket of an object store. A file appears as a whole or
// not at all. Paths are "<directory>/<name>".
//
// Thread-compatible. Calls block until the target has answered, or a time limit has passed.
// Errors: those of the file system or of the server, with a text that names the target.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/config/config.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server::archive {

// The next piece of a file; an empty one at its end.
using ReadPiece = absl::FunctionRef<absl::StatusOr<std::string>()>;
using WritePiece = absl::FunctionRef<absl::Status(std::string_view piece)>;

// Pieces of large files have about this size.
inline constexpr size_t kPieceBytes = 1 << 20;

class Target {
 public:
  virtual ~Target() = default;
  // As the operator has named it.
  virtual const std::string& url() const = 0;
  // Tells keys apart, and does not reveal them. Empty if the files are not encrypted.
  virtual std::string key_id() const { return ""; }
  // Sorted.
  virtual absl::StatusOr<std::vector<std::string>> Directories() = 0;
  // The names in a directory that come after `after`, sorted. Empty for one that does not exist.
  virtual absl::StatusOr<std::vector<std::string>> Files(const std::string& directory,
                                                         const std::string& after) = 0;
  // Replaces a file with this path. Creates the directory.
  virtual absl::Status Put(const std::string& path, ReadPiece next) = 0;
  // Like Put, for a file of about `bytes`. An object store chooses the size of its parts by it. `next` may call
  // other functions of the target, and after an error nothing more is read.
  virtual absl::Status PutSized(const std::string& path, uint64_t /*bytes*/, ReadPiece next) {
    return Put(path, next);
  }
  // `sink` may call other functions of the target. Errors: also kNotFound, and those of `sink`.
  virtual absl::Status Get(const std::string& path, WritePiece sink) = 0;
  // OK if there is no such file. Errors: also kPermissionDenied if the target refuses it, as a bucket with Object
  // Lock may. Other calls can still succeed then.
  virtual absl::Status Remove(const std::string& path) = 0;
  // Removes what writers that have ended before their time have left in a directory, and the directory if
  // nothing else is in it.
  virtual absl::Status Tidy(const std::string& directory) = 0;
  // How many more bytes can be written. Nothing if that is unknown, as for an object store.
  virtual std::optional<uint64_t> FreeBytes() { return std::nullopt; }
  // Any thread: ends the running call, and all later ones, if they wait for a server.
  virtual void Interrupt() {}
};

// Whether an error of Get means that the file is damaged, gone, or encrypted in another way, and not that the target
// cannot be used.
bool IsUnreadable(const absl::Status& status);

absl::Status PutBytes(Target& target, const std::string& path, std::string bytes);
// Errors: also kDataLoss if the file has more than `max_bytes`.
absl::StatusOr<std::string> GetBytes(Target& target, const std::string& path, size_t max_bytes);

// A directory, which must exist. Nothing is written while less than `reserve_bytes` are free there: the
// member's own files may be on the same disk.
std::unique_ptr<Target> MakeFileTarget(base::FileSystem& fs, std::string directory, uint64_t reserve_bytes,
                                       uint64_t random);

struct TargetOptions {
  S3Access s3;
  std::string key_file;  // encrypts the files (sealed_target.h); empty: they are not encrypted
};
// The target of a URL: file:///DIRECTORY, or s3://BUCKET/PREFIX (s3/s3_target.h). Does not use it yet. `fs`
// must outlive it. Errors: kInvalidArgument; those of reading the key.
absl::StatusOr<std::unique_ptr<Target>> OpenTarget(std::string_view url, base::FileSystem& fs,
                                                   const TargetOptions& options);
// The same for the --backup-to of a member. Returns null without that flag.
absl::StatusOr<std::unique_ptr<Target>> OpenTargetOf(const Config& config, base::FileSystem& fs);

}  // namespace kvd::server::archive
