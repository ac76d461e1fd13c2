// Keeps the proposals that other members have forwarded to this one while the consensus core would drop them:
// during a transfer of the leadership, until the next leader is known, and while too much is uncommitted. The core has
// never seen a held proposal, so it takes effect once at most. One that is bound to a term is of use only if this member
// still leads afterwards. Otherwise the core drops it, and its sender repeats it.
//
// Thread-safety: thread-compatible, used on the consensus executor.
#pragma once

#include <cstdint>
#include <deque>
#include <utility>

#include "base/clock.h"
#include "raft/types.h"

namespace kvd::server {

class HeldProposals {
 public:
  // A message is dropped after `max_age`, or at once while `max_bytes` of entries are held. Its request then
  // times out, as after any lost message.
  HeldProposals(base::Nanos max_age, uint64_t max_bytes) : max_age_(max_age), max_bytes_(max_bytes) {}

  // `now` is a monotonic time, here and below.
  void Add(raft::Message message, base::Nanos now) {
    if (bytes_ >= max_bytes_) return;
    bytes_ += BytesOf(message);
    held_.push_back({std::move(message), now + max_age_});
  }

  void DropExpired(base::Nanos now) {
    while (!held_.empty() && held_.front().deadline <= now) {
      bytes_ -= BytesOf(held_.front().message);
      held_.pop_front();
    }
  }

  // The oldest one. REQUIRES: !empty().
  raft::Message Take() {
    raft::Message message = std::move(held_.front().message);
    held_.pop_front();
    bytes_ -= BytesOf(message);
    return message;
  }

  bool empty() const { return held_.empty(); }

 private:
  struct Held {
    raft::Message message;
    base::Nanos deadline;
  };

  static uint64_t BytesOf(const raft::Message& message) {
    uint64_t bytes = sizeof(Held);
    for (const raft::Entry& entry : message.entries) bytes += raft::EntryBytes(entry);
    return bytes;
  }

  const base::Nanos max_age_;
  const uint64_t max_bytes_;
  std::deque<Held> held_;
  uint64_t bytes_ = 0;
};

}  // namespace kvd::server
