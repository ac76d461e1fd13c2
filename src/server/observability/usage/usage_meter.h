// Measures which clients and which keys make this member work: the heaviest of each during the last 5 to 10
// seconds, in bounded memory.
//
// It records a sample of the calls, at most some thousand a second, so that many short calls cost little. Each
// recorded call counts for several. Calls with much data are always recorded.
//
// Threads: any. Ownership: borrows the gate.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "server/observability/usage/heavy_hitters.h"

namespace kvd::net {
class CallContext;
struct FinishedCall;
}  // namespace kvd::net

namespace kvd::server {

class Gate;
class ObservedRequest;

class UsageMeter {
 public:
  // Enough for the namespace of a Kubernetes custom resource below an --etcd-prefix of three parts.
  static constexpr size_t kMaxParts = 6;
  // A longer prefix is counted as its beginning.
  static constexpr size_t kMaxPrefixBytes = 512;

  struct Client {
    std::string user;  // or the name in the certificate
    std::string address;
    Load load;  // per second
  };
  struct Prefix {
    std::string prefix;
    size_t parts = 0;
    Load load;  // per second
  };
  struct Report {
    double seconds = 0;
    Load total;  // per second
    std::vector<Client> clients;
    std::vector<Prefix> prefixes;
  };

  UsageMeter(const Gate& gate, const base::Clock& clock) : gate_(gate), clock_(clock) {}

  // A call has ended. Calls with a stream of requests are not counted: watches use AddSent.
  void Add(const net::FinishedCall& call);
  // The name of the client that makes this call, for AddSent. On the call's I/O thread.
  std::string ClientOf(const net::CallContext& call) const;
  static Client ClientNamed(std::string_view name);
  // `client` is sent this many bytes of events.
  void AddSent(std::string_view client, size_t bytes);
  Report Read();

 private:
  // What was recorded during kWindow.
  struct Window {
    base::Nanos begun{0};
    Load total;
    HeavyHitters clients;
    std::vector<HeavyHitters> prefixes;  // by their number of parts, up to kMaxParts
    Window();
  };

  // The number of calls for which this one counts. 0: it is not to be recorded.
  uint32_t Sample(size_t bytes) const;
  void Record(std::string_view client, std::optional<std::string_view> prefix, const Load& load);
  // Begins a new window when it is time, and adapts `interval_`.
  void Advance() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Gate& gate_;
  const base::Clock& clock_;
  // One of this many calls is recorded, on average.
  std::atomic<uint32_t> interval_{1};
  base::Mutex mutex_;
  Window present_ ABSL_GUARDED_BY(mutex_);
  Window before_ ABSL_GUARDED_BY(mutex_);
  // The calls that were recorded since `counted_from_`.
  uint64_t recorded_ ABSL_GUARDED_BY(mutex_) = 0;
  base::Nanos counted_from_ ABSL_GUARDED_BY(mutex_){0};
};

// The common prefix of all keys that a request reads or writes. Nothing if it has no keys. The result points into
// the request or into `buffer`.
//   Range from "/a/b/" to "/a/b0":                 "/a/b/"
//   A transaction: the first key that it names.
std::optional<std::string_view> PrefixOf(ObservedRequest& request, std::string* buffer);

}  // namespace kvd::server
