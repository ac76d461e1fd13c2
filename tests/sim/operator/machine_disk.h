// The disk of a simulated machine: a file system in memory, and the databases on it. The directory of a
// database holds one file with the number of its contents, so a database moves with its directory.
//
// Thread-compatible. No process may use the disk during Copy, LosePower and Fingerprint.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "server/recovery/restore/restored_member.h"
#include "storage/engine/engine.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"

namespace kvd::sim {

class MachineDisk {
 public:
  base::MemFileSystem& fs() { return *fs_; }
  // For DiskOptions::open_engine. Borrows the disk.
  server::OpenEngineFunction EngineOpener();

  // A copy of the whole volume.
  std::unique_ptr<MachineDisk> Copy() const;
  // Loses or damages writes that were not synced.
  void LosePower(base::Random& random);
  // The paths below `dir`, each with a checksum of its contents.
  std::string Fingerprint(const std::string& dir);

  // The number of the operator's choice (ledger.h) that has made the data; -1 for a member that has joined.
  int choice = -1;

 private:
  absl::StatusOr<std::unique_ptr<storage::Engine>> OpenEngine(const std::string& path, bool create);
  absl::StatusOr<std::shared_ptr<storage::ModelDisk>> DatabaseIn(const std::string& dir);

  std::unique_ptr<base::MemFileSystem> fs_ = std::make_unique<base::MemFileSystem>();
  std::vector<std::shared_ptr<storage::ModelDisk>> databases_;
};

}  // namespace kvd::sim
