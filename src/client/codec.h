// Converts between the types of the public API and etcd's messages.
//
// Thread-safety: functions of their arguments. Those that take a response move its bytes out.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "client/transport.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvd/keys.h"
#include "kvd/transaction.h"

namespace kvd::embed {

namespace pb = etcdserverpb;

inline constexpr Method kRange{"/etcdserverpb.KV/Range", Method::Kind::kRepeatable};
inline constexpr Method kPut{"/etcdserverpb.KV/Put", Method::Kind::kWrite};
inline constexpr Method kTxn{"/etcdserverpb.KV/Txn", Method::Kind::kWrite};
inline constexpr Method kRepeatableTxn{kTxn.name, Method::Kind::kRepeatable};

inline Method MethodOf(const ReadOptions& options) {
  return options.serializable ? Method{kRange.name, Method::Kind::kStale} : kRange;
}

std::string EncodeRead(const KeyRange& keys, const ReadOptions& options);
std::string EncodeWrite(std::string_view key, std::string_view value, const WriteOptions& options);
std::string EncodeErase(const KeyRange& keys, const EraseOptions& options);
std::string EncodeTxn(const Txn& txn);
bool IsReadOnly(const Txn& txn);

KeyValue Take(mvccpb::KeyValue& kv);
// `asked`: ReadOptions::revision.
Page Take(pb::RangeResponse& response, int64_t asked);
Result<std::optional<KeyValue>> TakeFirst(pb::RangeResponse& response);
Written Take(pb::PutResponse& response);
Erased Take(pb::DeleteRangeResponse& response);
// Errors: kInternal if the response is not one to `txn`.
Result<TxnResult> Take(pb::TxnResponse& response, const Txn& txn);

// Of any response, the revision in its header. It is read without protobuf's allocations.
struct RevisionOnly {
  bool ParseFromString(std::string_view response);
  int64_t revision = 0;
};

// What is left of `keys` after `page`, which has at least one key.
KeyRange RestAfter(const Page& page, const KeyRange& keys, bool reverse);

}  // namespace kvd::embed
