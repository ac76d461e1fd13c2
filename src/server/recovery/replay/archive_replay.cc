#include "server/recovery/replay/archive_replay.h"

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/archive/epochs.h"
#include "server/archive/files.h"
#include "server/disk/database_import.h"
#include "server/disk/databases.h"
#include "server/membership/cluster.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using archive::RecoveryPlan;
using archive::RecoveryPlanner;
using archive::Segment;
using archive::SegmentName;

constexpr std::string_view kScratchDatabaseNumber = "1";
// A full disk makes the engine wait for room, or ends the process. So the work ends before the disk is full.
constexpr uint64_t kScratchReserveBytes = 256 << 20;

// Passes the changes of a store on, each with its user. Runs on the apply executor.
class ChangeRelay final : public storage::StoreObserver {
 public:
  explicit ChangeRelay(ReplayObserver* observer) : observer_(observer) {}

  void OnUserWrite(std::string_view user, int64_t revision) {
    if (observer_ != nullptr) users_.emplace(revision, user);
  }
  void OnCommit(int64_t, int64_t, absl::Span<const storage::Event> events) override {
    for (const storage::Event& event : events) {
      const auto user = users_.find(event.revision.main);
      observer_->OnChange(event, user == users_.end() ? std::string_view() : user->second);
    }
    users_.clear();
  }
  void OnReplaced(int64_t) override {}

 private:
  ReplayObserver* const observer_;
  std::map<int64_t, std::string> users_;  // by revision, of the batch that is being applied
};

absl::Status FetchBase(RecoveryPlanner& planner, const RecoveryPlan& plan, base::FileSystem& fs,
                       const std::string& to, GoOn go_on) {
  const absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(to, base::FileSystem::Mode::kCreateNew);
  if (!file.ok()) return file.status();
  uint64_t offset = 0;
  absl::Status written;
  absl::Status read = ReadBase(planner.target(), plan.directory, plan.base, [&](std::string_view piece) {
    written = go_on();
    if (written.ok()) written = (*file)->WriteAt(offset, piece);
    offset += piece.size();
    return written;
  });
  if (!written.ok()) return written;
  planner.NoteRead(plan.directory, plan.base.ToString(), read);
  return read;
}

absl::Status ExpectStoreHashes(RecoveryPlanner& planner, const RecoveryPlan& plan, ReplayCheck& check) {
  for (const archive::HashName& name : plan.hashes) {
    const absl::StatusOr<archive::RecordedHash> hash = ReadHash(planner.target(), plan.directory, name);
    if (!hash.ok() && !archive::IsUnreadable(hash.status())) return hash.status();
    planner.NoteRead(plan.directory, name.ToString(), hash.status());
    if (hash.ok()) check.Expect(*hash);
  }
  return absl::OkStatus();
}

// Applies the entries behind the base backup until the end of the plan. Returns their number.
absl::StatusOr<uint64_t> ApplyEntries(RecoveryPlanner& planner, const RecoveryPlan& plan,
                                      const RecoveryOptions& options, OfflineMachine& machine,
                                      ReplayCheck& check, GoOn go_on) {
  raft::Index given = plan.base.mark.index;
  const auto compare_if_due = [&] {
    if (check.next() != given) return absl::OkStatus();
    machine.Finish();
    return check.Compare(machine.store());
  };
  // How many entries can be applied without passing the end. An entry raises the revision by one at most.
  const auto allowed = [&] {
    const auto entries = static_cast<int64_t>(plan.last - given);
    if (!plan.revision) return entries;
    machine.Finish();
    return std::min(entries, *plan.revision - machine.store().current_revision());
  };
  if (absl::Status equal = compare_if_due(); !equal.ok()) return equal;
  for (const SegmentName& name : plan.segments) {
    if (allowed() <= 0) break;
    absl::StatusOr<Segment> segment = ReadSegment(planner.target(), plan.directory, name);
    planner.NoteRead(plan.directory, name.ToString(), segment.status());
    if (!segment.ok()) return segment.status();
    if (options.observer != nullptr) {
      for (const archive::Mark& mark : segment->marks) options.observer->OnMark(mark);
    }
    if (options.compare) {
      for (const archive::Mark& mark : segment->marks) {
        if (mark.index > given) check.Expect(mark);
      }
      for (const archive::RecordedHash& hash : segment->hashes) {
        if (hash.index > given) check.Expect(hash);
      }
    }
    auto next = segment->entries.begin() + static_cast<int64_t>(given + 1 - name.first);
    while (true) {
      if (absl::Status on = go_on(); !on.ok()) return on;
      int64_t count = std::min<int64_t>(allowed(), segment->entries.end() - next);
      if (check.next()) count = std::min(count, static_cast<int64_t>(*check.next() - given));
      if (count <= 0) break;
      given = next[count - 1].index;
      machine.Apply({std::make_move_iterator(next), std::make_move_iterator(next + count)});
      next += count;
      if (absl::Status equal = compare_if_due(); !equal.ok()) return equal;
    }
  }
  machine.Finish();
  const int64_t revision = machine.store().current_revision();
  if (!plan.revision || revision >= *plan.revision)
    return static_cast<uint64_t>(given - plan.base.mark.index);
  return absl::NotFoundError(base::StrCat("the archive ends at revision ", revision,
                                          ", which is restored with --to-revision ", revision, " --timeline ",
                                          plan.directory));
}

}  // namespace

absl::StatusOr<Recovered> Replay(RecoveryPlanner& planner, const RecoveryPlan& plan,
                                 const RecoveryOptions& options, const RecoveryFiles& files,
                                 const RecoveryExecutors& executors, GoOn go_on) {
  base::FileSystem& fs = files.fs;
  const std::string scratch = base::JoinPath(files.scratch, "replay");
  if (absl::Status removed = fs.RemoveAll(scratch); !removed.ok()) return removed;
  if (absl::Status made = fs.CreateDirs(scratch); !made.ok()) return made;
  const auto has_space = [&]() -> absl::Status {
    const absl::StatusOr<uint64_t> free = fs.FreeBytes(scratch);
    if (free.ok() && *free < kScratchReserveBytes) {
      return absl::ResourceExhaustedError(base::StrCat("no space left on the disk of ", files.scratch));
    }
    return go_on();
  };
  const std::string backup = base::JoinPath(scratch, "base.db");
  if (absl::Status fetched = FetchBase(planner, plan, fs, backup, has_space); !fetched.ok()) return fetched;
  ReplayCheck check(plan.base.mark);
  if (options.compare) {
    if (absl::Status read = ExpectStoreHashes(planner, plan, check); !read.ok()) return read;
  }
  const bool base_only = plan.base.mark.index >= plan.last || plan.revision == plan.base.mark.revision;
  if (base_only && options.make_backup && options.observer == nullptr &&
      check.next() != plan.base.mark.index) {
    return Recovered{plan, backup, plan.base.mark.revision, 0, {}};
  }

  DiskOptions disk;
  disk.backend_dir = scratch;
  disk.open_engine = files.open_engine;
  Databases databases(disk, fs, executors.background);
  const std::string number(kScratchDatabaseNumber);
  {
    const absl::StatusOr<std::unique_ptr<storage::Engine>> engine =
        databases.OpenEngine(number, /*create=*/true);
    if (!engine.ok()) return engine.status();
    if (absl::Status filled = ImportDatabase(fs, backup, **engine, {}, has_space); !filled.ok())
      return filled;
  }
  if (absl::Status removed = fs.Remove(backup); !removed.ok()) return removed;
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases.Open(number);
  if (!store.ok()) return store.status();
  ChangeRelay relay(options.observer);
  OfflineMachine machine(*std::move(store), executors, plan.max_learners.value_or(options.max_learners));
  if (options.observer != nullptr) machine.store().AddObserver(relay);
  if (absl::Status loaded = machine.Load(std::bind_front(&ChangeRelay::OnUserWrite, &relay)); !loaded.ok())
    return loaded;
  if (options.observer != nullptr) {
    if (absl::Status seen = options.observer->OnBase(machine.store()); !seen.ok()) return seen;
    options.observer->OnMark(plan.base.mark);
  }
  const absl::StatusOr<uint64_t> applied = ApplyEntries(planner, plan, options, machine, check, has_space);
  if (!applied.ok()) return applied.status();
  if (options.observer != nullptr) {
    if (absl::Status seen = options.observer->OnEnd(machine.store()); !seen.ok()) return seen;
  }
  Recovered recovered{plan, "", machine.store().current_revision(), *applied, check.compared()};
  if (!options.make_backup) return recovered;

  recovered.path = base::JoinPath(scratch, "state.db");
  const std::unique_ptr<storage::StoreImage> image = machine.store().OpenImage();
  const absl::StatusOr<uint64_t> written =
      WriteSnapshotFile(*image, fs, recovered.path, Checksum::kNone, has_space);
  if (!written.ok()) return written.status();
  return recovered;
}

absl::StatusOr<Recovered> Recover(RecoveryPlanner& planner, const archive::Wanted& wanted,
                                  const RecoveryOptions& options, const RecoveryFiles& files,
                                  const RecoveryExecutors& executors, GoOn go_on) {
  while (true) {
    const absl::StatusOr<RecoveryPlan> plan = planner.Plan(wanted);
    if (!plan.ok()) return plan.status();
    const size_t damaged = planner.damage().size();
    absl::StatusOr<Recovered> recovered = Replay(planner, *plan, options, files, executors, go_on);
    // A damaged file with a hash is noted too, but is not what a replay fails for.
    if (planner.damage().size() == damaged || recovered.status() != planner.damage().back()) return recovered;
  }
}

std::vector<absl::Status> DamageSeen(archive::RecoveryPlanner& planner, const archive::RecoveryPlan& plan) {
  std::vector<absl::Status> damage = planner.damage();
  if (const std::optional<archive::TimelineName> name = archive::TimelineName::Parse(plan.directory)) {
    const absl::StatusOr<const archive::Timeline*> timeline = planner.Listed(*name);
    if (timeline.ok() && !(*timeline)->newest_error.ok()) damage.push_back((*timeline)->newest_error);
  }
  return damage;
}

void WarnOfPredecessor(archive::RecoveryPlanner& planner, const archive::RecoveryPlan& plan) {
  const absl::StatusOr<std::vector<const archive::Timeline*>> all = planner.AllListed();
  if (!all.ok()) return;
  for (const archive::Timeline* own : *all) {
    if (own->directory() != plan.directory) continue;
    const archive::Timeline* const earlier = archive::PredecessorWithMore(*own, *all);
    if (earlier == nullptr) return;
    KVD_LOG(kWarn,
            base::StrCat("an earlier history has higher revisions: the archive also holds an earlier cluster "
                         "epoch. If the cluster has lost its data and begun empty, restore it with ",
                         archive::DescribeChoices({earlier}), " before the retention removes that epoch"));
  }
}

}  // namespace kvd::server
