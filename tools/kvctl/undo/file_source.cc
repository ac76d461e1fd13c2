// A backup file. It has the history since the last compaction before it was made, without times and users.
#include <algorithm>
#include <set>
#include <utility>

#include "base/file_system.h"
#include "base/log.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "server/membership/epoch.h"
#include "storage/image/image_reader.h"
#include "storage/records.h"
#include "undo/source.h"

namespace kvd::ctl::undo {
namespace {

using storage::image::ImageReader;

// 0 for any other lease. `record`: {1 ID, 2 TTL}.
uint64_t EpochOfLeaseRecord(std::string_view record) {
  int64_t id = 0, ttl = 0;
  for (base::FieldReader reader(record); reader.Next();) {
    if (reader.field() == 1) id = static_cast<int64_t>(reader.varint());
    if (reader.field() == 2) ttl = static_cast<int64_t>(reader.varint());
  }
  return server::EpochOfLease(id, ttl);
}

class FileSource final : public Source {
 public:
  FileSource(const SourceContext& context, std::unique_ptr<base::File> file,
             std::unique_ptr<ImageReader> reader)
      : context_(context), file_(std::move(file)), reader_(std::move(reader)) {}

  absl::Status Check() {
    if (!context_.skip_hash_check) {
      const absl::StatusOr<storage::image::Sha256Trailer> checksum = storage::image::CheckSha256(*file_);
      if (!checksum.ok())
        return absl::DataLossError(base::StrCat(file_->path(), " is damaged: ", checksum.status().message()));
      if (*checksum == storage::image::Sha256Trailer::kNone) {
        return absl::DataLossError(base::StrCat(file_->path(),
                                                " has no checksum: it is cut off, or is a copy of a member's "
                                                "database; --skip-hash-check reads it"));
      }
    }
    absl::Status read = Visit("meta", [&](std::string_view key, std::string_view value) {
      storage::Revision revision;
      bool tombstone = false;
      if (key.ends_with("CompactRev") && storage::DecodeRevisionKey(value, &revision, &tombstone)) {
        first_ = std::max(first_, revision.main);
      }
    });
    return read.ok() && context_.cluster && !context_.other_cluster ? CheckOrigin(*context_.cluster) : read;
  }

  std::string description() const override { return base::StrCat("the backup ", file_->path()); }
  bool is_backup_file() const override { return true; }

  absl::Status ReadState(const Point& point, Journal& journal) override {
    if (point.time)
      return absl::InvalidArgumentError("--to-time needs an archive: a backup file has no times");
    const absl::StatusOr<int64_t> last = ReadRecords(point.revision.value_or(INT64_MAX), journal);
    if (!last.ok()) return last.status();
    if (point.revision && (*point.revision < first_ || *point.revision > *last)) {
      return absl::OutOfRangeError(
          base::StrCat(description(), " has only the revisions ", first_, " to ", *last));
    }
    return journal.End(point.revision.value_or(*last));
  }

  absl::StatusOr<std::vector<int64_t>> FindParts() override { return std::vector<int64_t>{first_}; }

  absl::Status ReadPart(size_t, Journal& journal) override { return ReadState({}, journal); }

 private:
  // A bucket that is missing is empty.
  absl::Status Visit(std::string_view bucket,
                     absl::FunctionRef<void(std::string_view key, std::string_view value)> visit) const {
    const absl::Status read = reader_->ForEach(bucket, [&](std::string_view key, std::string_view value) {
      visit(key, value);
      return absl::OkStatus();
    });
    return absl::IsNotFound(read) ? absl::OkStatus() : read;
  }

  // A backup has no cluster ID. Without the IDs of the epochs, a common member shows the cluster.
  absl::Status CheckOrigin(const LiveCluster& cluster) const {
    uint64_t epoch = 0;
    absl::Status read = Visit("lease", [&](std::string_view, std::string_view record) {
      epoch = std::max(epoch, EpochOfLeaseRecord(record));
    });
    if (!read.ok()) return read;
    const auto refusal = [&](const std::string& reason) {
      return absl::FailedPreconditionError(base::StrCat(
          description(), " is of another cluster, or from before a restore or failover: ", reason,
          "; --other-cluster takes it anyway"));
    };
    if (epoch != 0 && cluster.epoch() != 0) {
      if (epoch == cluster.epoch()) return absl::OkStatus();
      return refusal(
          base::StrCat("its cluster epoch is ", base::HexId(epoch), ", not ", base::HexId(cluster.epoch())));
    }
    const absl::StatusOr<std::set<uint64_t>> members = cluster.MemberIds();
    if (!members.ok()) return members.status();
    bool shares_member = false;
    read = Visit("members", [&](std::string_view key, std::string_view) {
      for (const uint64_t id : *members) shares_member = shares_member || key == base::HexId(id);
    });
    return !read.ok() || shares_member ? read : refusal("it has none of the cluster's members");
  }

  // Adds the changes up to a revision, and returns the last revision of the file.
  absl::StatusOr<int64_t> ReadRecords(int64_t through, Journal& journal) const {
    journal.Begin(first_);
    int64_t last = first_;
    const absl::Status read = reader_->ForEach("key", [&](std::string_view key, std::string_view record) {
      storage::Revision revision;
      bool tombstone = false;
      storage::KeyValueView kv;
      if (!storage::DecodeRevisionKey(key, &revision, &tombstone) || !storage::DecodeKeyValue(record, &kv)) {
        return absl::DataLossError(base::StrCat(file_->path(), " is damaged: a record cannot be read"));
      }
      last = std::max(last, revision.main);
      if (revision.main <= through && !kv.key.empty() && context_.selection.Contains(kv.key)) {
        journal.Add(
            {kv.key, kv.value, revision.main, tombstone ? 0 : kv.version, kv.create_revision, kv.lease});
      }
      return context_.selection.CheckRoot(kv.key);
    });
    if (!read.ok()) return read;
    return last;
  }

  const SourceContext& context_;
  const std::unique_ptr<base::File> file_;
  const std::unique_ptr<ImageReader> reader_;
  int64_t first_ = 1;  // the compact revision
};

}  // namespace

absl::StatusOr<std::unique_ptr<Source>> OpenFileSource(const SourceContext& context,
                                                       const std::string& path) {
  absl::StatusOr<std::unique_ptr<base::File>> file =
      base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  absl::StatusOr<std::unique_ptr<ImageReader>> reader = ImageReader::Open(**file);
  if (!reader.ok()) return reader.status();
  auto source = std::make_unique<FileSource>(context, *std::move(file), *std::move(reader));
  if (absl::Status checked = source->Check(); !checked.ok()) return checked;
  return std::unique_ptr<Source>(std::move(source));
}

}  // namespace kvd::ctl::undo
