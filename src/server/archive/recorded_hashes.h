// The hashes that a cluster records in its archive (archive::RecordedHash): how a member computes them, and
// how a replay is compared with them. They cover the keys and their history, not users, roles and leases.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "absl/status/status.h"
#include "raft/types.h"
#include "server/archive/format.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

// The CRC-32C of the puts and deletions with a revision above `after`, up to `revision`: of each one's type
// as a byte (0: put, 1: deletion) and its mvccpb.KeyValue. Reads only these records. Nothing if some of them
// are compacted or cannot be read. Thread-safe.
std::optional<uint32_t> HashOfChanges(const storage::Store& store, int64_t after, int64_t revision);

// What a replay has been compared with.
struct Compared {
  uint64_t hashes = 0;
  int64_t revisions = 0;  // after the base, whose changes were compared
  // The last hash of the whole store. It also covers the base.
  std::optional<archive::RecordedHash> store;
};

// Compares a replay with the archive's marks and hashes, in the order of the log. Thread-compatible.
class ReplayCheck {
 public:
  explicit ReplayCheck(const archive::Mark& base) : base_(base), reached_(base.index) {}

  // What the archive records about states that the replay has passed is ignored.
  void Expect(const archive::RecordedHash& hash);
  void Expect(const archive::Mark& mark);
  // The next entry after which Compare must be called.
  std::optional<raft::Index> next() const;
  // REQUIRES: the store has applied the entries up to next(), and no more. Errors: kDataLoss for a
  // difference.
  absl::Status Compare(const storage::Store& store);

  const Compared& compared() const { return compared_; }

 private:
  struct Expected {
    int64_t revision = 0;
    std::optional<archive::RecordedHash> hash;
  };

  const archive::Mark base_;
  raft::Index reached_;
  std::multimap<raft::Index, Expected> expected_;
  Compared compared_;
  int64_t confirmed_ = 0;  // the revision of the last hash that was equal
};

}  // namespace kvd::server
