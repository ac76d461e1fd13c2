#include "storage/engine/rocks_peek.h"

#include <rocksdb/db.h>
#include <rocksdb/options.h>

#include <memory>

#include "storage/engine/rocks_open.h"
#include "storage/records.h"

namespace kvd::storage {
namespace {

constexpr int kPeekAttempts = 10;

absl::StatusOr<MetaState> PeekOnce(const std::string& path) {
  rocksdb::Options options;
  options.max_open_files = 64;  // without a limit, RocksDB opens every file at once
  options.skip_stats_update_on_db_open = true;
  rocksdb::DB* opened = nullptr;
  rocksdb::Status status = OpenRocksDatabase(options, path, &opened, RocksAccess::kReadOnly);
  const std::unique_ptr<rocksdb::DB> db(opened);
  std::string bytes;
  if (status.ok()) status = db->Get(rocksdb::ReadOptions(), TableKey(Table::kMeta, kStateKey), &bytes);
  MetaState state;
  if (status.IsNotFound() && db != nullptr) return state;
  if (!status.ok()) return absl::UnavailableError(status.ToString());
  if (!DecodeState(bytes, &state)) return absl::DataLossError("the state of the database cannot be read");
  return state;
}

}  // namespace

absl::StatusOr<MetaState> PeekRocksState(const std::string& path) {
  absl::StatusOr<MetaState> state = PeekOnce(path);
  // A running member can remove a file after its name was read from CURRENT or the manifest.
  for (int attempt = 1; attempt < kPeekAttempts && absl::IsUnavailable(state.status()); ++attempt)
    state = PeekOnce(path);
  return state;
}

}  // namespace kvd::storage
