// The record of a lease in the table of leases (etcd's bucket "lease"): the key is the lease's ID as 8 bytes
// big-endian, the value a leasepb.Lease{ID = 1, TTL = 2, RemainingTTL = 3} (ETCD:
// server/lease/leasepb/lease.proto). A member's own record can have a further field, which etcd's files do not get.
//
// Thread-safety: pure functions. Units: seconds, unless the type says otherwise.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/membership/reserved_ids.h"

namespace kvd::server {

struct LeaseRecord {
  int64_t id = 0;
  int64_t ttl_s = 0;
  // The remaining time at the last checkpoint; 0 if there is none.
  int64_t remaining_ttl_s = 0;
  // When the lease ends, on the log's clock (lease_entry.h).
  std::optional<base::Nanos> end = std::nullopt;

  friend bool operator==(const LeaseRecord&, const LeaseRecord&) = default;
};

std::string EncodeLeaseKey(int64_t id);
std::string EncodeLeaseRecord(const LeaseRecord& record);
// Errors: kDataLoss if the bytes are no leasepb.Lease. Unknown fields are skipped.
absl::StatusOr<LeaseRecord> DecodeLeaseRecord(std::string_view bytes);

}  // namespace kvd::server
