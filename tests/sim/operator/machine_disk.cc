#include "operator/machine_disk.h"

#include <functional>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "support/model_engine.h"

namespace kvd::sim {
namespace {

constexpr uint64_t kFlushEveryBatches = 10;
// The first log segment of a restored member has 64 MB, of which a run fills less than this.
constexpr size_t kComparedBytes = 64 << 10;
constexpr std::string_view kNumberFile = "CURRENT";

// Calls `use` with each record that a crash keeps.
void ForEachRecord(const std::shared_ptr<storage::ModelDisk>& database,
                   absl::FunctionRef<void(std::string_view, std::string_view)> use) {
  const std::unique_ptr<storage::Engine> engine = storage::OpenModelEngine(database);
  for (const auto it = engine->NewIterator({}); it->Valid(); it->Next()) use(it->key(), it->value());
}

}  // namespace

server::OpenEngineFunction MachineDisk::EngineOpener() {
  return [this](const std::string& path, bool create) { return OpenEngine(path, create); };
}

absl::StatusOr<std::shared_ptr<storage::ModelDisk>> MachineDisk::DatabaseIn(const std::string& dir) {
  const absl::StatusOr<std::string> text = base::ReadFile(*fs_, base::JoinPath(dir, kNumberFile));
  if (!text.ok()) return text.status();
  size_t number = 0;
  if (!absl::SimpleAtoi(*text, &number) || number >= databases_.size()) {
    return absl::DataLossError(absl::StrCat("the database in ", dir, " is damaged"));
  }
  return databases_[number];
}

absl::StatusOr<std::unique_ptr<storage::Engine>> MachineDisk::OpenEngine(const std::string& path,
                                                                         bool create) {
  if (create) {
    absl::Status made = fs_->CreateDirs(path);
    if (made.ok()) {
      made =
          base::WriteFileAtomically(*fs_, base::JoinPath(path, kNumberFile), absl::StrCat(databases_.size()));
    }
    databases_.push_back(storage::NewModelDisk());
    if (!made.ok()) return made;
  }
  absl::StatusOr<std::shared_ptr<storage::ModelDisk>> database = DatabaseIn(path);
  // ACTIVE can name a database that an interrupted first start has removed. Databases::FindActive notices that only
  // for RocksDB, and then reports no data.
  if (absl::IsNotFound(database.status())) database = storage::NewModelDisk();
  if (!database.ok()) return database.status();
  return storage::OpenModelEngine(*std::move(database), kFlushEveryBatches);
}

std::unique_ptr<MachineDisk> MachineDisk::Copy() const {
  auto copy = std::make_unique<MachineDisk>();
  base::Random unused(0);
  copy->fs_ = fs_->CrashClone(unused, {.keep_write = 1, .tear_write = 0, .keep_directory_op = 1});
  copy->choice = choice;
  for (const std::shared_ptr<storage::ModelDisk>& database : databases_) {
    const std::unique_ptr<storage::Engine> engine =
        storage::OpenModelEngine(copy->databases_.emplace_back(storage::NewModelDisk()));
    const std::unique_ptr<storage::WriteBatch> batch = engine->NewBatch();
    ForEachRecord(database, [&](std::string_view key, std::string_view value) { batch->Put(key, value); });
    engine->Write(*batch);
    engine->Flush();
  }
  return copy;
}

void MachineDisk::LosePower(base::Random& random) {
  base::MemFileSystem::CrashOptions crash;
  crash.keep_write = random.Unit();
  crash.keep_directory_op = random.Unit();
  fs_ = fs_->CrashClone(random, crash);
}

std::string MachineDisk::Fingerprint(const std::string& dir) {
  const std::hash<std::string_view> hash;
  std::string lines;
  for (const std::string& name : fs_->List(dir).value_or(std::vector<std::string>())) {
    const std::string path = base::JoinPath(dir, name);
    if (fs_->List(path).ok()) {
      absl::StrAppend(&lines, path, "/\n", Fingerprint(path));
      continue;
    }
    const std::unique_ptr<base::File> file = *fs_->Open(path, base::FileSystem::Mode::kRead);
    std::string bytes;
    KVD_CHECK(file->ReadAt(0, kComparedBytes, &bytes).ok(), "a file in memory can be read");
    size_t sum = hash(bytes) + *file->Size();
    if (const auto database = DatabaseIn(dir); database.ok()) {
      ForEachRecord(*database, [&](std::string_view key, std::string_view value) {
        sum = (sum * 31 + hash(key)) * 31 + hash(value);
      });
    }
    absl::StrAppend(&lines, path, " ", sum, "\n");
  }
  return lines;
}

}  // namespace kvd::sim
