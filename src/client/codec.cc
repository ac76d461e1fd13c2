#include "client/codec.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "base/protobuf_wire.h"

namespace kvd::embed {
namespace {

pb::RangeRequest::SortTarget SortTargetOf(SortBy by) {
  switch (by) {
    case SortBy::kKey:
      break;
    case SortBy::kVersion:
      return pb::RangeRequest::VERSION;
    case SortBy::kCreateRevision:
      return pb::RangeRequest::CREATE;
    case SortBy::kModRevision:
      return pb::RangeRequest::MOD;
    case SortBy::kValue:
      return pb::RangeRequest::VALUE;
  }
  return pb::RangeRequest::KEY;
}

pb::Compare::CompareResult ResultOf(Is relation) {
  switch (relation) {
    case Is::kEqual:
      break;
    case Is::kNotEqual:
      return pb::Compare::NOT_EQUAL;
    case Is::kLess:
      return pb::Compare::LESS;
    case Is::kGreater:
      return pb::Compare::GREATER;
  }
  return pb::Compare::EQUAL;
}

std::string EncodeCompare(const Compare& compare) {
  pb::Compare to;
  to.set_key(compare.keys.key());
  to.set_range_end(compare.keys.range_end());
  to.set_result(ResultOf(compare.relation));
  switch (compare.target) {
    case Compare::Target::kValue:
      to.set_target(pb::Compare::VALUE);
      to.set_value(compare.value);
      break;
    case Compare::Target::kVersion:
      to.set_target(pb::Compare::VERSION);
      to.set_version(compare.number);
      break;
    case Compare::Target::kCreateRevision:
      to.set_target(pb::Compare::CREATE);
      to.set_create_revision(compare.number);
      break;
    case Compare::Target::kModRevision:
      to.set_target(pb::Compare::MOD);
      to.set_mod_revision(compare.number);
      break;
    case Compare::Target::kLease:
      to.set_target(pb::Compare::LEASE);
      to.set_lease(compare.number);
      break;
  }
  return to.SerializeAsString();
}

// Null for the other kinds.
const Txn* NestedIn(const Op& op) {
  const auto* nested = std::get_if<std::shared_ptr<const Txn>>(&op.request);
  return nested == nullptr ? nullptr : nested->get();
}

std::string EncodeOp(const Op& op) {
  std::string out;
  if (const auto* read = std::get_if<Op::Reading>(&op.request)) {
    base::AppendBytesField(out, pb::RequestOp::kRequestRangeFieldNumber,
                           EncodeRead(read->keys, read->options));
  } else if (const auto* write = std::get_if<Op::Writing>(&op.request)) {
    base::AppendBytesField(out, pb::RequestOp::kRequestPutFieldNumber,
                           EncodeWrite(write->key, write->value, write->options));
  } else if (const auto* erase = std::get_if<Op::Erasing>(&op.request)) {
    base::AppendBytesField(out, pb::RequestOp::kRequestDeleteRangeFieldNumber,
                           EncodeErase(erase->keys, erase->options));
  } else if (const Txn* nested = NestedIn(op)) {
    base::AppendBytesField(out, pb::RequestOp::kRequestTxnFieldNumber, EncodeTxn(*nested));
  }
  return out;
}

Result<TxnResult> TakeAt(int64_t revision, pb::TxnResponse& response, const Txn& txn) {
  const Status mismatch(Code::kInternal, "the response does not match the transaction", !IsReadOnly(txn));
  const std::vector<Op>& ops = response.succeeded() ? txn.then : txn.otherwise;
  if (static_cast<size_t>(response.responses_size()) != ops.size()) return mismatch;
  TxnResult result{response.succeeded(), revision, {}};
  result.results.reserve(ops.size());
  for (pb::ResponseOp& one : *response.mutable_responses()) {
    const Op& op = ops[result.results.size()];
    if (const auto* read = std::get_if<Op::Reading>(&op.request);
        read != nullptr && one.has_response_range()) {
      result.results.push_back({Take(*one.mutable_response_range(), read->options.revision)});
    } else if (one.has_response_put()) {
      result.results.push_back({Take(*one.mutable_response_put())});
    } else if (one.has_response_delete_range()) {
      result.results.push_back({Take(*one.mutable_response_delete_range())});
    } else if (const Txn* nested = NestedIn(op); nested != nullptr && one.has_response_txn()) {
      // Its header has no revision.
      Result<TxnResult> inner = TakeAt(revision, *one.mutable_response_txn(), *nested);
      if (!inner.ok()) return mismatch;
      result.results.push_back({*std::move(inner)});
    } else {
      return mismatch;
    }
  }
  return result;
}

}  // namespace

std::string EncodeRead(const KeyRange& keys, const ReadOptions& options) {
  pb::RangeRequest request;
  request.set_key(keys.key());
  request.set_range_end(keys.range_end());
  request.set_revision(options.revision);
  request.set_limit(options.limit);
  request.set_sort_target(SortTargetOf(options.sort_by));
  if (options.reverse || options.sort_by != SortBy::kKey)
    request.set_sort_order(options.reverse ? pb::RangeRequest::DESCEND : pb::RangeRequest::ASCEND);
  request.set_keys_only(options.keys_only);
  request.set_count_only(options.count_only);
  request.set_serializable(options.serializable);
  request.set_min_mod_revision(options.min_mod_revision);
  request.set_max_mod_revision(options.max_mod_revision);
  request.set_min_create_revision(options.min_create_revision);
  request.set_max_create_revision(options.max_create_revision);
  return request.SerializeAsString();
}

// Field by field, so that the value is copied once.
std::string EncodeWrite(std::string_view key, std::string_view value, const WriteOptions& options) {
  constexpr size_t kOtherBytes = 32;
  std::string out;
  out.reserve(key.size() + value.size() + kOtherBytes);
  base::AppendBytesField(out, pb::PutRequest::kKeyFieldNumber, key);
  base::AppendBytesField(out, pb::PutRequest::kValueFieldNumber, value);
  base::AppendInt64Field(out, pb::PutRequest::kLeaseFieldNumber, options.lease);
  base::AppendBoolField(out, pb::PutRequest::kPrevKvFieldNumber, options.previous);
  base::AppendBoolField(out, pb::PutRequest::kIgnoreValueFieldNumber, options.keep_value);
  base::AppendBoolField(out, pb::PutRequest::kIgnoreLeaseFieldNumber, options.keep_lease);
  return out;
}

std::string EncodeErase(const KeyRange& keys, const EraseOptions& options) {
  pb::DeleteRangeRequest request;
  request.set_key(keys.key());
  request.set_range_end(keys.range_end());
  request.set_prev_kv(options.previous);
  return request.SerializeAsString();
}

std::string EncodeTxn(const Txn& txn) {
  std::string out;
  for (const Compare& compare : txn.conditions)
    base::AppendBytesField(out, pb::TxnRequest::kCompareFieldNumber, EncodeCompare(compare));
  for (const Op& op : txn.then)
    base::AppendBytesField(out, pb::TxnRequest::kSuccessFieldNumber, EncodeOp(op));
  for (const Op& op : txn.otherwise)
    base::AppendBytesField(out, pb::TxnRequest::kFailureFieldNumber, EncodeOp(op));
  return out;
}

bool IsReadOnly(const Txn& txn) {
  const auto reads = [](const Op& op) {
    const Txn* nested = NestedIn(op);
    return nested != nullptr ? IsReadOnly(*nested) : std::holds_alternative<Op::Reading>(op.request);
  };
  return std::all_of(txn.then.begin(), txn.then.end(), reads) &&
         std::all_of(txn.otherwise.begin(), txn.otherwise.end(), reads);
}

KeyValue Take(mvccpb::KeyValue& kv) {
  return {std::move(*kv.mutable_key()),
          std::move(*kv.mutable_value()),
          kv.create_revision(),
          kv.mod_revision(),
          kv.version(),
          kv.lease()};
}

Page Take(pb::RangeResponse& response, int64_t asked) {
  // The header has the store's revision, also for a read of an older one.
  Page page{{}, asked > 0 ? asked : response.header().revision(), response.count(), response.more()};
  page.kvs.reserve(static_cast<size_t>(response.kvs_size()));
  for (mvccpb::KeyValue& kv : *response.mutable_kvs()) page.kvs.push_back(Take(kv));
  return page;
}

Result<std::optional<KeyValue>> TakeFirst(pb::RangeResponse& response) {
  return response.kvs().empty() ? std::nullopt : std::optional(Take(*response.mutable_kvs(0)));
}

bool RevisionOnly::ParseFromString(std::string_view response) {
  base::FieldReader fields(response);
  while (fields.Next()) {
    if (fields.field() != pb::PutResponse::kHeaderFieldNumber) continue;
    base::FieldReader header(fields.bytes());
    while (header.Next()) {
      if (header.field() == pb::ResponseHeader::kRevisionFieldNumber &&
          header.type() == base::WireType::kVarint)
        revision = static_cast<int64_t>(header.varint());
    }
    if (!header.ok()) return false;
  }
  return fields.ok();
}

Written Take(pb::PutResponse& response) {
  Written written{response.header().revision()};
  if (response.has_prev_kv()) written.previous = Take(*response.mutable_prev_kv());
  return written;
}

Erased Take(pb::DeleteRangeResponse& response) {
  Erased erased{response.header().revision(), response.deleted()};
  for (mvccpb::KeyValue& kv : *response.mutable_prev_kvs()) erased.previous.push_back(Take(kv));
  return erased;
}

Result<TxnResult> Take(pb::TxnResponse& response, const Txn& txn) {
  return TakeAt(response.header().revision(), response, txn);
}

KeyRange RestAfter(const Page& page, const KeyRange& keys, bool reverse) {
  const std::string& last = page.kvs.back().key;
  return reverse ? KeyRange::Between(keys.key(), last) : KeyRange::Raw(last + '\0', keys.range_end());
}

}  // namespace kvd::embed
