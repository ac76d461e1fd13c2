// The history of a run: the requests of all clients, and the responses. Thread-compatible.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "base/clock.h"
#include "common/errors/error.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::sim {

struct Op {
  enum class Kind {
    kPut,
    kDelete,
    kTxn,
    kRange,
    kSerializable,
    kCompact,
    kGrant,
    kRevoke,
    kKeepAlive,
    kTimeToLive
  };
  uint64_t id = 0;
  size_t client = 0;
  size_t member = 0;
  Kind kind = Kind::kPut;
  base::Nanos invoked{0};
  // When the response arrived. nullopt: never, and it is not known whether the request took effect.
  std::optional<base::Nanos> returned;
  Error error = Error::kOk;
  int64_t revision = 0;  // in the response header

  etcdserverpb::PutRequest put;
  etcdserverpb::PutResponse put_answer;
  etcdserverpb::DeleteRangeRequest del;
  etcdserverpb::DeleteRangeResponse del_answer;
  etcdserverpb::TxnRequest txn;
  etcdserverpb::TxnResponse txn_answer;
  etcdserverpb::RangeRequest range;
  etcdserverpb::RangeResponse range_answer;
  int64_t lease = 0;  // of lease operations
  int64_t ttl_s = 0;  // granted
  int64_t compact = 0;

  bool ok() const { return returned && error == Error::kOk; }
  // Whether the error guarantees that the request had no effect.
  bool refused() const;
  std::string Describe() const;
};

using Ops = std::deque<Op>;

}  // namespace kvd::sim
