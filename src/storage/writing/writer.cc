#include "storage/writing/writer.h"

#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "base/protobuf_wire.h"
#include "base/sites.h"
#include "storage/compaction/sweeper.h"
#include "storage/reading/range_reader.h"
#include "storage/reading/record_batch.h"

namespace kvd::storage {
namespace {

// AppendKeyValue writes the key first.
std::string_view KeyWithin(std::string_view record, size_t key_bytes) {
  return record.substr(base::BytesFieldSize(key_bytes) - key_bytes, key_bytes);
}

}  // namespace

Writer::Writer(StoreImpl& store, const MetaState& state)
    : store_(store), batch_(store.engine().NewBatch()), state_(state) {}

void Writer::TakeOverFrom(const Writer& old) {
  observers_ = old.observers_;
  binder_ = old.binder_;
}

void Writer::NotifyReplaced() const {
  for (StoreObserver* observer : observers_) observer->OnReplaced(state_.revision);
}

void Writer::Begin() {
  sub_ = 0;
  operations_ = 0;
}

int64_t Writer::End() {
  if (changed()) ++state_.revision;
  sub_ = 0;
  if (operations_ > 1) store_.stats().txns.Add();
  return state_.revision;
}

View Writer::ViewNow() const {
  View view;
  view.current = header_revision();
  view.read_revision = view.current;
  view.compact = state_.compact_revision;
  view.pending = &events_;
  return view;
}

StoreError Writer::CheckLease(int64_t lease) const {
  if (lease == 0 || binder_ == nullptr || binder_->Exists(lease)) return StoreError::kNone;
  return StoreError::kLeaseNotFound;
}

// Adds one change to the index, to the engine's batch, and to events_.
void Writer::Append(Event event, const KeyVersion& version, std::string_view record) {
  key_buffer_.assign(1, static_cast<char>(Table::kRevision));
  AppendRevisionKey(key_buffer_, version.revision(), version.tombstone);
  if (version.large) {
    reference_.clear();
    AppendReference(reference_, record, version.mod_sub);
    batch_->Put(LargeTableKey(version.revision()), record);
    batch_->Put(key_buffer_, reference_);
  } else {
    batch_->Put(key_buffer_, record);
  }
  const uint32_t hash = version.tombstone ? kNotHashed : HashOfRecord(record);
  store_.index().Append(event, version, hash);
  events_.push_back(std::move(event));
  ++sub_;
}

StoreError Writer::Put(const PutArgs& args, std::string* prev_kv) {
  View view = ViewNow();
  std::optional<KeyVersion> old = store_.index().FindLive(view, args.key);
  std::string_view value = args.value;
  int64_t lease = args.lease;
  std::string previous;  // the previous record, if the request needs it
  ++operations_;
  if (args.ignore_value || args.ignore_lease || prev_kv != nullptr) {
    ++operations_;
    store_.stats().ranges.Add();
    if (!old && (args.ignore_value || args.ignore_lease)) return StoreError::kKeyNotFound;
    if (old) {
      store_.Fetch(view, *old, [&previous](std::string_view record) { previous.assign(record); });
      KeyValueView kv;
      KVD_CHECK(DecodeKeyValue(previous, &kv), "a stored record does not decode");
      if (previous.empty() && (args.ignore_value || args.ignore_lease)) Spoil();
      if (args.ignore_value) value = kv.value;
      if (args.ignore_lease) lease = kv.lease;
      if (prev_kv != nullptr) prev_kv->append(previous);
    }
  }
  KeyVersion version;
  version.mod_main = state_.revision + 1;
  version.mod_sub = static_cast<uint32_t>(sub_);
  version.create_main = old ? old->create_main : version.mod_main;
  version.version = old ? old->version + 1 : 1;
  version.leased = lease != 0;
  version.large = value.size() >= store_.options().large_value_bytes || KVD_BUGGIFY("storage/large record");

  std::string record;
  record.reserve(args.key.size() + value.size() + 48);
  AppendKeyValue(record, {.key = args.key,
                          .create_revision = version.create_main,
                          .mod_revision = version.mod_main,
                          .version = version.version,
                          .value = value,
                          .lease = lease});
  version.set_record_bytes(record.size());
  record_bytes_ += record.size();
  Event event;
  event.type = Event::Type::kPut;
  event.kv = base::SharedBytes(std::move(record));
  event.key = KeyWithin(event.kv.view(), args.key.size());
  event.revision = version.revision();
  event.create_revision = version.create_main;
  event.version = version.version;
  event.lease = lease;
  event.large = version.large;
  event.has_previous = old && old->mod_main != version.mod_main;
  if (binder_ != nullptr) {
    if (lease != 0) {
      binder_->Attach(lease, event.key);
    } else if (old && old->leased) {
      binder_->Detach(event.key);
    }
  }
  store_.stats().puts.Add();
  store_.stats().put_bytes.Add(args.key.size() + value.size());
  std::string_view stored = event.kv.view();
  Append(std::move(event), version, stored);
  return StoreError::kNone;
}

void Writer::AppendTombstone(std::string_view key, const KeyVersion& old) {
  KeyVersion version;
  version.mod_main = state_.revision + 1;
  version.mod_sub = static_cast<uint32_t>(sub_);
  version.tombstone = true;

  std::string record, shown;
  AppendKeyValue(
      record, {.key = key, .create_revision = 0, .mod_revision = 0, .version = 0, .value = {}, .lease = 0});
  AppendKeyValue(shown, {.key = key,
                         .create_revision = 0,
                         .mod_revision = version.mod_main,
                         .version = 0,
                         .value = {},
                         .lease = 0});
  Event event;
  event.type = Event::Type::kDelete;
  event.kv = base::SharedBytes(std::move(shown));
  event.key = KeyWithin(event.kv.view(), key.size());
  event.revision = version.revision();
  event.has_previous = old.mod_main != version.mod_main;
  if (binder_ != nullptr && old.leased && !KVD_MUTANT("deleted_key_keeps_lease")) binder_->Detach(event.key);
  Append(std::move(event), version, record);
}

bool Writer::DeleteKey(std::string_view key) {
  ++operations_;
  store_.stats().deletes.Add();
  std::optional<KeyVersion> old = store_.index().FindLive(ViewNow(), key);
  if (!old) return false;
  if (KVD_MUTANT("lease_keys_over_revisions") && changed()) {
    End();
    Begin();
  }
  AppendTombstone(key, *old);
  return true;
}

int64_t Writer::Delete(const base::KeyInterval& interval, std::string* prev_kvs) {
  ++operations_;
  store_.stats().deletes.Add();
  if (prev_kvs != nullptr) {
    ++operations_;
    store_.stats().ranges.Add();
  }
  const View view = ViewNow();
  int64_t deleted = 0;
  std::optional<RecordBatch> previous;
  if (prev_kvs != nullptr) previous.emplace(store_, view, /*keep_cached=*/true, *prev_kvs);
  auto remove = [&](std::string_view key, const KeyVersion& old) {
    if (previous) previous->Append(kPrevKvsField, old);
    AppendTombstone(key, old);
    ++deleted;
  };
  if (interval.is_single()) {
    if (std::optional<KeyVersion> old = store_.index().FindLive(view, interval.start()))
      remove(interval.start(), *old);
  }
  // In slices: a copy of all keys could take as much memory as the index.
  constexpr size_t kSliceKeys = 1024;
  std::vector<std::pair<std::string, KeyVersion>> doomed;
  std::string from, next;
  for (bool complete = interval.is_single(); !complete; std::swap(from, next)) {
    doomed.clear();
    complete = store_.index().Read()->Walk(
        interval, from, view.read_revision, kSliceKeys,
        [&doomed](std::string_view key, const KeyVersion& version) {
          doomed.emplace_back(key, version);
          return true;
        },
        &next);
    for (const auto& [key, old] : doomed) remove(key, old);
  }
  if (previous) previous->Read();
  return deleted;
}

StoreError Writer::Compact(int64_t revision, absl::AnyInvocable<void()> on_swept) {
  if (revision <= state_.compact_revision) return StoreError::kCompacted;
  if (revision > state_.revision) return StoreError::kFutureRevision;
  compactions_.emplace_back(revision, std::exchange(state_.compact_revision, revision));
  if (on_swept) on_swept_.push_back(std::move(on_swept));
  return StoreError::kNone;
}

void Writer::PutTable(Table table, std::string_view key, std::string_view value) {
  batch_->Put(TableKey(table, key), value);
  store_.table_census().Put(table, key);
}

void Writer::DeleteTable(Table table, std::string_view key) {
  batch_->Delete(TableKey(table, key));
  store_.table_census().Delete(table, key);
}

bool Writer::Commit(AppliedState applied) {
  if (spoiled_) return false;
  state_.applied_index = applied.index;
  state_.applied_term = applied.term;
  if (KVD_MUTANT("applied_index_not_in_batch")) {
    store_.engine().Write(*batch_);
    batch_->Clear();
  }
  batch_->Put(TableKey(Table::kMeta, kStateKey), EncodeState(state_));
  if (conf_state_) batch_->Put(TableKey(Table::kMeta, kConfStateKey), *conf_state_);
  store_.engine().NoteCommit(record_bytes_);
  while (!WriteAndPublish()) {
    if (!store_.engine().WaitForRoom() || !may_wait_) {
      Spoil();
      return false;
    }
  }
  if (KVD_BUGGIFY("storage/flush")) store_.engine().Flush();
  batch_->Clear();
  record_bytes_ = 0;
  conf_state_.reset();
  if (!events_.empty()) {
    for (StoreObserver* observer : observers_) {
      observer->OnCommit(events_.front().revision.main, events_.back().revision.main, events_);
    }
  }
  events_.clear();
  if (!compactions_.empty()) {
    for (const auto& [revision, previous] : compactions_) {
      store_.compaction_hashes().Expect(revision, previous);
    }
    compactions_.clear();
    store_.sweeper().Request(state_.compact_revision, std::exchange(on_swept_, {}));
  }
  return true;
}

// Returns false if the engine has no room. The caller waits without a lock, so that backups can begin.
bool Writer::WriteAndPublish() {
  if (!store_.latest().WriteDue(events_.size())) return false;
  const PublishedState::BetweenCommits commit(store_.published());
  if (!store_.engine().TryWrite(*batch_)) return false;
  const auto publish_parts = [this] {
    for (size_t i = 0; i < events_.size(); ++i) {
      const Revision revision = events_[i].revision;
      const bool is_last = i + 1 == events_.size() || events_[i + 1].revision.main != revision.main;
      if (is_last) store_.history_census().Add(revision.main, static_cast<uint64_t>(revision.sub) + 1);
    }
    store_.table_census().Publish();
    store_.index().Publish(state_.revision);
  };
  store_.latest().Add(absl::MakeSpan(events_), state_.revision, [&] {
    store_.published().Publish(state_, conf_state_ ? &*conf_state_ : nullptr, publish_parts);
  });
  return true;
}

}  // namespace kvd::storage
