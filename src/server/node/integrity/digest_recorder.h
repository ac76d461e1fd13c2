// Takes digests of this member's applied state (state_digest.h), and serves them to the other members.
//
// Members apply entries in different batches, and some lag. So the recorder keeps the digests after the last batches,
// and those at the last two multiples of 256, of 512, and so on. Two members that are up to a million entries apart
// then have an index in common.
//
// A running digest costs no read. A full digest reads all keys and their old revisions from the database. It is
// calculated only on request, from a view that the recorder keeps for some seconds at each comparison mark.
//
// Thread-safety: see each method. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/node/integrity/state_digest.h"
#include "server/node/peers/peer_network.h"
#include "server/replica/state_machine.h"

namespace kvd::server {

class DigestRecorder {
 public:
  // If not `enabled`, the recorder does nothing, and responds like a member without digests.
  DigestRecorder(bool enabled, const StateMachine& machine, base::Executor& apply, base::Executor& scans);

  // --- Apply executor. ---
  // The entries up to `index` have been applied. They need not be committed to the store. After a start or a
  // snapshot, this first starts to read the large values that the digest lacks.
  void Record(uint64_t index);
  // As Record, with the index of the store.
  void Refresh();
  // The store has committed the entry with this mark, and no later one.
  void OnMark(uint64_t mark);
  // A snapshot has replaced the state.
  void OnSnapshot();

  // --- Any thread. ---
  bool enabled() const { return enabled_; }
  // Newest first.
  std::vector<StateDigest> Recent() const;
  struct Full {
    int status = kDigestNoMark;  // or kDigestRunning or kDigestReady
    StateDigest digest = {};     // if kDigestReady
  };
  // The first call for a mark starts the calculation.
  Full FullAt(uint64_t mark);
  // The response to GET /members/digest.
  PeerAnswer Serve(const PeerRequest& request);
  // Releases the views that nobody has asked for. To be called several times a second.
  void ExpireMarks();

 private:
  static constexpr size_t kRecentBatches = 16;
  static constexpr size_t kStrides = 13;  // kDigestStride, twice as much, and so on

  struct Mark {
    uint64_t id = 0;
    Full full = {};
    absl::AnyInvocable<uint64_t()> hash_keys = nullptr;  // null once the calculation has started
    base::Nanos expires{0};
  };

  // The second value is false while the part kKeys lacks large values.
  std::pair<StateDigest, bool> Take(uint64_t index) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  void HashLargeRecords(std::string resume);
  Mark* Find(uint64_t mark) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  base::Nanos Now() const { return scans_.clock().Monotonic(); }

  const bool enabled_;
  const StateMachine machine_;
  base::Executor& apply_;
  base::Executor& scans_;
  std::atomic<bool> hashing_large_{false};

  // Parts that rarely change, each with the state from which it was calculated.
  base::ThreadRole apply_role_;
  std::optional<std::pair<uint64_t, bool>> auth_version_ ABSL_GUARDED_BY(apply_role_);
  uint64_t auth_digest_ ABSL_GUARDED_BY(apply_role_) = 0;
  std::string conf_state_ ABSL_GUARDED_BY(apply_role_);
  uint64_t members_digest_ ABSL_GUARDED_BY(apply_role_) = 0;

  mutable base::Mutex mutex_;
  // In both arrays, the index 0 stands for an empty place.
  std::array<StateDigest, kRecentBatches> batches_ ABSL_GUARDED_BY(mutex_) = {};
  size_t newest_ ABSL_GUARDED_BY(mutex_) = 0;
  std::array<StateDigest, 2 * kStrides> multiples_ ABSL_GUARDED_BY(mutex_) = {};
  std::deque<Mark> marks_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
