#include "storage_test_util.h"

#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <map>

#include "base/check.h"
#include "storage/engine/buffered_engine.h"
#include "storage/engine/rocks_engine.h"
#include "support/model_engine.h"

namespace kvd::storage {

namespace fs = std::filesystem;

std::string NameOfKind(EngineKind kind) {
  constexpr const char* kNames[] = {"Model", "Rocks", "RocksTiny", "Buffered"};
  return kNames[static_cast<int>(kind)];
}

EngineHome::EngineHome(EngineKind kind) : kind_(kind) {
  if (kind == EngineKind::kModel) {
    disk_ = NewModelDisk();
    return;
  }
  std::string pattern = (fs::temp_directory_path() / "kvd-storage-XXXXXX").string();
  KVD_CHECK(::mkdtemp(pattern.data()) != nullptr, "no temporary directory");
  base_ = pattern;
  path_ = base_ + "/db0";
}

EngineHome::~EngineHome() {
  if (!base_.empty()) fs::remove_all(base_);
}

std::unique_ptr<Engine> EngineHome::Open() {
  if (kind_ == EngineKind::kModel) return OpenModelEngine(disk_);
  RocksOptions options;
  options.block_cache_bytes = 8 << 20;
  if (kind_ == EngineKind::kRocksTiny) {
    options.write_buffer_bytes = 64 << 10;
    options.target_file_bytes = 64 << 10;
    options.level_base_bytes = 256 << 10;
    options.block_cache_bytes = 64 << 10;
    options.separate_value_bytes = 256;
  }
  auto engine = OpenRocksEngine(path_, options);
  KVD_CHECK(engine.ok(), "the test's engine does not open");
  if (kind_ == EngineKind::kBuffered) return BufferSmallBatches(*std::move(engine));
  return *std::move(engine);
}

namespace {

using Listing = std::map<std::string, uintmax_t>;

Listing List(const std::string& path) {
  Listing files;
  for (const auto& file : fs::directory_iterator(path)) {
    std::error_code gone;
    files[file.path().filename()] = fs::file_size(file.path(), gone);
  }
  return files;
}

}  // namespace

// RocksDB's own log is off, so a crash leaves its files as they are. Copies them, before a clean close could
// flush. If RocksDB's background work has changed files meanwhile, copies them again.
void EngineHome::RememberAsCrashed() {
  if (kind_ == EngineKind::kModel) return;
  std::string next = base_ + "/db" + std::to_string(++generation_);
  Listing before;
  do {
    fs::remove_all(next);
    fs::create_directory(next);
    before = List(path_);
    for (const auto& [name, size] : before) {
      std::error_code gone;
      fs::copy_file(fs::path(path_) / name, fs::path(next) / name, gone);
    }
  } while (before != List(path_) || before != List(next));
  path_ = next;
}

void EngineHome::Crash(std::unique_ptr<Engine>* engine) {
  RememberAsCrashed();
  engine->reset();
}

std::vector<std::filesystem::path> EngineHome::Files(std::string_view prefix) const {
  std::vector<std::filesystem::path> paths;
  for (const auto& file : std::filesystem::directory_iterator(path_)) {
    if (file.path().filename().string().starts_with(prefix)) paths.push_back(file.path());
  }
  return paths;
}

void PutAndFlush(Engine& engine, std::string_view key, std::string_view value) {
  const std::unique_ptr<WriteBatch> batch = engine.NewBatch();
  batch->Put(key, value);
  engine.Write(*batch);
  engine.Flush();
}

}  // namespace kvd::storage

#if defined(__SANITIZE_THREAD__)
// RocksDB and the libraries that it uses are not built for ThreadSanitizer, which does not see their locks
// and reports false races.
extern "C" const char* __tsan_default_suppressions() {
  return "called_from_lib:librocksdb.so\ncalled_from_lib:libstdc++.so\nrace:librocksdb.so\nrace:libzstd."
         "so\nrace:liblz4.so\n";
}
#endif
