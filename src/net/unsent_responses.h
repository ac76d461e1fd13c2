// Counts the bytes of responses that wait for the client of one HTTP/2 connection, and has the calls that wait until
// there are fewer. Responses fall into three classes by their size, and each class has its own limit. So a call never
// waits for responses that are much larger than its own.
//
// Thread-safety: thread-compatible. Ownership: borrows each stream from Await until TakeNext or StopWaiting.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>

namespace kvd::net {

class Http2Stream;

// kStream is for a response whose writer has limits of its own. It is not counted, and no call waits for it.
enum class SizeClass : uint8_t { kSmall, kMedium, kLarge, kStream };

// The most data in a frame, unless the client permits more.
inline constexpr size_t kHttp2FrameBytes = size_t{16} << 10;

constexpr SizeClass SizeClassOf(size_t bytes) {
  if (bytes <= kHttp2FrameBytes) return SizeClass::kSmall;
  return bytes <= 16 * kHttp2FrameBytes ? SizeClass::kMedium : SizeClass::kLarge;
}

class UnsentResponses {
 public:
  explicit UnsentResponses(size_t bytes_of_each_class) : limit_(bytes_of_each_class) {}

  void Add(SizeClass size, ptrdiff_t bytes) {
    if (size != SizeClass::kStream) Of(size).bytes += static_cast<size_t>(bytes);
  }

  // The functions below are not for SizeClass::kStream.
  bool HasRoom(SizeClass size) const { return classes_[static_cast<size_t>(size)].bytes < limit_; }
  bool HasRoomForAnySize() const {
    return std::ranges::all_of(classes_, [this](const Class& one) { return one.bytes < limit_; });
  }

  void Await(SizeClass size, int32_t id, Http2Stream* stream) { Of(size).waiting.emplace(id, stream); }
  void StopWaiting(SizeClass size, int32_t id) { Of(size).waiting.erase(id); }
  // Ends the wait of the oldest stream whose class has room. Null if there is none.
  Http2Stream* TakeNext() {
    Class* oldest = nullptr;
    for (Class& one : classes_) {
      if (one.waiting.empty() || one.bytes >= limit_) continue;
      if (oldest == nullptr || one.waiting.begin()->first < oldest->waiting.begin()->first) oldest = &one;
    }
    return oldest == nullptr ? nullptr : oldest->waiting.extract(oldest->waiting.begin()).mapped();
  }

 private:
  struct Class {
    size_t bytes = 0;
    std::map<int32_t, Http2Stream*> waiting;  // by ID; lower IDs are older
  };
  Class& Of(SizeClass size) { return classes_[static_cast<size_t>(size)]; }

  const size_t limit_;
  std::array<Class, 3> classes_;
};

}  // namespace kvd::net
