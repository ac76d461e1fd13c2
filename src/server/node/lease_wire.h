// The bodies of the requests about leases between members, and of their responses. They are etcd's (ETCD:
// server/lease/leasehttp). A request can name further leases, in a field that etcd ignores. Its response then covers the
// first ones of them, and at least one.
//
// Thread-safety: pure functions. Errors: none; malformed bytes give fewer or empty values. Units: TTLs are seconds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/types/span.h"
#include "base/bytes.h"
#include "server/lease/lessor.h"

namespace kvd::server::lease_wire {

// Of one request. The leader serves them under a lock.
inline constexpr size_t kMostLeases = 1024;

// Each Encode requires at least one element, and each list that is returned has 1 to kMostLeases.

std::string EncodeRenewals(absl::Span<const int64_t> ids);
std::vector<int64_t> DecodeRenewals(std::string_view body);
// A TTL of 0 says that there is no such lease.
std::string EncodeTtls(int64_t first_id, absl::Span<const int64_t> ttls);
std::vector<int64_t> DecodeTtls(std::string_view body);

// For the time to live of a lease.
struct Question {
  int64_t id = 0;
  bool keys = false;
};
std::string EncodeQuestions(absl::Span<const Question> questions);
std::vector<Question> DecodeQuestions(std::string_view body);
// An Info with the ID 0 says that there is no such lease.
std::string EncodeInfos(absl::Span<const Lessor::Info> infos);
struct EncodedInfo {
  base::SharedBytes body;  // owns the bytes
  std::string_view bytes;
  Lessor::Info Decode() const;
};
// Takes little time, however many keys there are.
std::vector<EncodedInfo> SplitInfos(const base::SharedBytes& body);

// For the last of several requests that reach etcd on one connection at once. After a response, etcd can wait 5 s for
// another byte from its socket, although its buffer has the next request (ETCD: timeoutConn.Read undoes the deadline of
// Go's abortPendingRead). While a request is left that is longer than this buffer, there is always such a byte.
void PadLastRequest(std::string& body);

}  // namespace kvd::server::lease_wire
