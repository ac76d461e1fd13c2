#include "backup_hash.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "base/crc32c.h"
#include "base/strings.h"
#include "storage/image/image_reader.h"
#include "storage/records.h"

namespace kvd::utl {
namespace {

using storage::Revision;
using storage::image::ImageReader;

constexpr std::string_view kBucket = "key";
constexpr uint64_t kAskEvery = 1 << 20;

// Calls `visit` with each change in the history.
absl::Status ForEachChange(
    const HistorySource& history, absl::FunctionRef<absl::Status()> go_on,
    absl::FunctionRef<void(Revision at, bool tombstone, std::string_view key, std::string_view record)>
        visit) {
  uint64_t bytes = 0;
  return history([&](std::string_view key, std::string_view record) -> absl::Status {
    Revision at;
    bool tombstone = false;
    if (!storage::DecodeRevisionKey(key, &at, &tombstone)) {
      return absl::DataLossError("a key of the bucket \"key\" is not a revision");
    }
    visit(at, tombstone, key, record);
    bytes += key.size() + record.size();
    if (bytes < kAskEvery) return absl::OkStatus();
    bytes = 0;
    return go_on();
  });
}

absl::StatusOr<int64_t> CompactRevision(const ImageReader& reader) {
  int64_t compact = -1;
  const absl::Status read = reader.ForEach("meta", [&](std::string_view key, std::string_view value) {
    Revision revision;
    bool tombstone = false;
    if ((key == "scheduledCompactRev" || key == "finishedCompactRev") &&
        storage::DecodeRevisionKey(value, &revision, &tombstone)) {
      compact = std::max(compact, revision.main);
    }
    return absl::OkStatus();
  });
  if (!read.ok()) return read;
  return compact;
}

}  // namespace

// The rules are those of Store::HashKv (storage/reading/hash.cc).
absl::StatusOr<HashKv> HashOfHistory(const HistorySource& history, int64_t compact, int64_t revision,
                                     absl::FunctionRef<absl::Status()> go_on) {
  if (revision > 0 && revision < compact) {
    return absl::OutOfRangeError("mvcc: required revision has been compacted");
  }
  // The newest versions of all keys at the revision, and at the compacted one.
  struct Versions {
    Revision latest, at_compact;
    bool live = false, live_at_compact = false;
  };
  absl::flat_hash_map<std::string, Versions> keys;
  int64_t current = std::max(int64_t{1}, compact);
  bool any_live = false;
  absl::Status read = ForEachChange(
      history, go_on, [&](Revision at, bool tombstone, std::string_view, std::string_view record) {
        current = std::max(current, at.main);
        if (compact < 0 || (revision != 0 && at.main > revision)) return;
        storage::KeyValueView kv;
        if (!storage::DecodeKeyValue(record, &kv)) return;
        Versions& versions = keys[base::ToAbsl(kv.key)];
        versions.latest = at;
        versions.live = !tombstone;
        if (at.main > compact) return;
        versions.at_compact = at;
        versions.live_at_compact = !tombstone;
      });
  if (!read.ok()) return read;
  if (revision > current) return absl::OutOfRangeError("mvcc: required revision is a future revision");
  for (const auto& [key, versions] : keys) any_live = any_live || versions.live;

  HashKv out{base::Crc32c(0, kBucket), revision == 0 ? current : revision, compact};
  read = ForEachChange(history, go_on,
                       [&](Revision at, bool tombstone, std::string_view key, std::string_view record) {
                         if (at.main > out.hash_revision) return;
                         if (at.main <= compact) {
                           storage::KeyValueView kv;
                           if (tombstone || !storage::DecodeKeyValue(record, &kv)) return;
                           const Versions& versions = keys[base::ToAbsl(kv.key)];
                           const bool kept = any_live ? versions.live && versions.latest == at
                                                      : versions.live_at_compact && versions.at_compact == at;
                           if (!kept) return;
                         }
                         out.hash = base::Crc32c(base::Crc32c(out.hash, key), record);
                       });
  if (!read.ok()) return read;
  return out;
}

absl::StatusOr<HashKv> HashOfBackup(const ImageReader& reader, int64_t revision,
                                    absl::FunctionRef<absl::Status()> go_on) {
  const absl::StatusOr<int64_t> compact = CompactRevision(reader);
  if (!compact.ok()) return compact.status();
  return HashOfHistory([&](auto visit) { return reader.ForEach(kBucket, visit); }, *compact, revision, go_on);
}

}  // namespace kvd::utl
