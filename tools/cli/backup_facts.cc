#include "backup_facts.h"

#include <memory>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/file_system.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "storage/image/image_reader.h"

namespace kvd::ctl {
namespace {

namespace image = storage::image;

constexpr size_t kRevisionBytes = 17;
constexpr uint64_t kSmallestPageBytes = 512;
constexpr uint64_t kReportEvery = 1 << 20;

// The client's key in an mvccpb.KeyValue. It is the first field, unless it is empty.
std::string_view KeyOf(std::string_view record) {
  uint64_t size = 0;
  if (record.empty() || record[0] != '\x0a') return {};
  record.remove_prefix(1);
  return base::ReadVarint(&record, &size) ? record.substr(0, size) : std::string_view();
}

}  // namespace

absl::StatusOr<SnapshotFacts> InspectBackup(base::FileSystem& fs, const std::string& path,
                                            absl::FunctionRef<absl::Status(uint64_t bytes)> on_progress) {
  absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const auto reader = image::ImageReader::Open(**file);
  if (!reader.ok()) return reader.status();
  const absl::StatusOr<image::Sha256Trailer> checksum = image::CheckSha256(**file);
  const absl::StatusOr<uint64_t> size = checksum.ok() ? (*file)->Size() : checksum.status();
  if (!size.ok()) return size.status();
  if (*checksum == image::Sha256Trailer::kNone && *size % kSmallestPageBytes != 0)
    return absl::DataLossError(
        base::StrCat(path, " is cut off: it ends neither with a page nor with a checksum"));
  const absl::StatusOr<std::vector<std::string>> buckets = (*reader)->Buckets();
  if (!buckets.ok()) return buckets.status();
  SnapshotFacts facts;
  facts.has_checksum = *checksum == image::Sha256Trailer::kMatches;
  facts.total_bytes = (*reader)->size_bytes();
  absl::flat_hash_set<std::string> live;
  uint64_t unreported = 0;
  for (const std::string& bucket : *buckets) {
    facts.hash = base::Crc32c(facts.hash, bucket);
    const bool has_revisions = bucket == "key";
    const absl::Status read = (*reader)->ForEach(bucket, [&](std::string_view key, std::string_view value) {
      facts.hash = base::Crc32c(base::Crc32c(facts.hash, key), value);
      ++facts.total_keys;
      if (bucket == "meta" && key == "storageVersion") facts.version = std::string(value);
      if (has_revisions && key.size() >= kRevisionBytes) {
        facts.revision = static_cast<int64_t>(base::LoadBigEndian64(key.data()));
        const absl::string_view client_key = base::ToAbsl(KeyOf(value));
        if (key.size() == kRevisionBytes) {
          live.insert(std::string(client_key));
        } else {
          live.erase(client_key);  // a tombstone
        }
      }
      unreported += key.size() + value.size();
      if (unreported < kReportEvery) return absl::OkStatus();
      return on_progress(std::exchange(unreported, 0));
    });
    if (!read.ok()) return read;
  }
  facts.live_keys = static_cast<int64_t>(live.size());
  return facts;
}

}  // namespace kvd::ctl
