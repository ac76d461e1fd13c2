#include "server/disk/incoming_files.h"

#include <set>
#include <utility>
#include <vector>

#include "base/crc32c.h"
#include "base/mutant.h"
#include "storage/engine/disk_budget.h"

namespace kvd::server {
namespace {

// A sync of the log waits for no more bytes than this.
constexpr uint64_t kIncomingSyncBytes = 4 << 20;

}  // namespace

IncomingFiles::IncomingFiles(MemberDisk& disk)
    : disk_(disk), fs_(disk.file_system()), directory_(disk.databases().PathOf("incoming")) {}

void IncomingFiles::Load() {
  for (const std::string& name : fs_.List(directory_).value_or(std::vector<std::string>())) {
    if (!held_.contains(name))
      held_[name] = SumOfFile(fs_, base::JoinPath(directory_, name)).value_or(FileSum());
  }
}

kvdpb::DatabaseFiles IncomingFiles::Held() {
  const base::MutexLock lock(mutex_);
  Load();
  kvdpb::DatabaseFiles held;
  held.set_format(disk_.databases().format());
  for (const auto& [name, sum] : held_) {
    kvdpb::DatabaseFile& file = *held.add_files();
    file.set_name(name);
    file.set_bytes(sum.bytes);
    file.set_crc32c(sum.crc32c);
  }
  return held;
}

absl::StatusOr<uint64_t> IncomingFiles::Begin(kvdpb::DatabaseFiles listing) {
  const base::MutexLock lock(mutex_);
  if (listing.format().empty() || listing.format() != disk_.databases().format())
    return absl::FailedPreconditionError("this member does not take files of the format " + listing.format());
  ++transfer_;
  file_.reset();
  Load();
  std::map<std::string, FileSum> kept;
  std::set<std::string_view> names;
  uint64_t needed = 0;
  for (const kvdpb::DatabaseFile& file : listing.files()) {
    const auto held = held_.find(file.name());
    const FileSum start = file.offset() == 0 || held == held_.end() ? FileSum() : held->second;
    if (file.name().empty() || file.name()[0] == '.' ||
        file.name().find_first_of(std::string_view("/\0", 2)) != std::string::npos ||
        !names.insert(file.name()).second || start.bytes != file.offset() || file.offset() > file.bytes() ||
        file.bytes() > UINT64_MAX - needed) {
      return absl::FailedPreconditionError("the transfer does not continue the file " + file.name());
    }
    if (start.bytes > 0) kept[file.name()] = start;
    needed += file.bytes() - start.bytes;
  }
  absl::Status status = fs_.CreateDirs(directory_);
  for (const auto& [name, sum] : std::exchange(held_, kept)) {
    if (!kept.contains(name)) status.Update(fs_.RemoveAll(base::JoinPath(directory_, name)));
  }
  status.Update(disk_.databases().budget().CheckSnapshot(needed));
  if (!status.ok()) return status;
  listing_ = std::move(listing);
  at_ = 0;
  return transfer_;
}

absl::Status IncomingFiles::Write(uint64_t transfer, std::string_view bytes) {
  const base::MutexLock lock(mutex_);
  if (absl::Status space = disk_.databases().budget().CheckSnapshot(bytes.size()); !space.ok()) return space;
  return Append(transfer, bytes);
}

absl::Status IncomingFiles::Append(uint64_t transfer, std::string_view bytes) {
  if (transfer != transfer_) return absl::AbortedError("another transfer has replaced this one");
  for (; at_ < listing_.files_size(); ++at_) {
    const kvdpb::DatabaseFile& listed = listing_.files(at_);
    FileSum& held = held_[listed.name()];
    const std::string_view piece = bytes.substr(0, listed.bytes() - held.bytes);
    bytes.remove_prefix(piece.size());
    if (absl::Status written = AppendTo(listed, held, piece); !written.ok()) {
      // After a failed sync, the file can be read although it is not on disk.
      ++transfer_;
      held = {};
      file_.reset();
      fs_.Remove(base::JoinPath(directory_, listed.name())).IgnoreError();
      return written;
    }
    if (held.bytes < listed.bytes()) break;
    file_.reset();
  }
  return bytes.empty() ? absl::OkStatus() : absl::DataLossError("the snapshot is longer than its files");
}

absl::Status IncomingFiles::AppendTo(const kvdpb::DatabaseFile& listed, FileSum& held,
                                     std::string_view bytes) {
  if (file_ == nullptr) {
    auto file = fs_.Open(base::JoinPath(directory_, listed.name()), base::FileSystem::Mode::kCreate);
    if (!file.ok()) return file.status();
    file_ = *std::move(file);
    if (file_->Size().value_or(0) != held.bytes) return absl::DataLossError(file_->path() + " has changed");
  }
  if (absl::Status written = file_->WriteAt(held.bytes, bytes); !written.ok()) return written;
  held = {held.bytes + bytes.size(), base::Crc32c(held.crc32c, bytes)};
  const bool complete = held.bytes == listed.bytes();
  if (complete && held.crc32c != listed.crc32c() && !KVD_MUTANT("damaged_snapshot_adopted"))
    return absl::DataLossError(listed.name() + " was damaged on its way: its checksum does not match");
  if (!complete && held.bytes % kIncomingSyncBytes >= bytes.size()) return absl::OkStatus();
  return file_->Sync();
}

absl::Status IncomingFiles::MoveTo(uint64_t transfer, const std::string& path) {
  const base::MutexLock lock(mutex_);
  if (absl::Status rest = Append(transfer, {}); !rest.ok()) return rest;
  if (at_ < listing_.files_size()) return absl::DataLossError("the snapshot ends within its files");
  ++transfer_;
  held_.clear();
  absl::Status status = fs_.SyncDir(directory_);
  if (status.ok()) status = fs_.Rename(directory_, path);
  return status.ok() ? fs_.SyncDir(disk_.options().backend_dir) : status;
}

void IncomingFiles::Discard() {
  const base::MutexLock lock(mutex_);
  ++transfer_;
  file_.reset();
  held_.clear();
  fs_.RemoveAll(directory_).IgnoreError();
}

}  // namespace kvd::server
