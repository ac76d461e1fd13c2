#include "wal/wal.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "base/bytes.h"
#include "base/cause.h"
#include "base/copy_watch.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/late_remover.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/protobuf_wire.h"
#include "base/sites.h"
#include "base/strings.h"
#include "wal/entry_index.h"
#include "wal/log_barrier.h"
#include "wal/record.h"
#include "wal/scan.h"
#include "wal/segment.h"
#include "wal/segment_source.h"
#include "wal/segment_writer.h"
#include "wal/sync_pattern.h"
#include "wal/synced_mark.h"

namespace kvd::wal {
namespace {

using Mode = base::FileSystem::Mode;

// A short log (Options::max_segments) allocates a segment in so many steps.
constexpr uint64_t kAllocationSteps = 32;
// It keeps this part of a segment in spite of a marker. So a small store can still be built again from its log.
constexpr uint64_t kKeptPart = 8;

bool IsShort(const Options& options) {
  return options.max_segments == 1;
}

// Other members may need the newest entries, before the owner of the log has learned that.
bool NamesSeveralMembers(const SnapshotMarker& marker) {
  constexpr uint32_t kLastListOfMembers = 4;  // the field of raftpb.ConfState
  int members = 0;
  for (base::FieldReader fields(marker.conf_state); fields.Next();)
    members += fields.field() <= kLastListOfMembers ? 1 : 0;
  return members > 1;
}

uint64_t AllocationStep(const Options& options) {
  return IsShort(options) ? options.segment_bytes / kAllocationSteps + 1 : options.segment_bytes;
}

// The size to allocate for a segment whose records end at `end`.
uint64_t AllocationFor(uint64_t end, const Options& options) {
  return std::min(end + AllocationStep(options), options.segment_bytes);
}

std::string LockPath(const std::string& dir) {
  return base::JoinPath(dir, "lock");
}

bool IsNoSpace(const absl::Status& status) {
  return base::FaultOf(status) == base::IoFault::kNoSpace;
}

// Copies a file. Parts that are only zeros are not written.
absl::Status CopyFile(base::FileSystem& fs, const std::string& from, const std::string& to) {
  constexpr size_t kChunk = 1 << 20;
  auto source = fs.Open(from, Mode::kRead);
  if (!source.ok()) return source.status();
  auto target = fs.Open(to, Mode::kCreate);
  if (!target.ok()) return target.status();
  if (absl::Status s = (*target)->Truncate(0); !s.ok()) return s;
  std::string chunk;
  for (uint64_t offset = 0;; offset += chunk.size()) {
    if (absl::Status s = (*source)->ReadAt(offset, kChunk, &chunk); !s.ok()) return s;
    if (chunk.empty()) return (*target)->Sync();
    if (base::AllZeros(chunk)) continue;
    if (absl::Status s = (*target)->WriteAt(offset, chunk); !s.ok()) return s;
  }
}

}  // namespace

class Wal::Impl {
 public:
  Impl(base::FileSystem& fs, std::string dir, const Options& options)
      : fs_(fs),
        dir_(std::move(dir)),
        options_(options),
        source_(fs, dir_, AllocationStep(options), options.background),
        remover_(fs, options.background, options.copies) {}

  absl::Status Create(std::string_view metadata, const HardState& state, absl::Span<const Entry> entries);
  absl::Status Open(const SnapshotMarker& from, Contents* contents);

  absl::Status Append(const HardState* state, absl::Span<const Entry> entries);
  absl::Status Sync();
  absl::Status Save();
  bool WantsToPrepare() const;
  absl::Status Prepare();
  absl::Status SaveSnapshot(const SnapshotMarker& marker);
  bool ReleaseTo(Index index, Index wanted);
  EntryIndex& entries() { return entries_; }
  void Abandon(uint64_t sequence);

  Index last_index() const { return last_index_; }
  uint64_t buffered_bytes() const { return encoder_.buffer().size(); }
  uint64_t written_bytes() const { return written_bytes_; }
  const Stats& stats() const { return stats_; }

 private:
  struct Segment {
    SegmentName name;
    std::unique_ptr<base::FileLock> lock;
  };

  std::string PathOf(const SegmentName& name) const { return base::JoinPath(dir_, name.ToString()); }
  // Records a final error. It loses its number, and kResourceExhausted becomes kDataLoss, because callers would try
  // again.
  absl::Status Fail(const absl::Status& status) {
    return failed_ = {absl::IsResourceExhausted(status) ? absl::StatusCode::kDataLoss : status.code(),
                      status.message()};
  }
  // A sync can fail for lack of space (thin volumes, quotas, NFS), and has then lost data like any other failed sync.
  absl::Status FailSync(const absl::Status& status) { return failed_ = base::kFailedSync.Mark(Fail(status)); }
  // For a call that can be repeated.
  absl::Status FailUnlessItCanPass(const absl::Status& status) {
    return base::CanPass(status) ? status : Fail(status);
  }
  absl::Status LockDirectory();
  absl::Status LockSegments(const std::vector<SegmentName>& names);
  absl::Status RemoveTemporaries();
  // Keeps a copy of the segment with the torn write that the scan found. OpenTail cuts the torn write off.
  absl::Status RepairTornEnd(const Scan& scan, Repair* repair);
  // Writes the part of the log after the synced mark again. If an earlier process ended after a failed sync,
  // Linux still shows its writes but regards them as clean, so a new sync would not write them.
  absl::Status RewriteTail(const Scan& scan);
  absl::Status OpenTail(const Scan& scan);
  absl::Status EnterLastTerm(Contents& contents);
  // A copy that overlaps a direct write can have a gap that begins with a block, and would be taken for damaged.
  bool MayBeCopied(base::Nanos now);
  // Starts a new segment. REQUIRES: the buffer is empty. After an error that can pass, the old one is still in
  // use. `at`: a valid marker of the last entry. The new segment repeats it, and so needs no segment before it.
  absl::Status Cut(const SnapshotMarker* at = nullptr);
  // Writes the first records of a new segment, then gives the file its name.
  absl::Status Install(PreparedSegment& segment, const SegmentName& name, const RecordEncoder& head);
  // Continues in `file`. `second`: from OpenForBarrier.
  void UseSegment(std::unique_ptr<base::File> file, std::unique_ptr<base::File> second);
  // Null without a barrier. Linux reports a failed writeback once to each descriptor, so the barrier needs its own.
  absl::StatusOr<std::unique_ptr<base::File>> OpenForBarrier(const std::string& path);
  // Writes the buffer, and syncs the segment if `syncs`.
  absl::Status Write(bool syncs);
  // Whether a short log has to allocate more before it writes up to `end`.
  bool NeedsAllocation(uint64_t end) const {
    return IsShort(options_) && end + AllocationStep(options_) / 2 > file_->allocated() &&
           file_->allocated() < options_.segment_bytes;
  }
  size_t ZeroBytes() const { return options_.no_fsync ? 0 : pattern_.zero_bytes(); }
  void WriteMark() {
    if (!KVD_BUGGIFY("wal/mark lags")) mark_->Write({segments_.back().name.sequence, offset_});
  }
  // Must be called before the first record is added to an empty buffer. Without fsync, a later write does not
  // prove that earlier ones are on disk, so no start record is written.
  void BeginWrite() {
    if (encoder_.buffer().empty() && !options_.no_fsync) encoder_.AppendWriteStart(offset_);
  }
  base::Nanos Now() const { return options_.clock == nullptr ? base::Nanos(0) : options_.clock->Monotonic(); }
  absl::Status SyncDirectory() {
    const base::CopyWatch::Own own(options_.copies.get(), {});
    return fs_.SyncDir(dir_);
  }

  base::FileSystem& fs_;
  const std::string dir_;
  const Options options_;

  std::unique_ptr<base::FileLock> directory_lock_;
  std::deque<Segment> segments_;  // all in the directory; the last one is being written
  uint64_t first_intact_ = 0;     // segments with a lower sequence number are abandoned
  SegmentSource source_;
  base::LateRemover remover_;
  EntryIndex entries_{fs_, dir_, options_.copies};
  std::unique_ptr<SyncedMarkWriter> mark_;

  std::unique_ptr<SegmentWriter> file_;  // the last segment
  uint64_t offset_ = 0;                  // in file_; everything before it is written
  bool is_synced_ = true;                // up to offset_; false only with Options::no_fsync
  bool must_sync_ = false;               // the next Save, also with Options::no_fsync
  SyncPattern pattern_;
  RecordEncoder encoder_{0};  // with the buffer of records that are not written yet
  std::string metadata_;
  HardState state_;  // the last appended
  Index last_index_ = 0;
  uint64_t written_bytes_ = 0;
  Stats stats_;
  uint64_t foreign_openings_ = 0;
  base::Nanos copied_until_ = base::Nanos::min();
  bool no_room_reported_ = false;
  absl::Status failed_;
};

absl::Status Wal::Impl::LockDirectory() {
  auto lock = fs_.Lock(LockPath(dir_));
  if (!lock.ok()) return lock.status();
  directory_lock_ = *std::move(lock);
  return absl::OkStatus();
}

absl::Status Wal::Impl::LockSegments(const std::vector<SegmentName>& names) {
  for (const SegmentName& name : names) {
    auto lock = fs_.Lock(PathOf(name));
    if (!lock.ok()) return lock.status();
    segments_.push_back({name, *std::move(lock)});
  }
  return absl::OkStatus();
}

absl::Status Wal::Impl::RemoveTemporaries() {
  auto names = fs_.List(dir_);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (!name.ends_with(".tmp")) continue;
    if (absl::Status s = fs_.Remove(base::JoinPath(dir_, name)); !s.ok()) return s;
  }
  return absl::OkStatus();
}

absl::Status Wal::Impl::Install(PreparedSegment& segment, const SegmentName& name,
                                const RecordEncoder& head) {
  if (absl::Status s = segment.file->WriteAt(0, head.buffer()); !s.ok()) return s;
  if (absl::Status s = segment.file->Sync(); !s.ok()) return s;
  absl::Status named = fs_.Rename(segment.path, PathOf(name));
  if (named.ok()) source_.Replace(segment);
  // The rename may have taken effect all the same, and then nothing may be added to the old segment.
  return base::FaultOf(named) == base::IoFault::kDevice ? Fail(named) : named;
}

absl::StatusOr<std::unique_ptr<base::File>> Wal::Impl::OpenForBarrier(const std::string& path) {
  if (options_.barrier == nullptr) return nullptr;
  return fs_.Open(path, Mode::kReadWrite);
}

void Wal::Impl::UseSegment(std::unique_ptr<base::File> file, std::unique_ptr<base::File> second) {
  file_ = std::make_unique<SegmentWriter>(std::move(file));
  if (second != nullptr) options_.barrier->SetLastSegment(std::move(second));
}

absl::Status Wal::Impl::Create(std::string_view metadata, const HardState& state,
                               absl::Span<const Entry> entries) {
  if (absl::Status s = LockDirectory(); !s.ok()) return s;
  auto exists = Exists(fs_, dir_);
  if (!exists.ok()) return exists.status();
  if (*exists) return absl::AlreadyExistsError(base::StrCat("wal: ", dir_, " already holds a log"));
  if (absl::Status s = RemoveTemporaries(); !s.ok()) return s;

  metadata_ = std::string(metadata);
  RecordEncoder head(0);
  head.AppendCrc();
  head.AppendMetadata(metadata_);
  head.AppendSnapshotMarker(SnapshotMarker());
  for (const Entry& entry : entries) {
    entries_.AddEntry(entry.index, entry.term, {{}, head.buffer().size(), head.crc()});
    head.AppendEntry(entry);
    last_index_ = entry.index;
  }
  state_ = state;
  if (!(state_ == HardState())) head.AppendHardState(state_);
  const SegmentName name;
  auto mark = SyncedMarkWriter::Open(fs_, dir_);
  if (!mark.ok()) return mark.status();
  mark_ = *std::move(mark);
  auto segment = source_.Take();
  if (!segment.ok()) return segment.status();
  auto second = OpenForBarrier(segment->path);
  if (!second.ok()) return second.status();
  // Write the mark first. A log without one would be taken for a log that another program wrote.
  mark_->Write({0, 0});
  if (absl::Status s = mark_->Sync(); !s.ok()) return s;
  if (absl::Status s = fs_.SyncDir(dir_); !s.ok()) return s;
  if (absl::Status s = Install(*segment, name, head); !s.ok()) return s;
  if (absl::Status s = fs_.SyncDir(dir_); !s.ok()) return s;
  segments_.push_back({name, std::move(segment->lock)});
  UseSegment(std::move(segment->file), *std::move(second));
  offset_ = written_bytes_ = head.buffer().size();
  encoder_ = RecordEncoder(head.crc());
  WriteMark();
  remover_.Watch(dir_);
  return absl::OkStatus();
}

absl::Status Wal::Impl::RepairTornEnd(const Scan& scan, Repair* repair) {
  KVD_PROBE("wal/torn end repaired");
  // Without syncs, most power failures tear the end, and the copies would pile up.
  if (!options_.no_fsync) repair->broken_copy = repair->path + ".broken";
  if (absl::Status s =
          options_.no_fsync ? absl::OkStatus() : CopyFile(fs_, repair->path, repair->broken_copy);
      !s.ok()) {
    // A member must be able to start with a full disk. The copy is not essential: the write was never
    // acknowledged, or this log is itself a copy and the original has the write.
    if (!IsNoSpace(s)) return s;
    fs_.Remove(repair->broken_copy).IgnoreError();
    repair->broken_copy.clear();
  }
  KVD_LOG(kWarn, "repaired the torn end of the WAL", {"path", repair->path}, {"offset", repair->offset},
          {"reason", repair->reason}, {"copy", repair->broken_copy});
  return scan.empty_segment ? fs_.Remove(repair->path) : absl::OkStatus();
}

absl::Status Wal::Impl::RewriteTail(const Scan& scan) {
  if (scan.end_offset <= scan.synced_offset) return absl::OkStatus();
  if (KVD_MUTANT("believes_unsynced_pages")) return absl::OkStatus();
  KVD_PROBE("wal/unsynced end rewritten");
  const std::string path = PathOf(scan.segments.back());
  const std::string copy = path + ".tmp";
  // Write a copy of the file and rename it, so that a power loss in between cannot damage the original.
  absl::Status s = CopyFile(fs_, path, copy);
  if (s.ok()) {
    auto lock = fs_.Lock(copy);
    if (!lock.ok()) return lock.status();
    if (s = fs_.Rename(copy, path); s.ok()) {
      segments_.back().lock = *std::move(lock);
      return fs_.SyncDir(dir_);
    }
  }
  if (!IsNoSpace(s)) return s;
  KVD_PROBE("wal/unsynced end rewritten on a full disk");
  fs_.Remove(copy).IgnoreError();
  auto file = fs_.Open(path, Mode::kReadWrite);
  if (!file.ok()) return file.status();
  std::string bytes;
  s = (*file)->ReadAt(scan.synced_offset, scan.end_offset - scan.synced_offset, &bytes);
  if (s.ok()) s = (*file)->WriteAt(scan.synced_offset, bytes);
  return s.ok() ? (*file)->Sync() : s;
}

absl::Status Wal::Impl::OpenTail(const Scan& scan) {
  auto file = fs_.Open(PathOf(segments_.back().name), Mode::kReadWrite);
  if (!file.ok()) return file.status();
  auto second = OpenForBarrier((*file)->path());
  if (!second.ok()) return second.status();
  offset_ = scan.end_offset;
  // Truncating and allocating again fills the space after the last record with zeros.
  if (absl::Status s = (*file)->Truncate(offset_); !s.ok()) return s;
  if (absl::Status s = (*file)->Preallocate(AllocationFor(offset_, options_)); !s.ok()) {
    if (!IsNoSpace(s)) return s;
    KVD_LOG(kWarn, "no disk space to preallocate the WAL segment", {"path", PathOf(segments_.back().name)},
            {"error", s});
  }
  UseSegment(*std::move(file), *std::move(second));
  // The process before may have written records without syncing them.
  return file_->Sync();
}

// Append writes the entries of a new term before the hard state with that term. If a crash came in between,
// this writes the hard state now. It has no vote, because a vote is only given once its term is on disk. The
// synced mark at the end of the log shows that the hard state is complete.
absl::Status Wal::Impl::EnterLastTerm(Contents& contents) {
  const Term last = contents.entries.empty() ? Term() : contents.entries.back().term;
  HardState& state = contents.hard_state;
  if (state.term == 0 || last <= state.term) {
    WriteMark();
    return absl::OkStatus();
  }
  state.term = last;
  state.vote = 0;
  if (absl::Status s = Append(&state, {}); !s.ok()) return s;
  const absl::Status synced = Sync();
  // On a full disk the next successful Sync writes it, and until then the mark stays where it was.
  return IsNoSpace(synced) ? absl::OkStatus() : synced;
}

absl::Status Wal::Impl::Open(const SnapshotMarker& from, Contents* contents) {
  auto exists = Exists(fs_, dir_);
  if (!exists.ok()) return exists.status();
  if (!*exists) return absl::NotFoundError(base::StrCat("wal: ", dir_, " holds no log"));
  if (absl::Status s = LockDirectory(); !s.ok()) return s;
  auto scan = ScanLog(fs_, dir_, &from, options_.read_limit);
  if (!scan.ok()) return scan.status();
  if (absl::Status s = LockSegments(scan->segments); !s.ok()) return s;
  if (absl::Status s = RemoveTemporaries(); !s.ok()) return s;
  *contents = std::move(scan->contents);
  if (contents->repair) {
    if (absl::Status s = RepairTornEnd(*scan, &*contents->repair); !s.ok()) return s;
  }
  if (absl::Status s = RewriteTail(*scan); !s.ok()) return s;
  if (absl::Status s = OpenTail(*scan); !s.ok()) return s;
  Index last_marker = from.index;
  for (const SnapshotMarker& marker : contents->snapshots) last_marker = std::max(last_marker, marker.index);
  // The scan has verified the segments from the marker on. The state machine may need them.
  for (const Index first : {Index(), from.index}) {
    if (entries_.Load(first, last_marker).ok()) break;
    entries_.Clear();
  }
  encoder_ = RecordEncoder(scan->crc);
  metadata_ = contents->metadata;
  state_ = contents->hard_state;
  last_index_ = scan->last_index;
  auto mark = SyncedMarkWriter::Open(fs_, dir_);
  if (!mark.ok()) return mark.status();
  mark_ = *std::move(mark);
  if (absl::Status s = EnterLastTerm(*contents); !s.ok()) return s;
  if (absl::Status s = mark_->Sync(); !s.ok()) return s;
  remover_.Watch(dir_);
  return SyncDirectory();
}

absl::Status Wal::Impl::Cut(const SnapshotMarker* at) {
  auto segment = source_.Take();
  if (!segment.ok()) return FailUnlessItCanPass(segment.status());
  // Cut the unused space off the old segment, so that a reader goes on with the new one.
  absl::Status status = file_->Truncate(offset_);
  if (!status.ok()) return FailUnlessItCanPass(status);
  if (status = file_->Sync(); !status.ok()) return FailSync(status);
  is_synced_ = true;

  // A reader begins with the last segment whose name has at most the index of its marker.
  const SegmentName name{segments_.back().name.sequence + 1, at != nullptr ? at->index : last_index_ + 1};
  RecordEncoder head(encoder_.crc());
  head.AppendCrc();
  head.AppendMetadata(metadata_);
  if (!(state_ == HardState())) head.AppendHardState(state_);
  if (at != nullptr) head.AppendSnapshotMarker(*at);
  auto second = OpenForBarrier(segment->path);
  status = second.ok() ? Install(*segment, name, head) : second.status();
  if (!status.ok()) {
    source_.Discard(*std::move(segment));
    return FailUnlessItCanPass(status);
  }
  if (status = SyncDirectory(); !status.ok()) return FailSync(status);
  segments_.push_back({name, std::move(segment->lock)});
  UseSegment(std::move(segment->file), *std::move(second));
  offset_ = head.buffer().size();
  written_bytes_ += offset_;
  encoder_ = RecordEncoder(head.crc());
  WriteMark();
  // Sync the mark once per segment, so that after a power loss it is at most one segment old.
  if (status = mark_->Sync(); !status.ok()) return FailSync(status);
  KVD_LOG(kInfo, "created a new WAL segment", {"path", PathOf(name)});
  return absl::OkStatus();
}

absl::Status Wal::Impl::Append(const HardState* state, absl::Span<const Entry> entries) {
  if (!failed_.ok()) return failed_;
  const bool abandoned = segments_.back().name.sequence < first_intact_;
  if (encoder_.buffer().empty() &&
      (offset_ >= options_.segment_bytes || abandoned || KVD_BUGGIFY("wal/cut early"))) {
    absl::Status status = Cut();
    if (base::CanPass(status)) {
      KVD_PROBE("wal/no room for a segment");
      if (IsNoSpace(status)) remover_.RemoveSoon();
      if (!no_room_reported_) {
        KVD_LOG(kWarn, "cannot create a new WAL segment; going on in the old one", {"error", status});
      }
      no_room_reported_ = true;
    } else if (!status.ok()) {
      return status;
    } else {
      no_room_reported_ = false;
    }
  } else if (offset_ >= options_.segment_bytes / 2) {
    source_.Prepare();
  }
  if (state != nullptr || !entries.empty()) BeginWrite();
  for (const Entry& entry : entries) {
    entries_.AddEntry(entry.index, entry.term,
                      {segments_.back().name, offset_ + buffered_bytes(), encoder_.crc()});
    encoder_.AppendEntry(entry);
    last_index_ = entry.index;
  }
  if (state != nullptr) {
    encoder_.AppendHardState(*state);
    must_sync_ = must_sync_ || state->term != state_.term || state->vote != state_.vote;
    state_ = *state;
  }
  return absl::OkStatus();
}

bool Wal::Impl::MayBeCopied(base::Nanos now) {
  if (options_.copies == nullptr) return KVD_BUGGIFY("wal/cached write");
  if (!remover_.is_watching()) return true;
  const uint64_t openings = options_.copies->openings().files;
  if (std::exchange(foreign_openings_, openings) != openings)
    copied_until_ = now + options_.copies->copy_time();
  return now < copied_until_;
}

absl::Status Wal::Impl::Sync() {
  return Write(/*syncs=*/true);
}

absl::Status Wal::Impl::Save() {
  return Write(!options_.no_fsync || must_sync_);
}

absl::Status Wal::Impl::Write(bool syncs) {
  if (!failed_.ok()) return failed_;
  const std::string& buffer = encoder_.buffer();
  if (buffer.empty() && (is_synced_ || !syncs)) return absl::OkStatus();
  const uint64_t end = offset_ + buffer.size();
  if (NeedsAllocation(end)) file_->TryAllocate(AllocationFor(end, options_));
  // After an error a part may be written. The next attempt writes the same bytes to the same place.
  const base::Nanos begun = Now();
  const bool may_be_direct = !options_.no_fsync && !MayBeCopied(begun);
  const size_t zero_bytes = buffer.size() <= 2 * SyncPattern::kSmallBytes ? ZeroBytes() : 0;
  if (absl::Status s = file_->Write(offset_, buffer, may_be_direct, zero_bytes); !s.ok()) {
    if (IsNoSpace(s)) KVD_PROBE("wal/disk full in the middle of a write");
    return FailUnlessItCanPass(s);
  }
  const base::Nanos written = Now();
  is_synced_ = syncs && !KVD_MUTANT("ack_before_sync");
  if (!is_synced_) {
    file_->WriteBack(end);
  } else if (absl::Status s = file_->Sync(); !s.ok()) {
    return FailSync(s);
  }
  const base::Nanos ended = syncs ? Now() : written;
  stats_.writes.Observe(written - begun);
  // Alerts for a slow disk use the duration of syncs, so it includes every wait for the disk.
  stats_.syncs.Observe(ended - (file_->was_direct() ? begun : written));
  stats_.bytes.Add(buffer.size());
  pattern_.Note(buffer.size(), begun, ended);
  offset_ += buffer.size();
  written_bytes_ += buffer.size();
  encoder_.ClearBuffer();
  must_sync_ = false;
  if (is_synced_) WriteMark();
  return absl::OkStatus();
}

bool Wal::Impl::WantsToPrepare() const {
  constexpr size_t kAheadBytes = 2 * SyncPattern::kSmallBytes;
  if (!failed_.ok() || !pattern_.has_pauses() || ZeroBytes() == 0) return false;
  return file_->CanPrepare(offset_, kAheadBytes);
}

absl::Status Wal::Impl::Prepare() {
  if (!WantsToPrepare()) return failed_;
  // A short log would otherwise allocate during a later write, which changes metadata too.
  const size_t zero_bytes = std::min(ZeroBytes(), SegmentWriter::kMostZeroBytes);
  if (NeedsAllocation(offset_ + zero_bytes)) file_->TryAllocate(AllocationFor(offset_, options_));
  if (!file_->Prepare(offset_, zero_bytes)) return absl::OkStatus();
  const absl::Status synced = file_->Sync();
  return synced.ok() ? synced : FailSync(synced);
}

absl::Status Wal::Impl::SaveSnapshot(const SnapshotMarker& marker) {
  if (!failed_.ok()) return failed_;
  const bool covers_all = marker.index == last_index_ && marker.index <= state_.commit &&
                          marker.index >= segments_.back().name.first_index &&
                          entries_.TermAt(marker.index) == marker.term;
  BeginWrite();
  encoder_.AppendSnapshotMarker(marker);
  entries_.AddMarker(marker);
  if (last_index_ < marker.index) last_index_ = marker.index;
  if (absl::Status s = Sync(); !s.ok()) return s;
  must_sync_ = marker.index > state_.commit;  // the marker counts only with the hard state that follows
  if (!IsShort(options_) || !covers_all || NamesSeveralMembers(marker) ||
      offset_ < options_.segment_bytes / kKeptPart)
    return absl::OkStatus();
  Cut(&marker).IgnoreError();  // after an error that can pass, the log only stays longer
  return failed_;
}

bool Wal::Impl::ReleaseTo(Index index, Index wanted) {
  if (segments_.size() > 1 && segments_[1].name.first_index <= index)
    KVD_PROBE("wal/segment no longer needed");
  // Segment i holds nothing that is needed if segment i+1 starts at or before `index`.
  std::vector<std::string> released;
  bool keeps_wanted = false;
  const auto has_space = [&] {
    return fs_.FreeBytes(dir_).value_or(0) + released.size() * options_.segment_bytes >=
           options_.spare_bytes + (segments_.size() - options_.max_segments) * options_.segment_bytes;
  };
  const bool has_abandoned = segments_.front().name.sequence < first_intact_;
  while (segments_.size() > 1 && segments_[1].name.first_index <= index) {
    const bool too_many = options_.max_segments > 0 && segments_.size() > options_.max_segments;
    if (segments_.front().name.sequence >= first_intact_) {
      keeps_wanted = too_many && segments_[1].name.first_index > wanted && has_space();
      if (!too_many || keeps_wanted) break;
    }
    released.push_back(PathOf(segments_.front().name));
    segments_.pop_front();
  }
  entries_.ForgetBefore(segments_.front().name.sequence);
  remover_.Remove(std::move(released));
  // A copy of the log with a damaged segment would not open, so the segment does not stay for one.
  if (has_abandoned && segments_.front().name.sequence >= first_intact_) remover_.RemoveSoon();
  return keeps_wanted;
}

void Wal::Impl::Abandon(uint64_t sequence) {
  first_intact_ = std::max(first_intact_, sequence + 1);
  if (sequence < segments_.front().name.sequence) remover_.RemoveSoon();  // it has been released before
}

Wal::Wal(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Wal::~Wal() = default;

absl::StatusOr<std::unique_ptr<Wal>> Wal::Create(base::FileSystem& fs, const std::string& dir,
                                                 std::string_view metadata, const Options& options,
                                                 const HardState& state, absl::Span<const Entry> entries) {
  if (absl::Status s = fs.CreateDirs(dir); !s.ok()) return s;
  auto impl = std::make_unique<Impl>(fs, dir, options);
  if (absl::Status s = impl->Create(metadata, state, entries); !s.ok()) return s;
  return std::unique_ptr<Wal>(new Wal(std::move(impl)));
}

absl::StatusOr<Wal::Opened> Wal::Open(base::FileSystem& fs, const std::string& dir,
                                      const SnapshotMarker& from, const Options& options) {
  auto impl = std::make_unique<Impl>(fs, dir, options);
  Opened opened;
  if (absl::Status s = impl->Open(from, &opened.contents); !s.ok()) return s;
  opened.wal = std::unique_ptr<Wal>(new Wal(std::move(impl)));
  return opened;
}

absl::StatusOr<Contents> Wal::Read(base::FileSystem& fs, const std::string& dir, const SnapshotMarker& from,
                                   const ReadLimit& limit) {
  auto scan = ScanLog(fs, dir, &from, limit);
  if (!scan.ok()) return scan.status();
  return std::move(scan->contents);
}

absl::StatusOr<std::vector<SnapshotMarker>> Wal::ReadSnapshotMarkers(base::FileSystem& fs,
                                                                     const std::string& dir) {
  auto scan = ScanLog(fs, dir, nullptr);
  if (!scan.ok()) return scan.status();
  return std::move(scan->contents.snapshots);
}

absl::StatusOr<bool> Wal::IsCopy(base::FileSystem& fs, const std::string& dir) {
  auto mark = ReadCopiedMark(fs, dir);
  if (!mark.ok()) return mark.status();
  return mark->has_value();
}

absl::StatusOr<bool> Wal::Exists(base::FileSystem& fs, const std::string& dir) {
  auto segments = ListSegments(fs, dir);
  if (absl::IsNotFound(segments.status())) return false;
  if (!segments.ok()) return segments.status();
  return !segments->empty();
}

absl::StatusOr<std::unique_ptr<base::FileLock>> Wal::Lock(base::FileSystem& fs, const std::string& dir) {
  return fs.Lock(LockPath(dir));
}

absl::Status Wal::Append(const HardState* state, absl::Span<const Entry> entries) {
  return impl_->Append(state, entries);
}
absl::Status Wal::Sync() {
  return impl_->Sync();
}
absl::Status Wal::Save() {
  return impl_->Save();
}
bool Wal::WantsToPrepare() const {
  return impl_->WantsToPrepare();
}
absl::Status Wal::Prepare() {
  return impl_->Prepare();
}
absl::Status Wal::SaveSnapshot(const SnapshotMarker& marker) {
  return impl_->SaveSnapshot(marker);
}
bool Wal::ReleaseTo(Index index, Index wanted) {
  return impl_->ReleaseTo(index, wanted);
}
EntryIndex& Wal::entries() {
  return impl_->entries();
}

void Wal::Abandon(uint64_t sequence) {
  impl_->Abandon(sequence);
}
Index Wal::last_index() const {
  return impl_->last_index();
}
uint64_t Wal::buffered_bytes() const {
  return impl_->buffered_bytes();
}
uint64_t Wal::written_bytes() const {
  return impl_->written_bytes();
}
const Wal::Stats& Wal::stats() const {
  return impl_->stats();
}

}  // namespace kvd::wal
