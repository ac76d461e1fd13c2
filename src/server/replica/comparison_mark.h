// A log entry at which all members of kvd keep a view of their data for a full comparison
// (server/node/integrity/full_comparison.h). The entry is a request for the list of alarms, whose member ID is the mark. So it
// has no effect on any member, of whichever program or version.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/membership/reserved_ids.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {

// Members end their batches at different entries. So the applier also reports each index that is a multiple of this.
inline constexpr uint64_t kDigestStride = 256;

// "kvd-", and 32 of the random bits.
constexpr uint64_t ComparisonMark(uint64_t random) {
  return uint64_t{kReservedIds} | (random & 0xffffffff);
}

// The etcdserverpb.AlarmRequest with this mark.
inline std::string EncodeMarkRequest(uint64_t mark) {
  std::string request;
  AppendUint64Field(request, 2, mark);
  return request;
}

// The mark in an etcdserverpb.AlarmRequest; 0 if it has none.
inline uint64_t MarkOfRequest(std::string_view request) {
  FieldReader fields(request);
  if (!fields.Next() || fields.field() != 2 || fields.type() != WireType::kVarint) return 0;
  const uint64_t member = fields.varint();
  return member == ComparisonMark(member) && !fields.Next() ? member : 0;
}

}  // namespace kvd::server
