// The storage engine on RocksDB. RocksDB's own log is off, and all tables are in one column family.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "storage/engine/engine.h"

namespace kvd::base {
class CopyWatch;
class Executor;
class FileSystem;
}  // namespace kvd::base

namespace kvd::storage {

inline constexpr uint64_t kSeparateValueBytes = 8 << 10;

struct RocksOptions {
  uint64_t block_cache_bytes = 256ull << 20;
  uint64_t write_buffer_bytes = 64ull << 20;
  int max_write_buffers = 4;
  uint64_t level_base_bytes = 256ull << 20;
  uint64_t target_file_bytes = 64ull << 20;
  // Each flush and compaction extends RocksDB's manifest, and a start reads all of it. Above this size, a list of the
  // live files replaces it. That list must be far shorter: it takes two keys and about 100 bytes for each file.
  uint64_t manifest_bytes = 16ull << 20;
  // Values of at least this size lie in files of their own (RocksDB's blob files), so that compactions of
  // their keys do not copy them. Not above kLargeValueBytes (stored_record.h).
  uint64_t separate_value_bytes = kSeparateValueBytes;
  // Limits the writes of compactions while no client write waits for one. 0: no limit. Flushes are not
  // limited.
  uint64_t compaction_bytes_per_second = 128ull << 20;
  // RocksDB starts only compactions that fit into this budget (rocks_compaction_gate.h). Null: no limit.
  std::shared_ptr<DiskBudget> budget = nullptr;
  bool create_if_missing = true;
  // Of CreateRocksEngineForLoading: it sorts at least so many bytes of records at a time.
  uint64_t load_run_bytes = 256ull << 20;
  // Deleted files stay on disk while `copies` sees a copy of the directory (rocks_files.h). `background` removes them,
  // and must outlive the engine. Either is null: they are removed at once.
  base::Executor* background = nullptr;
  std::shared_ptr<base::CopyWatch> copies = nullptr;
  // The directory is a copy that was made while the database was in use. It may lack the newest files, or have only a
  // part of them. The engine then opens an earlier state, which was complete when the copy began.
  bool is_copy = false;
  // The engine changes nothing on disk until Engine::EndTrial. Only for a database that exists.
  bool on_trial = false;
  // How many data files stay open. A read of a closed file has to open it first. -1: all.
  int max_open_files = -1;
  // Resolves the paths (base/held_paths.h), and must outlive the engine. Null: they are used as they are.
  base::FileSystem* paths = nullptr;
  // Is called on RocksDB's threads after the content of a new table is fixed, and before any of it is written. An error
  // is a failure of the engine. May be null.
  std::function<absl::Status()> before_table = nullptr;
};

// Such as "7.8". Patch releases do not change the files.
std::string RocksVersion();

// Makes the static objects through which RocksDB reaches files, threads and the clock. `exit` destroys them after it has run
// the handlers that are registered later. Starts no thread.
void MakeRocksEnvironment();

// Opens the database in the directory `path`. At most one thread may write at a time.
// Errors: kFailedPrecondition if another process has it open, kNotFound, kDataLoss, kInternal. An I/O error
// has its number (base/io_error.h).
absl::StatusOr<std::unique_ptr<Engine>> OpenRocksEngine(const std::string& path, const RocksOptions& options);

// Creates a database that a StoreBuilder fills faster than one from OpenRocksEngine (bulk_loader.h). The
// executors do a part of the work, and must outlive the engine. Nothing can be read before Flush, after which
// the engine must be closed.
absl::StatusOr<std::unique_ptr<Engine>> CreateRocksEngineForLoading(const std::string& path,
                                                                    const RocksOptions& options,
                                                                    base::Executor& sorting,
                                                                    base::Executor& syncing);

}  // namespace kvd::storage
