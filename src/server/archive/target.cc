#include "server/archive/target.h"

#include <utility>

#include "base/random.h"
#include "base/strings.h"
#include "server/archive/s3/s3_target.h"
#include "server/archive/sealed_target.h"

namespace kvd::server::archive {
namespace {

constexpr std::string_view kFileScheme = "file://";
// More than a member needs to go on (MemberDisk::ReserveBytes).
constexpr uint64_t kReserveBytes = uint64_t{256} << 20;

}  // namespace

bool IsUnreadable(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status) || absl::IsFailedPrecondition(status);
}

absl::Status PutBytes(Target& target, const std::string& path, std::string bytes) {
  return target.Put(
      path, [&bytes]() -> absl::StatusOr<std::string> { return std::exchange(bytes, std::string()); });
}

absl::StatusOr<std::string> GetBytes(Target& target, const std::string& path, size_t max_bytes) {
  std::string bytes;
  const absl::Status got = target.Get(path, [&](std::string_view piece) {
    if (bytes.size() + piece.size() > max_bytes) {
      return absl::DataLossError(base::StrCat(path, " has more than ", max_bytes, " bytes"));
    }
    bytes.append(piece);
    return absl::OkStatus();
  });
  if (!got.ok()) return got;
  return bytes;
}

namespace {

absl::StatusOr<std::unique_ptr<Target>> OpenPlain(std::string_view url, base::FileSystem& fs,
                                                  const S3Access& access) {
  if (url.starts_with(kS3Scheme)) return MakeS3Target(url, access, fs);
  if (url.starts_with(kFileScheme)) {
    std::string_view directory = url.substr(kFileScheme.size());
    if (!directory.starts_with('/')) {
      return absl::InvalidArgumentError(
          base::StrCat("\"", url, "\" must have an absolute path: file:///DIRECTORY"));
    }
    while (directory.size() > 1 && directory.ends_with('/')) directory.remove_suffix(1);
    return MakeFileTarget(fs, std::string(directory), kReserveBytes, base::SystemSeed());
  }
  return absl::InvalidArgumentError(base::StrCat(
      "\"", url, "\" is no place for an archive: file:///DIRECTORY or s3://BUCKET/PREFIX?endpoint=URL"));
}

}  // namespace

absl::StatusOr<std::unique_ptr<Target>> OpenTarget(std::string_view url, base::FileSystem& fs,
                                                   const TargetOptions& options) {
  absl::StatusOr<std::unique_ptr<Target>> target = OpenPlain(url, fs, options.s3);
  if (!target.ok()) return target;
  std::string key;
  if (!options.key_file.empty()) {
    absl::StatusOr<std::string> read = ReadKeyFile(fs, options.key_file);
    if (!read.ok()) {
      return absl::Status(read.status().code(),
                          base::StrCat("--backup-encryption-key-file: ", read.status().message()));
    }
    key = *std::move(read);
  }
  return SealTarget(*std::move(target), std::move(key));
}

absl::StatusOr<std::unique_ptr<Target>> OpenTargetOf(const Config& config, base::FileSystem& fs) {
  if (config.backup_to.empty()) return nullptr;
  absl::StatusOr<std::unique_ptr<Target>> target = OpenTarget(
      config.backup_to, fs, {.s3 = config.s3_access, .key_file = config.backup_encryption_key_file});
  if (target.ok()) return target;
  return absl::Status(target.status().code(), base::StrCat("--backup-to: ", target.status().message()));
}

}  // namespace kvd::server::archive
