#include "storage/engine/empty_engine.h"

namespace kvd::storage {
namespace {

class DiscardedBatch final : public WriteBatch {
 public:
  void Put(std::string_view, std::string_view) override {}
  void Delete(std::string_view) override {}
  void Clear() override {}
  size_t count() const override { return 0; }
};

class EmptyIterator final : public EngineIterator {
 public:
  bool Valid() const override { return false; }
  void Next() override {}
  void Seek(std::string_view) override {}
  std::string_view key() const override { return {}; }
  std::string_view value() const override { return {}; }
};

class EmptyEngine final : public Engine {
 public:
  std::unique_ptr<WriteBatch> NewBatch() override { return std::make_unique<DiscardedBatch>(); }
  void Write(WriteBatch&) override {}
  bool Get(std::string_view, absl::FunctionRef<void(std::string_view)>, const EngineSnapshot*) override {
    return false;
  }
  bool GetPersisted(std::string_view, std::string*) override { return false; }
  std::unique_ptr<EngineIterator> NewIterator(const IteratorOptions&) override {
    return std::make_unique<EmptyIterator>();
  }
  std::unique_ptr<EngineSnapshot> TakeSnapshot() override { return std::make_unique<EngineSnapshot>(); }
  void Flush() override {}
  void CompactRange(std::string_view, std::string_view) override {}
  std::unique_ptr<Reclaim> NewReclaim(ReclaimScope, DiskBudget&) override { return nullptr; }
  void StopCompacting() override {}
  EngineSizes Sizes() override { return {}; }
};

}  // namespace

std::unique_ptr<Engine> OpenEmptyEngine() {
  return std::make_unique<EmptyEngine>();
}

}  // namespace kvd::storage
