#include "storage/engine/buffered_engine.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "storage/engine/sorted_puts.h"

namespace kvd::storage {
namespace {

// Keeps its puts itself while it is small, and in a batch of the other engine from then on.
class BufferableBatch final : public WriteBatch {
 public:
  BufferableBatch(std::unique_ptr<WriteBatch> large, size_t small_bytes)
      : large_(std::move(large)), small_bytes_(small_bytes) {}

  void Put(std::string_view key, std::string_view value) override {
    ++count_;
    if (is_small_ && small_.bytes() + key.size() + value.size() <= small_bytes_)
      return small_.Put(key, value);
    AsLarge().Put(key, value);
  }
  void Delete(std::string_view key) override {
    ++count_;
    AsLarge().Delete(key);
  }
  void Clear() override {
    if (!std::exchange(is_small_, true)) large_->Clear();
    small_.Clear();
    count_ = 0;
  }
  size_t count() const override { return count_; }

  const SortedPuts* small() const { return is_small_ ? &small_ : nullptr; }
  WriteBatch& AsLarge() {
    if (std::exchange(is_small_, false)) small_.CopyTo(*large_);
    return *large_;
  }

 private:
  const std::unique_ptr<WriteBatch> large_;
  const size_t small_bytes_;
  SortedPuts small_;
  bool is_small_ = true;
  size_t count_ = 0;
};

struct BufferedSnapshot final : EngineSnapshot {
  SortedPuts buffer;
  std::unique_ptr<EngineSnapshot> written;
};

// Merges collected puts into an iterator of the other engine. Of equal keys, the collected one is newer.
class BufferedIterator final : public EngineIterator {
 public:
  BufferedIterator(SortedPuts buffer, std::unique_ptr<EngineIterator> written)
      : buffer_(std::move(buffer)), written_(std::move(written)) {}

  bool Valid() const override { return in_buffer_ || written_->Valid(); }
  void Next() override {
    if (!in_buffer_ || (written_->Valid() && written_->key() == key())) written_->Next();
    if (in_buffer_) ++at_;
    Choose();
  }
  void Seek(std::string_view key) override {
    at_ = buffer_.LowerBound(key);
    written_->Seek(key);
    Choose();
  }
  std::string_view key() const override { return in_buffer_ ? buffer_.key(at_) : written_->key(); }
  std::string_view value() const override { return in_buffer_ ? buffer_.value(at_) : written_->value(); }

 private:
  void Choose() {
    in_buffer_ = at_ < buffer_.size() && (!written_->Valid() || buffer_.key(at_) <= written_->key());
  }

  const SortedPuts buffer_;
  const std::unique_ptr<EngineIterator> written_;
  size_t at_ = 0;
  bool in_buffer_ = false;
};

// A put leaves the buffer only after the other engine has it, and no later batch is written before that. So the buffer
// over the other engine is always the present state.
class BufferedEngine final : public Engine {
 public:
  BufferedEngine(std::unique_ptr<Engine> inner, const BufferOptions& options)
      : options_(options), inner_(std::move(inner)), batch_(inner_->NewBatch()) {}
  ~BufferedEngine() override { TryDrain(); }

  std::unique_ptr<WriteBatch> NewBatch() override {
    return std::make_unique<BufferableBatch>(inner_->NewBatch(), options_.small_batch_bytes);
  }
  void Write(WriteBatch& batch) override {
    WaitUntil([&] { return TryWrite(batch); });
  }
  bool TryWrite(WriteBatch& batch) override {
    auto& changes = static_cast<BufferableBatch&>(batch);
    const base::MutexLock writing(write_mutex_);
    const SortedPuts* const puts = changes.small();
    if (puts == nullptr) return WriteBuffer() && inner_->TryWrite(changes.AsLarge());
    return Collect(*puts) || (WriteBuffer() && Collect(*puts));
  }
  void NoteCommit(size_t record_bytes) override { inner_->NoteCommit(record_bytes); }
  bool WaitForRoom() override { return inner_->WaitForRoom(); }
  Damage& damage() override { return inner_->damage(); }

  bool Get(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
           const EngineSnapshot* snapshot) override {
    return GetBuffered(key, use, snapshot) || inner_->Get(key, use, WrittenOf(snapshot));
  }
  bool GetOnce(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
               const EngineSnapshot* snapshot) override {
    return GetBuffered(key, use, snapshot) || inner_->GetOnce(key, use, WrittenOf(snapshot));
  }
  void GetMany(const std::vector<std::string>& keys, bool keep_cached,
               absl::FunctionRef<void(size_t, std::string_view)> use) override {
    const auto is_buffered = [this](const std::string& key) {
      return GetBuffered(
          key, [](auto) {}, nullptr);
    };
    if (std::any_of(keys.begin(), keys.end(), is_buffered)) return Engine::GetMany(keys, keep_cached, use);
    inner_->GetMany(keys, keep_cached, use);
  }
  bool GetPersisted(std::string_view key, std::string* value) override {
    return inner_->GetPersisted(key, value);
  }
  std::unique_ptr<EngineIterator> NewIterator(const IteratorOptions& options) override {
    IteratorOptions unpositioned = options;
    unpositioned.snapshot = WrittenOf(options.snapshot);
    unpositioned.seek_to_first = false;  // a seek reads the disk, so it comes after the lock
    SortedPuts puts;
    std::unique_ptr<EngineIterator> it;
    {
      const base::ReaderLock lock(mutex_);
      BufferOf(options.snapshot).CopyTo(puts, options.lower, options.upper);
      it = inner_->NewIterator(unpositioned);
    }
    if (!puts.empty()) it = std::make_unique<BufferedIterator>(std::move(puts), std::move(it));
    if (options.seek_to_first) it->Seek(options.lower);
    return it;
  }
  std::unique_ptr<EngineSnapshot> TakeSnapshot() override {
    auto snapshot = std::make_unique<BufferedSnapshot>();
    const base::ReaderLock lock(mutex_);
    snapshot->buffer = buffer_;
    snapshot->written = inner_->TakeSnapshot();
    return snapshot;
  }

  void Flush() override {
    WaitUntil([this] { return TryDrain(); });
    inner_->Flush();
  }
  bool TryFlush() override {
    // An engine that has stopped its writes may take them again after a flush.
    return (TryDrain() || (inner_->TryFlush() && TryDrain())) && inner_->TryFlush();
  }
  void StartFlush() override {
    TryDrain();
    inner_->StartFlush();
  }
  void CompactRange(std::string_view lower, std::string_view upper) override {
    TryDrain();
    inner_->CompactRange(lower, upper);
  }
  std::unique_ptr<Reclaim> NewReclaim(ReclaimScope scope, DiskBudget& budget) override {
    return inner_->NewReclaim(scope, budget);
  }
  void MergeSmallFiles(DiskBudget& budget) override { inner_->MergeSmallFiles(budget); }
  void PrepareClose() override { inner_->PrepareClose(); }
  void StopCompacting() override { inner_->StopCompacting(); }
  void PauseCompactions(bool paused) override { inner_->PauseCompactions(paused); }
  EngineSizes Sizes() override {
    EngineSizes sizes = inner_->Sizes();
    const base::ReaderLock lock(mutex_);
    sizes.memory_bytes += buffer_.bytes();
    return sizes;
  }
  bool on_trial() const override { return inner_->on_trial(); }
  absl::Status EndTrial() override { return inner_->EndTrial(); }
  absl::Status Checkpoint(const std::string& directory) override { return inner_->Checkpoint(directory); }
  std::vector<std::string> Files() override { return inner_->Files(); }
  absl::Status VerifyFile(const std::string& path, absl::FunctionRef<bool(size_t bytes)> pace) override {
    return inner_->VerifyFile(path, pace);
  }

 private:
  static const EngineSnapshot* WrittenOf(const EngineSnapshot* snapshot) {
    return snapshot == nullptr ? nullptr : static_cast<const BufferedSnapshot*>(snapshot)->written.get();
  }
  const SortedPuts& BufferOf(const EngineSnapshot* snapshot) const ABSL_SHARED_LOCKS_REQUIRED(mutex_) {
    return snapshot == nullptr ? buffer_ : static_cast<const BufferedSnapshot*>(snapshot)->buffer;
  }
  bool GetBuffered(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
                   const EngineSnapshot* snapshot) {
    std::optional<std::string> value;  // a copy, because `use` may read again
    {
      const base::ReaderLock lock(mutex_);
      value = BufferOf(snapshot).Find(key);
    }
    if (value) use(*value);
    return value.has_value();
  }

  // False if the buffer is full.
  bool Collect(const SortedPuts& puts) ABSL_EXCLUSIVE_LOCKS_REQUIRED(write_mutex_) {
    const base::WriterLock lock(mutex_);
    if (buffer_.bytes() > options_.buffer_bytes) return false;
    puts.CopyTo(buffer_);
    return true;
  }
  bool TryDrain() {
    const base::MutexLock writing(write_mutex_);
    return WriteBuffer();
  }
  bool WriteBuffer() ABSL_EXCLUSIVE_LOCKS_REQUIRED(write_mutex_) {
    {
      const base::ReaderLock lock(mutex_);
      if (buffer_.empty()) return true;
      batch_->Clear();
      buffer_.CopyTo(*batch_);
    }
    if (!inner_->TryWrite(*batch_)) return false;
    const base::WriterLock lock(mutex_);
    buffer_.Clear();
    return true;
  }

  const BufferOptions options_;
  const std::unique_ptr<Engine> inner_;
  base::Mutex write_mutex_;  // orders all writes; is locked before mutex_
  const std::unique_ptr<WriteBatch> batch_ ABSL_PT_GUARDED_BY(write_mutex_);
  mutable base::SharedMutex mutex_;  // is not held while the other engine writes
  SortedPuts buffer_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

std::unique_ptr<Engine> BufferSmallBatches(std::unique_ptr<Engine> engine, const BufferOptions& options) {
  return std::make_unique<BufferedEngine>(std::move(engine), options);
}

}  // namespace kvd::storage
