// An archive in a directory. A file is written under a temporary name and renamed when it is on disk.
#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/direct_io.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "server/archive/target.h"

namespace kvd::server::archive {
namespace {

constexpr char kUnfinished = '.';  // temporary names begin with it
// The directory may be on the disk of the log, whose syncs would otherwise wait for a whole base.
constexpr uint64_t kWritebackBytes = uint64_t{1} << 20;

class FileTarget final : public Target {
 public:
  FileTarget(base::FileSystem& fs, std::string directory, uint64_t reserve_bytes, uint64_t random)
      : fs_(fs),
        directory_(std::move(directory)),
        url_(base::StrCat("file://", directory_)),
        reserve_bytes_(reserve_bytes),
        temporary_(absl::StrFormat("%c%016x", kUnfinished, random)) {}

  const std::string& url() const override { return url_; }

  absl::StatusOr<std::vector<std::string>> Directories() override {
    if (absl::Status exists = CheckExists(); !exists.ok()) return exists;
    return fs_.List(directory_);
  }

  absl::StatusOr<std::vector<std::string>> Files(const std::string& directory,
                                                 const std::string& after) override {
    absl::StatusOr<std::vector<std::string>> names = fs_.List(PathOf(directory));
    if (absl::IsNotFound(names.status())) return std::vector<std::string>();
    if (!names.ok()) return names;
    std::erase_if(*names, [&](const std::string& name) { return IsUnfinished(name) || name <= after; });
    return names;
  }

  absl::Status Put(const std::string& path, ReadPiece next) override {
    if (absl::Status exists = CheckExists(); !exists.ok()) return exists;
    const std::string directory = PathOf(path.substr(0, path.find('/')));
    if (absl::Status made = fs_.CreateDirs(directory); !made.ok()) return made;
    // A file may be written while a larger one is.
    const std::string temporary = base::JoinPath(directory, absl::StrCat(temporary_, "-", ++last_number_));
    absl::Status written = Write(temporary, next);
    if (written.ok()) written = fs_.Rename(temporary, PathOf(path));
    if (written.ok()) return fs_.SyncDir(directory);
    fs_.Remove(temporary).IgnoreError();
    return written;
  }

  absl::Status Get(const std::string& path, WritePiece sink) override {
    const absl::StatusOr<std::unique_ptr<base::File>> file =
        fs_.Open(PathOf(path), base::FileSystem::Mode::kRead);
    if (!file.ok()) return file.status();
    std::string piece;
    for (uint64_t offset = 0;; offset += piece.size()) {
      if (absl::Status read = (*file)->ReadAt(offset, kPieceBytes, &piece); !read.ok()) return read;
      if (piece.empty()) return absl::OkStatus();
      if (absl::Status taken = sink(piece); !taken.ok()) return taken;
    }
  }

  absl::Status Remove(const std::string& path) override {
    absl::Status removed = fs_.Remove(PathOf(path));
    return absl::IsNotFound(removed) ? absl::OkStatus() : removed;
  }

  absl::Status Tidy(const std::string& directory) override {
    const absl::StatusOr<std::vector<std::string>> names = fs_.List(PathOf(directory));
    if (absl::IsNotFound(names.status())) return absl::OkStatus();
    if (!names.ok()) return names.status();
    bool empty = true;
    for (const std::string& name : *names) {
      if (!IsUnfinished(name) || name.starts_with(temporary_)) {
        empty = false;
        continue;
      }
      // Its writer may still run, without being the leader. It begins anew then.
      if (absl::Status removed = Remove(base::StrCat(directory, "/", name)); !removed.ok()) return removed;
    }
    return empty ? fs_.Remove(PathOf(directory)) : absl::OkStatus();
  }

  std::optional<uint64_t> FreeBytes() override {
    const absl::StatusOr<uint64_t> free = fs_.FreeBytes(directory_);
    if (!free.ok()) return std::nullopt;
    return *free - std::min(*free, reserve_bytes_);
  }

 private:
  static bool IsUnfinished(std::string_view name) { return name.starts_with(kUnfinished); }
  std::string PathOf(std::string_view path) const { return base::JoinPath(directory_, path); }

  // A directory that does not exist may be one that is not mounted.
  absl::Status CheckExists() const {
    const absl::StatusOr<bool> exists = fs_.Exists(directory_);
    if (!exists.ok()) return exists.status();
    if (*exists) return absl::OkStatus();
    return absl::FailedPreconditionError(
        base::StrCat("the directory ", directory_, " does not exist: create or mount it"));
  }

  absl::Status Write(const std::string& path, ReadPiece next) {
    const absl::StatusOr<std::unique_ptr<base::File>> file =
        fs_.Open(path, base::FileSystem::Mode::kCreateNew);
    if (!file.ok()) return file.status();
    auto* const cache = dynamic_cast<base::DirectIo*>(file->get());
    uint64_t offset = 0;
    while (true) {
      const absl::StatusOr<std::string> piece = next();
      if (!piece.ok()) return piece.status();
      if (piece->empty()) return (*file)->Sync();
      const absl::StatusOr<uint64_t> free = fs_.FreeBytes(directory_);
      if (free.ok() && *free < reserve_bytes_ + piece->size()) {
        return absl::ResourceExhaustedError(base::StrCat("no disk space in ", directory_, ": ", *free,
                                                         " bytes are free, and ", reserve_bytes_,
                                                         " are left free for others"));
      }
      if (absl::Status written = (*file)->WriteAt(offset, *piece); !written.ok()) return written;
      const uint64_t steps = std::exchange(offset, offset + piece->size()) / kWritebackBytes;
      if (cache == nullptr || offset / kWritebackBytes == steps) continue;
      if (absl::Status paced = cache->WriteBack(offset - offset % kWritebackBytes, /*paced=*/true);
          !paced.ok())
        return paced;
    }
  }

  base::FileSystem& fs_;
  const std::string directory_;
  const std::string url_;
  const uint64_t reserve_bytes_;
  const std::string temporary_;  // begins the temporary names of this writer
  uint64_t last_number_ = 0;
};

}  // namespace

std::unique_ptr<Target> MakeFileTarget(base::FileSystem& fs, std::string directory, uint64_t reserve_bytes,
                                       uint64_t random) {
  return std::make_unique<FileTarget>(fs, std::move(directory), reserve_bytes, random);
}

}  // namespace kvd::server::archive
