// The accepted differences between the two servers: a table with a reason for each row.
//
// Thread-safety: thread-compatible.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "side.h"

namespace kvd::diff {

enum class Known {
  kKeysOnlyLease,
  kSortOption,
  kTombstoneKept,
  kCheckOrder,
  kHashAtCompacted,
  kHashOfEarlier,
  kHashMidway,
  kHashNotKept,
  kHashRevision,
  kProgressOfFuture,
  kProgressOfCompacted,
  kNegativeStart,
  kTies,
  kRemainingTtl,
  kChosenLease,
  kLeaseOrder,
  kLimitAfterSort,
  kCount,
};

class Rules {
 public:
  // True if the rule applies here; counts it.
  bool Apply(Known rule, bool applies);
  // The request to which etcd gives the response that kvd gives to `step`.
  Step ForEtcd(Step step);
  // Normalises a response, so that both sides must be equal.
  void Canonicalise(const Step& step, Outcome* outcome);
  void PrintUses() const;

 private:
  void AddOrder(etcdserverpb::RangeRequest* request);
  void AddOrder(etcdserverpb::TxnRequest* request);
  void Range(const etcdserverpb::RangeRequest& request, etcdserverpb::RangeResponse* response);
  void Txn(const etcdserverpb::TxnRequest& request, etcdserverpb::TxnResponse* response);

  std::array<uint64_t, static_cast<size_t>(Known::kCount)> uses_ = {};
};

}  // namespace kvd::diff
