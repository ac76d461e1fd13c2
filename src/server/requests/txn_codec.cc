#include "server/requests/txn_codec.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/requests/kv_requests.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {
namespace {

using etcdserverpb::Compare;
using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;
using storage::CompareTarget;

// Each transaction adds two levels of messages, and the innermost operations add two more.
constexpr int kMaxMessages = static_cast<int>(2 * kMaxTxnDepth + 4);
// A field takes no fewer bytes.
constexpr size_t kLeastFieldBytes = 2;

// The declared fields of a message, as bits. Field 64 has bit 0, since there is no field 0.
struct Shape {
  uint64_t numbers = 0;
  uint64_t strings = 0;  // and messages
  // Parts of the two sets above.
  uint64_t booleans = 0;
  uint64_t enums = 0;
  uint64_t one_of = 0;  // no other field has a number between them
  uint64_t lists = 0;
};
constexpr uint64_t Bit(uint32_t field) {
  return uint64_t{1} << (field % 64);
}
constexpr uint64_t Bits(uint32_t first, uint32_t last) {
  return Bit(last + 1) - Bit(first);
}
constexpr Shape kTxnShape{.strings = Bits(1, 3), .lists = Bits(1, 3)};
constexpr Shape kOperationShape{.strings = Bits(1, 4), .one_of = Bits(1, 4)};
constexpr Shape kCompareShape{.numbers = Bits(1, 2) | Bits(4, 6) | Bit(8),
                              .strings = Bit(3) | Bit(7) | Bit(64),
                              .enums = Bits(1, 2),
                              .one_of = Bits(4, 8)};
constexpr Shape kRangeShape{
    .numbers = Bits(3, 13), .strings = Bits(1, 2), .booleans = Bits(7, 9), .enums = Bits(5, 6)};
constexpr Shape kPutShape{.numbers = Bits(3, 6), .strings = Bits(1, 2), .booleans = Bits(4, 6)};
constexpr Shape kDeleteShape{.numbers = Bit(3), .strings = Bits(1, 2), .booleans = Bit(3)};

// Whether an encoder writes this field after the field `before`, which is 0 at the start of a message.
bool IsPlainField(const FieldReader& field, uint32_t before, const Shape& shape) {
  const uint64_t bit = Bit(field.field());
  const uint64_t declared = field.type() == WireType::kVarint   ? shape.numbers
                            : field.type() == WireType::kLength ? shape.strings
                                                                : 0;
  if (field.field() > 64 || (declared & bit) == 0) return false;
  if ((shape.lists & bit) != 0) return field.field() >= before;
  if (field.field() <= before) return false;
  if ((shape.one_of & bit) != 0) return (shape.one_of & Bit(before)) == 0;
  const auto value = static_cast<int64_t>(field.varint());  // of a field with a length, the length
  if ((shape.booleans & bit) != 0) return value == 1;
  return value != 0 && ((shape.enums & bit) == 0 || value == static_cast<int32_t>(value));
}

// Calls `take` with each field until it returns false. True if it has taken all, and the message is plain.
template <typename Take>
bool ReadPlain(std::string_view message, const Shape& shape, Take take) {
  size_t shortest = 0;
  FieldReader field(message);
  for (uint32_t before = 0; field.Next(); before = field.field()) {
    if (!IsPlainField(field, before, shape) || !take(field)) return false;
    shortest += base::VarintSize(uint64_t{field.field()} << 3) + base::VarintSize(field.varint()) +
                field.bytes().size();
  }
  return field.ok() && shortest == message.size();
}

bool IsPlain(std::string_view message, const Shape& shape) {
  return ReadPlain(message, shape, [](const FieldReader&) { return true; });
}

// The field of a Compare that has the operand for this target; 0: none.
uint32_t OperandOf(CompareTarget target) {
  switch (target) {
    case CompareTarget::kVersion:
      return Compare::kVersionFieldNumber;
    case CompareTarget::kCreate:
      return Compare::kCreateRevisionFieldNumber;
    case CompareTarget::kMod:
      return Compare::kModRevisionFieldNumber;
    case CompareTarget::kValue:
      return Compare::kValueFieldNumber;
    case CompareTarget::kLease:
      return Compare::kLeaseFieldNumber;
  }
  return 0;
}

bool ReadCompare(std::string_view message, storage::CompareArgs* out) {
  std::optional<FieldReader> operand;
  const bool plain = ReadPlain(message, kCompareShape, [&](const FieldReader& field) {
    switch (field.field()) {
      case Compare::kResultFieldNumber:
        out->result = static_cast<storage::CompareResult>(static_cast<int32_t>(field.varint()));
        break;
      case Compare::kTargetFieldNumber:
        out->target = static_cast<CompareTarget>(static_cast<int32_t>(field.varint()));
        break;
      case Compare::kKeyFieldNumber:
        out->key = field.bytes();
        break;
      case Compare::kRangeEndFieldNumber:
        out->range_end = field.bytes();
        break;
      default:
        operand = field;
    }
    return true;
  });
  if (!operand || operand->field() != OperandOf(out->target)) return plain;
  if (out->target == CompareTarget::kValue) {
    out->value = operand->bytes();
  } else {
    out->number = static_cast<int64_t>(operand->varint());
  }
  return plain;
}

class PlainDecoder {
 public:
  // Bytes with more than `plain_depth` levels do not count as plain.
  PlainDecoder(const TxnLimits& limits, int64_t plain_depth) : limits_(limits), plain_depth_(plain_depth) {}

  // kMalformed if the bytes are not plain.
  Decoded Decode(std::string_view bytes, storage::TxnArgs* out) {
    return ReadTxn(bytes, 1, out) ? Decoded::kOk : failure_;
  }

 private:
  bool Fail(Decoded why) {
    failure_ = why;
    return false;
  }

  // Null if the list must not grow.
  template <typename Element>
  Element* AddTo(std::vector<Element>& list) {
    if (static_cast<int64_t>(list.size()) >= limits_.list) {
      failure_ = Decoded::kTooManyOps;
    } else if (++total_ > limits_.total) {
      failure_ = Decoded::kLong;
    } else {
      return &list.emplace_back();
    }
    return nullptr;
  }

  bool ReadTxn(std::string_view message, int64_t depth, storage::TxnArgs* out) {
    if (depth > limits_.depth) return Fail(Decoded::kTooManyOps);
    return depth <= plain_depth_ && ReadPlain(message, kTxnShape, [&](const FieldReader& field) {
             if (field.field() == TxnRequest::kCompareFieldNumber) {
               storage::CompareArgs* const compare = AddTo(out->compares);
               return compare != nullptr && ReadCompare(field.bytes(), compare);
             }
             storage::TxnOp* const op =
                 AddTo(field.field() == TxnRequest::kSuccessFieldNumber ? out->success : out->failure);
             return op != nullptr && ReadOperation(field.bytes(), depth, op);
           });
  }

  bool ReadOperation(std::string_view message, int64_t depth, storage::TxnOp* out) {
    return ReadPlain(message, kOperationShape,
                     [&](const FieldReader& field) { return ReadRequest(field, depth, out); });
  }

  bool ReadRequest(const FieldReader& field, int64_t depth, storage::TxnOp* out) {
    const std::string_view bytes = field.bytes();
    switch (field.field()) {
      case RequestOp::kRequestRangeFieldNumber: {
        RangeCall range;
        if (!IsPlain(bytes, kRangeShape) || !ReadRange(bytes, &range)) return false;
        out->request = range.args;
        out->serializable = range.serializable;
        return true;
      }
      case RequestOp::kRequestPutFieldNumber:
        return IsPlainPut(bytes) && ReadPut(bytes, &out->request.emplace<storage::PutArgs>());
      case RequestOp::kRequestDeleteRangeFieldNumber:
        return IsPlain(bytes, kDeleteShape) &&
               ReadDeleteRange(bytes, &out->request.emplace<storage::DeleteRangeArgs>());
      default: {
        auto nested = std::make_unique<storage::TxnArgs>();
        storage::TxnArgs* const txn = nested.get();
        out->request = std::move(nested);
        return ReadTxn(bytes, depth + 1, txn);
      }
    }
  }

  const TxnLimits limits_;
  const int64_t plain_depth_;
  int64_t total_ = 0;
  Decoded failure_ = Decoded::kMalformed;
};

// Bounds the work of protobuf's parser, which depends on the number of fields and hardly on the size of values.
class FieldBudget {
 public:
  explicit FieldBudget(int64_t fields) : left_(fields) {}
  bool Covers(std::string_view txn) { return MostFields(txn) <= left_ || Spend(txn, Kind::kTxn, 1); }

 private:
  enum class Kind { kTxn, kOperation, kFlat };

  static int64_t MostFields(std::string_view message) {
    return static_cast<int64_t>(message.size() / kLeastFieldBytes);
  }

  static std::optional<Kind> KindOf(Kind outer, const FieldReader& field) {
    if (outer == Kind::kFlat || field.type() != WireType::kLength) return std::nullopt;
    if (outer == Kind::kTxn) {
      if (field.field() > TxnRequest::kFailureFieldNumber) return std::nullopt;
      return field.field() == TxnRequest::kCompareFieldNumber ? Kind::kFlat : Kind::kOperation;
    }
    if (field.field() > RequestOp::kRequestTxnFieldNumber) return std::nullopt;
    return field.field() == RequestOp::kRequestTxnFieldNumber ? Kind::kTxn : Kind::kFlat;
  }

  bool Spend(std::string_view message, Kind kind, int level) {
    FieldReader field(message);
    while (level <= kMaxMessages && field.Next()) {
      const std::optional<Kind> inner = KindOf(kind, field);
      if (--left_ < 0 || (inner && !Spend(field.bytes(), *inner, level + 1))) return false;
    }
    if (level > kMaxMessages || !field.ok()) left_ -= MostFields(message);
    return left_ >= 0;
  }

  int64_t left_;
};

}  // namespace

bool IsPlainPut(std::string_view bytes) {
  return IsPlain(bytes, kPutShape);
}

DecodedTxn DecodeTxn(std::string_view bytes, const TxnLimits& limits) {
  DecodedTxn txn;
  txn.result = PlainDecoder(limits, kMaxTxnDepth).Decode(bytes, &txn.args);
  if (txn.result != Decoded::kMalformed) return txn;
  // A later field may replace what has been read.
  txn.args = {};
  if (!FieldBudget(limits.total).Covers(bytes)) {
    txn.result = Decoded::kLong;
    return txn;
  }
  TxnRequest parsed;
  if (!ParseTxn(bytes, &parsed)) return txn;
  parsed.DiscardUnknownFields();
  txn.plain = std::make_unique<std::string>(parsed.SerializeAsString());
  txn.result = PlainDecoder(limits, kMaxMessages).Decode(*txn.plain, &txn.args);
  KVD_CHECK(txn.result != Decoded::kMalformed, "protobuf writes plain bytes");
  return txn;
}

std::optional<int64_t> CountTxnOps(std::string_view bytes, int64_t max_ops, int64_t depth) {
  const auto list_of = [](const FieldReader& field) {
    return field.type() == WireType::kLength && field.field() <= TxnRequest::kFailureFieldNumber
               ? field.field()
               : 0;
  };
  std::array<int64_t, 4> sizes{};  // by field; 0: unknown ones
  for (FieldReader field(bytes); field.Next();) ++sizes[list_of(field)];
  max_ops -= std::max({sizes[1], sizes[2], sizes[3]});
  if (max_ops < 0 || depth > kMaxTxnDepth) return std::nullopt;
  int64_t total = sizes[1] + sizes[2] + sizes[3];
  FieldReader field(bytes);
  while (field.Next()) {
    if (list_of(field) < TxnRequest::kSuccessFieldNumber) continue;
    FieldReader request(field.bytes());
    while (request.Next()) {
      if (request.field() != RequestOp::kRequestTxnFieldNumber || request.type() != WireType::kLength)
        continue;
      const std::optional<int64_t> nested = CountTxnOps(request.bytes(), max_ops, depth + 1);
      if (!nested) return std::nullopt;
      total += *nested;
    }
    if (!request.ok()) total += static_cast<int64_t>(field.bytes().size() / kLeastFieldBytes);
  }
  return field.ok() ? total : static_cast<int64_t>(bytes.size() / kLeastFieldBytes);
}

bool ParseTxn(std::string_view bytes, TxnRequest* out) {
  return ParseRequest(bytes, out, kMaxMessages);
}

}  // namespace kvd::server
