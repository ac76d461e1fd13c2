#include "server/features/archive_writer/backup_writer.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "base/binary_size.h"
#include "base/notification.h"
#include "base/random.h"
#include "base/strings.h"
#include "server/archive/archiver.h"
#include "server/archive/recorded_hashes.h"
#include "server/disk/backup_reader.h"
#include "server/disk/log_records.h"
#include "server/disk/snapshot_image.h"
#include "server/features/shared_settings/shared_settings.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/failover/failover.h"
#include "server/node/integrity/integrity.h"
#include "server/node/problems.h"
#include "server/node/service_state.h"
#include "server/node/space_guard.h"
#include "storage/store.h"
#include "wal/entry_index.h"

namespace kvd::server {
namespace {

using archive::LogSource;
using archive::RecordedHash;

// For the last entries of an orderly stop.
constexpr base::Nanos kStopLimit = std::chrono::seconds(3);
// For another executor of the member. It only ends if that executor has stopped or is far behind.
constexpr base::Nanos kAnswerLimit = std::chrono::seconds(10);
constexpr uint64_t kReadBytes = 1 << 20;

// The answer of a task on another executor, which may come after the caller has given up.
template <typename T>
class Answer {
 public:
  void Set(T value) {
    value_ = std::move(value);
    ready_.Notify();
  }
  absl::StatusOr<T> Wait(const BackupWriter::BeforeWait& before_wait) {
    if (before_wait) before_wait(ready_);
    if (ready_.WaitForNotificationWithTimeout(kAnswerLimit)) return std::move(value_);
    return absl::DeadlineExceededError("the member is too busy to read its log");
  }

 private:
  base::Notification ready_;
  T value_{};
};

class NodeLog final : public LogSource {
 public:
  NodeLog(const NodeCore& core, const BackupWriter::Parts& parts, BackupWriter::BeforeWait before_wait)
      : core_(core),
        parts_(parts),
        before_wait_(std::move(before_wait)),
        at_start_(Now()),
        compacted_at_start_(core.store.compact_revision()) {}

  std::optional<raft::Term> leads_in() const override {
    // A stopped node responds to nothing, so the archiver must not begin to write.
    if (core_.replica.stopped() || parts_.service.phase() == ServicePhase::kOutOfService ||
        !parts_.failover.may_archive())
      return std::nullopt;
    const RaftDriver::State state = core_.replica.driver().state();
    if (state.role != raft::Role::kLeader) return std::nullopt;
    return state.term;
  }

  bool has_leader() const override { return core_.replica.driver().state().leader != raft::kNoNode; }

  bool votes() const override { return !core_.cluster.View()->IsLocalLearner(); }

  OtherWriters other_writers() const override {
    OtherWriters others{.incomplete = parts_.shared_settings.AwaitsVoter()};
    for (const kvdpb::Duties& voter : parts_.shared_settings.OfOthers()) {
      if (!voter.has_target()) continue;
      (voter.has_key() ? others.some_with_key : others.some_without_key) = true;
      others.retentions.emplace_back(voter.archive_retention());
      others.refused_bytes = std::max<uint64_t>(others.refused_bytes, voter.refused_bytes());
    }
    return others;
  }

  uint64_t differences() const override { return parts_.integrity.stats().changes; }
  archive::WriterState State() const override {
    archive::WriterState state;
    state.epoch = parts_.epoch.id();
    state.restored_to = compacted_at_start_;
    const Succession succession = parts_.failover.succession();
    const std::set<uint64_t> superseded = SupersededIn(succession);
    state.superseded.assign(superseded.rbegin(), superseded.rend());
    if (succession.history() == state.epoch) state.recovered_at = succession.revision();
    state.restored_from = succession.source_revision();
    state.max_learners = core_.options.settings.max_learners;
    // A restored member has its name before it starts.
    const std::shared_ptr<const ClusterView> view = core_.cluster.View();
    for (const auto& [id, member] : view->members) {
      if (member.client_urls.empty()) state.absent.push_back(id);
    }
    return state;
  }

  // On the apply executor, so that the two numbers belong together.
  absl::StatusOr<Position> Applied() override {
    auto answer = std::make_shared<Answer<Position>>();
    AskApplied([answer](Position position) { answer->Set(position); });
    return Await(*answer);
  }
  void AskCurrent(std::function<void(Position)> done) override {
    core_.replica.LinearizableRead([this, done = std::move(done)](Error error) {
      if (error == Error::kOk) AskApplied(done);
    });
  }
  Position AtStart() const override { return at_start_; }

  absl::StatusOr<std::optional<raft::Term>> TermAt(raft::Index index) override {
    auto answer = std::make_shared<Answer<std::optional<raft::Term>>>();
    core_.replica.driver().WithLog(
        [answer, index, &disk = core_.replica.log_writer().entries()](const raft::MemoryLog& log) {
          answer->Set(index + 1 < log.FirstIndex() ? disk.TermAt(index) : log.TermAt(index));
        });
    return Await(*answer);
  }

  absl::StatusOr<std::vector<raft::Entry>> Read(raft::Index first, raft::Index last) override {
    struct Found {
      absl::Status status;
      std::vector<raft::Entry> entries;
      raft::Index in_memory;  // the first entry
    };
    auto answer = std::make_shared<Answer<Found>>();
    core_.replica.driver().WithLog([answer, first, last](const raft::MemoryLog& log) {
      Found found;
      found.in_memory = log.FirstIndex();
      if (first < log.FirstIndex()) {
        found.status = absl::OutOfRangeError("the log begins later");
      } else if (last > log.LastIndex()) {
        found.status = absl::NotFoundError("the log ends before");
      } else {
        log.Entries(first, last + 1, kReadBytes, &found.entries);
      }
      answer->Set(std::move(found));
    });
    absl::StatusOr<Found> found = Await(*answer);
    if (!found.ok()) return found.status();
    if (absl::IsOutOfRange(found->status)) {
      const auto stored =
          core_.replica.log_writer().entries().Read(first, std::min(last, found->in_memory - 1));
      if (stored.ok()) return FromWal(*stored);
    }
    if (!found->status.ok()) return found->status;
    return std::move(found->entries);
  }

  void KeepAfter(std::optional<raft::Index> index) override {
    core_.replica.driver().KeepLogAfter(index.value_or(raft::Index(UINT64_MAX)));
  }

  std::optional<RecordedHash> HashChanges(int64_t after, Position at) override {
    after = std::max(after, core_.store.compact_revision());
    if (after >= at.revision) return std::nullopt;
    const storage::DamageProbe probe;
    const std::optional<uint32_t> hash = HashOfChanges(core_.store, after, at.revision);
    if (!hash || probe.found()) return std::nullopt;
    return RecordedHash{at.index, RecordedHash::Kind::kChanges, at.revision, after, *hash};
  }

  // The hash depends on the compact revision, so that is taken on the apply executor too.
  void AskStoreHash(std::function<void(std::optional<RecordedHash>)> done) override {
    AskApplied([this, done = std::move(done)](Position at) {
      const int64_t compact = core_.store.compact_revision();
      auto hashed = [done, at, compact](const storage::HashResult& result) {
        const bool fits = result.error == storage::StoreError::kNone && !result.of_compaction &&
                          result.hash_revision == at.revision && result.compact_revision == compact;
        if (!fits) return done(std::nullopt);
        done(RecordedHash{at.index, RecordedHash::Kind::kStore, at.revision, compact, result.hash});
      };
      // For the compact revision itself, HashKv would give the hash of the compaction.
      const int64_t revision = at.revision == compact ? 0 : at.revision;
      if (!parts_.hashes.HashKv(revision, {nullptr, std::move(hashed)})) done(std::nullopt);
    });
  }

  absl::StatusOr<Image> MakeImage(GoOn go_on) override {
    const storage::DamageProbe probe;
    std::unique_ptr<storage::StoreImage> records = core_.store.OpenImage();
    if (probe.found()) return probe.status();
    const Position position{raft::Index(records->applied().index), records->revision()};
    absl::StatusOr<std::shared_ptr<SnapshotImage>> image = SnapshotImage::Make(std::move(records), go_on);
    if (!image.ok()) return image.status();
    auto reader = std::make_unique<BackupReader>(*std::move(image), core_.executors.background.clock());
    const uint64_t bytes = reader->total_bytes();
    auto read = [this, reader = std::move(reader)](size_t max_bytes) -> absl::StatusOr<std::string> {
      if (absl::Status allowed = reader->CheckDuration(parts_.space.has_no_space()); !allowed.ok())
        return allowed;
      return reader->Read(max_bytes);
    };
    return Image{std::move(read), bytes, position};
  }

 private:
  // A call of the target may return after the node has stopped.
  template <typename T>
  absl::StatusOr<T> Await(Answer<T>& answer) {
    if (core_.replica.stopped()) return absl::CancelledError("the member has stopped");
    return answer.Wait(before_wait_);
  }
  void AskApplied(std::function<void(Position)> done) {
    core_.executors.apply.Post([this, done = std::move(done)] { done(Now()); });
  }
  Position Now() const { return {raft::Index(core_.store.applied().index), core_.store.current_revision()}; }

  const NodeCore core_;
  const BackupWriter::Parts parts_;
  const BackupWriter::BeforeWait before_wait_;
  const Position at_start_;
  const int64_t compacted_at_start_;
};

archive::ArchiverOptions OptionsOf(const Config& config, const NodeCore& core) {
  archive::ArchiverOptions options;
  options.cluster_id = core.cluster_id;
  options.member_id = core.member_id;
  options.seed = base::Random(core.options.seed).Split("archive").Next();
  options.sync_interval = config.backup_sync_interval;
  options.base_interval = config.backup_base_interval;
  options.retention = config.backup_retention;
  if (config.library.is_embedded) options.clock_wait = base::Nanos(0);  // its program may never run for long
  return options;
}

// The next base backup takes about as much as the store.
void WarnIfNearlyFull(archive::Archiver::Room room, uint64_t store_bytes, const Problems::Add& add) {
  constexpr uint64_t kHours = 4;
  if (room.free_bytes > store_bytes + kHours * room.hourly_bytes) return;
  const auto size = [](uint64_t bytes) { return base::RoundedBinarySize(static_cast<int64_t>(bytes)); };
  add("archiveNearlyFull",
      base::StrCat("finds that the volume of the backup archive is nearly full: the archive may take ",
                   size(room.free_bytes), " more, has grown by about ", size(room.hourly_bytes),
                   " in the last hour, and needs ", size(store_bytes), " for its next base backup"),
      "Enlarge the volume, shorten --backup-retention, or slow the writer with `kvctl limit set "
      "--bytes-per-second`.");
}

}  // namespace

struct BackupWriter::Impl {
  Impl(const Config& config, const NodeCore& core, const Parts& parts, std::unique_ptr<archive::Target> where,
       base::Executor& executor, BeforeWait before_wait)
      : target(std::move(where)),
        log(core, parts, std::move(before_wait)),
        archiver(OptionsOf(config, core), *target, log, executor, core.executors.background) {}

  const std::unique_ptr<archive::Target> target;
  NodeLog log;
  archive::Archiver archiver;
};

BackupWriter::BackupWriter(const Config& config, std::unique_ptr<archive::Target> target,
                           const NodeCore& core, const Parts& parts, base::Executor& executor,
                           BeforeWait before_wait)
    : impl_(
          std::make_unique<Impl>(config, core, parts, std::move(target), executor, std::move(before_wait))) {
  parts.shared_settings.SetArchive(
      {.key_id = impl_->target->key_id(),
       .writer = [this] { return static_cast<kvdpb::Duties::Writer>(impl_->archiver.ability()); },
       .error = [this] { return impl_->archiver.error(); },
       .refused_bytes = [this] { return impl_->archiver.refused_bytes(); },
       .age = [this] { return impl_->archiver.age(); },
       .usual_age = impl_->archiver.UsualAge()});
  // Only the leader writes the archive, so its check decides. A new archive is not restorable before its first base.
  const base::Nanos too_old = std::max<base::Nanos>(std::chrono::minutes(5), 3 * config.backup_sync_interval);
  parts.problems.AddSource([&replica = core.replica, &store = core.store, &archiver = impl_->archiver,
                            too_old](const Problems::Add& add) {
    if (!replica.is_leader()) return;
    if (const auto room = archiver.room()) WarnIfNearlyFull(*room, store.size_bytes(), add);
    const char* const next = "Check the target of --backup-to.";
    const std::string error = archiver.error(), cause = error.empty() ? "" : ": " + error;
    if (!archiver.restorable() && archiver.failures() + archiver.breaks() > 0) {
      add("archiveNotRestorable",
          "finds that the newest state cannot be restored from the backup archive" + cause, next);
    } else if (archiver.age() > too_old) {
      add("archiveBehind",
          base::StrCat("finds that the backup archive lacks the last ",
                       archiver.age() / std::chrono::seconds(1), " s", cause),
          next);
    }
  });
}
BackupWriter::~BackupWriter() = default;

void BackupWriter::Start() {
  impl_->archiver.Start();
}

void BackupWriter::Stop() {
  impl_->archiver.Stop(kStopLimit);
  impl_->target->Interrupt();
}

void BackupWriter::Collect(base::MetricSink& sink) const {
  const archive::Archiver& archiver = impl_->archiver;
  sink.Gauge("kvd_backup_newest_restorable_age_seconds",
             "Age of the newest state that the archive of --backup-to can restore.",
             std::chrono::duration<double>(archiver.age()).count());
  sink.Gauge("kvd_backup_restorable",
             "1 if this member's last check found that the newest state in the archive can be restored.",
             archiver.restorable() ? 1 : 0);
  sink.Counter("kvd_backup_breaks_total",
               "Times that this member found files of the archive missing or damaged.",
               static_cast<double>(archiver.breaks()));
  sink.Counter("kvd_backup_failures_total", "Failed attempts of this member to use the archive.",
               static_cast<double>(archiver.failures()));
  sink.Counter("kvd_backup_written_bytes_total", "Bytes that this member has written to the archive.",
               static_cast<double>(archiver.written_bytes()));
  if (const std::optional<archive::Archiver::Room> room = archiver.room()) {
    sink.Gauge("kvd_backup_free_bytes",
               "Bytes that the archive may still take on its volume. A bucket has no such figure.",
               static_cast<double>(room->free_bytes));
  }
}

}  // namespace kvd::server
