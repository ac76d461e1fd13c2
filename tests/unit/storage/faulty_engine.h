// An engine that passes all calls to another one, and lets a test watch its writes or hide records from its
// iterators.
//
// Thread-safety: that of the other engine. Set the hooks while no other thread uses them.
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "storage/engine/engine.h"

namespace kvd::storage {

class FaultyEngine final : public Engine {
 public:
  explicit FaultyEngine(std::unique_ptr<Engine> engine) : engine_(std::move(engine)) {}

  // Runs after each write, on the writing thread.
  std::function<void()> after_write;
  // Iterators skip the keys for which this is true, and report no error. Get still finds them.
  std::function<bool(std::string_view key)> hidden;
  // TryWrite fails, as on a full disk.
  bool is_full = false;

  std::unique_ptr<WriteBatch> NewBatch() override { return engine_->NewBatch(); }
  void Write(WriteBatch& batch) override {
    engine_->Write(batch);
    if (after_write) after_write();
  }
  bool TryWrite(WriteBatch& batch) override { return !is_full && Engine::TryWrite(batch); }
  using Engine::Get;
  bool Get(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
           const EngineSnapshot* snapshot) override {
    return engine_->Get(key, use, snapshot);
  }
  bool GetPersisted(std::string_view key, std::string* value) override {
    return engine_->GetPersisted(key, value);
  }
  std::unique_ptr<EngineIterator> NewIterator(const IteratorOptions& options) override {
    return std::make_unique<Skipping>(*this, engine_->NewIterator(options));
  }
  std::unique_ptr<EngineSnapshot> TakeSnapshot() override { return engine_->TakeSnapshot(); }
  void Flush() override { engine_->Flush(); }
  void CompactRange(std::string_view lower, std::string_view upper) override {
    engine_->CompactRange(lower, upper);
  }
  std::unique_ptr<Reclaim> NewReclaim(ReclaimScope scope, DiskBudget& budget) override {
    return engine_->NewReclaim(scope, budget);
  }
  void StopCompacting() override { engine_->StopCompacting(); }
  EngineSizes Sizes() override { return engine_->Sizes(); }

 private:
  class Skipping final : public EngineIterator {
   public:
    Skipping(const FaultyEngine& engine, std::unique_ptr<EngineIterator> it)
        : engine_(engine), it_(std::move(it)) {
      Skip();
    }
    bool Valid() const override { return it_->Valid(); }
    void Next() override {
      it_->Next();
      Skip();
    }
    void Seek(std::string_view key) override {
      it_->Seek(key);
      Skip();
    }
    std::string_view key() const override { return it_->key(); }
    std::string_view value() const override { return it_->value(); }

   private:
    void Skip() {
      while (engine_.hidden && it_->Valid() && engine_.hidden(it_->key())) it_->Next();
    }

    const FaultyEngine& engine_;
    const std::unique_ptr<EngineIterator> it_;
  };

  const std::unique_ptr<Engine> engine_;
};

}  // namespace kvd::storage
