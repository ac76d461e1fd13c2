// snapshot status. snapshot_restore.cc has the other command about backups.
#include "backup_facts.h"
#include "backup_input.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "command.h"
#include "go_format.h"
#include "print_facts.h"
#include "progress.h"

namespace kvd::utl {
namespace {

// 0 if the file cannot be read.
uint64_t SizeOfFile(const std::string& path) {
  const absl::StatusOr<std::unique_ptr<base::File>> file =
      base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
  return file.ok() ? (*file)->Size().value_or(0) : 0;
}

class StatusCommand final : public Command {
 public:
  Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(ctl::kExitBadArgs, "snapshot status requires exactly one argument");
    if (Exit format = CheckFormat(options.write_out); !format.ok()) return format;
    ctl::BackupInput input;
    if (absl::Status opened = input.Open(args[0], "", GoOnUnlessInterrupted); !opened.ok())
      return FailedWith(opened);
    absl::StatusOr<ctl::SnapshotFacts> facts;
    {
      ctl::Progress progress(streams.terminal, "reading", SizeOfFile(input.path()));
      facts = ctl::InspectBackup(base::PosixFileSystem(), input.path(), [&](uint64_t bytes) {
        progress.Advance(bytes);
        return GoOnUnlessInterrupted();
      });
    }
    if (!facts.ok()) return FailedWith(input.Named(facts.status()));
    if (!facts->has_checksum) streams.err << ctl::kNoChecksumWarning;
    const auto number = [](auto value) { return base::StrCat(value); };
    PrintFacts(
        options.write_out,
        {{"hash", base::StrCat(absl::Hex(facts->hash)), "Hash", "hash", number(facts->hash)},
         {"revision", number(facts->revision), "Revision", "revision", number(facts->revision)},
         {"total keys", number(facts->live_keys), "Keys", "totalKey", number(facts->live_keys)},
         {"total size", ctl::HumanBytes(facts->total_bytes), "Size", "totalSize", number(facts->total_bytes)},
         {"version", facts->version, "Version", "version", facts->version, /*quoted=*/true}},
        streams.out);
    return Success();
  }
};

}  // namespace

std::vector<CommandEntry> SnapshotCommands() {
  return {
      {"snapshot restore", "FILE --data-dir DIR", "make the data directory of a new member from a backup",
       MakeRestoreCommand},
      {"snapshot status", "FILE", "check a backup and show what it holds",
       [] { return std::make_unique<StatusCommand>(); }},
  };
}

}  // namespace kvd::utl
