// The operator's backup files, and the restores of `kvutl recover`, `kvutl snapshot restore` and `kvutl restore`.
//
// Thread-compatible. Restore may run the simulation. Borrows the fleet.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "operator/fleet.h"
#include "server/recovery/replay/recovery_plan.h"
#include "server/recovery/restore/restored_member.h"
#include "server/recovery/restore/staged_directory.h"
#include "support/mem_file_system.h"

namespace kvd::sim {

class Backups {
 public:
  // The arguments of a restore. The operator gives the same ones on each machine.
  struct Command {
    int file = -1;                        // -1: the archive
    int64_t raise = 0;                    // for a file
    server::archive::Wanted wanted = {};  // for the archive
    std::string timeline = {};            // which the operator names if kvutl asks for one
    int choice = -1;                      // in the ledger; set by the first restore
  };

  explicit Backups(Fleet& fleet);

  bool empty() const { return files_.empty(); }
  // `kvctl snapshot save`. REQUIRES: the machine serves.
  void Save(Machine& machine);
  // Chooses what to restore. With `for_minority` it may be the last command again, although that repeats
  // revisions if it founds a cluster. With `at_rest` no member writes the archive. REQUIRES: !empty().
  Command Draw(bool for_minority, bool at_rest);
  // Replaces the disk of a machine by one with a restored member. REQUIRES: the machine has no process.
  void Restore(Command& command, Machine& machine);
  // The same with a recovered member, whose first start alone looks for a quorum.
  void Recover(Command command, Machine& machine);

 private:
  struct File {
    std::string path;
    int64_t revision = 0;
  };

  std::optional<Command> DrawFromArchive(bool at_rest);
  bool ArchiveKnowsLastRestore();
  int64_t RaiseFor(const File& file);
  absl::StatusOr<server::RestoredRevisions> Build(const Command& command, const server::Config& config,
                                                  MachineDisk& disk);
  absl::StatusOr<server::RestoredRevisions> BuildFromArchive(const server::archive::Wanted& wanted,
                                                             const server::RestoredIdentity& identity,
                                                             server::StagedDirectory& target,
                                                             MachineDisk& disk);
  absl::StatusOr<server::RestoredRevisions> BuildRecoveredMember(const Command& command, Machine& machine,
                                                                 MachineDisk& disk);
  void Install(Command& command, const absl::StatusOr<server::RestoredRevisions>& revisions,
               std::unique_ptr<MachineDisk> disk, Machine& machine);

  Fleet& fleet_;
  World& world_;
  base::Random random_;
  base::MemFileSystem storage_;
  std::vector<File> files_;
  const std::unique_ptr<server::archive::Target> archive_;
  std::optional<Command> last_;
};

}  // namespace kvd::sim
