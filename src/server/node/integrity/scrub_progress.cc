#include "server/node/integrity/scrub_progress.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace {

// The file has a fixed size: the CRC-32C of the rest, the format, the two times, and the position, followed by zeros.
// Numbers are big-endian.
constexpr size_t kScrubFileBytes = 128;
constexpr uint32_t kScrubFormat = 1;
constexpr size_t kScrubPositionAt = 24;

std::string ScrubPath(const std::string& member_dir) {
  return base::JoinPath(member_dir, file_name::kScrub);
}

std::string ScrubDamagePath(const std::string& member_dir) {
  return base::JoinPath(member_dir, file_name::kScrubDamage);
}

}  // namespace

ScrubProgress ReadScrubProgress(base::FileSystem& fs, const std::string& member_dir) {
  const absl::StatusOr<std::string> file = base::ReadFile(fs, ScrubPath(member_dir));
  if (!file.ok() || file->size() < kScrubFileBytes) return {};
  const std::string_view bytes = std::string_view(*file).substr(0, kScrubFileBytes);
  if (base::LoadBigEndian32(bytes.data()) != base::Crc32c(0, bytes.substr(4)) ||
      base::LoadBigEndian32(&bytes[4]) != kScrubFormat) {
    return {};
  }
  const std::string_view position = bytes.substr(kScrubPositionAt);
  return {.started = base::Nanos(static_cast<int64_t>(base::LoadBigEndian64(&bytes[8]))),
          .completed = base::Nanos(static_cast<int64_t>(base::LoadBigEndian64(&bytes[16]))),
          .position = std::string(position.substr(0, position.find('\0')))};
}

absl::Status WriteScrubProgress(base::FileSystem& fs, const std::string& member_dir,
                                const ScrubProgress& progress) {
  std::string bytes(4, '\0');
  base::AppendBigEndian32(bytes, kScrubFormat);
  base::AppendBigEndian64(bytes, static_cast<uint64_t>(progress.started.count()));
  base::AppendBigEndian64(bytes, static_cast<uint64_t>(progress.completed.count()));
  bytes.append(progress.position);
  bytes.resize(kScrubFileBytes);
  base::StoreBigEndian32(bytes.data(), base::Crc32c(0, std::string_view(bytes).substr(4)));
  const absl::StatusOr<std::unique_ptr<base::File>> file =
      fs.Open(ScrubPath(member_dir), base::FileSystem::Mode::kCreate);
  return file.ok() ? (*file)->WriteAt(0, bytes) : file.status();
}

std::set<std::string> ReadDamagedFiles(base::FileSystem& fs, const std::string& member_dir) {
  const std::string text = base::ReadFile(fs, ScrubDamagePath(member_dir)).value_or("");
  return absl::StrSplit(text, '\n', absl::SkipEmpty());
}

absl::Status WriteDamagedFiles(base::FileSystem& fs, const std::string& member_dir,
                               const std::set<std::string>& names) {
  if (names.empty()) return fs.RemoveAll(ScrubDamagePath(member_dir));
  return base::WriteFileAtomically(fs, ScrubDamagePath(member_dir), absl::StrJoin(names, "\n") + "\n");
}

}  // namespace kvd::server
