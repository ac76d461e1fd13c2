#include "storage/reading/record_batch.h"

#include <algorithm>
#include <memory>
#include <tuple>

#include "base/protobuf_wire.h"
#include "storage/engine/rocks_engine.h"
#include "storage/reading/stepping.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// The engine holds a whole block for each small record of a lookup.
constexpr size_t kMostGroupRecords = 64;

struct StoredAt {
  bool large;
  Revision revision;
  size_t position;  // among the versions

  bool operator<(const StoredAt& other) const {
    return std::tie(large, revision) < std::tie(other.large, other.revision);
  }
};

// Whether steps of an iterator are likely to be cheaper than lookups. Only the least number of records between two
// revisions is known.
bool IsDense(absl::Span<const StoredAt> group) {
  constexpr int64_t kStepsPerLookup = 8;
  if (group.size() < kMostGroupRecords || group.back().large) return false;
  int64_t steps = 0;
  for (size_t i = 1; i < group.size(); ++i) {
    const Revision from = group[i - 1].revision, to = group[i].revision;
    steps += from.main == to.main ? to.sub - from.sub : to.main - from.main + to.sub;
  }
  return steps <= kStepsPerLookup * static_cast<int64_t>(group.size());
}

}  // namespace

void ReadRecords(Engine& engine, absl::Span<const KeyVersion> versions, bool keep_cached,
                 absl::FunctionRef<void(size_t position, std::string_view record)> use) {
  std::vector<StoredAt> order;
  order.reserve(versions.size());
  for (const KeyVersion& v : versions) order.push_back({v.large, v.revision(), order.size()});
  std::sort(order.begin(), order.end());
  // RocksDB's MultiGet aborts on a blob file with a damaged header or a wrong length. A single read reports that.
  const auto is_in_blob_file = [&](const StoredAt& at) {
    return versions[at.position].record_bytes >= kSeparateValueBytes;
  };
  for (const StoredAt& at : order) {
    if (!is_in_blob_file(at) || DamageProbe::Found()) continue;
    const std::string key = RecordTableKey(versions[at.position]);
    const auto take = [&](std::string_view record) { use(at.position, record); };
    keep_cached ? engine.Get(key, take) : engine.GetOnce(key, take, nullptr);
  }
  std::erase_if(order, is_in_blob_file);

  std::unique_ptr<EngineIterator> history;
  std::vector<std::string> keys;
  for (absl::Span<const StoredAt> left = order; !left.empty() && !DamageProbe::Found();) {
    keys.clear();
    for (const StoredAt& at : left.subspan(0, kMostGroupRecords))
      keys.push_back(RecordTableKey(versions[at.position]));
    if (IsDense(left.first(keys.size()))) {
      if (history == nullptr) {
        history = engine.NewIterator({.lower = keys[0],
                                      .upper = TableEnd(Table::kRevision),
                                      .keep_cached = keep_cached,
                                      .short_scan = true,
                                      .most_skipped = kStepsPerSeek});
      } else if (!StepTo(history.get(), std::string_view(keys[0]).substr(1))) {
        history->Seek(keys[0]);
      }
      auto key = keys.begin();
      for (; key != keys.end() && StepTo(history.get(), std::string_view(*key).substr(1)) &&
             history->key() == *key;
           ++key) {
        use(left.front().position, history->value());
        left.remove_prefix(1);
      }
      keys.erase(keys.begin(), key);
      if (keys.empty()) continue;
    }
    engine.GetMany(keys, keep_cached,
                   [&](size_t i, std::string_view record) { use(left[i].position, record); });
    left.remove_prefix(keys.size());
  }
}

void RecordBatch::Append(int field, const KeyVersion& version) {
  if (view_.IsPending(version.revision()) || version.record_bytes == KeyVersion::kLongRecord) {
    return store_.Fetch(view_, version,
                        [&](std::string_view record) { base::AppendBytesField(out_, field, record); });
  }
  base::AppendLength(out_, field, version.record_bytes);
  versions_.push_back(version);
  gaps_.push_back(out_.size());
  out_.append(version.record_bytes, '\0');
}

void RecordBatch::Read() {
  size_t filled = 0;
  ReadRecords(store_.engine(), versions_, keep_cached_, [&](size_t i, std::string_view record) {
    if (record.size() != versions_[i].record_bytes) return;
    record.copy(&out_[gaps_[i]], record.size());
    ++filled;
  });
  if (filled != versions_.size()) ReportMissingRecord(store_.engine());
  versions_.clear();
  gaps_.clear();
}

}  // namespace kvd::storage
