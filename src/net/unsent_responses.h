// Counts the bytes of responses that wait for the client of one HTTP/2 connection, and has the calls that wait until
// there is room for theirs. Responses fall into classes by their size. Each class has its own limit, and its own share
// of the member's memory. So a call never waits for responses that are much larger than its own.
//
// Thread: the connection's I/O thread. Ownership: borrows each stream from Await until TakeNext or StopWaiting.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>

#include "net/connection_memory.h"

namespace kvd::net {

class Http2Stream;

// kStream is for a response whose writer has limits of its own. Only the member's memory limits their sum.
enum class SizeClass : uint8_t { kSmall, kMedium, kLarge, kHuge, kStream };

// The most data in a frame, unless the client permits more.
inline constexpr size_t kHttp2FrameBytes = size_t{16} << 10;

constexpr SizeClass SizeClassOf(size_t bytes) {
  if (bytes <= kHttp2FrameBytes) return SizeClass::kSmall;
  if (bytes <= 16 * kHttp2FrameBytes) return SizeClass::kMedium;
  return bytes <= base::MemoryBudget::kHugeBytes ? SizeClass::kLarge : SizeClass::kHuge;
}

class UnsentResponses {
 public:
  UnsentResponses(size_t bytes_of_each_class, ConnectionMemory& memory)
      : limit_(bytes_of_each_class), memory_(memory) {}

  void Add(SizeClass size, ptrdiff_t bytes) {
    Of(size).bytes += static_cast<size_t>(bytes);
    bytes_ += static_cast<size_t>(bytes);
  }
  size_t bytes() const { return bytes_; }
  size_t bytes(SizeClass size) const { return classes_[static_cast<size_t>(size)].bytes; }

  // For a response of `more` bytes.
  bool HasRoom(SizeClass size, size_t more) {
    return IsBelowLimit(Of(size)) && memory_.MayRespond(Of(size).bytes, more);
  }
  bool HasRoomForAnySize() {
    return (bytes_ < limit_ ||
            std::ranges::all_of(classes_, [this](const Class& one) { return IsBelowLimit(one); })) &&
           memory_.MayRespond(bytes_, base::MemoryBudget::kHugeBytes);
  }

  void Await(SizeClass size, int32_t id, Http2Stream* stream, size_t more) {
    Of(size).waiting.emplace(id, Waiting{stream, more});
  }
  void StopWaiting(SizeClass size, int32_t id) { Of(size).waiting.erase(id); }
  // Ends the wait of the oldest stream whose class has room. ConnectionMemory::Settle must follow its response. If there
  // is none, it returns null, and lets the connection wait for the member's memory.
  Http2Stream* TakeNext() {
    size_t needed = 0;
    for (int32_t after = 0; Class* one = OldestAfter(after);) {
      const auto [id, next] = *one->waiting.begin();
      after = id;
      if (!IsBelowLimit(*one)) continue;
      if (memory_.MayContinue(one->bytes, next.bytes)) {
        one->waiting.erase(one->waiting.begin());
        return next.stream;
      }
      // Otherwise the class waits for its own client.
      if (needed == 0 && one->bytes < ConnectionMemory::kLittleBytes) needed = next.bytes;
    }
    memory_.Await(needed);
    return nullptr;
  }

 private:
  struct Waiting {
    Http2Stream* stream;
    size_t bytes;  // of its response
  };
  struct Class {
    size_t bytes = 0;
    std::map<int32_t, Waiting> waiting;  // by ID; lower IDs are older
  };
  Class& Of(SizeClass size) { return classes_[static_cast<size_t>(size)]; }
  bool IsBelowLimit(const Class& one) const { return one.bytes < limit_ || &one == &classes_.back(); }
  // The class whose first waiting stream has the lowest ID above `id`, or null.
  Class* OldestAfter(int32_t id) {
    Class* oldest = nullptr;
    for (Class& one : classes_) {
      if (one.waiting.empty() || one.waiting.begin()->first <= id) continue;
      if (oldest == nullptr || one.waiting.begin()->first < oldest->waiting.begin()->first) oldest = &one;
    }
    return oldest;
  }

  const size_t limit_;
  ConnectionMemory& memory_;
  size_t bytes_ = 0;
  std::array<Class, 5> classes_;
};

}  // namespace kvd::net
