// Writes the archive of a cluster (format.h). Every member has an archiver, and that of the leader writes. A new
// leader goes on where the last one has stopped, if its log still has the next entry. Otherwise it begins a new
// timeline with a new base. So two leaders of different terms may write at the same time: their entries are
// equal, and so are those of their files.
//
// The target may fail, or be slow or full: no request waits for it. Meanwhile the entries stay in the log in
// memory, as those for a slow follower do, and what it has to drop is missing in the archive. A new base then
// ends the gap.
//
// A successful write is no proof that the target keeps the file. So every member checks the names on the
// target once in each sync_interval (chain_watch.h), and takes its numbers only from these checks. The leader
// also reads the files (scrubber.h), and writes a new base if the chain is broken.
//
// A follower shows by a write of its own, the probe, that it could take over. The probe is as large as the segment that the
// leader cannot write, so a target that is nearly full fails for both.
//
// A member writes nothing to an archive that has another key (encryption.h). A plain archive becomes encrypted once all
// voters have a key. Files are kept for the longest retention among the voters.
//
// Another epoch with the same cluster ID may write to the target (epochs.h). Its timelines count for
// nothing here. The leader records that both are written, and warns.
//
// Thread-safety: Start before the executor runs other tasks of this object; Stop and the numbers on any thread.
// Ownership: borrows everything. The executor must have stopped before this object is destroyed; its tasks block
// while the target does.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/thread_role.h"
#include "server/archive/chain_watch.h"
#include "server/archive/format.h"
#include "server/archive/log_source.h"
#include "server/archive/mark_queue.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

struct ArchiverOptions {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t seed = 0;
  base::Nanos sync_interval = std::chrono::seconds(10);  // between two segments
  base::Nanos base_interval = std::chrono::hours(24);    // between two bases
  base::Nanos retention = std::chrono::hours(24 * 7);    // every moment of this time can be restored
  // The wall clock may be wrong until a time service has set it. So nothing is removed for this long after the start, or for
  // the retention if that is shorter, unless the target is full.
  base::Nanos clock_wait = std::chrono::minutes(10);
  // Between two marks: a restore to a time is exact to this.
  base::Nanos mark_interval = std::chrono::seconds(1);
  size_t segment_bytes = 8 << 20;  // a larger one is written before sync_interval has passed
  // A base is also made when the entries since the last one take more than this, and more than
  // `entries_per_base` times its size. So a restore does not take much longer than the one of a large base.
  uint64_t min_entry_bytes = uint64_t{256} << 20;
  uint64_t entries_per_base = 4;
};

class Archiver {
 public:
  // `timer` runs short tasks: it warns when the target blocks `executor`.
  Archiver(const ArchiverOptions& options, Target& target, LogSource& source, base::Executor& executor,
           base::Executor& timer);
  ~Archiver();

  void Start();
  // Writes what has been applied so far, if this member leads. That includes a missing base, unless it takes
  // longer than mark_interval. Blocks for at most `limit`.
  void Stop(base::Nanos limit);

  // How long ago the newest point in time was that the target can restore; since the start if none is known.
  base::Nanos age() const;
  // Whether a recent check has found that the newest state in the archive can be restored.
  bool restorable() const;
  // Whether this member could write the archive as the leader. The values are those of kvdpb::Duties::Writer.
  enum class Ability { kWrongKey, kFailing, kUnsure, kAble };
  Ability ability() const;
  // The size of the write that this leader keeps failing at, at least 1; 0 if there is none.
  uint64_t refused_bytes() const { return source_.leads_in() ? refused_bytes_.load() : 0; }
  // The text of the last failure, until all is well again.
  std::string error() const;
  // An archive that is written is not older than this. Nor does a member need longer to see that its target fails.
  base::Nanos UsualAge() const;
  uint64_t failures() const { return failures_.load(std::memory_order_relaxed); }
  // How often this member has found that the archive has lost something.
  uint64_t breaks() const { return breaks_.load(std::memory_order_relaxed); }
  uint64_t written_bytes() const { return written_bytes_.load(std::memory_order_relaxed); }
  struct Room {
    uint64_t free_bytes = 0;  // as Target::FreeBytes, at the last check
    // What this member has written to the log files of the archive in about the last hour.
    uint64_t hourly_bytes = 0;
  };
  // Nothing if the target does not tell its free space.
  std::optional<Room> room() const;

 private:
  struct Writing;

  base::Nanos Now() const { return executor_.clock().Monotonic(); }
  WallTime CautiousWallNow();
  WallTime WallNow() const { return ToWallTime(executor_.clock().Wall()); }
  // From this time on, the archive is behind, and a check is out of date.
  base::Nanos Patience() const;

  void Run();
  bool AwaitsEpoch() const;
  void WriteRest();
  void MakeMissingBase();
  // On `timer`: the executor may be blocked by the target.
  void WarnIfBehind();
  void TakeMarks();

  // Checks the chain if that is due, and derives the numbers from it.
  void Check();
  void CheckNow();
  void MeasureRoom();
  // Errors: kFailedPrecondition if this member may not write with its key; kCancelled if that is not known yet.
  absl::Status CheckKey();
  void CheckAllNames();
  void CountBreak();
  void Follow();
  void ProbeIfDue();
  absl::Status Probe(uint64_t bytes);
  // Writes segments and hashes. Makes `writing_` if there is none.
  void Write();
  // Write and Check during long work. Errors: kCancelled if the work has become useless.
  absl::Status WriteMeanwhile();
  // The same for work that must stop for a repair.
  absl::Status WriteWhileWhole();
  // The long work of a leader. REQUIRES: `writing_`.
  void Maintain();
  bool IsSuperseded();
  void RecordRivals();
  void Scrub();
  void RemoveOld();
  bool BaseIsDue() const;
  absl::Status MakeBase();
  void AskHash();
  std::optional<RecordedHash> ReadyHash();
  absl::Status WriteHash(const RecordedHash& hash);

  void ReportWrite(const absl::Status& status);
  // For work that does not hold up the writing.
  void ReportUpkeep(const absl::Status& status);
  void NoteFailedWrite();
  void SetError(const absl::Status& status);

  const ArchiverOptions options_;
  Target& target_;
  LogSource& source_;
  base::Executor& executor_;
  base::Executor& timer_;
  const base::Nanos started_ = Now();
  MarkQueue marks_;

  base::ThreadRole role_;  // that of `executor`
  base::Random random_ ABSL_GUARDED_BY(role_);
  std::optional<raft::Term> term_ ABSL_GUARDED_BY(role_);  // in which this member leads
  WallTime before_term_ ABSL_GUARDED_BY(role_);            // when it did not yet
  base::Nanos leads_since_ ABSL_GUARDED_BY(role_){0};
  std::unique_ptr<Writing> writing_ ABSL_GUARDED_BY(role_);  // while it does
  ChainWatch watch_ ABSL_GUARDED_BY(role_);
  std::optional<ChainWatch::Found> found_ ABSL_GUARDED_BY(role_);  // by the last check, unless it has failed
  bool was_whole_ ABSL_GUARDED_BY(role_) = false;                  // the chain, at the last successful check
  uint64_t checked_epoch_ ABSL_GUARDED_BY(role_) = 0;              // this member's, at the last check
  base::Nanos next_check_ ABSL_GUARDED_BY(role_){0};
  base::Nanos next_attempt_ ABSL_GUARDED_BY(role_){0};       // after a failure
  base::Nanos next_timeline_ ABSL_GUARDED_BY(role_){0};      // after a gap
  base::Nanos next_base_attempt_ ABSL_GUARDED_BY(role_){0};  // after a failure or a repair
  int repairs_ ABSL_GUARDED_BY(role_) = 0;                   // bases since the chain was last read intact
  base::Nanos base_took_ ABSL_GUARDED_BY(role_){0};          // to write
  uint64_t differences_at_base_ ABSL_GUARDED_BY(role_) = 0;
  base::Nanos next_warning_ ABSL_GUARDED_BY(role_){0};
  base::Nanos next_upkeep_warning_ ABSL_GUARDED_BY(role_){0};
  bool failing_ ABSL_GUARDED_BY(role_) = false;
  bool is_full_ ABSL_GUARDED_BY(role_) = false;  // the target has refused a write for lack of space
  base::Nanos probed_at_ ABSL_GUARDED_BY(role_) = base::Nanos::min();
  double hourly_bytes_ ABSL_GUARDED_BY(role_) = 0;  // as in Room; older bytes count less and less
  base::Nanos measured_at_ ABSL_GUARDED_BY(role_) = Now();

  mutable base::Mutex mutex_;
  std::optional<Room> room_ ABSL_GUARDED_BY(mutex_);
  std::string error_ ABSL_GUARDED_BY(mutex_);
  bool hashing_ ABSL_GUARDED_BY(mutex_) = false;              // the source computes a hash of the store
  std::optional<RecordedHash> hash_ ABSL_GUARDED_BY(mutex_);  // its result, until it is written

  std::atomic<bool> stopping_{false};
  WallTime wall_offset_ ABSL_GUARDED_BY(role_) = WallNow() - ToWallTime(Now());
  base::Nanos wall_trusted_at_ ABSL_GUARDED_BY(role_) = Now();
  std::atomic<base::Nanos> newest_seen_{Now()};  // when newest_ last changed
  std::atomic<WallTime> newest_{0};              // the newest time that can be restored; 0: none is known
  std::atomic<int64_t> restorable_until_ns_{0};  // monotonic: until when the last check vouches for the chain
  std::atomic<bool> has_wrong_key_{false};
  std::atomic<base::Nanos> checked_until_{Now()};  // until when the last check vouches for the target
  std::atomic<base::Nanos> checks_fail_since_{base::Nanos::max()};
  std::atomic<base::Nanos> writes_fail_since_{base::Nanos::max()};
  std::atomic<base::Nanos> able_from_{
      base::Nanos::max()};                  // max: no write has succeeded since the last failure
  std::atomic<uint64_t> refused_bytes_{0};  // until this member has written as much
  std::atomic<uint64_t> failures_{0};
  std::atomic<uint64_t> breaks_{0};
  std::atomic<uint64_t> written_bytes_{0};
};

}  // namespace kvd::server::archive
