// The write-ahead log of a member: its entries, votes and terms, in etcd's format. etcd's tools can read it,
// and this code can read etcd's logs.
//
// Files. A log is a directory of segments named "%016x-%016x.wal" (sequence number, index of the first entry
// that the segment may hold). Beside them lie two files that etcd ignores:
//
//   lock    locked by the member that has the log open
//   synced  the segment and the offset up to which the log is known to be on disk
//
// Segments. A segment is a sequence of frames. A frame is a length field of 8 bytes, little-endian, then a
// walpb.Record{type=1, crc=2, data=3}. The low 56 bits of the length field are the size of the record. Its
// top byte is 0, or 0x80 plus the number of padding bytes that follow the record, which align frames to 8
// bytes. The crc is a CRC-32C over the data of all records so far, across segments. A segment starts with a
// crc record (the checksum so far) and the metadata, then the hard state if it is not the first segment. Its
// space is allocated in advance, so zeros follow the last record, and a length of 0 ends the segment.
//
// Damage at the end of the log has two possible causes. A torn write was never acknowledged, because the
// power failed before its sync ended; it is cut off. Corruption of acknowledged writes is an error, and the
// log is not opened. Two facts tell them apart. Damage before the position in "synced" is corruption. So is
// damage that a later write follows, because each write starts with a record that names its own offset, and
// begins only after the write before it was synced.
//
// "synced" is written after each sync of the log but is not synced itself, to save a disk write. So after a
// power loss it can be old. If then the very last write is damaged as well, it is taken for a torn write
// although it may have been acknowledged.
//
// A copy of a running member's log can have a gap in its last segment: cp reads the zeros after the last record,
// and the member writes beyond them before cp reads on. The log is cut off at the gap, which loses only writes
// from after the start of the copy. docs/decisions/0011-damaged-data-directory.md has the rule that
// distinguishes such a gap from corruption.
//
// Thread-safety: thread-compatible; in the process only the log thread uses it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/durations.h"
#include "base/log_position.h"

namespace kvd::base {
class Clock;
class CopyWatch;
class Executor;
class FileLock;
class FileSystem;
}  // namespace kvd::base

namespace kvd::wal {

using base::Index;
using base::Term;

class EntryIndex;
class LogBarrier;

// raftpb.Entry
struct Entry {
  Index index = 0;
  Term term = 0;
  int32_t type = 0;  // raftpb.EntryType
  base::SharedBytes data;

  friend bool operator==(const Entry&, const Entry&) = default;
};

// raftpb.HardState
struct HardState {
  Term term = 0;
  uint64_t vote = 0;  // a member's ID; 0 if none
  Index commit = 0;

  friend bool operator==(const HardState&, const HardState&) = default;
};

// walpb.Snapshot. A marker says that the state up to `index` is on disk outside the log, so that reading the
// log can start after it.
struct SnapshotMarker {
  Index index = 0;
  Term term = 0;
  std::string conf_state;  // encoded raftpb.ConfState; empty if none

  friend bool operator==(const SnapshotMarker&, const SnapshotMarker&) = default;
};

// Bounds the memory that reading a log takes. Beyond `bytes`, the oldest committed entries are left out of
// Contents::entries, but never a change of the membership after the index `applied`, nor what follows one.
struct ReadLimit {
  uint64_t bytes = UINT64_MAX;
  Index applied = 0;
};

struct Options {
  // The size of a segment, which is allocated in advance. When it is reached, a new segment is started. This
  // is etcd's SegmentSizeBytes.
  uint64_t segment_bytes = 64'000'000;
  // ReleaseTo removes segments that are no longer needed while there are more segments than this. 0: it
  // removes none. 1: the log is kept short; segments are allocated in steps, and SaveSnapshot may start a new one
  // (docs/decisions/0051-a-small-store-is-small.md).
  uint32_t max_segments = 5;
  uint64_t spare_bytes = 0;  // of disk space that segments which are only wanted must leave free
  // Prepares new segments and removes old ones. Null: the thread that uses the Wal does it. The executor must
  // outlive the Wal; tasks that are still queued when the Wal is destroyed do nothing.
  base::Executor* background = nullptr;
  // Released segments stay while the log is copied (base/late_remover.h). Only with `background`. May be null.
  std::shared_ptr<base::CopyWatch> copies = nullptr;
  // --unsafe-no-fsync: Save() seldom syncs. A power failure then cuts the log off at some point after its last sync.
  bool no_fsync = false;
  std::shared_ptr<LogBarrier> barrier = nullptr;  // follows the last segment; may be null
  base::Clock* clock = nullptr;                   // for Wal::stats; null: nothing is measured
  ReadLimit read_limit = {};                      // for Open
};

// A torn write that was cut off when the log was opened.
struct Repair {
  std::string path;         // of the segment
  uint64_t offset = 0;      // where the log ends now
  std::string reason;       // what was damaged there
  std::string broken_copy;  // path of a copy of the damaged segment; empty on a full disk, or with no_fsync
};

// The content of a log.
struct Contents {
  std::string metadata;
  HardState hard_state;
  // The entries after the marker, with consecutive indexes. An entry that was written again replaces the
  // earlier one and all after it, as in the Raft log.
  std::vector<Entry> entries;
  // The last entry that a ReadLimit has left out; the index 0: none. `entries` continues after it.
  SnapshotMarker left_out = {};
  // The valid markers, oldest first. A marker is valid if its index is at most hard_state.commit, and no
  // entry up to that index was written after it.
  std::vector<SnapshotMarker> snapshots;
  std::optional<Repair> repair;
};

class Wal {
 public:
  struct Opened;

  // Creates a log with `metadata`, an empty marker, and optionally its first state and entries, and syncs it. A
  // crash leaves either the whole log or none. Errors: kAlreadyExists if `dir` contains a log.
  static absl::StatusOr<std::unique_ptr<Wal>> Create(base::FileSystem& fs, const std::string& dir,
                                                     std::string_view metadata, const Options& options,
                                                     const HardState& state = {},
                                                     absl::Span<const Entry> entries = {});

  // Reads the log after the marker `from`, cuts off a torn write at the end, and prepares the log for
  // appending. Errors:
  //
  //   kNotFound            there is no log, or it has no such marker
  //   kFailedPrecondition  the marker has another term, or segments are missing
  //   kUnavailable         another process has the log open
  //   kDataLoss            the log is corrupt; the message names the file, the offset and what to do
  static absl::StatusOr<Opened> Open(base::FileSystem& fs, const std::string& dir, const SnapshotMarker& from,
                                     const Options& options);

  // As Open, but takes no locks and changes nothing. A torn write is reported, not cut off.
  static absl::StatusOr<Contents> Read(base::FileSystem& fs, const std::string& dir,
                                       const SnapshotMarker& from, const ReadLimit& limit = {});

  // The markers from which Open can start: see Contents::snapshots.
  static absl::StatusOr<std::vector<SnapshotMarker>> ReadSnapshotMarkers(base::FileSystem& fs,
                                                                         const std::string& dir);

  // Whether the log is a copy of another one, made by a program that copies files one after the other while a member
  // may have written them. False once the copy has been opened.
  static absl::StatusOr<bool> IsCopy(base::FileSystem& fs, const std::string& dir);

  static absl::StatusOr<bool> Exists(base::FileSystem& fs, const std::string& dir);

  // Takes the lock of an open log, to change files of the member before the log is opened. Errors:
  // kUnavailable if another process has the log open.
  static absl::StatusOr<std::unique_ptr<base::FileLock>> Lock(base::FileSystem& fs, const std::string& dir);

  // Does not sync. Records that were appended since the last Sync can be lost.
  ~Wal();

  // Adds the entries, then the hard state if it is not null, to the buffer. If the current segment is full,
  // starts a new one first. After an error that can pass, continues in the current segment and tries
  // again next time. Errors: as Sync.
  absl::Status Append(const HardState* state, absl::Span<const Entry> entries);

  // Writes the buffer and syncs the segment. Everything appended before this call is then on disk.
  //
  // After an error for which base::CanPass is true, the buffer is kept, and the caller may try again. Any other
  // error is final: all later calls return it again, and the caller must acknowledge nothing more. With the cause
  // base::kFailedSync, the kernel may have discarded written data.
  absl::Status Sync();
  // As Sync. With Options::no_fsync it only writes the buffer, unless that has a new term or vote, or the
  // commit index that makes the last marker valid.
  absl::Status Save();

  // Whether Prepare has work, and the log is likely to stay idle for it.
  bool WantsToPrepare() const;
  // Writes zeros to the blocks after the end of the log, so that their syncs change no metadata. Without this call, an
  // occasional Sync writes them along with its records. Errors: only final ones, as of Sync.
  absl::Status Prepare();

  // Appends a marker and syncs. REQUIRES: the state that the marker names is on disk. Errors: as Sync.
  absl::Status SaveSnapshot(const SnapshotMarker& marker);

  // Reports that entries up to `index` are no longer needed. Removes the oldest segments without other
  // entries while there are more than Options::max_segments. If that fails, it is logged and tried again at
  // the next call.
  //
  // Segments with entries from `wanted` on stay while as much disk space is free as they take. True if any does.
  bool ReleaseTo(Index index, Index wanted = Index(UINT64_MAX));
  // Any thread.
  EntryIndex& entries();

  // Reports that the segment with this sequence number is damaged. If it is being written, the next Append starts a
  // new one. ReleaseTo removes it and all before it as soon as they are not needed, whatever Options::max_segments is.
  void Abandon(uint64_t sequence);

  // The index of the last entry or marker; that of `from` if there is none after it.
  Index last_index() const;
  // Bytes that were appended and not synced yet.
  uint64_t buffered_bytes() const;
  // Bytes that this object has written.
  uint64_t written_bytes() const;
  // For the metrics; any thread.
  struct Stats {
    base::Durations writes, syncs;
    base::OwnedCounter bytes;
  };
  const Stats& stats() const;

 private:
  class Impl;
  explicit Wal(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

struct Wal::Opened {
  std::unique_ptr<Wal> wal;
  Contents contents;
};

}  // namespace kvd::wal
