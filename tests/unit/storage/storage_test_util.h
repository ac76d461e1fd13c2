// Engines that tests can crash and open again.
#pragma once

#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "storage/engine/engine.h"
#include "support/model_engine.h"

namespace kvd::storage {

// kBuffered is RocksDB behind BufferSmallBatches, as in a member.
enum class EngineKind { kModel, kRocks, kRocksTiny, kBuffered };
// For the names of tests.
std::string NameOfKind(EngineKind kind);

// The data of an engine, which outlives it. Deletes the data in the destructor.
class EngineHome {
 public:
  explicit EngineHome(EngineKind kind);
  ~EngineHome();
  // Only one engine may be open at a time.
  std::unique_ptr<Engine> Open();
  // Simulates a power loss: the next Open has only what *engine has flushed.
  void Crash(std::unique_ptr<Engine>* engine);
  // The next Open has the data that a crash at this moment would leave. For an engine that a store owns: call
  // this, close the store, then Open.
  void RememberAsCrashed();
  const std::string& path() const { return path_; }
  // The files in path() whose names begin with `prefix`.
  std::vector<std::filesystem::path> Files(std::string_view prefix) const;

 private:
  EngineKind kind_;
  std::string path_;
  int generation_ = 0;
  std::string base_;
  std::shared_ptr<ModelDisk> disk_;
};

void PutAndFlush(Engine& engine, std::string_view key, std::string_view value);

}  // namespace kvd::storage
