// Tells whether the client of a request still waits for the response.
//
// Thread-safety: thread-safe. Ownership: borrows the call. The callback of the request must keep that alive.
#pragma once

namespace kvd::server {

class Requester {
 public:
  // One that never leaves.
  Requester() = default;
  // `call.cancelled()` may be called on any thread, under a lock.
  template <class Call>
  static Requester Of(const Call& call) {
    Requester requester;
    requester.call_ = &call;
    requester.is_cancelled_ = [](const void* erased) {
      return static_cast<const Call*>(erased)->cancelled();
    };
    return requester;
  }

  bool HasLeft() const { return call_ != nullptr && is_cancelled_(call_); }

 private:
  const void* call_ = nullptr;
  bool (*is_cancelled_)(const void*) = nullptr;
};

}  // namespace kvd::server
