// Where a member's files are, and how its log and its database are opened.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/config/settings.h"

namespace kvd::storage {
class Engine;
}

namespace kvd::server {

struct DiskOptions {
  Settings settings = {};
  std::string member_dir;  // <data-dir>/member
  std::string wal_dir;
  std::string snap_dir;
  std::string backend_dir;  // <data-dir>/member/rocksdb
  // Half of etcd's. Under load the directory has --max-wals segments and two more, mostly of flushed entries.
  uint64_t wal_segment_bytes = 32'000'000;
  // How long files that are no longer needed stay while the directory is copied (base/late_remover.h).
  base::Nanos keep_removed{0};
  std::string program_version;  // of this kvd, for member/version
  std::string name;  // of this member; finds its ID where --force-new-cluster has no log to read it from
  // --force-new-cluster: Open removes all other members from the cluster. All entries of the log count as
  // committed. The log may be missing.
  bool force_new_cluster = false;
  std::vector<std::string> peer_urls;  // that force_new_cluster registers; empty: the member keeps its own
  uint64_t seed = 0;                   // of the ID of the epoch that force_new_cluster begins
  bool may_drop_v2_data = false;       // otherwise data of etcd's v2 API stop the conversion
  uint64_t block_cache_bytes = 256ull << 20;
  uint64_t list_cache_bytes = 64ull << 20;
  uint64_t latest_cache_bytes = 64ull << 20;  // storage::LatestRecords::Options::most_bytes
  uint64_t write_buffer_bytes = 64ull << 20;
  // Of the log after its marker that a start keeps in memory. The member reads the rest when it applies it.
  uint64_t log_memory_bytes = UINT64_MAX;
  int max_open_files = -1;  // of the database; -1: no limit
  // Opens the engine in a directory, or makes a new one if `create`. Null: RocksDB.
  std::function<absl::StatusOr<std::unique_ptr<storage::Engine>>(const std::string& path, bool create)>
      open_engine;
  std::string engine_format;  // with open_engine: Databases::format
};

// The disk space that a member keeps free, in bytes. It covers two log segments and one flush, so deletes and
// compactions still work on a full disk. The size of unflushed data is not included.
inline uint64_t ReserveBytesOf(const DiskOptions& options) {
  return 2 * options.wal_segment_bytes + options.write_buffer_bytes;
}

}  // namespace kvd::server
