#include "member_defrag.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "base/notification.h"
#include "command.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/log_records.h"
#include "server/recovery/offline_machine.h"
#include "server/requests/log_entry.h"

namespace kvd::utl {
namespace {

bool IsCompactionEntry(const raft::Entry& entry) {
  server::LogRequest logged;
  return entry.type == raft::EntryType::kNormal && server::DecodeLogEntry(entry.data.view(), &logged) &&
         logged.field == server::RequestField::kCompaction;
}

void CutAfterLastCompaction(std::vector<raft::Entry>& entries) {
  while (!entries.empty() && !IsCompactionEntry(entries.back())) entries.pop_back();
}

std::vector<raft::Entry> UnappliedEntries(OfflineMember& member) {
  if (member.contents().log == nullptr) return {};
  const storage::AppliedState applied = member.store().applied();
  std::vector<raft::Entry> entries = server::FromWal(member.contents().log->entries);
  std::erase_if(entries, [&applied](const raft::Entry& entry) { return entry.index <= applied.index; });
  return server::RemoveReplaced(std::move(entries), raft::Term(applied.term));
}

// Leaves the entries that the next start is certain to apply, with the same outcome. The outcome of a membership change
// depends on the member's flags.
void KeepCertainEntries(OfflineMember& member, std::vector<raft::Entry>& entries) {
  const server::MemberDisk::Contents& found = member.contents();
  raft::ConfState conf;
  const bool is_only_voter = server::ConfStateFromJson(member.store().conf_state(), &conf) &&
                             conf.voters.size() == 1 && conf.voters.front() == found.member_id;
  const auto is_uncertain = [&](const raft::Entry& entry) {
    return found.source != server::MemberDisk::Source::kActive || entry.type != raft::EntryType::kNormal ||
           (!is_only_voter && entry.index > found.log->hard_state.commit);
  };
  entries.erase(std::ranges::find_if(entries, is_uncertain), entries.end());
}

// The database must not get ahead of the log on disk, and the member may have been killed before a sync.
absl::Status SyncLogFiles(const std::string& wal_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  const absl::StatusOr<std::vector<std::string>> names = fs.List(wal_dir);
  if (!names.ok()) return names.status();
  absl::Status synced = fs.SyncDir(wal_dir);
  for (const std::string& name : *names) {
    if (!name.ends_with(".wal")) continue;
    const auto file = fs.Open(base::JoinPath(wal_dir, name), base::FileSystem::Mode::kRead);
    synced.Update(file.ok() ? (*file)->Sync() : file.status());
  }
  return synced;
}

absl::Status ReclaimAll(storage::Store& store) {
  absl::Status result;
  base::Notification done;
  base::ThreadExecutor compacting("compacting");
  store.HintCompaction(compacting, [&](absl::Status status) {
    result = std::move(status);
    done.Notify();
  });
  done.WaitForNotification();
  return result;
}

}  // namespace

absl::Status DefragmentMember(OfflineMember& member) {
  const server::DiskOptions& options = member.options();
  // Writes would wait for ever on a full disk.
  const auto has_room = [&options](uint64_t bytes) {
    return base::PosixFileSystem().FreeBytes(options.backend_dir).value_or(0) >=
           bytes + server::ReserveBytesOf(options);
  };
  std::vector<raft::Entry> entries = UnappliedEntries(member);
  CutAfterLastCompaction(entries);
  const size_t needed = entries.size();
  KeepCertainEntries(member, entries);
  CutAfterLastCompaction(entries);
  uint64_t bytes = 0;
  for (const raft::Entry& entry : entries) bytes += entry.data.view().size();
  if (!has_room(2 * bytes)) entries.clear();
  const bool applies_all = entries.size() == needed;

  storage::Store& store = member.store();
  if (absl::Status writable = store.EndTrial(); !writable.ok()) return writable;
  base::ThreadExecutor apply("apply"), leases("leases");
  server::OfflineMachine machine(std::move(member.contents().store), {apply, leases},
                                 options.settings.max_learners);
  if (!entries.empty()) {
    if (absl::Status synced = SyncLogFiles(options.wal_dir); !synced.ok()) return synced;
    if (absl::Status loaded = machine.Load(); !loaded.ok()) return loaded;
    if (!machine.TryApply(std::move(entries))) return absl::DataLossError(store.damage());
  }
  while (store.is_sweeping() && store.damage().empty() && has_room(0)) {
    if (absl::Status go_on = GoOnUnlessInterrupted(); !go_on.ok()) return go_on;
    absl::SleepFor(absl::Milliseconds(20));
  }
  const bool is_complete = applies_all && !store.is_sweeping();
  if (absl::Status reclaimed = ReclaimAll(store); !reclaimed.ok() || is_complete) return reclaimed;
  return absl::FailedPreconditionError(
      "the member has not finished its last compaction, so that space is not freed. Start the member, and "
      "run `kvctl defrag`");
}

}  // namespace kvd::utl
