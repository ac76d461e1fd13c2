#include "base/uncached_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <string_view>
#include <utility>

#include "base/direct_io.h"
#include "base/io_error.h"
#include "base/strings.h"

namespace kvd::base {
namespace {

constexpr size_t kMostDirectBytes = size_t{256} << 10;

class UncachedFile final : public File {
 public:
  // `direct` is a descriptor of `plain` with O_DIRECT, which this object closes; -1: there is none.
  UncachedFile(std::unique_ptr<File> plain, int direct, ReadPace pace)
      : plain_(std::move(plain)), direct_(direct), pace_(pace) {}
  ~UncachedFile() override {
    if (direct_ >= 0) close(direct_);
  }
  UncachedFile(const UncachedFile&) = delete;
  UncachedFile& operator=(const UncachedFile&) = delete;

  absl::Status ReadAt(uint64_t offset, size_t n, std::string* out) const override {
    out->clear();
    std::string buffer;
    while (out->size() < n) {
      const size_t wanted = std::min(n - out->size(), kMostDirectBytes);
      if (!pace_(wanted)) return absl::CancelledError("the read was cancelled");
      const absl::StatusOr<std::string_view> piece = ReadPiece(offset + out->size(), wanted, &buffer);
      if (!piece.ok()) return piece.status();
      if (piece->empty()) break;
      out->append(*piece);
    }
    return absl::OkStatus();
  }
  absl::Status WriteAt(uint64_t, absl::Span<const std::string_view>) override { return ReadOnly(); }
  absl::Status Preallocate(uint64_t) override { return ReadOnly(); }
  absl::Status Truncate(uint64_t) override { return ReadOnly(); }
  absl::Status Sync() override { return ReadOnly(); }
  absl::StatusOr<uint64_t> Size() const override { return plain_->Size(); }
  absl::StatusOr<uint64_t> Id() const override { return plain_->Id(); }
  const std::string& path() const override { return plain_->path(); }

 private:
  absl::Status ReadOnly() const { return absl::UnimplementedError(StrCat(path(), " is open for reading")); }

  // Up to `n` bytes, which lie in *buffer. Empty at the end of the file.
  absl::StatusOr<std::string_view> ReadPiece(uint64_t offset, size_t n, std::string* buffer) const {
    if (direct_ >= 0) {
      const size_t skipped = offset % kDirectAlignment;
      const size_t length = (skipped + n + kDirectAlignment - 1) / kDirectAlignment * kDirectAlignment;
      buffer->resize(length + kDirectAlignment);
      void* start = buffer->data();
      size_t space = buffer->size();
      std::align(kDirectAlignment, length, start, space);
      ssize_t got = 0;
      const int error = retry_.Run([&] {
        got = TEMP_FAILURE_RETRY(pread(direct_, start, length, static_cast<off_t>(offset - skipped)));
        // After EINVAL (another alignment) or ENOMEM, a plain read can succeed.
        return got >= 0 || errno == EINVAL || errno == ENOMEM ? 0 : errno;
      });
      if (error != 0)
        return WithErrno(absl::DataLossError(IoError("read " + path(), error).message()), error);
      if (got >= 0) {
        const std::string_view bytes(static_cast<const char*>(start), static_cast<size_t>(got));
        return bytes.substr(std::min(skipped, bytes.size()), n);
      }
    }
    if (absl::Status plain = plain_->ReadAt(offset, n, buffer); !plain.ok()) return plain;
    return std::string_view(*buffer);
  }

  static inline constinit IoRetry retry_;
  const std::unique_ptr<File> plain_;
  const int direct_;
  const ReadPace pace_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<File>> OpenUncached(const std::string& path, ReadPace pace) {
  absl::StatusOr<std::unique_ptr<File>> plain = PosixFileSystem().Open(path, FileSystem::Mode::kRead);
  if (!plain.ok()) return plain.status();
  const int direct = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_DIRECT);
  return std::make_unique<UncachedFile>(*std::move(plain), direct, pace);
}

}  // namespace kvd::base
