// Verifies the checksums in one file of a RocksDB database, without the database and past all caches.
//
// RocksDB's own DB::VerifyChecksum reads all tables in one call, and skips blob files and the manifest.
//
// Thread-safety: functions of their arguments; they block.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "base/uncached_file.h"

namespace kvd::storage {

// The manifest that is in use.
struct RocksManifest {
  std::string name;    // without the directory
  uint64_t bytes = 0;  // that are written completely
};

// Verifies a table, a blob file, the manifest or CURRENT. Other files have no checksums, and the database does not
// need them. Errors: kDataLoss for damage; kNotFound; kCancelled; others if the file cannot be opened.
absl::Status VerifyRocksFile(const std::string& path, const RocksManifest& manifest, base::ReadPace pace);

// Verifies the tables and blob files of a checkpoint, through the page cache. *last gets the name of the file
// that an error is about.
absl::Status VerifyRocksCheckpoint(base::FileSystem& fs, const std::string& directory, std::string* last);

}  // namespace kvd::storage
