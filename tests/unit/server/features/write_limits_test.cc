#include "server/features/limits/write_limits.h"

#include <chrono>
#include <string>

#include "base/protobuf_wire.h"
#include "service_fixture.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

constexpr char kFull[] =
    "8 etcdserver: the keys with this prefix take as much room as they may (kvctl limit list)";

TEST(WriteLimit, ValuesRoundTrip) {
  const WriteLimit limit{.prefix = "/a/", .max_bytes = 5, .writes_per_second = 7, .bytes_per_second = 9};
  const auto read = ParseLimit("/_kvd/limits//a/", ValueOf(limit));
  ASSERT_TRUE(read);
  EXPECT_EQ(read->prefix, "/a/");
  EXPECT_EQ(read->max_bytes, 5);
  EXPECT_EQ(read->writes_per_second, 7);
  EXPECT_EQ(read->bytes_per_second, 9);
  EXPECT_TRUE(ParseLimit("/_kvd/limits/a", R"({"max_bytes":5,"of_a_later_release":1})"));
  for (const char* value :
       {"", "x", "5", "{\"max_bytes\":-1}", "{\"max_bytes\":\"1\"}", "{\"writes_per_second\":1.5}"}) {
    EXPECT_FALSE(ParseLimit("/_kvd/limits/a", value)) << value;
  }
}

TEST(WriteLimit, WhatMembersDoNotEnforce_IsInvalid) {
  EXPECT_FALSE(ParseLimit("/_kvd/limits/" + std::string(5000, 'a'), R"({"max_bytes":5})"));
  EXPECT_FALSE(ParseLimit("/_kvd/limits//_kvd/limits/", R"({"max_bytes":5})"));
}

TEST(WriteLimit, OfAUser) {
  const WriteLimit limit{.user = "ann", .writes_per_second = 7};
  EXPECT_EQ(KeyOf(limit), "/_kvd/user-limits/ann");
  EXPECT_EQ(ParseLimit(KeyOf(limit), ValueOf(limit)), limit);
  EXPECT_FALSE(ParseLimit("/_kvd/user-limits/", ValueOf(limit))) << "no name";
  EXPECT_FALSE(ParseLimit("/_kvd/user-limits/ann", R"({"max_bytes":5})"));
}

class WriteLimitsTest : public ServiceTest {
 protected:
  static pb::PutRequest PutOf(const std::string& key, size_t bytes) {
    pb::PutRequest put;
    put.set_key(key);
    put.set_value(std::string(bytes, 'x'));
    return put;
  }
  // Without the name of the limit, which tenants_test.cc checks.
  std::string ErrorOf(const std::string& method, const google::protobuf::MessageLite& request) {
    const std::string error = ServiceTest::ErrorOf(method, request);
    return error.substr(0, error.find(": the prefix "));
  }
  // The error of a put, or "".
  std::string TryPut(const std::string& key, size_t bytes = 1) {
    const std::string error = ErrorOf("KV/Put", PutOf(key, bytes));
    return error == "0 " ? "" : error;
  }
  void Set(const std::string& prefix, const std::string& value) { Put("/_kvd/limits/" + prefix, value); }
};

TEST_F(WriteLimitsTest, MaxBytes_RefusesGrowthOnly) {
  Set("/a/", R"({"max_bytes":10000})");
  EXPECT_EQ(TryPut("/a/1", 6000), "");
  EXPECT_EQ(TryPut("/a/2", 6000), kFull);
  EXPECT_EQ(TryPut("/b/2", 60000), "") << "another prefix";
  EXPECT_EQ(TryPut("/a/1", 5000), "") << "it takes less than before";

  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = PutOf("/a/3", 6000);
  EXPECT_EQ(ErrorOf("KV/Txn", txn), kFull);
  *txn.add_success()->mutable_request_txn()->add_failure()->mutable_request_put() = PutOf("/a/4", 1);
  txn.mutable_success()->DeleteSubrange(0, 1);
  EXPECT_EQ(ErrorOf("KV/Txn", txn), "0 ");

  pb::DeleteRangeRequest remove;
  remove.set_key("/a/1");
  Call<pb::DeleteRangeResponse>("KV/DeleteRange", remove);
  EXPECT_EQ(TryPut("/a/2", 6000), "") << "there is room again";
  Set("/a/", R"({"max_bytes":100})");
  EXPECT_EQ(TryPut("/a/5"), kFull) << "a changed limit has an effect at once";
  remove.set_key("/_kvd/limits//a/");
  Call<pb::DeleteRangeResponse>("KV/DeleteRange", remove);
  EXPECT_EQ(TryPut("/a/5"), "");
}

TEST_F(WriteLimitsTest, ChangeOfAFewBytes_CountsExactly) {
  pb::LeaseGrantRequest grant;
  grant.set_id(INT64_MAX / 2);
  grant.set_ttl(1000);
  Call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant);
  pb::PutRequest leased = PutOf("/a/1", 1000);
  leased.set_lease(grant.id());
  ASSERT_EQ(ErrorOf("KV/Put", leased), "0 ");
  ASSERT_EQ(TryPut("/a/2", 1000), "");
  Set("/a/", R"({"max_bytes":100})");
  leased.mutable_value()->append("xx");
  EXPECT_EQ(ErrorOf("KV/Put", leased), kFull);
  EXPECT_EQ(TryPut("/a/3", 0), kFull);
  EXPECT_EQ(TryPut("/a/2", 1001), kFull);
  EXPECT_EQ(TryPut("/a/2", 1000), "");
  EXPECT_EQ(TryPut("/a/2", 999), "");
}

TEST_F(WriteLimitsTest, AFullPrefix_TakesUpdatesOfKubernetesThatAddLittle) {
  Set("/a/", R"({"max_bytes":2000})");
  ASSERT_EQ(TryPut("/a/1", 1000), "");
  Set("/a/", R"({"max_bytes":100})");
  pb::PutRequest put = PutOf("/a/1", 1000);
  const auto grow = [&](std::string_view start, size_t bytes) {
    pb::PutRequest larger = put;
    larger.set_value(std::string(start) + std::string(put.value().size() + bytes - start.size(), 'x'));
    std::string error = ErrorOf("KV/Put", larger);
    if (error == "0 ") put = larger;
    return error;
  };
  using std::string_view_literals::operator""sv;
  for (const std::string_view start :
       {"k8s\0"sv, "k8s:enc:"sv, "\0k8s"sv, "\xd9\xd9\xf7"sv, R"({"kind":"Pod","apiVersion":"v1")"sv}) {
    EXPECT_EQ(grow(start, 4000), "0 ") << start;
    EXPECT_EQ(grow(start, 4200), kFull) << start;
  }
  EXPECT_EQ(grow(R"({"list":[)", 100), kFull);
  EXPECT_EQ(grow("k8s is a word", 100), kFull);
}

TEST_F(WriteLimitsTest, TheLargerBranchOfATransactionCounts) {
  Set("/a/", R"({"max_bytes":10000})");
  EXPECT_EQ(TryPut("/a/1", 6000), "");
  pb::TxnRequest txn;  // the branch that makes a key smaller does not run
  *txn.add_success()->mutable_request_put() = PutOf("/a/2", 6000);
  *txn.add_failure()->mutable_request_put() = PutOf("/a/1", 0);
  EXPECT_EQ(ErrorOf("KV/Txn", txn), kFull);
}

// Protobuf joins the parts of a field that comes twice.
TEST_F(WriteLimitsTest, APutInTwoParts_IsMeasuredAsAWhole) {
  Set("/a/", R"({"max_bytes":10000})");
  pb::PutRequest key, value;
  key.set_key("/a/1");
  value.set_value(std::string(20'000, 'x'));
  std::string operation, txn;
  base::AppendBytesField(operation, 2, key.SerializeAsString());
  base::AppendBytesField(operation, 2, value.SerializeAsString());
  base::AppendBytesField(txn, 2, operation);
  const auto call = Start("KV/Txn", txn);
  ASSERT_TRUE(cluster_.RunUntil([&call] { return call->finished(); }));
  EXPECT_THAT("8 " + call->error(), testing::StartsWith(kFull));
}

TEST_F(WriteLimitsTest, DeletionsAreNeverRefused) {
  Put("/a/1", "x");
  Set("/a/", R"({"max_bytes":1,"writes_per_second":1})");
  pb::DeleteRangeRequest remove;
  remove.set_key("/a/");
  remove.set_range_end("/a0");
  for (int i = 0; i < 10; ++i) Call<pb::DeleteRangeResponse>("KV/DeleteRange", remove);
}

TEST_F(WriteLimitsTest, LongValuesAreNoLimits) {
  Set("/a/", R"({"max_bytes":1,"text":")" + std::string(10'000, 'x') + "\"}");
  EXPECT_EQ(TryPut("/a/1", 1000), "");
}

TEST_F(WriteLimitsTest, WritesPerSecond_AreCountedOverTime) {
  Set("/a/", R"({"writes_per_second":20})");
  int done = 0;
  const base::Nanos end = io_->clock().Monotonic() + std::chrono::seconds(5);
  while (io_->clock().Monotonic() < end) {
    ASSERT_EQ(TryPut("/a/" + std::to_string(done % 3)), "");
    ++done;
  }
  EXPECT_GE(done, 90);
  EXPECT_LE(done, 130) << "20 in each of 5 seconds, and 20 more at the start";
  EXPECT_EQ(TryPut("/b/1"), "");
}

TEST_F(WriteLimitsTest, WritesUnderWay_Count) {
  Set("/a/", R"({"writes_per_second":10})");
  std::vector<std::shared_ptr<support::FakeUnaryCall>> calls;
  for (int i = 0; i < 50; ++i) calls.push_back(Start("KV/Put", PutOf("/a/1", 1)));
  ASSERT_TRUE(cluster_.RunUntil([&] { return calls[9]->finished(); }));
  EXPECT_FALSE(calls[10]->finished());
  ASSERT_TRUE(cluster_.RunUntil([&] { return calls.back()->finished(); }));
}

TEST_F(WriteLimitsTest, ALimitForAllKeys_LeavesTheSettingsAlone) {
  Set("", R"({"max_bytes":1,"writes_per_second":1})");
  EXPECT_EQ(TryPut("a"), kFull);
  for (int i = 0; i < 10; ++i) Set("/a/", R"({"max_bytes":10000})");
  Set("", "nonsense");
  EXPECT_EQ(TryPut("a"), "") << "a limit that cannot be read has no effect";
}

constexpr char kTooManyLimits[] =
    "8 etcdserver: too many limits: there can be 100 for prefixes and 100 for users (kvctl limit list)";

class ManyLimitsTest : public WriteLimitsTest {
 protected:
  static pb::PutRequest LimitOf(const std::string& name) {
    pb::PutRequest put;
    put.set_key("/_kvd/limits//" + name + "/");
    put.set_value(R"({"max_bytes":100})");
    return put;
  }
  void SetMany(int count) {
    for (int i = 0; i < count; ++i) Call<pb::PutResponse>("KV/Put", LimitOf(std::to_string(i)));
  }
  // As a member of etcd or of an older version proposes it: without counting.
  void SetUncounted(const std::string& name) {
    auto result = cluster_.Propose(0, RequestField::kPut, LimitOf(name).SerializeAsString());
    ASSERT_TRUE(cluster_.RunUntil([&] { return result->finished; }));
  }
  bool IsInForce(const std::string& name) { return TryPut("/" + name + "/key", 1000) == kFull; }
};

TEST_F(ManyLimitsTest, OneTooMany_IsRefused) {
  SetMany(100);
  EXPECT_EQ(ErrorOf("KV/Put", LimitOf("a")), kTooManyLimits);
  EXPECT_FALSE(IsInForce("a"));
  EXPECT_TRUE(IsInForce("99"));
  EXPECT_EQ(ErrorOf("KV/Put", LimitOf("7")), "0 ") << "a change is not a further limit";
  Put("/_kvd/user-limits/ann", R"({"writes_per_second":1})");
}

TEST_F(ManyLimitsTest, InATransaction_EachBranchIsCounted) {
  SetMany(99);
  pb::TxnRequest two;
  *two.add_failure()->mutable_request_put() = LimitOf("a");
  *two.add_failure()->mutable_request_txn()->add_success()->mutable_request_put() = LimitOf("b");
  EXPECT_EQ(ErrorOf("KV/Txn", two), kTooManyLimits);
  pb::TxnRequest either;
  *either.add_success()->mutable_request_put() = LimitOf("a");
  *either.add_failure()->mutable_request_put() = LimitOf("b");
  EXPECT_EQ(ErrorOf("KV/Txn", either), "0 ");
  pb::TxnRequest exchange;
  *exchange.add_success()->mutable_request_put() = LimitOf("b");
  EXPECT_EQ(ErrorOf("KV/Txn", exchange), kTooManyLimits);
  exchange.add_success()->mutable_request_delete_range()->set_key(LimitOf("a").key());
  EXPECT_EQ(ErrorOf("KV/Txn", exchange), "0 ");
  EXPECT_TRUE(IsInForce("b"));
  EXPECT_FALSE(IsInForce("a"));
}

TEST_F(ManyLimitsTest, LimitsUnderWay_Count) {
  SetMany(95);
  std::vector<std::shared_ptr<support::FakeUnaryCall>> calls(20);
  for (size_t i = 0; i < calls.size(); ++i) calls[i] = Start("KV/Put", LimitOf("new" + std::to_string(i)));
  int accepted = 0;
  for (const auto& call : calls) {
    ASSERT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
    accepted += call->error().empty() ? 1 : 0;
  }
  EXPECT_EQ(accepted, 5);
}

TEST_F(ManyLimitsTest, InvalidRecords_TakeNoPlace) {
  for (int i = 0; i < 150; ++i) Set("/!" + std::to_string(i) + "/", "nonsense");
  SetMany(100);
  EXPECT_TRUE(IsInForce("99"));
  EXPECT_EQ(ErrorOf("KV/Put", LimitOf("!1")), kTooManyLimits) << "a record that becomes valid is a new limit";
}

TEST_F(ManyLimitsTest, MoreThanAllowedInTheStore_AreAllInForce) {
  for (int i = 0; i < 130; ++i) SetUncounted(std::to_string(i));
  for (int i = 0; i < 130; ++i) EXPECT_TRUE(IsInForce(std::to_string(i))) << i;
  EXPECT_EQ(ErrorOf("KV/Put", LimitOf("a")), kTooManyLimits);
  EXPECT_EQ(ErrorOf("KV/Put", LimitOf("7")), "0 ");
}

TEST_F(ManyLimitsTest, RemovedLimits_HideNone) {
  Call<pb::PutResponse>("KV/Put", LimitOf("z"));
  for (int round = 0; round < 12; ++round) {
    for (int i = 0; i < 99; ++i) {
      Call<pb::PutResponse>("KV/Put", LimitOf("job" + std::to_string(round * 100 + i)));
    }
    pb::DeleteRangeRequest remove;
    remove.set_key("/_kvd/limits//job");
    remove.set_range_end("/_kvd/limits//joc");
    Call<pb::DeleteRangeResponse>("KV/DeleteRange", remove);
  }
  EXPECT_TRUE(IsInForce("z"));
}

}  // namespace
}  // namespace kvd::server
