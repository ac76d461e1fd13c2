#include "storage/engine/rocks_verify.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/options.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <filesystem>
#include <memory>
#include <string_view>
#include <system_error>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/strings.h"

namespace kvd::storage {
namespace {

constexpr size_t kVerifyWindowBytes = size_t{256} << 10;

absl::Status FileDamage(const base::File& file, uint64_t offset, std::string_view what) {
  return absl::DataLossError(base::StrCat(file.path(), " is damaged at offset ", offset, ": ", what));
}

// Whether `stored` begins with RocksDB's form of this checksum (util/crc32c.h).
bool IsMaskedCrc(std::string_view stored, uint32_t crc) {
  return base::LoadLittleEndian32(stored.data()) == ((crc >> 15) | (crc << 17)) + 0xa282ead8;
}

// Reads a file from its start to its end.
class SequentialReader {
 public:
  explicit SequentialReader(const base::File& file) : file_(file) {}

  // The next `n` bytes, valid until the next call. Errors: kDataLoss if the file ends before.
  absl::StatusOr<std::string_view> Next(size_t n) {
    if (offset_ + n > window_offset_ + window_.size()) {
      window_offset_ = offset_;
      if (absl::Status read = file_.ReadAt(offset_, std::max(n, kVerifyWindowBytes), &window_); !read.ok()) {
        return read;
      }
      if (window_.size() < n) return FileDamage(file_, offset_, "the file ends too early");
    }
    offset_ += n;
    return std::string_view(window_).substr(offset_ - n - window_offset_, n);
  }
  // The checksum of the next `n` bytes, as a continuation of `crc`.
  absl::StatusOr<uint32_t> CrcOfNext(uint64_t n, uint32_t crc) {
    while (n > 0) {
      const uint64_t buffered = window_offset_ + window_.size() - offset_;
      const absl::StatusOr<std::string_view> piece =
          Next(std::min<uint64_t>(n, buffered > 0 ? buffered : kVerifyWindowBytes));
      if (!piece.ok()) return piece.status();
      crc = base::Crc32c(crc, *piece);
      n -= piece->size();
    }
    return crc;
  }
  uint64_t offset() const { return offset_; }

 private:
  const base::File& file_;
  std::string window_;
  uint64_t window_offset_ = 0;
  uint64_t offset_ = 0;
};

// The format is in RocksDB's db/blob/blob_log_format.h.
absl::Status VerifyBlobFile(const base::File& file, uint64_t size) {
  constexpr size_t kHeaderBytes = 30;
  constexpr size_t kRecordHeaderBytes = 32;
  constexpr size_t kFooterBytes = 32;
  // The header has no checksum: magic number, version 1, column family 0, no flags, then the compression.
  constexpr std::string_view kHeaderStart("\x37\x8f\x24\0\1\0\0\0\0\0\0\0\0", 13);
  SequentialReader reader(file);
  const absl::StatusOr<std::string_view> header = reader.Next(kHeaderBytes);
  if (!header.ok()) return header.status();
  if (!header->starts_with(kHeaderStart) || (*header)[kHeaderStart.size()] != rocksdb::kLZ4Compression) {
    return FileDamage(file, 0, "not the header of a blob file");
  }
  while (reader.offset() + kFooterBytes < size) {
    const uint64_t start = reader.offset();
    const absl::StatusOr<std::string_view> next = reader.Next(kRecordHeaderBytes);
    if (!next.ok()) return next.status();
    // Key size, value size, expiry, the checksum of these, and that of key and value.
    const std::string record(*next);
    if (!IsMaskedCrc(record.substr(24), base::Crc32c(0, record.substr(0, 24)))) {
      return FileDamage(file, start, "the checksum of a blob's header does not match");
    }
    const absl::StatusOr<uint32_t> crc =
        reader.CrcOfNext(base::LoadLittleEndian64(record.data()) + base::LoadLittleEndian64(&record[8]), 0);
    if (!crc.ok()) return crc.status();
    if (!IsMaskedCrc(record.substr(28), *crc))
      return FileDamage(file, start, "the checksum of a blob does not match");
  }
  const absl::StatusOr<std::string_view> footer = reader.Next(kFooterBytes);
  if (!footer.ok()) return footer.status();
  if (IsMaskedCrc(footer->substr(28), base::Crc32c(0, footer->substr(0, 28)))) return absl::OkStatus();
  return FileDamage(file, reader.offset() - kFooterBytes, "the checksum of the footer does not match");
}

// The format is in RocksDB's db/log_format.h.
absl::Status VerifyManifest(const base::File& file, uint64_t size) {
  constexpr uint64_t kBlockBytes = 32768;
  constexpr size_t kHeaderBytes = 7;
  SequentialReader reader(file);
  while (reader.offset() < size) {
    const uint64_t start = reader.offset();
    const uint64_t left_in_block = kBlockBytes - start % kBlockBytes;
    const absl::StatusOr<std::string_view> next =
        reader.Next(std::min<uint64_t>(left_in_block, kHeaderBytes));
    if (!next.ok()) return next.status();
    if (left_in_block < kHeaderBytes) continue;  // padding
    // The checksum of type and payload, the size of the payload, and the type.
    const std::string header(*next);
    const uint32_t length = base::LoadLittleEndian32(&header[2]) >> 16;
    const absl::StatusOr<uint32_t> crc = reader.CrcOfNext(length, base::Crc32c(0, header.substr(6)));
    if (!crc.ok()) return crc.status();
    if (!IsMaskedCrc(header, *crc)) return FileDamage(file, start, "the checksum of a record does not match");
  }
  return absl::OkStatus();
}

absl::Status VerifyCurrent(const base::File& file, const std::string& manifest) {
  constexpr size_t kMostBytes = 64;
  std::string text;
  if (absl::Status read = file.ReadAt(0, kMostBytes, &text); !read.ok()) return read;
  if (text == manifest + "\n") return absl::OkStatus();
  // RocksDB reports a new manifest only after it has replaced CURRENT and synced the directory. If that fails, version
  // 7.8 reports the new one all the same, and CURRENT may still name the old one.
  if (text.starts_with("MANIFEST-") && text.ends_with('\n')) {
    text.pop_back();
    std::error_code error;
    if (std::filesystem::exists(std::filesystem::path(file.path()).replace_filename(text), error)) {
      return absl::OkStatus();
    }
  }
  return FileDamage(file, 0, "it does not name the manifest");
}

// Gives RocksDB one open file, under any name.
class OneFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  OneFileSystem(const base::File& file, uint64_t size)
      : FileSystemWrapper(rocksdb::FileSystem::Default()), file_(file), size_(size) {}

  const char* Name() const override { return "kvd.OneFile"; }
  rocksdb::IOStatus GetFileSize(const std::string&, const rocksdb::IOOptions&, uint64_t* size,
                                rocksdb::IODebugContext*) override {
    *size = size_;
    return rocksdb::IOStatus::OK();
  }
  rocksdb::IOStatus NewRandomAccessFile(const std::string&, const rocksdb::FileOptions&,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* opened,
                                        rocksdb::IODebugContext*) override {
    *opened = std::make_unique<Reader>(*this);
    return rocksdb::IOStatus::OK();
  }
  // The first error of a read. RocksDB ignores some errors, and changes the code of others.
  const absl::Status& error() const { return error_; }

 private:
  class Reader final : public rocksdb::FSRandomAccessFile {
   public:
    explicit Reader(OneFileSystem& owner) : owner_(owner) {}
    rocksdb::IOStatus Read(uint64_t offset, size_t n, const rocksdb::IOOptions&, rocksdb::Slice* result,
                           char* scratch, rocksdb::IODebugContext*) const override {
      std::string bytes;
      if (offset < owner_.size_) {
        owner_.error_.Update(
            owner_.file_.ReadAt(offset, std::min<uint64_t>(n, owner_.size_ - offset), &bytes));
      }
      // RocksDB's read-ahead buffer asserts that it gets at least the block that it wants. See rocks_guards.h.
      if (!owner_.error_.ok() || bytes.empty()) return rocksdb::IOStatus::IOError("cannot read the table");
      bytes.copy(scratch, bytes.size());
      *result = rocksdb::Slice(scratch, bytes.size());
      return rocksdb::IOStatus::OK();
    }

   private:
    OneFileSystem& owner_;
  };

  const base::File& file_;
  const uint64_t size_;
  absl::Status error_;
};

absl::Status VerifyTable(const base::File& file, uint64_t size) {
  const auto files = std::make_shared<OneFileSystem>(file, size);
  const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(files);
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;
  rocksdb::Options options;
  options.env = env.get();
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  rocksdb::SstFileReader reader(options);
  rocksdb::ReadOptions read;
  read.readahead_size = kVerifyWindowBytes;
  rocksdb::Status status = reader.Open(file.path());
  if (status.ok()) status = reader.VerifyChecksum(read);
  if (!files->error().ok() || status.ok()) return files->error();
  return absl::DataLossError(base::StrCat(file.path(), " is damaged: ", status.ToString()));
}

}  // namespace

absl::Status VerifyRocksFile(const std::string& path, const RocksManifest& manifest, base::ReadPace pace) {
  const bool is_table = path.ends_with(".sst");
  const bool is_blob = path.ends_with(".blob");
  const bool is_manifest = path.ends_with("/" + manifest.name);
  if (!is_table && !is_blob && !is_manifest && !path.ends_with("/CURRENT")) return absl::OkStatus();
  const absl::StatusOr<std::unique_ptr<base::File>> file = base::OpenUncached(path, pace);
  if (!file.ok()) return file.status();
  const absl::StatusOr<uint64_t> size = (*file)->Size();
  if (!size.ok()) return size.status();
  if (is_table) return VerifyTable(**file, *size);
  if (is_blob) return VerifyBlobFile(**file, *size);
  return is_manifest ? VerifyManifest(**file, manifest.bytes) : VerifyCurrent(**file, manifest.name);
}

absl::Status VerifyRocksCheckpoint(base::FileSystem& fs, const std::string& directory, std::string* last) {
  const auto names = fs.List(directory);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (!name.ends_with(".sst") && !name.ends_with(".blob")) continue;
    *last = name;
    const auto file = fs.Open(base::JoinPath(directory, name), base::FileSystem::Mode::kRead);
    const absl::StatusOr<uint64_t> size = file.ok() ? (*file)->Size() : file.status();
    if (!size.ok()) return size.status();
    absl::Status verified =
        name.ends_with(".sst") ? VerifyTable(**file, *size) : VerifyBlobFile(**file, *size);
    if (!verified.ok()) return verified;
  }
  return absl::OkStatus();
}

}  // namespace kvd::storage
