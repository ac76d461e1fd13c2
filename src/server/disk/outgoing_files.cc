#include "server/disk/outgoing_files.h"

#include <algorithm>
#include <set>

#include "base/file_system.h"
#include "server/disk/conf_state_codec.h"
#include "storage/meta.h"
#include "storage/store.h"

namespace kvd::server {

absl::StatusOr<OutgoingFiles> OutgoingFiles::Make(MemberDisk& disk, const storage::Store& store,
                                                  const kvdpb::DatabaseFiles& has) {
  Databases& databases = disk.databases();
  const std::string name = base::JoinPath(Databases::kOutgoing, databases.NewNumber());
  OutgoingFiles files(disk.file_system(), disk.snapshots().Own(databases.PathOf(name)));
  absl::Status status = disk.file_system().CreateDirs(databases.PathOf(Databases::kOutgoing));
  if (status.ok()) status = store.Checkpoint(files.directory_->path());
  if (status.ok()) status = files.List(has);
  if (status.ok()) status = files.ReadMeta(databases, name);
  if (!status.ok()) return status;
  return files;
}

absl::Status OutgoingFiles::ReadMeta(Databases& databases, const std::string& name) {
  const auto engine = databases.OpenEngine(name, /*create=*/false, /*on_trial=*/true);
  if (!engine.ok()) return engine.status();
  const storage::DamageProbe probe;
  std::string applied;
  std::string members;
  (*engine)->Get(TableKey(storage::Table::kMeta, storage::kStateKey), &applied);
  (*engine)->Get(TableKey(storage::Table::kMeta, storage::kConfStateKey), &members);
  storage::MetaState state;
  if (probe.found() || !DecodeState(applied, &state) || !ConfStateFromJson(members, &meta_.conf_state))
    return absl::DataLossError("the checkpoint has no applied state");
  meta_.index = raft::Index(state.applied_index);
  meta_.term = raft::Term(state.applied_term);
  return absl::OkStatus();
}

absl::Status OutgoingFiles::List(const kvdpb::DatabaseFiles& has) {
  const auto names = fs_->List(directory_->path());
  if (!names.ok()) return names.status();
  listing_.set_format(has.format());
  for (const std::string& name : *names) {
    const auto held = std::find_if(has.files().begin(), has.files().end(),
                                   [&](const auto& file) { return file.name() == name; });
    const std::string path = base::JoinPath(directory_->path(), name);
    const absl::StatusOr<FileSum> start =
        SumOfFile(*fs_, path, {}, held == has.files().end() ? 0 : held->bytes());
    const absl::StatusOr<FileSum> whole = start.ok() ? SumOfFile(*fs_, path, *start) : start;
    if (!whole.ok()) return whole.status();
    kvdpb::DatabaseFile& file = *listing_.add_files();
    file.set_name(name);
    file.set_bytes(whole->bytes);
    file.set_crc32c(whole->crc32c);
    if (start->bytes > 0 && *start == FileSum{held->bytes(), held->crc32c()}) file.set_offset(start->bytes);
    size_bytes_ += file.bytes() - file.offset();
  }
  return absl::OkStatus();
}

uint64_t OutgoingFiles::ReplacedBytes(const storage::Store& store) const {
  const storage::DamageProbe probe;
  std::set<std::string> live;
  for (const std::string& path : store.Files()) live.insert(path.substr(path.rfind('/') + 1));
  uint64_t bytes = 0;
  for (const kvdpb::DatabaseFile& file : listing_.files())
    bytes += live.contains(file.name()) ? 0 : file.bytes();
  return bytes;
}

absl::StatusOr<std::string> OutgoingFiles::Read(size_t max_bytes) {
  std::string bytes;
  for (; at_ < listing_.files_size(); ++at_, read_ = 0) {
    const kvdpb::DatabaseFile& listed = listing_.files(at_);
    if (listed.offset() + read_ >= listed.bytes()) continue;
    const auto file =
        fs_->Open(base::JoinPath(directory_->path(), listed.name()), base::FileSystem::Mode::kRead);
    if (!file.ok()) return file.status();
    if (absl::Status read = (*file)->ReadAt(listed.offset() + read_, max_bytes, &bytes); !read.ok())
      return read;
    read_ += bytes.size();
    break;
  }
  return bytes;
}

}  // namespace kvd::server
