#include "server/requests/kv_requests.h"

#include <gtest/gtest.h>

#include <ctime>

#include "etcdserverpb/rpc.pb.h"
#include "server/requests/txn_codec.h"
#include "support/request_messages.h"

namespace kvd::server {
namespace {

using etcdserverpb::TxnRequest;

void AddPut(TxnRequest* txn, const std::string& key) {
  txn->add_success()->mutable_request_put()->set_key(key);
}
void AddDelete(TxnRequest* txn, const std::string& key, const std::string& end = "") {
  auto* op = txn->add_success()->mutable_request_delete_range();
  op->set_key(key);
  op->set_range_end(end);
}

TEST(KvRequests, Range_ReadsEveryField) {
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  request.set_range_end("b");
  request.set_limit(5);
  request.set_revision(7);
  request.set_sort_order(etcdserverpb::RangeRequest::DESCEND);
  request.set_sort_target(etcdserverpb::RangeRequest::VALUE);
  request.set_serializable(true);
  request.set_keys_only(true);
  request.set_count_only(true);
  request.set_min_mod_revision(1);
  request.set_max_mod_revision(2);
  request.set_min_create_revision(3);
  request.set_max_create_revision(4);
  std::string bytes = request.SerializeAsString();
  RangeCall call;
  ASSERT_TRUE(ReadRange(bytes, &call));
  EXPECT_EQ(call.args.key, "a");
  EXPECT_EQ(call.args.range_end, "b");
  EXPECT_EQ(call.args.limit, 5);
  EXPECT_EQ(call.args.revision, 7);
  EXPECT_EQ(call.args.sort_order, storage::SortOrder::kDescend);
  EXPECT_EQ(call.args.sort_target, storage::SortTarget::kValue);
  EXPECT_TRUE(call.serializable && call.args.keys_only && call.args.count_only);
  EXPECT_EQ(call.args.min_mod_revision, 1);
  EXPECT_EQ(call.args.max_mod_revision, 2);
  EXPECT_EQ(call.args.min_create_revision, 3);
  EXPECT_EQ(call.args.max_create_revision, 4);
}

TEST(KvRequests, WrongWireTypes_AreRefused) {
  storage::PutArgs put;
  EXPECT_FALSE(ReadPut("\x08\x01", &put)) << "a number for the key";
  EXPECT_FALSE(ReadPut(std::string("\x1a\x01x", 3), &put)) << "bytes for the lease";
  RangeCall range;
  EXPECT_FALSE(ReadRange(std::string("\x1a\x01x", 3), &range)) << "bytes for the limit";
  storage::DeleteRangeArgs del;
  EXPECT_FALSE(ReadDeleteRange("\x0a\x7f", &del)) << "cut short";
}

// A log entry has the effect that it always had, whatever an older version let into it.
TEST(KvRequests, WrongWireTypes_OfLogEntries_AreIgnored) {
  storage::PutArgs put;
  const std::string odd(
      "\x08\x01\x12\x01v\x1a\x03"
      "abc\x28\x01\x30",
      13);
  EXPECT_FALSE(ReadPut(odd, &put, WireTypes::kAny)) << "cut short";
  EXPECT_EQ(put.key, "") << "a number for the key";
  EXPECT_EQ(put.value, "v");
  EXPECT_EQ(put.lease, 3) << "bytes for the lease";
  EXPECT_TRUE(put.ignore_value);
  EXPECT_FALSE(put.ignore_lease);
  storage::DeleteRangeArgs del;
  const std::string bytes_for_the_flag("\x0a\x01k\x1a\x01x", 6);
  EXPECT_TRUE(ReadDeleteRange(bytes_for_the_flag, &del, WireTypes::kAny));
  EXPECT_EQ(del.key, "k");
  EXPECT_TRUE(del.prev_kv) << "bytes for the flag";
}

TEST(KvRequests, Put_Checks) {
  EXPECT_EQ(CheckPut({.key = ""}), Error::kEmptyKey);
  EXPECT_EQ(CheckPut({.key = "k", .value = "v", .ignore_value = true}), Error::kValueProvided);
  EXPECT_EQ(CheckPut({.key = "k", .lease = 1, .ignore_lease = true}), Error::kLeaseProvided);
  EXPECT_EQ(CheckPut({.key = "k", .value = "v"}), Error::kOk);
}

TEST(KvRequests, Range_SortOutOfRange) {
  storage::RangeArgs args;
  args.key = "k";
  args.sort_order = static_cast<storage::SortOrder>(3);
  EXPECT_EQ(CheckRange(args), Error::kInvalidSortOption);
}

TEST(KvRequests, Txn_KeysWrittenTwice) {
  TxnRequest twice;
  AddPut(&twice, "a");
  AddPut(&twice, "a");
  EXPECT_EQ(CheckTxn(storage::ToArgs(twice), 128), Error::kDuplicateKey);

  TxnRequest deleted;
  AddPut(&deleted, "b");
  AddDelete(&deleted, "a", "c");
  EXPECT_EQ(CheckTxn(storage::ToArgs(deleted), 128), Error::kDuplicateKey);

  TxnRequest deletes;
  AddDelete(&deletes, "a", "c");
  AddDelete(&deletes, "b", "d");
  AddPut(&deletes, "x");
  EXPECT_EQ(CheckTxn(storage::ToArgs(deletes), 128), Error::kOk);

  // Both branches of a nested transaction may put a key that nobody else does.
  TxnRequest nested;
  auto* inner = nested.add_success()->mutable_request_txn();
  inner->add_success()->mutable_request_put()->set_key("n");
  inner->add_failure()->mutable_request_put()->set_key("n");
  EXPECT_EQ(CheckTxn(storage::ToArgs(nested), 128), Error::kOk);
  AddPut(&nested, "n");
  EXPECT_EQ(CheckTxn(storage::ToArgs(nested), 128), Error::kDuplicateKey);
}

// When each put was compared with each delete, this took 10 seconds on a client thread.
TEST(KvRequests, Txn_ManyDeletesAndPuts_AreCheckedQuickly) {
  constexpr int kOps = 40'000;
  TxnRequest txn;
  for (int i = 0; i < kOps; ++i) AddDelete(&txn, "gone" + std::to_string(i));
  for (int i = 0; i < kOps; ++i) AddPut(&txn, "kept" + std::to_string(i));
  const std::clock_t started = std::clock();
  EXPECT_EQ(CheckTxn(storage::ToArgs(txn), int64_t{2} * kOps), Error::kOk);
  EXPECT_LT(std::clock() - started, 2 * CLOCKS_PER_SEC);
}

TEST(KvRequests, Txn_OperationLimits) {
  TxnRequest txn;
  for (int i = 0; i < 3; ++i) AddPut(&txn, "k" + std::to_string(i));
  EXPECT_EQ(CheckTxn(storage::ToArgs(txn), 3), Error::kOk);
  EXPECT_EQ(CheckTxn(storage::ToArgs(txn), 2), Error::kTooManyOps);
  // A nested one has what the outer one left.
  TxnRequest outer;
  *outer.add_success()->mutable_request_txn() = txn;
  EXPECT_EQ(CheckTxn(storage::ToArgs(outer), 4), Error::kOk);
  EXPECT_EQ(CheckTxn(storage::ToArgs(outer), 3), Error::kTooManyOps);
  TxnRequest unset;
  unset.add_success();
  EXPECT_EQ(CheckTxn(storage::ToArgs(unset), 128), Error::kKeyNotFound);
  TxnRequest compare;
  compare.add_compare();
  EXPECT_EQ(CheckTxn(storage::ToArgs(compare), 128), Error::kEmptyKey);
}

TEST(KvRequests, Txn_NestedAsDeepAsItsLimitAllows) {
  auto nested = [](int depth) {
    TxnRequest txn;
    TxnRequest* at = &txn;
    for (int i = 1; i < depth; ++i) at = at->add_success()->mutable_request_txn();
    return txn.SerializeAsString();
  };
  TxnRequest read;
  EXPECT_TRUE(ParseTxn(nested(200), &read));
  EXPECT_EQ(CheckTxn(storage::ToArgs(read), 128), Error::kTooManyOps);
  EXPECT_TRUE(ParseTxn(nested(129), &read));
  EXPECT_EQ(CheckTxn(storage::ToArgs(read), 128), Error::kOk);
  EXPECT_TRUE(ParseTxn(nested(kMaxTxnDepth), &read));
  EXPECT_FALSE(ParseTxn("\x12\x05garb", &read));
}

// Only what would have to be sorted or filtered is refused (ETCD: txn.IsDefaultOrdering).
TEST(KvRequests, RangeStream_TakesTheOrderThatNeedsNoSorting) {
  using storage::SortOrder;
  using storage::SortTarget;
  auto refused = [](SortOrder order, SortTarget target) {
    return RefusedAsStream({.key = "a", .sort_order = order, .sort_target = target});
  };
  EXPECT_EQ(refused(SortOrder::kNone, SortTarget::kKey), "");
  EXPECT_EQ(refused(SortOrder::kNone, SortTarget::kVersion), "");
  EXPECT_EQ(refused(SortOrder::kNone, SortTarget::kValue), "");
  EXPECT_EQ(refused(SortOrder::kAscend, SortTarget::kKey), "");
  const std::string_view sorted = "RangeStream does not support custom sort orders";
  EXPECT_EQ(refused(SortOrder::kDescend, SortTarget::kKey), sorted);
  EXPECT_EQ(refused(SortOrder::kAscend, SortTarget::kMod), sorted);
  EXPECT_EQ(RefusedAsStream({.key = "a", .sort_order = SortOrder::kDescend, .min_mod_revision = 1}), sorted);
  const std::string_view filtered = "RangeStream does not support revision filters";
  EXPECT_EQ(RefusedAsStream({.key = "a", .max_mod_revision = 1}), filtered);
  EXPECT_EQ(RefusedAsStream({.key = "a", .min_create_revision = 1}), filtered);
}

TEST(KvRequests, Txn_ReadOnly) {
  TxnRequest txn;
  EXPECT_TRUE(IsReadOnly(storage::ToArgs(txn)) && IsSerializable(storage::ToArgs(txn)));
  txn.add_success()->mutable_request_range()->set_key("a");
  EXPECT_TRUE(IsReadOnly(storage::ToArgs(txn)));
  EXPECT_FALSE(IsSerializable(storage::ToArgs(txn)));
  txn.mutable_success(0)->mutable_request_range()->set_serializable(true);
  EXPECT_TRUE(IsSerializable(storage::ToArgs(txn)));
  txn.add_failure()->mutable_request_txn();
  EXPECT_FALSE(IsReadOnly(storage::ToArgs(txn))) << "a nested transaction counts as a write";
}

}  // namespace
}  // namespace kvd::server
