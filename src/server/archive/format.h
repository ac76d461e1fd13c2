// The format of an archive: base images of a cluster's state, and the committed log entries behind them. The
// leader writes it (archiver.h); a restore goes from a base to any moment behind it (server/recovery).
//
//   <target>/<timeline>/base-<index>-<revision>-<time>
//   <target>/<timeline>/log-<first>-<last>-<revision>-<earliest>-<latest>
//   <target>/<timeline>/newest
//   <target>/<timeline>/hash-<index>-<revision>-<time>
//   <target>/<timeline>/unreadable-<name of another file>
//   <target>/<timeline>/next-<name of another timeline>
//   <target>/<timeline>/of-history-<epoch ID>
//   <target>/<timeline>/rival-<name of another timeline>
//   <target>/<timeline>/revision-<revision>
//   <target>/<timeline>/probe-<member ID>
//
// A timeline is an unbroken part of the log of one cluster. Its name is <time>-<cluster ID>-<random>, with the
// time at which it was begun. The next one begins where the log cannot be continued: after a gap, and after a
// restore, since a restored cluster numbers its entries anew. Several clusters may share a target. So may
// several epochs of one cluster ID (epochs.h).
//
// base-…  is the state after the entry `index`, in the format of a backup (`kvctl snapshot save`).
// log-…   is a segment: the entries from `first` to `last`. Segments of different writers may overlap. Entries
//         with the same index are equal, because only committed ones are archived.
// newest  has one mark. It is replaced after each segment, and while nothing is written to the cluster. So it
//         shows that the last segments are missing.
// hash-…  has one hash: the cluster's HashKV after the entry `index`.
// unreadable-…  says that a writer found the named file damaged. Its content is the error text.
// next-…  says that the named timeline was begun after this one. So it shows that a whole timeline is missing.
// of-history-…  names the epoch that writes the timeline. It appears once the writer knows the ID.
// rival-…  says that the named timeline is of another epoch, and that both were written at the same time.
// revision-…  says that another timeline has reached this revision. It outlasts that timeline.
// probe-…  is written and at once removed by a follower, to find out whether it can write. Without a timeline, it is in a
//         directory .probe-<member ID>.
//
// Indexes and revisions are hexadecimal with 16 digits. Times are UTC with milliseconds:
// 20261223T040000.123Z. So names sort. `revision`, `earliest` and `latest` of a segment come from its marks, or
// from the last mark before it.
//
// A mark says: when the writer's clock showed this time, the entries up to `index` had taken effect, and the
// revision was this. The state at a time T is therefore that of the last mark, in the order of the log, with a
// time of at most T. If a clock goes back, the same time comes twice, and the later state is the one that
// counts.
//
// Segments, hashes and `newest` are sequences of frames: length (4 bytes, little-endian), checksum (4 bytes),
// and a protobuf message with one of these fields. The checksum is the CRC-32C of all messages up to here.
//
//   1 header  {1 version, 2 cluster ID}; the first frame. In `newest` also the fields of WriterState:
//             {3 epoch, 4 restored_to, 5 absent (repeated), 6 sync_interval, 7 superseded (repeated),
//              8 recovered_at, 9 max_learners + 1, 10 restored_from}
//   2 entry   raftpb.Entry
//   3 mark    {1 index, 2 revision, 3 milliseconds since 1970, 4 since}
//   4 end     {1 hash, repeated: {1 index, 2 kind, 3 revision, 4 after, 5 value}}; the last frame
//
// Readers skip unknown files, and unknown fields within a frame. kvd 0.2.0 neither writes nor reads `hash-…`,
// `unreadable-…`, `next-…`, `since` and the hashes of a segment, so each of them may be absent. The same holds
// for `of-history-…`, `rival-…`, `revision-…` and WriterState, which came later still.
//
// Every file appears as a whole or not at all, and is never changed, except for `newest`.
//
// Thread-safety: values and pure functions. Errors: kDataLoss for bytes that are not intact, with the reason.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "raft/types.h"

namespace kvd::server::archive {

inline constexpr uint64_t kFormatVersion = 1;
inline constexpr std::string_view kNewestName = "newest";
inline constexpr std::string_view kUnreadablePrefix = "unreadable-";
inline constexpr std::string_view kNextPrefix = "next-";
// These sort after the segments, so that a list of the last names has them.
inline constexpr std::string_view kEpochPrefix = "of-history-";
inline constexpr std::string_view kRivalPrefix = "rival-";
inline constexpr std::string_view kRevisionPrefix = "revision-";
// For reading. Writers begin a new segment much earlier, but a single entry may be large.
inline constexpr size_t kMaxSegmentBytes = size_t{1} << 31;

// A restore raises the revision by a multiple of this step, which covers 10,000 writes a second for more than a day.
// A restore from a file raises it by one step.
inline constexpr int64_t kRaiseStep = 1'000'000'000;

// Milliseconds since 1970 UTC.
using WallTime = int64_t;
WallTime ToWallTime(base::Nanos wall);
std::string FormatWallTime(WallTime time);  // as in names
std::string ShownTime(WallTime time);       // for people: 2026-12-23T04:00:00.123Z

struct Mark {
  raft::Index index = 0;
  int64_t revision = 0;
  WallTime time = 0;
  // The entries since the mark before took effect between this time and `time`. 0: not recorded.
  WallTime since = 0;
  friend bool operator==(const Mark&, const Mark&) = default;
};

// A hash that a member has computed from its store. A replay must have the same one after the entry `index`.
struct RecordedHash {
  enum class Kind : uint8_t {
    kChanges = 1,  // of the puts and deletions with a revision above `after`, up to `revision`
    kStore = 2,    // HashKV at `revision`; `after` is the compact revision
  };

  raft::Index index = 0;
  Kind kind = Kind::kChanges;
  int64_t revision = 0;
  int64_t after = 0;
  uint32_t value = 0;
  friend bool operator==(const RecordedHash&, const RecordedHash&) = default;
};

// What the writer of `newest` records about its cluster. 0 or empty: not known.
struct WriterState {
  uint64_t epoch = 0;
  // The compact revision with which the epoch began to archive. A restore sets it to the first revision.
  int64_t restored_to = 0;
  std::vector<uint64_t> absent{};         // the IDs of the members that have never started
  WallTime sync_interval = 0;             // `newest` is replaced so often
  std::vector<uint64_t> superseded{};     // the epochs that recoveries of this cluster have ended
  int64_t recovered_at = 0;               // the first revision, if a recovery has begun the epoch
  std::optional<int64_t> max_learners{};  // it decides which additions in the log took effect
  int64_t restored_from = 0;              // the revision of the backup of the last recovery that had one
  friend bool operator==(const WriterState&, const WriterState&) = default;
};

// For kEpochPrefix and kRevisionPrefix.
std::string NameWithNumber(std::string_view prefix, uint64_t number);
std::optional<uint64_t> NumberInName(std::string_view prefix, std::string_view name);

struct TimelineName {
  WallTime begun = 0;
  uint64_t cluster_id = 0;
  uint64_t random = 0;

  std::string ToString() const;
  static std::optional<TimelineName> Parse(std::string_view name);
  friend bool operator==(const TimelineName&, const TimelineName&) = default;
};

struct BaseName {
  Mark mark;  // the state that the base has

  std::string ToString() const;
  static std::optional<BaseName> Parse(std::string_view name);
  friend bool operator==(const BaseName&, const BaseName&) = default;
};

struct HashName {
  Mark mark;  // the state that was hashed

  std::string ToString() const;
  static std::optional<HashName> Parse(std::string_view name);
  friend bool operator==(const HashName&, const HashName&) = default;
};

struct SegmentName {
  raft::Index first = 0;
  raft::Index last = 0;
  int64_t revision = 0;  // at least this much after `last`
  WallTime earliest = 0;
  WallTime latest = 0;

  std::string ToString() const;
  static std::optional<SegmentName> Parse(std::string_view name);
  friend bool operator==(const SegmentName&, const SegmentName&) = default;
};

// Collects entries and marks in memory until they are written as a segment.
class SegmentBuilder {
 public:
  // `before`: the last mark before the segment.
  SegmentBuilder(uint64_t cluster_id, const Mark& before, const WriterState& writer = {});

  // REQUIRES: the entries are consecutive.
  void Add(const raft::Entry& entry);
  void Add(const Mark& mark);
  void Add(const RecordedHash& hash);

  bool empty() const { return name_.last == 0; }
  size_t bytes() const { return bytes_.size(); }
  const Mark& last_mark() const { return last_mark_; }
  const SegmentName& name() const { return name_; }
  // The content of the file. Nothing can be added afterwards.
  std::string Finish() &&;

 private:
  void AddFrame(std::string_view message);

  SegmentName name_;
  Mark last_mark_;
  bool has_mark_ = false;
  uint32_t checksum_ = 0;
  std::string bytes_;
  std::string hashes_;  // the content of the last frame
};

struct Segment {
  uint64_t cluster_id = 0;
  WriterState writer;
  std::vector<raft::Entry> entries;  // consecutive
  std::vector<Mark> marks;
  std::vector<RecordedHash> hashes;  // ascending; without those of unknown kinds
};
absl::StatusOr<Segment> ParseSegment(std::string_view bytes);

}  // namespace kvd::server::archive
