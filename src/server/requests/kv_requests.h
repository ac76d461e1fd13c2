// The requests of the KV service: decoding without copying, and etcd's checks (ETCD:
// server/etcdserver/api/v3rpc/key.go, v3.7). Services check a request before it is proposed or read. The
// applier decodes it again from the log, and does not check it again.
//
// Thread-safety: pure functions. The arguments are views into the request's bytes.
#pragma once

#include <cstdint>
#include <string_view>

#include "common/errors/error.h"
#include "storage/writing/txn_args.h"

namespace kvd::server {

struct RangeCall {
  storage::RangeArgs args;
  bool serializable = false;
};

// What a decoder does with a known field that has another wire type than its declaration.
enum class WireTypes {
  // For requests of clients: it refuses the message. Members of etcd 3.5 and 3.6 end at such a log entry.
  kDeclared,
  // For log entries: it ignores the type. An entry must have the same effect on every member, so an entry
  // with such a field, which an older version may have written, is applied as older versions apply it: a
  // number counts as empty bytes, and bytes count as their length. Fields before a damaged one count too.
  kAny,
};

// False for bytes that are no such message.
bool ReadRange(std::string_view bytes, RangeCall* out);
bool ReadPut(std::string_view bytes, storage::PutArgs* out, WireTypes types = WireTypes::kDeclared);
bool ReadDeleteRange(std::string_view bytes, storage::DeleteRangeArgs* out,
                     WireTypes types = WireTypes::kDeclared);

Error CheckRange(const storage::RangeArgs& args);
// Why a RangeStream with these arguments is refused; empty if it is not.
std::string_view RefusedAsStream(const storage::RangeArgs& args);
Error CheckPut(const storage::PutArgs& args);
Error CheckDeleteRange(const storage::DeleteRangeArgs& args);
// Checks the number of operations, empty keys, unset operations, and keys that a branch would write twice.
Error CheckTxn(const storage::TxnArgs& txn, int64_t max_ops);

// Whether the transaction holds only ranges, so that it is answered without the log. False if it holds a
// nested transaction.
bool IsReadOnly(const storage::TxnArgs& txn);
// Whether all its ranges are serializable.
bool IsSerializable(const storage::TxnArgs& txn);

// Whether it has a put, at any depth.
bool HasPut(const storage::TxnArgs& txn);

// The bytes that the request adds to the database, for the quota (ETCD: server/etcdserver/quota.go).
uint64_t CostOf(const storage::PutArgs& put);
uint64_t CostOf(const storage::TxnArgs& txn);

}  // namespace kvd::server
