// What the archiver needs from its member.
//
// Called on the archiver's executor. The functions may block for a short time, MakeImage for a long one.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/archive/format.h"

namespace kvd::server::archive {

class LogSource {
 public:
  struct Position {
    raft::Index index = 0;
    int64_t revision = 0;
  };
  // The state of the store, as a backup.
  struct Image {
    // The next piece, of about `max_bytes`; an empty one at the end.
    absl::AnyInvocable<absl::StatusOr<std::string>(size_t max_bytes)> read;
    uint64_t bytes = 0;
    Position position;
  };

  // What the other voters with an archive have said of their settings.
  struct OtherWriters {
    bool incomplete = false;  // one is about to tell
    bool some_with_key = false;
    bool some_without_key = false;
    std::vector<base::Nanos> retentions = {};
    uint64_t refused_bytes = 0;  // the highest Archiver::refused_bytes
  };

  virtual ~LogSource() = default;
  virtual OtherWriters other_writers() const { return {}; }
  // The term in which this member leads; nothing if it does not.
  virtual std::optional<raft::Term> leads_in() const = 0;
  // Whether this member leads or knows a leader, and so learns what is committed. Any thread.
  virtual bool has_leader() const = 0;
  // False for a learner or a read replica, which cannot lead.
  virtual bool votes() const { return true; }
  // Grows when members begin or cease to have different data. An earlier base may have the wrong ones.
  virtual uint64_t differences() const { return 0; }
  // The epoch, this member's compact revision at its start, and the absent members.
  virtual WriterState State() const = 0;
  // What this member has applied.
  virtual absl::StatusOr<Position> Applied() = 0;
  // The same after a linearizable read, without waiting. `done` runs perhaps on another executor, and not at all if
  // the read fails. Any thread.
  virtual void AskCurrent(std::function<void(Position)> done) = 0;
  // What the store had applied when the member started.
  virtual Position AtStart() const = 0;
  // The term of an entry that is in the log, or just before its beginning.
  virtual absl::StatusOr<std::optional<raft::Term>> TermAt(raft::Index index) = 0;
  // Entries from `first` to at most `last`, which is applied: at least one, and not many megabytes. Errors:
  // kOutOfRange if the log no longer has the first one.
  virtual absl::StatusOr<std::vector<raft::Entry>> Read(raft::Index first, raft::Index last) = 0;
  // The log shall keep the entries behind `index`, as far as there is disk space. Nothing: none of them.
  virtual void KeepAfter(std::optional<raft::Index> index) = 0;
  // The hash of the changes above the revision `after`, up to `at`, which is applied. It begins later if a
  // compaction has removed some of them; nothing if none is left.
  virtual std::optional<RecordedHash> HashChanges(int64_t after, Position at) = 0;
  // Computes the hash of the whole store without blocking the caller. `done` gets it, perhaps on another
  // executor, or nothing if a compaction has interfered.
  virtual void AskStoreHash(std::function<void(std::optional<RecordedHash>)> done) = 0;
  // `go_on` is called from time to time, and its error ends the call.
  virtual absl::StatusOr<Image> MakeImage(absl::FunctionRef<absl::Status()> go_on) = 0;
};

}  // namespace kvd::server::archive
