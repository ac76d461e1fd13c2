// How many voters the cluster should get back after a recovery. A cluster that has had all of them has fewer
// only on purpose.
//
// A member that joins by itself takes the number from its settings. Any other member has no such list. If it
// has begun the epoch as the only voter, it takes the number from before the recovery. The file
// `awaited-voters` then keeps across restarts what it still waits for. The file has the epoch ID in
// hexadecimal, a blank, and the number in decimal.
//
// Thread-safety: count on any thread. Update may write the file, and its calls must not overlap. Ownership:
// borrows the settings and the file system.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/file_system.h"
#include "server/config/config.h"
#include "server/membership/member_entry.h"

namespace kvd::server {

class AwaitedVoters {
 public:
  AwaitedVoters(const Config& config, base::FileSystem& fs);

  // Counts the voters among `members`, and returns whether all are back. `had` is their number before the
  // last recovery, or 0 if that is unknown.
  bool Update(const std::vector<Member>& members, uint64_t epoch, size_t had);
  // 0 once it has seen that many. Nothing if the member does not know how many there should be.
  std::optional<size_t> count() const;
  bool JoinsByItself() const;

 private:
  size_t InSettings(const std::vector<Member>& members, size_t had) const;
  std::optional<size_t> ReadRecord(uint64_t epoch) const;
  void WriteRecord(uint64_t epoch, size_t awaited);

  const Config& config_;
  base::FileSystem& fs_;
  std::atomic<bool> is_known_;
  std::atomic<size_t> count_;
};

// The members in the cluster file, or the initial members if they are more. 0 without a cluster file.
size_t MembersInFile(const Config& config);

}  // namespace kvd::server
