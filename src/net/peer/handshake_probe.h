// Finds out whether a new TLS connection to a peer works. The streams stay open for months, so without this a bad
// renewal of certificates would show only at the next restart.
//
// The probe runs when this member's TLS files have changed, when a stream opens or ends, and every 30 seconds. After a
// failure it runs every 2 seconds.
//
// Thread-safety: error() on any thread, the rest on the I/O thread. Ownership: a running probe keeps the object alive.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/mutex.h"

namespace kvd::net {

class PeerCore;

// Whether a call over a new TLS connection has reached the server, and one side has then broken the connection off.
bool IsTlsRefusal(const absl::Status& result);

class HandshakeProbe : public std::enable_shared_from_this<HandshakeProbe> {
 public:
  void RunIfDue(PeerCore& core, const std::string& url, base::Nanos now);
  void RunSoon() { due_ = base::Nanos(0); }
  // Why one side refuses the other. Empty if the connection works, and also if the peer does not respond at all.
  std::string error() const;

 private:
  void OnResult(const absl::Status& result, base::Nanos now);

  bool is_running_ = false;
  bool has_failed_ = false;  // the latest probe
  base::Nanos due_{0};
  uint64_t file_version_ = 0;  // at the start of the latest probe
  mutable base::Mutex mutex_;
  std::string error_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::net
