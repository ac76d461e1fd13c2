// The decoder of transactions. It does not copy keys and values.
//
// It reads *plain* bytes itself. These are exactly the bytes that protobuf's encoder writes: only declared fields with
// their declared types, in the order of their numbers, none repeated unless it is a list, no default value, and the
// shortest form of each number. Every decoder reads these alike. Protobuf parses all other bytes, and encodes them
// again. So protobuf's rules decide what an unusual log entry does, in every version of kvd.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/formats/parse_request.h"
#include "storage/writing/txn_args.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace kvd::server {

// So many comparisons and operations are decoded in about a millisecond.
inline constexpr int64_t kMostOpsAtOnce = 10'000;

struct TxnLimits {
  int64_t depth = INT64_MAX;
  int64_t list = INT64_MAX;   // comparisons, or operations in one branch, of one transaction
  int64_t total = INT64_MAX;  // of both, with those of nested transactions
};
// For a client's request on a connection's thread.
inline constexpr TxnLimits kShortTxn{.depth = kMaxTxnDepth, .total = kMostOpsAtOnce};

enum class Decoded {
  kOk,
  kMalformed,
  kTooManyOps,  // beyond TxnLimits::depth or list
  kLong,        // it may be beyond TxnLimits::total
};

struct DecodedTxn {
  Decoded result = Decoded::kOk;
  storage::TxnArgs args;  // unless the result is kOk, at most a beginning of the transaction
  // The plain form that `args` points into. Null if the given bytes are plain.
  std::unique_ptr<std::string> plain;
};
// The bytes must outlive the result.
DecodedTxn DecodeTxn(std::string_view bytes, const TxnLimits& limits = {});

// Whether the bytes are a PutRequest in its plain form.
bool IsPlainPut(std::string_view bytes);

// The number of comparisons and operations, without decoding any; an upper bound for bytes that are not plain. Nothing
// if they are too many for --max-txn-ops (CheckTxn), or nested too deeply.
std::optional<int64_t> CountTxnOps(std::string_view bytes, int64_t max_ops, int64_t depth = 1);

// Protobuf's parser. False for bytes that are no transaction, or one that is nested well beyond kMaxTxnDepth.
bool ParseTxn(std::string_view bytes, etcdserverpb::TxnRequest* out);

}  // namespace kvd::server
