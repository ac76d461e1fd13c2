// The feature gate InitialCorruptCheck: compares a member's data with those of the other members, before it
// serves clients or peers.
//
// Thread-safety: thread-compatible; blocks until the other members have answered, or for the timeout.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "base/clock.h"
#include "net/tls/tls_context.h"
#include "server/membership/member_entry.h"

namespace kvd::net {
class Routes;
}
namespace kvd::storage {
class Store;
}

namespace kvd::server {

struct InitialCheck {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  std::vector<Member> members;                    // all known members of the cluster
  std::shared_ptr<const net::TlsContext> tls;     // for https URLs; null: none
  base::Nanos timeout{0};                         // for each member
  int interrupt_fd = -1;                          // the check ends with kCancelled once it is readable
  std::shared_ptr<net::Routes> routes = nullptr;  // null: connect directly
};

// Errors: kDataLoss if a member has other data at the same revision; kCancelled. As in etcd, members that do
// not answer, or that have compacted to another revision, only cause a warning.
absl::Status CheckAgainstPeers(const InitialCheck& check, const storage::Store& store);

}  // namespace kvd::server
