#include "storage/store_impl.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/sites.h"
#include "storage/compaction/reclaimer.h"
#include "storage/compaction/sweeper.h"
#include "storage/reading/range_reader.h"
#include "storage/writing/writer.h"

namespace kvd::storage {

StoreImpl::StoreImpl(std::unique_ptr<Engine> engine, base::Executor& background, const StoreOptions& options)
    : engine_(std::move(engine)),
      background_(background),
      options_(options),
      stats_(options.stats != nullptr ? options.stats : std::make_shared<StoreStats>()),
      compaction_hashes_(*engine_, history_census_),
      latest_(*engine_, options.latest),
      list_cache_(options.list_cache_bytes) {}

StoreImpl::~StoreImpl() {
  if (sweeper_) sweeper_->Stop();
  if (reclaimer_) reclaimer_->Stop();
  // So that the next start has nothing to restore. If the engine has no room, the next start restores it.
  latest_.WriteAll();
}

void StoreImpl::Begin(const MetaState& state, const std::string& conf_state) {
  published_.Publish(state, &conf_state, [&] { index_.Publish(state.revision); });
  writer_ = std::make_unique<Writer>(*this, state);
  sweeper_ = std::make_shared<Sweeper>(*this);
  reclaimer_ = std::make_shared<Reclaimer>(*this);
}

std::optional<View> StoreImpl::OpenView(int64_t revision, StoreError* error) const {
  return PublishedState::Frozen(published_).MakeView(revision, error);
}

View StoreImpl::OpenCurrentView() const {
  StoreError error = StoreError::kNone;
  std::optional<View> view = OpenView(0, &error);
  KVD_CHECK(view.has_value(), "the current revision cannot be refused");
  return *std::move(view);
}

View StoreImpl::OpenCompleteView() const {
  View view;
  latest_.AwaitCompleteFor([&] {
    view = OpenCurrentView();  // no commit is published during this call
    view.latest_complete = latest_.complete();
    view.snapshot = engine_->TakeSnapshot();
  });
  return view;
}

std::optional<IntervalView> StoreImpl::OpenIntervalView(const RangeArgs& args, bool with_bytes,
                                                        StoreError* error) const {
  std::optional<View> view = OpenView(args.revision, error);
  if (!view) return std::nullopt;
  const base::KeyInterval interval = base::KeyInterval::FromRequest(args.key, args.range_end);
  view->use_list_cache = ReadsRecords(interval, args) && !IsCollected(args) && SuitsListCache(interval);
  const IntervalSize size = index_.Measure(*view, interval, with_bytes);
  return IntervalView{*std::move(view), size};
}

bool StoreImpl::SuitsListCache(const base::KeyInterval& interval) const {
  return !KVD_BUGGIFY("storage/list without the cache") && list_cache_.Fits(index_.Read()->SumLive(interval));
}

std::optional<View> StoreImpl::ViewAt(const View& view, int64_t revision, StoreError* error) const {
  *error = CheckRevision(revision, view.current, view.compact);
  if (*error != StoreError::kNone) return std::nullopt;
  View other = view.Unpinned();
  other.latest = revision <= 0 || revision == view.read_revision;
  if (other.latest) return other;
  other.read_revision = revision;
  if (view.pending == nullptr) {
    // A compaction may have passed the revision since `view` was opened.
    const PublishedState::Frozen frozen(published_);
    *error = CheckRevision(revision, view.current, published_.compact_revision());
    if (*error != StoreError::kNone) return std::nullopt;
    other.pin = published_.pins().Add(revision);
  }
  return other;
}

View StoreImpl::ViewAfterCommit(const View& view) const {
  View later = view.Unpinned();
  later.pending = nullptr;
  later.pin = published_.pins().Add(view.read_revision);
  return later;
}

void StoreImpl::Fetch(const View& view, const KeyVersion& version,
                      absl::FunctionRef<void(std::string_view)> use) const {
  if (view.IsPending(version.revision())) {
    auto it = std::lower_bound(view.pending->begin(), view.pending->end(), version.revision(),
                               [](const Event& e, const Revision& r) { return e.revision < r; });
    KVD_CHECK(it != view.pending->end() && it->revision == version.revision(), "an event is missing");
    use(it->kv.view());
    return;
  }
  if (!engine_->Get(RecordTableKey(version), use)) ReportMissingRecord(*engine_);
}

void StoreImpl::ForEachLatestRecord(
    const View& view, std::string_view what,
    absl::FunctionRef<void(std::string_view key, std::string_view stored, const StoredRecord& record)> visit)
    const {
  auto it = engine_->NewIterator({.lower = TableKey(Table::kLatest, {}),
                                  .upper = TableEnd(Table::kLatest),
                                  .snapshot = view.snapshot.get(),
                                  .keep_cached = false});
  Tally read, expected;
  for (; it->Valid(); it->Next()) {
    StoredRecord record;
    KVD_CHECK(DecodeStored(it->value(), &record), "a stored record does not decode");
    read.Add(record.kv.mod_revision);
    visit(it->key().substr(1), it->value(), record);
  }
  index_.ForEachLive(view, base::KeyInterval::All(),
                     [&expected](std::string_view, const KeyVersion& version) {
                       expected.Add(version.mod_main);
                       return true;
                     });
  CheckComplete(*engine_, what, read, expected);
}

}  // namespace kvd::storage
