// A transaction as the store takes it: etcd's TxnRequest as plain structures. Keys and values are views into the
// bytes that it was decoded from (server/requests/txn_codec.h).
//
// Thread-compatible, move-only.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <variant>
#include <vector>

#include "storage/requests.h"

namespace kvd::storage {

// The values of Compare.CompareTarget and Compare.CompareResult. A request may have others.
enum class CompareTarget { kVersion = 0, kCreate = 1, kMod = 2, kValue = 3, kLease = 4 };
enum class CompareResult { kEqual = 0, kGreater = 1, kLess = 2, kNotEqual = 3 };

struct CompareArgs {
  std::string_view key = {};
  std::string_view range_end = {};
  CompareTarget target = CompareTarget::kVersion;
  CompareResult result = CompareResult::kEqual;
  // What the target is compared with. Zero or empty if the request has an operand for another target.
  int64_t number = 0;
  std::string_view value = {};

  bool reads_records() const { return target == CompareTarget::kValue || target == CompareTarget::kLease; }
  friend bool operator==(const CompareArgs&, const CompareArgs&) = default;
};

struct TxnArgs;

struct TxnOp {
  std::variant<std::monostate, RangeArgs, PutArgs, DeleteRangeArgs, std::unique_ptr<TxnArgs>> request;
  bool serializable = false;  // of a range

  // Null if the operation is of another kind, or is not set.
  const RangeArgs* range() const { return std::get_if<RangeArgs>(&request); }
  const PutArgs* put() const { return std::get_if<PutArgs>(&request); }
  const DeleteRangeArgs* delete_range() const { return std::get_if<DeleteRangeArgs>(&request); }
  const TxnArgs* txn() const {
    const auto* nested = std::get_if<std::unique_ptr<TxnArgs>>(&request);
    return nested == nullptr ? nullptr : nested->get();
  }
};
using TxnOps = std::vector<TxnOp>;

struct TxnArgs {
  std::vector<CompareArgs> compares;
  TxnOps success;
  TxnOps failure;

  const TxnOps& branch(bool succeeded) const { return succeeded ? success : failure; }
};

}  // namespace kvd::storage
