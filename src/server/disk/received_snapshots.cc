#include "server/disk/received_snapshots.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/sites.h"
#include "base/strings.h"
#include "storage/engine/disk_budget.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr std::string_view kRecordPrefix = "received-";
constexpr std::string_view kUnfinishedSuffix = ".tmp";  // of base::WriteFileAtomically
// Earlier versions kept the received file until the next start, and built the database from it only after the
// log had its marker.
constexpr std::string_view kKeptSuffix = ".snap.db";

std::string RecordName(const raft::SnapshotMeta& meta, std::string_view number) {
  return absl::StrFormat("%s%016x-%016x-%s", base::ToAbsl(kRecordPrefix), uint64_t{meta.index},
                         uint64_t{meta.term}, base::ToAbsl(number));
}

bool IsSame(const raft::SnapshotMeta& a, const raft::SnapshotMeta& b) {
  return a.index == b.index && a.term == b.term;
}

}  // namespace

ReceivedSnapshots::ReceivedSnapshots(const DiskOptions& options, base::FileSystem& fs, Databases& databases)
    : options_(options), fs_(fs), databases_(databases) {}

std::string ReceivedSnapshots::RecordPath(const Received& received) const {
  return base::JoinPath(options_.backend_dir, RecordName(received.meta, received.number));
}

absl::Status ReceivedSnapshots::Accept(Received& received, Check check) {
  // Open it as the next start would.
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.Open(received.number);
  if (!store.ok()) return store.status();
  if (absl::Status good = check(**store); !good.ok()) return good;
  received.store = std::move(*store);
  return base::WriteFileAtomically(fs_, RecordPath(received), received.number);
}

absl::Status ReceivedSnapshots::Receive(const raft::SnapshotMeta& meta, Check check,
                                        absl::FunctionRef<absl::Status(const std::string& number)> fill) {
  Received received{meta, databases_.NewNumber(), nullptr};
  if (absl::Status cleared = databases_.Remove(received.number); !cleared.ok()) return cleared;
  absl::Status filled = fill(received.number);
  if (filled.ok()) filled = Accept(received, check);
  if (!filled.ok()) {
    received.store.reset();
    if (absl::Status removed = databases_.Remove(received.number); !removed.ok()) {
      KVD_LOG(kWarn, "an unfinished database was not removed", {"path", databases_.PathOf(received.number)},
              {"error", removed});
    }
    return filled;
  }
  Add(std::move(received));
  return absl::OkStatus();
}

void ReceivedSnapshots::Add(Received received) {
  base::MutexLock lock(mutex_);
  received_.push_back(std::move(received));
}

absl::Status ReceivedSnapshots::Receive(const std::string& path, const raft::SnapshotMeta& meta, Check check,
                                        ImportOptions options) {
  options.applied = {meta.index, meta.term};
  if (!meta.conf_state.voters.empty()) options.conf_state = meta.conf_state;
  return Receive(meta, check, [&](const std::string& number) {
    const auto engine = databases_.OpenEngine(number, /*create=*/true);
    if (!engine.ok()) return engine.status();
    // On a full disk the engine would wait for room, which this database itself takes.
    auto has_room = [&] { return databases_.budget().CheckSnapshot((*engine)->Sizes().memory_bytes); };
    const storage::DamageProbe probe;
    absl::Status imported = ImportDatabase(fs_, path, **engine, options, has_room);
    imported.Update(probe.status());
    return imported;
  });
}

absl::StatusOr<ReceivedSnapshots::Activated> ReceivedSnapshots::Activate(const raft::SnapshotMeta& meta) {
  Received received;
  {
    base::MutexLock lock(mutex_);
    auto it = std::find_if(received_.begin(), received_.end(),
                           [&](const Received& r) { return IsSame(r.meta, meta); });
    if (it == received_.end()) {
      return absl::InternalError(base::StrCat("no database was received for the snapshot at ", meta.index));
    }
    received = std::move(*it);
    received_.erase(it);
  }
  Activated out{std::move(received.store), databases_.active()};
  if (absl::Status active = databases_.Activate(received.number, RecordPath(received)); !active.ok()) {
    return active;
  }
  return out;
}

void ReceivedSnapshots::Release(std::string number, bool keep) {
  if (number.empty()) return;
  base::MutexLock lock(mutex_);
  if (keep) to_keep_ = number;
  released_.push_back(std::move(number));
}

void ReceivedSnapshots::Refuse(const raft::SnapshotMeta& meta) {
  base::MutexLock lock(mutex_);
  for (Received& received : received_) {
    if (IsSame(received.meta, meta)) received.refused = true;
  }
}

bool ReceivedSnapshots::HasUnused(raft::Index applied) {
  base::MutexLock lock(mutex_);
  return !released_.empty() || std::any_of(received_.begin(), received_.end(),
                                           [applied](const Received& r) { return r.IsUnused(applied); });
}

void ReceivedSnapshots::RemoveUnused(raft::Index applied) {
  std::vector<Received> dropped;
  std::vector<std::string> numbers;
  std::string to_keep;
  {
    base::MutexLock lock(mutex_);
    auto unused = std::stable_partition(received_.begin(), received_.end(),
                                        [applied](const Received& r) { return !r.IsUnused(applied); });
    std::move(unused, received_.end(), std::back_inserter(dropped));
    received_.erase(unused, received_.end());
    numbers.swap(released_);
    to_keep = to_keep_;
  }
  absl::Status status;
  for (Received& received : dropped) {
    KVD_PROBE("node/received snapshot not needed");
    // The record goes first: it says that the database is whole.
    status.Update(fs_.Remove(RecordPath(received)));
    status.Update(fs_.SyncDir(options_.backend_dir));
    received.store.reset();
    numbers.push_back(received.number);
  }
  for (const std::string& number : numbers) {
    const bool keep = number == to_keep && databases_.HasSpaceToKeep(number);
    status.Update(keep ? databases_.RenameOldData(number) : databases_.Remove(number));
  }
  if (!status.ok()) {
    KVD_LOG(kWarn, "an old database was not removed; the next start removes it", {"error", status});
  }
}

absl::StatusOr<bool> ReceivedSnapshots::Recover(const raft::SnapshotMeta& meta) {
  KVD_PROBE("node/snapshot taken up at the start");
  KVD_LOG(kInfo, "Recovering from snapshot backend", {"snapshot-index", meta.index});
  absl::StatusOr<std::vector<std::string>> names = fs_.List(options_.backend_dir);
  if (!names.ok()) return names.status();
  const std::string prefix = RecordName(meta, "");
  for (const std::string& name : *names) {
    if (!name.starts_with(prefix) || name.ends_with(kUnfinishedSuffix)) continue;
    Received received{meta, name.substr(prefix.size()), nullptr};
    absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.OpenOnTrial(received.number);
    if (!store.ok()) return store.status();
    received.store = std::move(*store);
    Add(std::move(received));
    return true;
  }
  const std::string kept = base::JoinPath(
      options_.snap_dir, absl::StrFormat("%016x%s", uint64_t{meta.index}, base::ToAbsl(kKeptSuffix)));
  absl::StatusOr<bool> exists = fs_.Exists(kept);
  if (!exists.ok() || !*exists) return exists;
  absl::Status built = Receive(kept, meta, [](const storage::Store&) { return absl::OkStatus(); });
  if (!built.ok()) return built;
  return true;
}

std::unique_ptr<storage::Store> ReceivedSnapshots::TakeStore(const raft::SnapshotMeta& meta) {
  base::MutexLock lock(mutex_);
  for (Received& received : received_) {
    if (IsSame(received.meta, meta)) return std::move(received.store);
  }
  return nullptr;
}

void ReceivedSnapshots::Forget(const raft::SnapshotMeta& meta) {
  base::MutexLock lock(mutex_);
  std::erase_if(received_, [&meta](const Received& received) { return IsSame(received.meta, meta); });
}

absl::Status ReceivedSnapshots::RemoveLeftOver(bool keep_received) {
  std::set<std::string> kept;
  if (!keep_received) {
    absl::StatusOr<std::vector<std::string>> files = fs_.List(options_.snap_dir);
    if (!files.ok()) return files.status();
    for (const std::string& name : *files) {
      if (!name.ends_with(kKeptSuffix)) continue;
      if (absl::Status removed = fs_.Remove(base::JoinPath(options_.snap_dir, name)); !removed.ok()) {
        return removed;
      }
    }
  }
  absl::StatusOr<std::vector<std::string>> names = fs_.List(options_.backend_dir);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (!name.starts_with(kRecordPrefix)) continue;
    if (keep_received && !name.ends_with(kUnfinishedSuffix)) {
      kept.insert(name.substr(name.rfind('-') + 1));
    } else if (absl::Status removed = fs_.Remove(base::JoinPath(options_.backend_dir, name)); !removed.ok()) {
      return removed;
    }
  }
  if (absl::Status synced = fs_.SyncDir(options_.backend_dir); !synced.ok()) return synced;
  return databases_.RemoveOthers(kept);
}

}  // namespace kvd::server
