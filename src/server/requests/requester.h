// Tells whether the client of a request still waits for the response.
//
// Thread-safety: thread-safe. Ownership: borrows the call. The callback of the request must keep that alive.
#pragma once

namespace kvd::net {
class CallContext;
}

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
    requester.is_cancelled_ = [](const net::CallContext* context) {
      return static_cast<const Call*>(context)->cancelled();
    };
    return requester;
  }

  bool HasLeft() const { return call_ != nullptr && is_cancelled_(call_); }
  // Null for one that never leaves.
  const net::CallContext* call() const { return call_; }

 private:
  const net::CallContext* call_ = nullptr;
  bool (*is_cancelled_)(const net::CallContext*) = nullptr;
};

}  // namespace kvd::server
