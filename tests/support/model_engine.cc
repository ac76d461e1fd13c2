// The engine in memory. Batches are numbered, and each key has its values by the number of the batch that
// wrote them. An engine snapshot is a batch number. So is the last flush, to which a new engine on the same
// disk rolls back.
#include "support/model_engine.h"

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/mutex.h"
#include "base/protobuf_wire.h"
#include "storage/engine/disk_budget.h"

namespace kvd::storage {

class ModelDisk {
 public:
  struct Cell {
    uint64_t batch;
    std::optional<std::string> value;  // empty: deleted
  };
  using Cells = std::vector<Cell>;  // ascending by batch
  using Map = std::map<std::string, Cells, std::less<>>;

  base::FileSystem* files = nullptr;
  base::Mutex mu;
  Map map ABSL_GUARDED_BY(mu);
  uint64_t bytes ABSL_GUARDED_BY(mu) = 0;    // of all keys and values in `map`
  uint64_t written ABSL_GUARDED_BY(mu) = 0;  // the last batch
  uint64_t flushed ABSL_GUARDED_BY(mu) = 0;  // the last batch before the last flush; a crash keeps it
  std::multiset<uint64_t> snapshots ABSL_GUARDED_BY(mu);  // the batch numbers of all engine snapshots
  std::string damaged ABSL_GUARDED_BY(mu);                // as for DamageValues; empty: no damage
  int read_error ABSL_GUARDED_BY(mu) = 0;
  bool fails_writes ABSL_GUARDED_BY(mu) = false;

  bool CanRead(const std::string& value, Damage& damage) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    if (damaged.empty() || value.find(damaged) == std::string::npos) return true;
    if (read_error != 0) damage.NoteUnreadable("values", read_error, "a read has failed");
    damage.Report("checksum mismatch");
    return false;
  }

  // The value that a read at `batch` sees, or null.
  static const std::string* At(const Cells& cells, uint64_t batch) {
    for (auto it = cells.rbegin(); it != cells.rend(); ++it) {
      if (it->batch <= batch) return it->value ? &*it->value : nullptr;
    }
    return nullptr;
  }

  // Removes everything that was not flushed, as a crash does.
  void RollBack() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    KVD_CHECK(snapshots.empty(), "a snapshot outlived its engine");
    for (auto it = map.begin(); it != map.end();) {
      Cells& cells = it->second;
      while (!cells.empty() && cells.back().batch > flushed) {
        bytes -= SizeOf(cells.back());
        cells.pop_back();
      }
      it = cells.empty() ? Erase(it) : std::next(it);
    }
    written = flushed;
  }

  void Set(std::string_view key, std::optional<std::string> value) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    auto it = map.find(key);
    if (it == map.end()) {
      it = map.emplace(std::string(key), Cells()).first;
      bytes += key.size();
    }
    Cells& cells = it->second;
    // Removes values that neither a snapshot nor a crash can bring back.
    uint64_t oldest = snapshots.empty() ? flushed : std::min(flushed, *snapshots.begin());
    while (cells.size() > 1 && cells[1].batch <= oldest) {
      bytes -= SizeOf(cells.front());
      cells.erase(cells.begin());
    }
    if (!cells.empty() && cells.back().batch == written) {
      bytes -= SizeOf(cells.back());
      cells.back().value = std::move(value);
    } else {
      cells.push_back({written, std::move(value)});
    }
    bytes += SizeOf(cells.back());
    if (cells.size() == 1 && !cells[0].value) Erase(it);
  }

 private:
  static uint64_t SizeOf(const Cell& cell) { return cell.value ? cell.value->size() : 0; }
  // Erases a key without values.
  Map::iterator Erase(Map::iterator it) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    bytes -= it->first.size();
    return map.erase(it);
  }
};

std::shared_ptr<ModelDisk> NewModelDisk(base::FileSystem* files, const std::string& checkpoint) {
  auto disk = std::make_shared<ModelDisk>();
  if (checkpoint.empty()) return disk;
  base::MutexLock lock(disk->mu);
  for (const std::string& name : files->List(checkpoint).value_or(std::vector<std::string>())) {
    const std::string table =
        name == "ID" ? "" : base::ReadFile(*files, checkpoint + "/" + name).value_or("");
    for (base::FieldReader field(table); field.Next();) {
      const std::string_view key = field.bytes();
      if (field.Next()) disk->Set(key, std::string(field.bytes()));
    }
  }
  return disk;
}

namespace {

class ModelBatch final : public WriteBatch {
 public:
  void Put(std::string_view key, std::string_view value) override {
    ops.emplace_back(key, std::string(value));
  }
  void Delete(std::string_view key) override { ops.emplace_back(key, std::nullopt); }
  void Clear() override { ops.clear(); }
  size_t count() const override { return ops.size(); }

  std::vector<std::pair<std::string, std::optional<std::string>>> ops;
};

class ModelSnapshot final : public EngineSnapshot {
 public:
  explicit ModelSnapshot(std::shared_ptr<ModelDisk> disk) : disk_(std::move(disk)) {
    base::MutexLock lock(disk_->mu);
    batch = disk_->written;
    disk_->snapshots.insert(batch);
  }
  ModelSnapshot(std::shared_ptr<ModelDisk> disk, uint64_t at) : batch(at), disk_(std::move(disk)) {
    base::MutexLock lock(disk_->mu);
    disk_->snapshots.insert(batch);
  }
  ~ModelSnapshot() override {
    base::MutexLock lock(disk_->mu);
    disk_->snapshots.erase(disk_->snapshots.find(batch));
  }

  uint64_t batch;

 private:
  std::shared_ptr<ModelDisk> disk_;
};

class ModelIterator final : public EngineIterator {
 public:
  ModelIterator(const std::shared_ptr<ModelDisk>& disk, Damage& damage, IteratorOptions options)
      : disk_(disk),
        damage_(damage),
        options_(std::move(options)),
        snapshot_(options_.snapshot
                      ? ModelSnapshot(disk, static_cast<const ModelSnapshot*>(options_.snapshot)->batch)
                      : ModelSnapshot(disk)) {
    if (options_.seek_to_first) Seek(options_.lower);
  }
  bool Valid() const override { return valid_; }
  void Next() override {
    KVD_CHECK(valid_, "Next past the end");
    base::MutexLock lock(disk_->mu);
    Settle(disk_->map.upper_bound(key_));
  }
  void Seek(std::string_view key) override {
    base::MutexLock lock(disk_->mu);
    Settle(disk_->map.lower_bound(std::max(key, std::string_view(options_.lower))));
  }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return value_; }

 private:
  // Moves to the first key from `it` on that exists at the iterator's state.
  void Settle(ModelDisk::Map::iterator it) ABSL_EXCLUSIVE_LOCKS_REQUIRED(disk_->mu) {
    for (; it != disk_->map.end(); ++it) {
      if (!options_.upper.empty() && it->first >= options_.upper) break;
      if (const std::string* value = ModelDisk::At(it->second, snapshot_.batch)) {
        key_ = it->first;
        value_ = *value;
        valid_ = disk_->CanRead(*value, damage_);
        return;
      }
    }
    valid_ = false;
  }

  std::shared_ptr<ModelDisk> disk_;
  Damage& damage_;
  IteratorOptions options_;
  ModelSnapshot snapshot_;
  std::string key_;
  std::string value_;
  bool valid_ = false;
};

// Changes nothing, but each of its steps needs disk space for a part of the data.
class ModelReclaim final : public Reclaim {
 public:
  ModelReclaim(DiskBudget& budget, uint64_t bytes) : budget_(budget), step_bytes_(bytes / kSteps) {}
  ReclaimStep Step() override {
    const int64_t missing = static_cast<int64_t>(step_bytes_) - budget_.ForReclaim(0);
    if (missing > 0) return {ReclaimStep::Outcome::kNoSpace, static_cast<uint64_t>(missing)};
    const DiskBudget::Loan loan(budget_, step_bytes_);
    return {++steps_ < kSteps ? ReclaimStep::Outcome::kMoreToDo : ReclaimStep::Outcome::kDone};
  }

 private:
  static constexpr uint64_t kSteps = 4;
  DiskBudget& budget_;
  const uint64_t step_bytes_;
  uint64_t steps_ = 0;
};

class ModelEngine final : public Engine {
 public:
  ModelEngine(std::shared_ptr<ModelDisk> disk, uint64_t flush_every)
      : disk_(std::move(disk)), flush_every_(flush_every) {
    base::MutexLock lock(disk_->mu);
    disk_->RollBack();
    disk_->fails_writes = false;
  }

  std::unique_ptr<WriteBatch> NewBatch() override { return std::make_unique<ModelBatch>(); }
  void Write(WriteBatch& batch) override {
    base::MutexLock lock(disk_->mu);
    ++disk_->written;
    for (auto& [key, value] : static_cast<ModelBatch&>(batch).ops) disk_->Set(key, value);
    if (flush_every_ > 0 && disk_->written - disk_->flushed >= flush_every_) disk_->flushed = disk_->written;
  }
  bool TryWrite(WriteBatch& batch) override {
    if (!WaitForRoom()) return false;
    Write(batch);
    return true;
  }
  bool WaitForRoom() override {
    base::MutexLock lock(disk_->mu);
    if (disk_->fails_writes) damage().Fail("a sync has failed");
    return !disk_->fails_writes;
  }
  bool Get(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
           const EngineSnapshot* snapshot) override {
    std::string copy;
    {
      base::MutexLock lock(disk_->mu);
      uint64_t at = snapshot ? static_cast<const ModelSnapshot*>(snapshot)->batch : disk_->written;
      auto it = disk_->map.find(key);
      const std::string* value = it == disk_->map.end() ? nullptr : ModelDisk::At(it->second, at);
      if (!value || !disk_->CanRead(*value, damage())) return false;
      copy = *value;
    }
    use(copy);
    return true;
  }
  bool GetPersisted(std::string_view key, std::string* value) override {
    base::MutexLock lock(disk_->mu);
    auto it = disk_->map.find(key);
    const std::string* found = it == disk_->map.end() ? nullptr : ModelDisk::At(it->second, disk_->flushed);
    if (!found) return false;
    *value = *found;
    return true;
  }
  std::unique_ptr<EngineIterator> NewIterator(const IteratorOptions& options) override {
    return std::make_unique<ModelIterator>(disk_, damage(), options);
  }
  std::unique_ptr<EngineSnapshot> TakeSnapshot() override { return std::make_unique<ModelSnapshot>(disk_); }
  void Flush() override {
    base::MutexLock lock(disk_->mu);
    disk_->flushed = disk_->written;
  }
  void CompactRange(std::string_view, std::string_view) override {}
  std::unique_ptr<Reclaim> NewReclaim(ReclaimScope, DiskBudget& budget) override {
    return std::make_unique<ModelReclaim>(budget, Sizes().disk_bytes);
  }
  void StopCompacting() override {}
  absl::Status Checkpoint(const std::string& directory) override {
    absl::Status status = VerifyFile("all", [](size_t) { return true; });
    base::MutexLock lock(disk_->mu);
    std::map<std::string, std::string> tables;
    uint32_t id = 0;
    for (const auto& [key, cells] : disk_->map) {
      const std::string* value = ModelDisk::At(cells, disk_->flushed);
      if (value == nullptr) continue;
      for (const std::string* part : {&key, value}) {
        std::string& table = tables[std::to_string(key[0])];
        base::AppendLength(table, 1, part->size());
        table += *part;
        id = base::Crc32c(id, *part);
      }
    }
    tables["ID"] = std::to_string(id);
    status.Update(disk_->files->CreateDirs(directory));
    for (const auto& [name, table] : tables)
      status.Update(base::WriteFileAtomically(*disk_->files, base::JoinPath(directory, name), table));
    return status;
  }
  std::vector<std::string> Files() override { return {"all"}; }
  absl::Status VerifyFile(const std::string&, absl::FunctionRef<bool(size_t)>) override {
    base::MutexLock lock(disk_->mu);
    return disk_->CanRead(disk_->damaged, damage()) ? absl::OkStatus() : absl::DataLossError("damaged");
  }
  EngineSizes Sizes() override {
    base::MutexLock lock(disk_->mu);
    return {.disk_bytes = disk_->bytes, .live_bytes = disk_->bytes};
  }

 private:
  std::shared_ptr<ModelDisk> disk_;
  const uint64_t flush_every_;
};

}  // namespace

std::unique_ptr<Engine> OpenModelEngine(std::shared_ptr<ModelDisk> disk, uint64_t flush_every_batches,
                                        base::FileSystem* files) {
  disk->files = files;
  return std::make_unique<ModelEngine>(std::move(disk), flush_every_batches);
}

void FailWrites(ModelDisk& disk) {
  base::MutexLock lock(disk.mu);
  disk.fails_writes = true;
}

void DamageValues(ModelDisk& disk, std::string text, int error) {
  base::MutexLock lock(disk.mu);
  disk.damaged = std::move(text);
  disk.read_error = error;
}

}  // namespace kvd::storage
