// hashkv.
#include <filesystem>

#include "backup_hash.h"
#include "backup_input.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "command.h"
#include "offline_member.h"
#include "print_facts.h"
#include "storage/image/image_reader.h"

namespace kvd::utl {
namespace {

using storage::image::ImageReader;

absl::StatusOr<HashKv> HashOfFile(const std::string& path, int64_t revision) {
  const absl::StatusOr<std::unique_ptr<base::File>> file =
      base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const absl::StatusOr<std::unique_ptr<ImageReader>> reader = ImageReader::Open(**file);
  if (!reader.ok()) return reader.status();
  return HashOfBackup(**reader, revision, GoOnUnlessInterrupted);
}

absl::StatusOr<HashKv> HashOfDirectory(const std::string& data_dir, const std::string& wal_dir,
                                       int64_t revision, absl::Duration timeout) {
  const absl::StatusOr<Owner> owner = OwnerOf(data_dir);
  if (owner.ok() && *owner == Owner::kEtcd) return HashOfFile(EtcdDatabaseIn(data_dir), revision);
  const absl::StatusOr<std::unique_ptr<OfflineMember>> member =
      OfflineMember::Open(data_dir, wal_dir, timeout, {});
  if (!member.ok()) return member.status();
  if ((*member)->contents().source == server::MemberDisk::Source::kLog) {
    return absl::FailedPreconditionError(
        "the database is missing; start the member once to build it from the log");
  }
  const storage::DamageProbe probe;
  const storage::HashResult result = (*member)->store().HashKv(revision);
  if (probe.found()) return probe.status();
  if (result.error == storage::StoreError::kCompacted) {
    return absl::OutOfRangeError("mvcc: required revision has been compacted");
  }
  if (result.error == storage::StoreError::kFutureRevision) {
    return absl::OutOfRangeError("mvcc: required revision is a future revision");
  }
  return HashKv{result.hash, result.hash_revision, result.compact_revision};
}

class HashKvCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Int64("rev", &revision_, "maximum revision to hash; 0: the latest one");
    flags.String("wal-dir", &wal_dir_, "directory of the log, if it is not in DIR");
  }

  Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1) {
      return Fail(ctl::kExitError, base::StrCat("accepts 1 arg(s), received ", args.size()));
    }
    if (Exit format = CheckFormat(options.write_out); !format.ok()) return format;
    std::error_code ignored;
    const bool is_directory = std::filesystem::is_directory(args[0], ignored);
    if (!is_directory) {
      if (Exit wrong = streams.output->RefuseFlags({"wal-dir"}, "on a file"); !wrong.ok()) return wrong;
    }
    ctl::BackupInput input;
    if (absl::Status opened = input.Open(args[0], "", GoOnUnlessInterrupted); !opened.ok())
      return FailedWith(opened);
    const absl::StatusOr<HashKv> hash = is_directory
                                            ? HashOfDirectory(args[0], wal_dir_, revision_, options.timeout)
                                            : HashOfFile(input.path(), revision_);
    if (!hash.ok()) return FailedWith(input.Named(hash.status()));
    const std::string value = base::StrCat(hash->hash);
    const std::string at = base::StrCat(hash->hash_revision);
    const std::string compacted = base::StrCat(hash->compact_revision);
    PrintFacts(options.write_out,
               {{"hash", value, "Hash", "hash", value},
                {"hash revision", at, "Hash revision", "hashRevision", at},
                {"compact revision", compacted, "Compact revision", "compactRevision", compacted}},
               streams.out);
    return Success();
  }

 private:
  int64_t revision_ = 0;
  std::string wal_dir_;
};

}  // namespace

std::vector<CommandEntry> HashKvCommands() {
  return {{"hashkv", "FILE|DIR", "print the hash of the key history in a backup or data directory",
           [] { return std::make_unique<HashKvCommand>(); }}};
}

}  // namespace kvd::utl
