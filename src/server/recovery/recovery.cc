#include "server/recovery/recovery.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "base/notification.h"
#include "base/strings.h"
#include "server/auth/auth_store.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/database_import.h"
#include "server/disk/databases.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/replica/alarms.h"
#include "server/replica/applier.h"
#include "server/replica/proposal_table.h"
#include "server/replica/state_machine.h"
#include "storage/image/image_reader.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using archive::RecoveryPlan;
using archive::Segment;
using archive::SegmentName;
using archive::Target;

constexpr std::string_view kDatabaseNumber = "1";
// A full disk makes the engine wait for room, or ends the process. So the work ends before the disk is full.
constexpr uint64_t kReserveBytes = 256 << 20;

// A member's state machine without the member.
class OfflineMachine {
 public:
  OfflineMachine(std::unique_ptr<storage::Store> store, const RecoveryExecutors& executors)
      : executors_(executors),
        store_(std::move(store)),
        auth_(base::Nanos(0)),
        cluster_(Cluster::Options{std::numeric_limits<int64_t>::max()}),
        lessor_(Lessor::Options{}, executors.background),
        proposals_(base::Nanos(0)) {
    store_->SetLeaseBinder(&lessor_.binder());
  }

  // Returns when the last task has ended, which may still use the parts. The applier posts further tasks until
  // it has applied all entries that it was given, also if the recovery has failed.
  ~OfflineMachine() {
    Finish();
    base::Notification ended;
    executors_.apply.Post([&ended] { ended.Notify(); });
    ended.WaitForNotification();
  }

  absl::Status Load() {
    if (absl::Status loaded = LoadTables({*store_, lessor_, cluster_, alarms_, auth_}); !loaded.ok())
      return loaded;
    raft::ConfState membership;
    if (!ConfStateFromJson(store_->conf_state(), &membership)) {
      return absl::DataLossError("the membership in the base cannot be read");
    }
    applier_ = std::make_unique<Applier>(
        Applier::Parts{.executor = executors_.apply,
                       .store = *store_,
                       .lessor = lessor_,
                       .cluster = cluster_,
                       .alarms = alarms_,
                       .auth = auth_,
                       .proposals = proposals_,
                       .log_at_start = raft::Index(UINT64_MAX),  // all logins are over
                       .membership = std::move(membership)},
        Applier::Hooks{.set_membership = [](raft::Index, const raft::ConfState&, base::Task done) { done(); },
                       .on_applied = [this](const Applier::Applied& applied) { OnApplied(applied.index); },
                       .on_membership = [] {},
                       .on_removed = [] {},
                       .install_snapshot = [](const raft::Snapshot&) { return false; }});
    return absl::OkStatus();
  }

  // Returns when the entries of the call before have taken effect.
  void Apply(std::vector<raft::Entry> entries) {
    const raft::Index before = std::exchange(given_, entries.back().index);
    applier_->OnCommitted(std::move(entries));
    WaitFor(before);
  }
  // Returns when all entries have taken effect.
  void Finish() { WaitFor(given_); }

  const storage::Store& store() const { return *store_; }

 private:
  void WaitFor(raft::Index index) {
    base::MutexLock lock(mutex_);
    while (applied_ < index) changed_.Wait(mutex_);
  }

  void OnApplied(raft::Index index) {
    base::MutexLock lock(mutex_);
    applied_ = index;
    changed_.NotifyAll();
  }

  const RecoveryExecutors executors_;
  const std::unique_ptr<storage::Store> store_;
  Alarms alarms_;
  AuthStore auth_;
  Cluster cluster_;
  Lessor lessor_;
  ProposalTable proposals_;
  std::unique_ptr<Applier> applier_;
  raft::Index given_ = 0;  // the last entry that Apply was given

  base::Mutex mutex_;
  base::CondVar changed_;
  raft::Index applied_ ABSL_GUARDED_BY(mutex_) = 0;
};

absl::Status FetchBase(Target& target, const std::string& path, base::FileSystem& fs, const std::string& to,
                       GoOn go_on) {
  const absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(to, base::FileSystem::Mode::kCreateNew);
  if (!file.ok()) return file.status();
  uint64_t offset = 0;
  absl::Status got = target.Get(path, [&](std::string_view piece) {
    absl::Status written = go_on();
    if (written.ok()) written = (*file)->WriteAt(offset, piece);
    offset += piece.size();
    return written;
  });
  if (!got.ok()) return got;
  const absl::StatusOr<storage::image::Sha256Trailer> checksum = storage::image::CheckSha256(**file, go_on);
  if (checksum.ok() && *checksum == storage::image::Sha256Trailer::kMatches) return absl::OkStatus();
  if (!checksum.ok() && !absl::IsDataLoss(checksum.status())) return checksum.status();
  return absl::DataLossError(base::StrCat(target.url(), "/", path, " is damaged: ",
                                          checksum.ok() ? "it is cut off" : checksum.status().message()));
}

// Applies the entries behind the base until the end of the plan. Returns their number.
absl::StatusOr<uint64_t> ApplyEntries(Target& target, const RecoveryPlan& plan, OfflineMachine& machine,
                                      GoOn go_on) {
  uint64_t count = 0;
  const auto revision = [&] { return machine.store().current_revision(); };
  raft::Index given = plan.base.mark.index;
  for (const SegmentName& name : plan.segments) {
    absl::StatusOr<Segment> segment = ReadSegment(target, plan.directory, name);
    if (!segment.ok()) return segment.status();
    std::vector<raft::Entry>& entries = segment->entries;
    auto next = std::find_if(entries.begin(), entries.end(),
                             [&](const raft::Entry& entry) { return entry.index > given; });
    const auto end =
        std::find_if(next, entries.end(), [&](const raft::Entry& entry) { return entry.index > plan.last; });
    while (next != end) {
      if (absl::Status on = go_on(); !on.ok()) return on;
      auto until = end;
      if (plan.revision) {
        // An entry raises the revision by one at most.
        machine.Finish();
        const int64_t missing = *plan.revision - revision();
        if (missing <= 0) return count;
        until = next + std::min<int64_t>(missing, end - next);
      }
      count += static_cast<uint64_t>(until - next);
      machine.Apply({std::make_move_iterator(next), std::make_move_iterator(until)});
      next = until;
    }
    if (!entries.empty()) given = std::max(given, std::min(entries.back().index, plan.last));
  }
  machine.Finish();
  if (!plan.revision || revision() >= *plan.revision) return count;
  return absl::NotFoundError(base::StrCat("the archive ends at revision ", revision()));
}

}  // namespace

absl::StatusOr<Recovered> Recover(Target& target, const RecoveryPlan& plan, const RecoveryFiles& files,
                                  const RecoveryExecutors& executors, GoOn go_on) {
  base::FileSystem& fs = files.fs;
  const auto check = [&]() -> absl::Status {
    const absl::StatusOr<uint64_t> free = fs.FreeBytes(files.scratch);
    if (free.ok() && *free < kReserveBytes) {
      return absl::ResourceExhaustedError(base::StrCat("no space left on the disk of ", files.scratch));
    }
    return go_on();
  };
  const std::string backup = base::JoinPath(files.scratch, "base.db");
  const std::string base_path = base::StrCat(plan.directory, "/", plan.base.ToString());
  if (absl::Status fetched = FetchBase(target, base_path, fs, backup, check); !fetched.ok()) return fetched;
  if (plan.base.mark.index >= plan.last || plan.revision == plan.base.mark.revision) {
    return Recovered{backup, plan.base.mark.revision, 0};
  }

  DiskOptions options;
  options.backend_dir = files.scratch;
  Databases databases(options, fs, executors.background);
  const std::string number(kDatabaseNumber);
  {
    const absl::StatusOr<std::unique_ptr<storage::Engine>> engine =
        databases.OpenEngine(number, /*create=*/true);
    if (!engine.ok()) return engine.status();
    if (absl::Status filled = ImportDatabase(fs, backup, **engine, {}, check); !filled.ok()) return filled;
  }
  if (absl::Status removed = fs.Remove(backup); !removed.ok()) return removed;
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases.Open(number);
  if (!store.ok()) return store.status();
  OfflineMachine machine(*std::move(store), executors);
  if (absl::Status loaded = machine.Load(); !loaded.ok()) return loaded;
  const absl::StatusOr<uint64_t> applied = ApplyEntries(target, plan, machine, check);
  if (!applied.ok()) return applied.status();

  const std::string state = base::JoinPath(files.scratch, "state.db");
  const std::unique_ptr<storage::StoreImage> image = machine.store().OpenImage();
  const absl::StatusOr<uint64_t> written = WriteSnapshotFile(*image, fs, state, Checksum::kNone, check);
  if (!written.ok()) return written.status();
  return Recovered{state, image->revision(), *applied};
}

}  // namespace kvd::server
