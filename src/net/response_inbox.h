// The parts of a response that other threads have written, and that the I/O thread has not taken yet. It also counts
// the bytes that are not sent, so that the writer can pause.
//
// Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/memory_budget.h"
#include "base/mutex.h"
#include "net/grpc_call.h"

namespace kvd::net {

// `size` bytes of a response. If `message` is shorter than `size`, it is one message that still needs its length
// prefix.
struct ResponsePart {
  Message message;
  std::unique_ptr<MessageSource> source;  // if set, it produces the bytes, and `message` is empty
  size_t size = 0;
};

class ResponseInbox {
 public:
  struct Contents {
    std::vector<ResponsePart> parts;
    bool finish = false;
    StatusCode code = StatusCode::kOk;
    std::string text;
  };

  // Both return false, and do nothing, after Finish. The writer is to pause once `high_bytes` are queued.
  bool Add(ResponsePart part, size_t high_bytes) {
    base::MutexLock lock(mutex_);
    if (contents_.finish) return false;
    // First the mark, then the message: Sent tests the mark when the message has been sent.
    if (queued_.fetch_add(part.size, std::memory_order_acq_rel) + part.size >= high_bytes) {
      above_high_mark_.store(true, std::memory_order_release);
    }
    contents_.parts.push_back(std::move(part));
    return true;
  }
  bool Finish(StatusCode code, std::string text) {
    base::MutexLock lock(mutex_);
    if (std::exchange(contents_.finish, true)) return false;
    contents_.code = code;
    contents_.text = std::move(text);
    return true;
  }
  // The parts since the last call, and the end, if there is one.
  Contents Take() {
    base::MutexLock lock(mutex_);
    return {std::exchange(contents_.parts, {}), contents_.finish, contents_.code, contents_.text};
  }

  size_t queued_bytes() const { return queued_.load(std::memory_order_relaxed); }
  // Counts bytes that are sent without having been added.
  void CountQueued(size_t bytes) { queued_.fetch_add(bytes, std::memory_order_relaxed); }
  // As UnaryCall::PauseForMemory.
  bool PauseForMemory(const base::MemoryBudget& memory) {
    if (const size_t queued = queued_bytes(); queued <= kUnpausedBytes || queued <= memory.WriterShare())
      return false;
    // First the mark, then the test: Sent may have come in between.
    paused_.store(true);
    return queued_.load() > kUnpausedBytes;
  }
  // True if a writer that has paused may continue now.
  bool Sent(size_t bytes, size_t low_bytes) {
    const size_t left = queued_.fetch_sub(bytes) - bytes;
    if (left <= kUnpausedBytes && paused_.load()) {
      paused_.store(false);
      return true;
    }
    if (left >= low_bytes || !above_high_mark_.load(std::memory_order_acquire)) return false;
    above_high_mark_.store(false, std::memory_order_release);
    return true;
  }

 private:
  std::atomic<size_t> queued_{0};
  std::atomic<bool> above_high_mark_{false};
  std::atomic<bool> paused_{false};  // for memory
  base::Mutex mutex_;
  Contents contents_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::net
