// Store::Events: reads the history as events, for watchers that have to catch up.
#include <algorithm>
#include <optional>
#include <utility>

#include "base/check.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

Event MakeEvent(Revision revision, bool tombstone, std::string_view record) {
  Event event;
  event.revision = revision;
  KeyValueView kv;
  KVD_CHECK(DecodeKeyValue(record, &kv), "a stored record does not decode");
  if (tombstone) {
    event.type = Event::Type::kDelete;
    std::string shown;
    AppendKeyValue(shown, {.key = kv.key,
                           .create_revision = 0,
                           .mod_revision = revision.main,
                           .version = 0,
                           .value = {},
                           .lease = 0});
    event.kv = base::SharedBytes(std::move(shown));
  } else {
    event.kv = base::SharedBytes::Copy(record);
  }
  DecodeKeyValue(event.kv.view(), &kv);
  event.key = kv.key;
  event.create_revision = kv.create_revision;
  event.version = kv.version;
  event.lease = kv.lease;
  event.has_previous = tombstone || kv.version > 1;
  return event;
}

// The limits of a query. They are checked between revisions only.
class Budget {
 public:
  explicit Budget(const EventQuery& query) : query_(query) {}
  void Scanned() { ++scanned_; }
  void Took(size_t bytes) {
    ++events_;
    bytes_ += bytes;
  }
  bool Spent() const {
    return events_ >= query_.max_events || bytes_ >= query_.max_bytes || scanned_ >= query_.max_scanned;
  }

 private:
  const EventQuery& query_;
  size_t scanned_ = 0, events_ = 0, bytes_ = 0;
};

}  // namespace

EventHistory Store::Events(const base::KeyInterval& interval, const EventQuery& query) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  EventHistory history;
  std::vector<KeyVersion> of_key;
  std::unique_ptr<EngineSnapshot> snapshot;
  std::unique_ptr<EngineIterator> it;
  Tally swept;  // records of from_revision that are gone
  int64_t to;
  {
    // No compaction is published meanwhile. The engine snapshot keeps records that a later sweep removes.
    std::optional<HistoryCensus::BetweenRemovals> census;
    std::optional<PublishedState::Frozen> frozen(impl->published());
    if (query.from_revision == impl->published().compact_revision()) {
      frozen.reset();
      census.emplace(impl->history_census());
      frozen.emplace(impl->published());
    }
    int64_t current = impl->published().revision();
    to = query.to_revision > 0 && query.to_revision < current ? query.to_revision : current;
    history.compact_revision = impl->published().compact_revision();
    if (query.from_revision < history.compact_revision) {
      history.error = StoreError::kCompacted;
      return history;
    }
    history.next_revision = std::max(query.from_revision, to + 1);
    if (query.from_revision > to || interval.empty()) return history;
    if (query.from_revision == history.compact_revision) {
      HistoryCensus::Snapshot taken = census->RemovedAt(query.from_revision, impl->engine());
      snapshot = std::move(taken.engine);
      swept = taken.records;
    } else {
      snapshot = impl->engine().TakeSnapshot();
    }
    if (interval.is_single()) {
      const auto index = impl->index().Read();
      for (const KeyVersion& v : index->Versions(interval.start())) {
        if (v.mod_main >= query.from_revision && v.mod_main <= to) of_key.push_back(v);
      }
    } else {
      it = impl->engine().NewIterator(
          {.lower = RevisionTableKey({std::max(query.from_revision, int64_t{0}), 0}, false),
           .upper = RevisionTableKey({to + 1, 0}, false),
           .snapshot = snapshot.get(),
           .keep_cached = true});
    }
  }
  Budget budget(query);
  int64_t last_main = 0;
  // True if the query has reached a limit before revision `main`.
  auto ends_before = [&](int64_t main) {
    if (main != last_main && budget.Spent()) {
      history.next_revision = main;
      return true;
    }
    last_main = main;
    return false;
  };
  for (const KeyVersion& v : of_key) {
    if (ends_before(v.mod_main)) return history;
    bool found = impl->engine().Get(
        RecordTableKey(v),
        [&](std::string_view record) {
          history.events.push_back(MakeEvent(v.revision(), v.tombstone, record));
        },
        snapshot.get());
    if (!found) {
      ReportMissingRecord(impl->engine());
      return history;
    }
    budget.Scanned();
    budget.Took(history.events.back().kv.size());
  }
  if (it == nullptr) return history;
  Tally read;
  for (; it->Valid(); it->Next()) {
    Revision revision;
    bool tombstone;
    KVD_CHECK(DecodeRevisionKey(it->key().substr(1), &revision, &tombstone),
              "a stored revision does not decode");
    if (ends_before(revision.main)) break;
    read.Add(revision.main);
    budget.Scanned();
    StoredRecord stored;
    KVD_CHECK(DecodeStored(it->value(), &stored), "a stored record does not decode");
    if (IsRaisedRevision(it->value(), tombstone) || !interval.Contains(stored.kv.key)) continue;
    UseRecord(impl->engine(), it->value(), snapshot.get(), [&](std::string_view record) {
      history.events.push_back(MakeEvent(revision, tombstone, record));
    });
    budget.Took(stored.record_size);
  }
  if (history.next_revision == query.from_revision) return history;
  const std::optional<Tally> added =
      impl->history_census().Between(query.from_revision, history.next_revision - 1);
  if (!added) {
    // A compaction has passed from_revision during the read.
    return {.error = StoreError::kCompacted,
            .events = {},
            .compact_revision = impl->published().compact_revision()};
  }
  CheckComplete(impl->engine(), "history for a watcher", read, *added - swept);
  return history;
}

}  // namespace kvd::storage
