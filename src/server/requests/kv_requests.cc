#include "server/requests/kv_requests.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "base/key_interval_set.h"
#include "server/lease/lease_record.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {
namespace {

using storage::TxnArgs;
using storage::TxnOp;
using storage::TxnOps;

constexpr uint64_t kKeyOverhead = 256;

bool IsBytes(const FieldReader& f) {
  return f.type() == WireType::kLength;
}
bool IsVarint(const FieldReader& f) {
  return f.type() == WireType::kVarint;
}

bool IsKnownSort(storage::SortOrder order, storage::SortTarget target) {
  int o = static_cast<int>(order);
  int t = static_cast<int>(target);
  return o >= 0 && o <= static_cast<int>(storage::SortOrder::kDescend) && t >= 0 &&
         t <= static_cast<int>(storage::SortTarget::kValue);
}

bool ReadRangeNumber(const FieldReader& f, RangeCall* out) {
  storage::RangeArgs& a = out->args;
  int64_t value = static_cast<int64_t>(f.varint());
  switch (f.field()) {
    case 3:
      a.limit = value;
      break;
    case 4:
      a.revision = value;
      break;
    case 5:
      a.sort_order = static_cast<storage::SortOrder>(value);
      break;
    case 6:
      a.sort_target = static_cast<storage::SortTarget>(value);
      break;
    case 7:
      out->serializable = value != 0;
      break;
    case 8:
      a.keys_only = value != 0;
      break;
    case 9:
      a.count_only = value != 0;
      break;
    case 10:
      a.min_mod_revision = value;
      break;
    case 11:
      a.max_mod_revision = value;
      break;
    case 12:
      a.min_create_revision = value;
      break;
    case 13:
      a.max_create_revision = value;
      break;
    default:
      break;
  }
  return f.field() > 13 || IsVarint(f);
}

Error CheckLimits(const TxnArgs& txn, int64_t max_ops);

Error CheckOps(const TxnOps& ops, int64_t max_ops) {
  for (const TxnOp& op : ops) {
    Error error = Error::kKeyNotFound;  // etcd's answer if no operation is set
    if (op.range() != nullptr) error = CheckRange(*op.range());
    if (op.put() != nullptr) error = CheckPut(*op.put());
    if (op.delete_range() != nullptr) error = CheckDeleteRange(*op.delete_range());
    if (op.txn() != nullptr) error = CheckLimits(*op.txn(), max_ops);
    if (error != Error::kOk) return error;
  }
  return Error::kOk;
}

Error CheckLimits(const TxnArgs& txn, int64_t max_ops) {
  const auto ops =
      static_cast<int64_t>(std::max({txn.compares.size(), txn.success.size(), txn.failure.size()}));
  if (ops > max_ops) return Error::kTooManyOps;
  for (const storage::CompareArgs& compare : txn.compares) {
    if (compare.key.empty()) return Error::kEmptyKey;
  }
  Error error = CheckOps(txn.success, max_ops - ops);
  return error != Error::kOk ? error : CheckOps(txn.failure, max_ops - ops);
}

// The keys that a branch writes, nested transactions included.
struct Writes {
  absl::flat_hash_set<std::string_view> puts;
  base::KeyIntervalSet deletes;
};

// False if a run of the branch could put a key twice, or put and delete it.
bool CollectWrites(const TxnOps& ops, Writes* out) {
  for (const TxnOp& op : ops) {
    if (op.delete_range() == nullptr) continue;
    const auto& del = *op.delete_range();
    // As with etcd, whose check takes the open end "\0" for a key, such an interval conflicts with nothing.
    if (del.range_end == std::string_view("\0", 1)) continue;
    out->deletes.Add(base::KeyInterval::FromRequest(del.key, del.range_end));
  }
  for (const TxnOp& op : ops) {
    if (op.txn() == nullptr) continue;
    Writes success;
    Writes failure;
    if (!CollectWrites(op.txn()->success, &success)) return false;
    if (!CollectWrites(op.txn()->failure, &failure)) return false;
    for (std::string_view key : success.puts) {
      if (out->deletes.Contains(key) || !out->puts.insert(key).second) return false;
    }
    for (std::string_view key : failure.puts) {
      // Only one of the two branches runs, so both may put the same key.
      if (out->deletes.Contains(key) || (!out->puts.insert(key).second && !success.puts.contains(key)))
        return false;
    }
    for (Writes* branch : {&success, &failure}) out->deletes.Add(std::move(branch->deletes));
  }
  for (const TxnOp& op : ops) {
    if (op.put() == nullptr) continue;
    std::string_view key = op.put()->key;
    if (out->deletes.Contains(key) || !out->puts.insert(key).second) return false;
  }
  return true;
}

bool OnlyRanges(const TxnOps& ops) {
  return std::all_of(ops.begin(), ops.end(), [](const TxnOp& op) { return op.range() != nullptr; });
}

bool OnlySerializable(const TxnOps& ops) {
  return std::all_of(ops.begin(), ops.end(), [](const TxnOp& op) { return op.serializable; });
}

uint64_t CostOfOps(const TxnOps& ops) {
  uint64_t cost = 0;
  for (const TxnOp& op : ops) {
    if (op.put() != nullptr) cost += server::CostOf(*op.put());
    if (op.txn() != nullptr) cost += server::CostOf(*op.txn());
  }
  return cost;
}

}  // namespace

bool ReadRange(std::string_view bytes, RangeCall* out) {
  FieldReader f(bytes);
  while (f.Next()) {
    if (f.field() <= 2) {
      if (!IsBytes(f)) return false;
      (f.field() == 1 ? out->args.key : out->args.range_end) = f.bytes();
    } else if (!ReadRangeNumber(f, out)) {
      return false;
    }
  }
  return f.ok();
}

bool ReadPut(std::string_view bytes, storage::PutArgs* out, WireTypes types) {
  FieldReader f(bytes);
  while (f.Next()) {
    if (types == WireTypes::kDeclared && (f.field() <= 2 ? !IsBytes(f) : f.field() <= 6 && !IsVarint(f))) {
      return false;
    }
    switch (f.field()) {
      case 1:
        out->key = f.bytes();
        break;
      case 2:
        out->value = f.bytes();
        break;
      case 3:
        out->lease = static_cast<int64_t>(f.varint());
        break;
      case 4:
        out->prev_kv = f.varint() != 0;
        break;
      case 5:
        out->ignore_value = f.varint() != 0;
        break;
      case 6:
        out->ignore_lease = f.varint() != 0;
        break;
      default:
        break;
    }
  }
  return f.ok();
}

bool ReadDeleteRange(std::string_view bytes, storage::DeleteRangeArgs* out, WireTypes types) {
  FieldReader f(bytes);
  while (f.Next()) {
    if (types == WireTypes::kDeclared && (f.field() <= 2 ? !IsBytes(f) : f.field() == 3 && !IsVarint(f))) {
      return false;
    }
    if (f.field() == 1) out->key = f.bytes();
    if (f.field() == 2) out->range_end = f.bytes();
    if (f.field() == 3) out->prev_kv = f.varint() != 0;
  }
  return f.ok();
}

Error CheckRange(const storage::RangeArgs& args) {
  if (args.key.empty()) return Error::kEmptyKey;
  return IsKnownSort(args.sort_order, args.sort_target) ? Error::kOk : Error::kInvalidSortOption;
}

std::string_view RefusedAsStream(const storage::RangeArgs& args) {
  const bool by_key =
      args.sort_order == storage::SortOrder::kNone ||
      (args.sort_order == storage::SortOrder::kAscend && args.sort_target == storage::SortTarget::kKey);
  if (!by_key) return "RangeStream does not support custom sort orders";
  const bool filters = args.min_mod_revision != 0 || args.max_mod_revision != 0 ||
                       args.min_create_revision != 0 || args.max_create_revision != 0;
  return filters ? "RangeStream does not support revision filters" : "";
}

Error CheckPut(const storage::PutArgs& args) {
  if (args.key.empty()) return Error::kEmptyKey;
  if (args.ignore_value && !args.value.empty()) return Error::kValueProvided;
  if (args.ignore_lease && args.lease != 0) return Error::kLeaseProvided;
  if (IsReservedLease(args.lease)) return Error::kLeaseNotFound;
  return Error::kOk;
}

Error CheckDeleteRange(const storage::DeleteRangeArgs& args) {
  return args.key.empty() ? Error::kEmptyKey : Error::kOk;
}

Error CheckTxn(const TxnArgs& txn, int64_t max_ops) {
  if (Error error = CheckLimits(txn, max_ops); error != Error::kOk) return error;
  for (const TxnOps* branch : {&txn.success, &txn.failure}) {
    Writes writes;
    if (!CollectWrites(*branch, &writes)) return Error::kDuplicateKey;
  }
  return Error::kOk;
}

bool IsReadOnly(const TxnArgs& txn) {
  return OnlyRanges(txn.success) && OnlyRanges(txn.failure);
}
bool IsSerializable(const TxnArgs& txn) {
  return OnlySerializable(txn.success) && OnlySerializable(txn.failure);
}

bool HasPut(const TxnArgs& txn) {
  const auto puts = [](const TxnOp& op) {
    return op.put() != nullptr || (op.txn() != nullptr && HasPut(*op.txn()));
  };
  return std::any_of(txn.success.begin(), txn.success.end(), puts) ||
         std::any_of(txn.failure.begin(), txn.failure.end(), puts);
}

uint64_t CostOf(const storage::PutArgs& put) {
  return kKeyOverhead + put.key.size() + put.value.size();
}
uint64_t CostOf(const TxnArgs& txn) {
  return std::max(CostOfOps(txn.success), CostOfOps(txn.failure));
}

}  // namespace kvd::server
