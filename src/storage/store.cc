#include "storage/store.h"

#include <algorithm>

#include "base/check.h"
#include "storage/compaction/reclaimer.h"
#include "storage/compaction/sweeper.h"
#include "storage/store_impl.h"
#include "storage/writing/writer.h"

namespace kvd::storage {

Store::Store(std::shared_ptr<StoreImpl> impl) : current_(std::make_unique<Current>()) {
  base::WriterLock lock(current_->mu);
  current_->impl = std::move(impl);
}
Store::~Store() = default;

std::shared_ptr<StoreImpl> Store::Impl() const {
  base::ReaderLock lock(current_->mu);
  return current_->impl;
}

void Store::ReplaceWith(std::unique_ptr<Store> other, absl::AnyInvocable<void()> on_closed) {
  std::shared_ptr<StoreImpl> old = Impl(), next = other->Impl();
  other.reset();
  next->writer().TakeOverFrom(old->writer());
  old->OnClosed(std::move(on_closed));
  {
    base::WriterLock lock(current_->mu);
    current_->impl = next;
  }
  old->sweeper().Stop();
  old->reclaimer().Stop();
  old.reset();
  next->writer().NotifyReplaced();
}

void Store::AddObserver(StoreObserver& observer) {
  Impl()->writer().AddObserver(observer);
}
void Store::RemoveObserver(StoreObserver& observer) {
  Impl()->writer().RemoveObserver(observer);
}
void Store::SetLeaseBinder(LeaseBinder* binder) {
  Impl()->writer().SetLeaseBinder(binder);
}

ApplyBatch Store::BeginApply() {
  return ApplyBatch(Impl().get());
}

AppliedState Store::applied() const {
  return Impl()->published().applied();
}
int64_t Store::current_revision() const {
  return Impl()->published().revision();
}
int64_t Store::compact_revision() const {
  return Impl()->published().compact_revision();
}
uint64_t Store::sweeps() const {
  return Impl()->sweeper().passes();
}
bool Store::is_sweeping() const {
  return Impl()->sweeper().busy();
}
std::string Store::conf_state() const {
  return Impl()->published().conf_state();
}

AppliedState Store::PersistedApplied() const {
  std::shared_ptr<StoreImpl> impl = Impl();
  std::string bytes;
  MetaState state;
  const DamageProbe probe;  // without the record, the whole log stays
  if (!impl->engine().GetPersisted(TableKey(Table::kMeta, kStateKey), &bytes)) return {};
  KVD_CHECK(DecodeState(bytes, &state), "the record of the applied state does not decode");
  return {state.applied_index, state.applied_term};
}

void Store::ForEachLeasedKey(absl::FunctionRef<void(std::string_view key, int64_t lease)> visit) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  if (!impl->index().has_leased_keys()) return;
  View view = impl->OpenCompleteView();
  for (; !view.latest_complete; view = impl->OpenCompleteView()) {
    if (!impl->engine().WaitForRoom())
      return impl->engine().damage().Report("cannot write the latest records");
  }
  impl->ForEachLatestRecord(view, "keys with leases",
                            [&visit](std::string_view key, std::string_view, const StoredRecord& record) {
                              if (record.kv.lease != 0) visit(key, record.kv.lease);
                            });
}

bool Store::GetTable(Table table, std::string_view key, std::string* value) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  return impl->engine().Get(TableKey(table, key), value);
}

void Store::ForEachInTable(
    Table table, absl::FunctionRef<void(std::string_view key, std::string_view value)> visit) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  std::unique_ptr<EngineIterator> it;
  Tally read, expected;
  {
    const PublishedState::BetweenCommits quiet(impl->published());
    expected.records = impl->table_census().rows().Of(table);
    it = impl->engine().NewIterator({.lower = TableKey(table, {}),
                                     .upper = TableEnd(table),
                                     .snapshot = nullptr,
                                     .keep_cached = false,
                                     .seek_to_first = false});
  }
  for (it->Seek(TableKey(table, {})); it->Valid(); it->Next()) {
    const std::string_view key = it->key().substr(1);
    if (TableCensus::Counts(table, key)) ++read.records;
    visit(key, it->value());
  }
  CheckComplete(impl->engine(), "table", read, expected);
}

std::string Store::damage() const {
  return Impl()->engine().damage().error();
}

std::string Store::failure() const {
  return Impl()->engine().damage().failure();
}

void Store::ForgetDamage() {
  Impl()->engine().damage().Forget();
}

Damage::Unreadable Store::unreadable() const {
  return Impl()->engine().damage().unreadable();
}

bool Store::ForgetUnreadable(const Damage::Unreadable& intact) {
  return Impl()->engine().damage().ForgetUnreadable(intact);
}

void Store::StopWaiting() {
  Impl()->writer().StopWaiting();
}

std::vector<std::string> Store::Files() const {
  return Impl()->engine().Files();
}

absl::Status Store::VerifyFile(const std::string& path, absl::FunctionRef<bool(size_t bytes)> pace) const {
  return Impl()->engine().VerifyFile(path, pace);
}

absl::Status Store::Checkpoint(const std::string& directory) const {
  const std::shared_ptr<StoreImpl> impl = Impl();
  const DamageProbe probe;
  const DiskBudget* const budget = impl->options().budget.get();
  const bool fits = budget == nullptr || budget->MissingForFlush(impl->engine().Sizes().memory_bytes) == 0;
  if (!fits || !impl->engine().TryFlush())
    return absl::ResourceExhaustedError("the database cannot be flushed");
  return impl->engine().Checkpoint(directory);
}

void Store::RaiseRevisionOnDisk(int64_t amount) {
  const std::shared_ptr<StoreImpl> impl = Impl();
  MetaState state = impl->writer().state();
  state.compact_revision = state.revision += amount;
  ++state.applied_index;
  const std::unique_ptr<WriteBatch> batch = impl->engine().NewBatch();
  batch->Put(RevisionTableKey({state.revision, 0}, /*tombstone=*/false), {});
  batch->Put(TableKey(Table::kMeta, kStateKey), EncodeState(state));
  impl->engine().Write(*batch);
  impl->engine().Flush();
}

void Store::Flush() {
  std::shared_ptr<StoreImpl> impl = Impl();
  impl->engine().Flush();
}

bool Store::TryFlush() {
  std::shared_ptr<StoreImpl> impl = Impl();
  return impl->engine().TryFlush();
}

void Store::StartFlush() {
  Impl()->engine().StartFlush();
}

bool Store::TryFlushAll() {
  const std::shared_ptr<StoreImpl> impl = Impl();
  impl->latest().WriteAll();  // without room, the next start restores them
  return impl->engine().TryFlush();
}

void Store::PrepareClose() {
  const std::shared_ptr<StoreImpl> impl = Impl();
  const DamageProbe probe;
  impl->engine().PrepareClose();
  impl->reclaimer().MergeSmallFiles();
}

const StoreStats& Store::stats() const {
  return Impl()->stats();
}

size_t Store::open_reads() const {
  return Impl()->published().pins().count();
}

int64_t Store::live_keys() const {
  return Impl()->index().Read()->live_keys();
}

uint64_t Store::size_bytes() const {
  constexpr uint64_t kEmptyFileBytes = 16 << 10;
  constexpr uint64_t kLeaseBytes = 28;  // at least
  std::shared_ptr<StoreImpl> impl = Impl();
  return kEmptyFileBytes + impl->index().Read()->stored_bytes() + kLeaseBytes * impl->table_census().leases();
}

uint64_t Store::unflushed_bytes() const {
  std::shared_ptr<StoreImpl> impl = Impl();
  return impl->engine().Sizes().memory_bytes;
}

EngineSizes Store::engine_sizes() const {
  return Impl()->engine().Sizes();
}

void Store::HintCompaction(base::Executor& executor, absl::AnyInvocable<void(absl::Status)> done) {
  Impl()->reclaimer().Request(executor, ReclaimScope::kAll, std::move(done));
}

void Store::HintGarbage(base::Executor& executor) {
  Impl()->reclaimer().HintGarbage(executor);
}

void Store::HintOverdue(base::Executor& executor) {
  Impl()->reclaimer().Request(executor, ReclaimScope::kOverdue);
}

bool Store::reclaim_lacks_space() const {
  return Impl()->reclaimer().lacks_space();
}

}  // namespace kvd::storage
