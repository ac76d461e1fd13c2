// A request that goes through the log, decoded once. On the member that proposes it, the service, the quota and the
// limits share one view. On every member, the permission check and the applier share another.
//
// Puts, deletions and transactions have arguments. Other requests are rare, and stay encoded.
//
// Thread-compatible, move-only. Ownership: points into the bytes that it was made from.
#pragma once

#include <string_view>
#include <variant>

#include "server/requests/kv_requests.h"
#include "server/requests/txn_codec.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {

class RequestView {
 public:
  static RequestView FromClient(RequestField field, std::string_view bytes,
                                const TxnLimits& limits = {.depth = kMaxTxnDepth}) {
    return {field, bytes, WireTypes::kDeclared, limits};
  }
  // Every put and deletion of a log entry has arguments, however it is encoded (WireTypes::kAny).
  static RequestView FromLog(RequestField field, std::string_view bytes) {
    return {field, bytes, WireTypes::kAny, {}};
  }

  RequestField field() const { return field_; }
  // A transaction is in its plain form (txn_codec.h).
  std::string_view bytes() const { return bytes_; }
  Decoded result() const { return result_; }

  // Null for another kind of request, and unless result() is kOk.
  const storage::PutArgs* put() const { return std::get_if<storage::PutArgs>(&args_); }
  const storage::DeleteRangeArgs* delete_range() const {
    return std::get_if<storage::DeleteRangeArgs>(&args_);
  }
  const storage::TxnArgs* txn() const {
    const auto* decoded = std::get_if<DecodedTxn>(&args_);
    return decoded == nullptr ? nullptr : &decoded->args;
  }

 private:
  RequestView(RequestField field, std::string_view bytes, WireTypes types, const TxnLimits& limits);

  RequestField field_;
  Decoded result_ = Decoded::kOk;
  std::string_view bytes_;
  std::variant<std::monostate, storage::PutArgs, storage::DeleteRangeArgs, DecodedTxn> args_;
};

}  // namespace kvd::server
