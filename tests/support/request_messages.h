// Requests that protobuf has parsed, as arguments of the store. The arguments are views into the messages. This is
// the reference that the decoders in src/server/requests are compared with.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <memory>
#include <utility>

#include "etcdserverpb/rpc.pb.h"
#include "storage/writing/txn_args.h"

namespace kvd::storage {

inline RangeArgs ToArgs(const etcdserverpb::RangeRequest& r) {
  RangeArgs args;
  args.key = r.key();
  args.range_end = r.range_end();
  args.limit = r.limit();
  args.revision = r.revision();
  args.sort_order = static_cast<SortOrder>(r.sort_order());
  args.sort_target = static_cast<SortTarget>(r.sort_target());
  args.keys_only = r.keys_only();
  args.count_only = r.count_only();
  args.min_mod_revision = r.min_mod_revision();
  args.max_mod_revision = r.max_mod_revision();
  args.min_create_revision = r.min_create_revision();
  args.max_create_revision = r.max_create_revision();
  return args;
}

inline PutArgs ToArgs(const etcdserverpb::PutRequest& p) {
  return {.key = p.key(),
          .value = p.value(),
          .lease = p.lease(),
          .prev_kv = p.prev_kv(),
          .ignore_value = p.ignore_value(),
          .ignore_lease = p.ignore_lease()};
}

inline DeleteRangeArgs ToArgs(const etcdserverpb::DeleteRangeRequest& d) {
  return {.key = d.key(), .range_end = d.range_end(), .prev_kv = d.prev_kv()};
}

inline CompareArgs ToArgs(const etcdserverpb::Compare& c) {
  using etcdserverpb::Compare;
  return {.key = c.key(),
          .range_end = c.range_end(),
          .target = static_cast<CompareTarget>(c.target()),
          .result = static_cast<CompareResult>(c.result()),
          .number = c.target() == Compare::VERSION  ? c.version()
                    : c.target() == Compare::CREATE ? c.create_revision()
                    : c.target() == Compare::MOD    ? c.mod_revision()
                    : c.target() == Compare::LEASE  ? c.lease()
                                                    : 0,
          .value = c.target() == Compare::VALUE ? c.value() : std::string_view()};
}

inline TxnArgs ToArgs(const etcdserverpb::TxnRequest& txn) {
  TxnArgs args;
  for (const auto& compare : txn.compare()) args.compares.push_back(ToArgs(compare));
  for (const auto& [from, to] : {std::pair(&txn.success(), &args.success), {&txn.failure(), &args.failure}}) {
    for (const etcdserverpb::RequestOp& op : *from) {
      TxnOp& added = to->emplace_back();
      if (op.has_request_range()) added.request = ToArgs(op.request_range());
      if (op.has_request_put()) added.request = ToArgs(op.request_put());
      if (op.has_request_delete_range()) added.request = ToArgs(op.request_delete_range());
      if (op.has_request_txn()) added.request = std::make_unique<TxnArgs>(ToArgs(op.request_txn()));
      added.serializable = op.request_range().serializable();
    }
  }
  return args;
}

// For Store::OpenTxn. The result keeps a copy of the message.
inline std::shared_ptr<const TxnArgs> ToSharedArgs(const etcdserverpb::TxnRequest& txn) {
  auto both = std::make_shared<std::pair<etcdserverpb::TxnRequest, TxnArgs>>(txn, TxnArgs());
  both->second = ToArgs(both->first);
  return {both, &both->second};
}

inline bool HaveEqualFields(const TxnArgs& a, const TxnArgs& b) {
  const auto equal_ops = [](const TxnOp& x, const TxnOp& y) {
    if (x.request.index() != y.request.index() || x.serializable != y.serializable) return false;
    if (x.range() != nullptr) return *x.range() == *y.range();
    if (x.put() != nullptr) return *x.put() == *y.put();
    if (x.delete_range() != nullptr) return *x.delete_range() == *y.delete_range();
    return x.txn() == nullptr || HaveEqualFields(*x.txn(), *y.txn());
  };
  return a.compares == b.compares && std::ranges::equal(a.success, b.success, equal_ops) &&
         std::ranges::equal(a.failure, b.failure, equal_ops);
}

}  // namespace kvd::storage
