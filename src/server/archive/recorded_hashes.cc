#include "server/archive/recorded_hashes.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "base/crc32c.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using archive::RecordedHash;

// Empty if the store has the hash.
std::string DifferenceTo(const RecordedHash& hash, const storage::Store& store) {
  if (hash.kind == RecordedHash::Kind::kChanges) {
    if (HashOfChanges(store, hash.after, hash.revision) == hash.value) return "";
    return base::StrCat("the revisions ", hash.after + 1, " to ", hash.revision, " have another hash");
  }
  const storage::HashResult own = store.HashKv(0);
  if (own.error == storage::StoreError::kNone && own.hash == hash.value &&
      own.compact_revision == hash.after) {
    return "";
  }
  return base::StrCat("HashKV at revision ", hash.revision, " is ", own.hash, " with the compact revision ",
                      own.compact_revision, ", not ", hash.value, " with ", hash.after);
}

}  // namespace

std::optional<uint32_t> HashOfChanges(const storage::Store& store, int64_t after, int64_t revision) {
  uint32_t crc = 0;
  for (int64_t next = after + 1; next <= revision;) {
    const storage::EventHistory history =
        store.Events(base::KeyInterval::All(), {.from_revision = next, .to_revision = revision});
    // A sweep may have removed deletions at the compact revision itself.
    if (history.error != storage::StoreError::kNone || history.compact_revision >= next ||
        history.next_revision <= next) {
      return std::nullopt;
    }
    for (const storage::Event& event : history.events) {
      const char type = static_cast<char>(event.type);
      crc = base::Crc32c(base::Crc32c(crc, std::string_view(&type, 1)), event.kv.view());
    }
    next = history.next_revision;
  }
  return crc;
}

void ReplayCheck::Expect(const RecordedHash& hash) {
  const bool of_base = hash.kind == RecordedHash::Kind::kStore && hash.index == base_.index;
  if (hash.index > reached_ || of_base) expected_.emplace(hash.index, Expected{hash.revision, hash});
}

void ReplayCheck::Expect(const archive::Mark& mark) {
  if (mark.index > reached_) expected_.emplace(mark.index, Expected{mark.revision, std::nullopt});
}

std::optional<raft::Index> ReplayCheck::next() const {
  if (expected_.empty()) return std::nullopt;
  return expected_.begin()->first;
}

absl::Status ReplayCheck::Compare(const storage::Store& store) {
  reached_ = expected_.begin()->first;
  for (; next() == reached_; expected_.erase(expected_.begin())) {
    const auto& [revision, hash] = expected_.begin()->second;
    std::string difference;
    if (store.current_revision() != revision) {
      difference = base::StrCat("the revision is ", store.current_revision(), ", not ", revision);
    } else if (hash) {
      difference = DifferenceTo(*hash, store);
    }
    if (!difference.empty()) {
      // A difference in the whole store may be as old as the base.
      const bool has_earlier = confirmed_ > 0 && !(hash && hash->kind == RecordedHash::Kind::kStore);
      return absl::DataLossError(base::StrCat(
          "the replay differs from what the cluster recorded after the log entry ", reached_, ": ",
          difference,
          has_earlier
              ? base::StrCat("; the newest revision with an equal hash is restored with --to-revision ",
                             confirmed_)
              : ""));
    }
    if (!hash) continue;
    ++compared_.hashes;
    const int64_t covered = std::max(base_.revision, std::exchange(confirmed_, revision));
    if (hash->kind == RecordedHash::Kind::kStore) {
      compared_.store = hash;
      compared_.revisions = revision - base_.revision;
    } else {
      compared_.revisions += std::max<int64_t>(0, revision - std::max(hash->after, covered));
    }
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
