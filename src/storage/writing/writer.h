// Applies changes to a store: operations on the index and on the engine's batch, in order. ApplyBatch
// (store.h) is its public form. Apply thread only.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/store_impl.h"

namespace kvd::storage {

class Writer {
 public:
  // `state`: the published one.
  Writer(StoreImpl& store, const MetaState& state);

  // As in Store. A store that replaces another one takes over its observers and its lease binder.
  void AddObserver(StoreObserver& observer) { observers_.push_back(&observer); }
  void RemoveObserver(StoreObserver& observer) { std::erase(observers_, &observer); }
  void SetLeaseBinder(LeaseBinder* binder) { binder_ = binder; }
  void TakeOverFrom(const Writer& old);
  void NotifyReplaced() const;

  // After all operations so far.
  const MetaState& state() const { return state_; }

  // One write transaction: the changes between Begin and End have the same main revision. End returns the
  // revision of the response's header.
  void Begin();
  int64_t End();
  // The present transaction has changed something.
  bool changed() const { return sub_ > 0; }
  // A range within the present transaction.
  void CountRange() { ++operations_; }
  // The revision of a header within the present transaction.
  int64_t header_revision() const { return state_.revision + (changed() ? 1 : 0); }
  // The state after all operations so far.
  View ViewNow() const;

  // kNone if `lease` is 0 or exists.
  StoreError CheckLease(int64_t lease) const;
  // REQUIRES: Begin. If `prev_kv` is not null, appends the previous record of the key, if any. Errors:
  // kKeyNotFound.
  StoreError Put(const PutArgs& args, std::string* prev_kv);
  // Deletes all keys of the interval, and returns their number. If `prev_kvs` is not null, appends their
  // records as `prev_kvs` fields.
  int64_t Delete(const base::KeyInterval& interval, std::string* prev_kvs);
  // False if the key does not exist.
  bool DeleteKey(std::string_view key);
  StoreError Compact(int64_t revision, absl::AnyInvocable<void()> on_swept);
  // REQUIRES: the table is not one of the store's own.
  void PutTable(Table table, std::string_view key, std::string_view value);
  void DeleteTable(Table table, std::string_view key);
  void SetConfState(std::string_view conf_state) { conf_state_ = std::string(conf_state); }
  bool Commit(AppliedState applied);
  // The effect of an operation depends on a damaged record. Nothing is committed any more.
  void Spoil() { spoiled_ = true; }
  bool spoiled() const { return spoiled_; }
  size_t record_bytes() const { return record_bytes_; }  // as ApplyBatch::record_bytes
  // As Store::StopWaiting. Any thread.
  void StopWaiting() { may_wait_ = false; }

 private:
  bool WriteAndPublish();
  void Append(Event event, const KeyVersion& version, std::string_view record);
  void AppendTombstone(std::string_view key, const KeyVersion& old);

  StoreImpl& store_;
  std::vector<StoreObserver*> observers_;
  LeaseBinder* binder_ = nullptr;
  std::unique_ptr<WriteBatch> batch_;
  MetaState state_;
  std::vector<Event> events_;  // the changes of the present batch
  std::optional<std::string> conf_state_;
  int64_t sub_ = 0;                                       // changes of the present transaction
  uint64_t operations_ = 0;                               // reads and writes of the present transaction
  std::vector<std::pair<int64_t, int64_t>> compactions_;  // compacted revision, and the one before it
  std::vector<absl::AnyInvocable<void()>> on_swept_;
  std::string key_buffer_;
  std::string reference_;
  size_t record_bytes_ = 0;
  bool spoiled_ = false;
  std::atomic<bool> may_wait_{true};
};

}  // namespace kvd::storage
