#include "wal/synced_mark.h"

#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"

namespace kvd::wal {
namespace {

// Little-endian: sequence (8), offset (8), ID of the file (8), CRC-32C of those (4). Earlier versions wrote
// no ID.
constexpr size_t kOldBodyBytes = 16;
constexpr size_t kBodyBytes = 24;
constexpr size_t kChecksumBytes = 4;

bool IsIntact(std::string_view bytes, size_t body_bytes) {
  return bytes.size() == body_bytes + kChecksumBytes &&
         base::LoadLittleEndian32(bytes.data() + body_bytes) == base::Crc32c(0, bytes.substr(0, body_bytes));
}

std::string PathIn(const std::string& dir) {
  return base::JoinPath(dir, kSyncedMarkName);
}

struct Found {
  SyncedMark mark;
  bool is_copy = false;
};

// nullopt if there is no such file.
absl::StatusOr<std::optional<Found>> Read(base::FileSystem& fs, const std::string& dir) {
  auto file = fs.Open(PathIn(dir), base::FileSystem::Mode::kRead);
  if (absl::IsNotFound(file.status())) return std::nullopt;
  if (!file.ok()) return file.status();
  std::string bytes;
  if (absl::Status s = (*file)->ReadAt(0, kBodyBytes + kChecksumBytes + 1, &bytes); !s.ok()) return s;
  auto id = (*file)->Id();
  if (!id.ok()) return id.status();
  Found found;
  const bool has_id = IsIntact(bytes, kBodyBytes);
  if (!has_id && !IsIntact(bytes, kOldBodyBytes)) return found;
  found.mark = {base::LoadLittleEndian64(bytes.data()), base::LoadLittleEndian64(bytes.data() + 8)};
  found.is_copy = has_id && base::LoadLittleEndian64(bytes.data() + 16) != *id;
  return found;
}

}  // namespace

absl::StatusOr<std::optional<SyncedMark>> ReadSyncedMark(base::FileSystem& fs, const std::string& dir) {
  const absl::StatusOr<std::optional<Found>> found = Read(fs, dir);
  if (!found.ok()) return found.status();
  if (!found->has_value()) return std::nullopt;
  return (*found)->is_copy ? SyncedMark() : (*found)->mark;
}

absl::StatusOr<std::optional<SyncedMark>> ReadCopiedMark(base::FileSystem& fs, const std::string& dir) {
  const absl::StatusOr<std::optional<Found>> found = Read(fs, dir);
  if (!found.ok()) return found.status();
  if (!found->has_value() || !(*found)->is_copy) return std::nullopt;
  return (*found)->mark;
}

absl::StatusOr<std::unique_ptr<SyncedMarkWriter>> SyncedMarkWriter::Open(base::FileSystem& fs,
                                                                         const std::string& dir) {
  auto file = fs.Open(PathIn(dir), base::FileSystem::Mode::kCreate);
  if (!file.ok()) return file.status();
  auto id = (*file)->Id();
  if (!id.ok()) return id.status();
  return std::unique_ptr<SyncedMarkWriter>(new SyncedMarkWriter(*std::move(file), *id));
}

void SyncedMarkWriter::Write(const SyncedMark& mark) {
  char bytes[kBodyBytes + kChecksumBytes];
  base::StoreLittleEndian64(bytes, mark.sequence);
  base::StoreLittleEndian64(bytes + 8, mark.offset);
  base::StoreLittleEndian64(bytes + 16, id_);
  const uint32_t crc = base::Crc32c(0, std::string_view(bytes, kBodyBytes));
  for (size_t i = 0; i < kChecksumBytes; ++i) bytes[kBodyBytes + i] = static_cast<char>(crc >> (8 * i));
  // A mapping would save the system call, but a truncation or an I/O error would crash the process with SIGBUS.
  file_->WriteAt(0, std::string_view(bytes, sizeof bytes)).IgnoreError();
}

}  // namespace kvd::wal
