// The linearizable reads that wait at one member, and the rounds that ask the leader for their index
// (docs/decisions/0053-reads-in-one-round-trip.md). The response to a round serves every read that was added before the
// round started. Several rounds can be open. Times decide only when a round starts, never what a response proves.
//
// Thread-safety: thread-compatible. A callback must not call this object. Times are monotonic.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "common/errors/error.h"
#include "raft/types.h"

namespace kvd::server {

class ReadRounds {
 public:
  // The least time between the starts of two open rounds. The reads of this time share a round.
  static constexpr base::Nanos kSpacing = std::chrono::milliseconds(1);
  static constexpr size_t kMostOpen = 256;
  static constexpr base::Nanos kRetryAfter = std::chrono::milliseconds(500);

  using Callback = absl::AnyInvocable<void(Error, raft::Index)>;
  struct Read {
    Callback done;
    base::Nanos deadline;
  };

  // `first_token` must be random, so that a late response to an earlier process matches no round.
  explicit ReadRounds(uint64_t first_token) : first_token_(first_token) {}

  // Reads are added in the order of their deadlines.
  void Add(Read read);
  // Fails the reads whose deadline is at most `deadline`, and returns their number.
  size_t FailUntil(base::Nanos deadline, Error error);

  // Whether a read has no open round, and another round may open.
  bool NeedsRound() const;
  // 0: the round may start now.
  base::Nanos TimeToNextRound(base::Nanos now) const;
  // If not, the next response starts the round about as soon as a timer would, and saves its wake-up.
  bool AreResponsesSlow() const { return round_trip_ > 2 * kSpacing; }
  std::string NextToken() const;
  // The round of NextToken has started.
  void OnStarted(base::Nanos now);
  // Ignores a token that is not of this object.
  void OnResponse(const raft::ReadState& response, base::Nanos now);

  bool AwaitsResponse() const { return !open_.empty(); }
  // Whether the newest round has had no response for kRetryAfter.
  bool IsOverdue(base::Nanos now) const { return AwaitsResponse() && now - open_.back() >= kRetryAfter; }
  // Closes all rounds, so that their reads need another. A late response still counts.
  void AskAgain() { open_.clear(); }

 private:
  struct Waiting {
    Read read;
    uint64_t first_round;  // that can serve it
  };

  const uint64_t first_token_;
  uint64_t next_round_ = 0;
  std::deque<Waiting> waiting_;
  std::deque<base::Nanos> open_;  // the start of each open round; the last one is round next_round_ - 1
  base::Nanos round_trip_ = base::Nanos::max();  // of the last round with a response
};

}  // namespace kvd::server
