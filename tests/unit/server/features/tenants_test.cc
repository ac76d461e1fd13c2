// Several prefixes with limits in a store that runs short of space, and who learns of it.
#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "authentication_fixture.h"
#include "base/random.h"
#include "kvdpb/usage.pb.h"
#include "server/features/limits/limit_table.h"
#include "server/node/node.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr int64_t kQuota = 32 << 20;
constexpr size_t kLarge = 128 << 10;
constexpr char kLimits[] = "/kvdpb.Usage/Limits";

sim::SimCluster::Options WithQuota() {
  sim::SimCluster::Options options{.members = 1, .seed = 3};
  options.node.settings.quota_backend_bytes = kQuota;
  return options;
}

std::string ObjectOf(size_t bytes, bool is_being_deleted = false) {
  return base::StrCat(R"({"apiVersion":"v1","kind":"Pod","metadata":{"name":"a")",
                      is_being_deleted ? R"(,"deletionTimestamp":"2027-01-01T00:00:00Z")" : "",
                      R"(},"spec":")", std::string(bytes, 'x'), "\"}");
}

class TenantsTest : public ServiceTest {
 protected:
  TenantsTest() : ServiceTest(WithQuota()) {
    for (const char* prefix : {"/a/", "/b/", "/c/"})
      Put(base::StrCat("/_kvd/limits/", prefix), R"({"max_bytes":1000000})");
    Pause(std::chrono::seconds(1));
  }

  // As kube-apiserver writes. Returns the error, or "".
  std::string Write(const std::string& key, const std::string& value) {
    pb::TxnRequest txn;
    pb::PutRequest& put = *txn.add_success()->mutable_request_put();
    put.set_key(key);
    put.set_value(value);
    txn.add_failure()->mutable_request_range()->set_key(key);
    return ErrorOf("KV/Txn", txn).substr(2);
  }
  void Delete(const std::string& key) {
    pb::DeleteRangeRequest remove;
    remove.set_key(key);
    Call<pb::DeleteRangeResponse>("KV/DeleteRange", remove);
  }
  // Returns the error that ends it.
  std::string RewriteUntilRefused(const std::string& key, size_t bytes) {
    std::string error;
    for (size_t i = 0; i < 2 * kQuota / bytes && error.empty(); ++i) error = Write(key, ObjectOf(bytes));
    return error;
  }
  double Used() { return static_cast<double>(cluster_.node(0).store().size_bytes()) / kQuota; }
  kvdpb::LimitUse UseOf(int limit) {
    return Call<kvdpb::LimitsResponse>(kLimits, kvdpb::LimitsRequest()).limits(limit);
  }
  void Compact() {
    pb::CompactionRequest compaction;
    compaction.set_revision(Put("other", "x").header().revision());
    compaction.set_physical(true);
    Call<pb::CompactionResponse>("KV/Compact", compaction);
  }
};

TEST_F(TenantsTest, Rewrites_EndWhenSpaceIsShort_AndOnlyForTheirPrefix) {
  for (int i = 0; i < 16; ++i) ASSERT_EQ(Write("/b/state", ObjectOf(kLarge)), "") << "history is free";
  EXPECT_THAT(
      RewriteUntilRefused("/a/state", kLarge),
      testing::ContainsRegex("as they may .kvctl limit list.: the prefix \"/a/\" may take 1000000 B, and has "
                             "128 KiB of keys and 2. MiB of history"));
  EXPECT_NEAR(Used(), 0.82, 0.02);
  EXPECT_EQ(Write("/b/state", ObjectOf(kLarge)), "") << "it exceeds its limit too, but by little";
  EXPECT_EQ(Write("/b/new", ObjectOf(kLarge)), "");
  EXPECT_EQ(Write("without a limit", ObjectOf(kLarge)), "");
  EXPECT_EQ(UseOf(0).state(), kvdpb::LimitUse::REFUSING);
  EXPECT_EQ(UseOf(0).refusals(), 1U);
  EXPECT_EQ(UseOf(1).state(), kvdpb::LimitUse::OK);
  EXPECT_EQ(UseOf(1).puts(), 18U);

  Compact();
  EXPECT_EQ(UseOf(0).old_bytes(), 0);
  EXPECT_EQ(Write("/a/state", ObjectOf(kLarge)), "");
  cluster_.RunFor(std::chrono::seconds(61));
  EXPECT_EQ(UseOf(0).state(), kvdpb::LimitUse::OK);
}

TEST_F(TenantsTest, TheStateIsNear_BeforeTheFirstRefusal) {
  for (int i = 0; i < 500 && UseOf(0).state() == kvdpb::LimitUse::OK; ++i)
    ASSERT_EQ(Write("/a/state", ObjectOf(kLarge)), "");
  EXPECT_EQ(UseOf(0).state(), kvdpb::LimitUse::NEAR);
  EXPECT_THAT(UseOf(0).reason(), HasSubstr("of history"));
  EXPECT_LT(Used(), 0.7);
}

TEST_F(TenantsTest, DeletedKeys_Count) {
  std::string error;
  for (int i = 0; i < 500 && error.empty(); ++i) {
    error = Write(base::StrCat("/a/", i), ObjectOf(kLarge));
    Delete(base::StrCat("/a/", i));
  }
  EXPECT_THAT(error, testing::ContainsRegex("has 0 B of keys and 2[56] MiB of history"));
}

TEST_F(TenantsTest, PutsThatKeepTheValue_Count) {
  ASSERT_EQ(Write("/a/state", ObjectOf(kLarge)), "");
  pb::PutRequest again;
  again.set_key("/a/state");
  again.set_ignore_value(true);
  std::string error = "0 ";
  for (int i = 0; i < 500 && error == "0 "; ++i) error = ErrorOf("KV/Put", again);
  EXPECT_THAT(error, HasSubstr("of history"));
}

TEST_F(TenantsTest, RewritesUnderWay_Count) {
  ASSERT_EQ(Write("/a/state", ObjectOf(kLarge)), "");
  pb::PutRequest put;
  put.set_key("/a/state");
  put.set_value(ObjectOf(kLarge));
  std::vector<std::shared_ptr<support::FakeUnaryCall>> calls(400);
  for (auto& call : calls) call = Start("KV/Put", put);
  for (const auto& call : calls) ASSERT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
  EXPECT_EQ(calls[100]->error(), "") << "rewrites under way are no growth";
  EXPECT_LT(Used(), 0.83);
}

TEST_F(TenantsTest, AllPrefixesRunAway_AndNoAlarmIsRaised) {
  for (const char* key : {"/a/state", "/b/state", "/c/state"})
    EXPECT_THAT(RewriteUntilRefused(key, kLarge), HasSubstr("of history")) << key;
  Pause(std::chrono::seconds(2));
  EXPECT_FALSE(cluster_.node(0).space().has_no_space());
  EXPECT_EQ(Write("without a limit", "x"), "");
}

TEST_F(TenantsTest, APrefixThatRunsAway_LeavesTheOthersTheirLimits) {
  Put("/_kvd/limits//b/", R"({"max_bytes":14000000})");
  ASSERT_EQ(Write("/a/pod", ObjectOf(2000)), "");
  EXPECT_THAT(RewriteUntilRefused("/a/state", kLarge), HasSubstr("of history"));
  EXPECT_GT(UseOf(0).fill(), 0.98);
  EXPECT_EQ(Write("/a/pod", ObjectOf(400)), "") << "leases go on";
  EXPECT_THAT(RewriteUntilRefused("/a/pod", 2000), HasSubstr("of history"));
  for (int i = 0; i < 105; ++i) ASSERT_EQ(Write(base::StrCat("/b/", i), ObjectOf(kLarge)), "") << i;
  Pause(std::chrono::seconds(1));
  EXPECT_FALSE(cluster_.node(0).space().has_no_space());
  EXPECT_EQ(Write("/a/pod", ObjectOf(2000, /*is_being_deleted=*/true)), "");
}

TEST_F(TenantsTest, LimitsBeyondTheSpace_LeaveModestHistoryFree) {
  for (const char* key : {"/_kvd/limits//b/", "/_kvd/limits//c/"})
    Put(key, R"({"max_bytes":9223372036854775807})");
  for (int i = 0; i < 180; ++i) ASSERT_EQ(Write(base::StrCat("/b/", i), ObjectOf(kLarge)), "") << i;
  for (int i = 0; i < 32; ++i) ASSERT_EQ(Write("/a/state", ObjectOf(kLarge)), "") << i;
  EXPECT_GT(Used(), 0.8);
}

TEST_F(TenantsTest, AFullPrefix_TakesTheAddressOfAnApiServer) {
  ASSERT_EQ(Write("/a/state", ObjectOf(900'000)), "");
  Put("/_kvd/limits//a/", R"({"max_bytes":1000})");
  EXPECT_EQ(Write("/a/masterleases/10.0.0.1", ObjectOf(100)), "");
  EXPECT_NE(Write("/a/masterleases/10.0.0.2", ObjectOf(kLarge)), "");
  EXPECT_NE(Write("/a/configmaps/masterleases/other", ObjectOf(100)), "");
}

TEST_F(TenantsTest, AFullPrefix_RenewsLeasesAndDeletes) {
  ASSERT_EQ(Write("/a/lease", ObjectOf(400)), "");
  ASSERT_EQ(Write("/a/encrypted", "k8s:enc:" + std::string(2000, 'x')), "");
  ASSERT_NE(RewriteUntilRefused("/a/state", kLarge), "");
  for (int i = 0; i < 100; ++i) ASSERT_EQ(Write("/a/lease", ObjectOf(400 + i % 3)), "") << i;
  EXPECT_EQ(Write("/a/encrypted", "k8s:enc:" + std::string(2016, 'x')), "");
  EXPECT_NE(Write("/a/new", ObjectOf(kLarge / 8)), "");
  EXPECT_EQ(Write("/a/state", ObjectOf(kLarge, /*is_being_deleted=*/true)), "");
}

TEST_F(TenantsTest, SmallRewrites_LeaveRoomForDeletions_AndThoseEndToo) {
  ASSERT_NE(RewriteUntilRefused("/a/state", kLarge), "");
  Delete("/a/state");
  for (int i = 0; i < 2; ++i) ASSERT_EQ(Write(base::StrCat("/a/pod", i), ObjectOf(2000)), "");
  ASSERT_NE(RewriteUntilRefused("/a/pod0", 2000), "");
  int deletions = 0;
  while (deletions < 10'000 && Write("/a/pod0", ObjectOf(2000, /*is_being_deleted=*/true)).empty())
    ++deletions;
  EXPECT_GT(deletions, 1000);
  EXPECT_LT(Used(), 0.98);
  EXPECT_EQ(Write("/b/new", ObjectOf(kLarge)), "");
}

TEST_F(TenantsTest, AWriteThatALimitRefuses_RaisesNoAlarm) {
  for (int i = 0; i < 500 && Used() < 0.97; ++i) ASSERT_EQ(Write("without a limit", ObjectOf(kLarge)), "");
  Pause(std::chrono::seconds(1));
  EXPECT_THAT(Write("/a/huge", ObjectOf(1'400'000)),
              HasSubstr("the prefix \"/a/\" may take 1000000 B, and has 0 B of keys"));
  Pause(std::chrono::seconds(2));
  EXPECT_FALSE(cluster_.node(0).space().has_no_space());
}

TEST_F(TenantsTest, Table_FindsTheLimitsOfAKey) {
  base::Random random(1);
  const auto some_text = [&random] {
    std::string text(random.Below(5), 'a');
    for (char& letter : text) letter = "ab\xff"[random.Below(3)];
    return text;
  };
  for (int round = 0; round < 50; ++round) {
    std::set<std::string> prefixes;
    for (int i = 0; i < round; ++i) prefixes.insert(some_text());
    std::vector<std::shared_ptr<LimitAccount>> accounts;
    accounts.reserve(prefixes.size());
    for (const std::string& prefix : prefixes)
      accounts.push_back(std::make_shared<LimitAccount>(WriteLimit{prefix}, cluster_.node(0).store()));
    const LimitTable table(accounts);
    for (int i = 0; i < 50; ++i) {
      const std::string key = some_text();
      std::multiset<std::string> found, wanted;
      table.VisitCovering("", key, [&](LimitAccount& account) { found.insert(account.limit().prefix); });
      std::ranges::copy_if(prefixes, std::inserter(wanted, wanted.end()),
                           [&key](const std::string& prefix) { return key.starts_with(prefix); });
      ASSERT_EQ(found, wanted) << key;
    }
  }
}

class TenantNamesTest : public AuthenticationTest {
 protected:
  TenantNamesTest() {
    for (const char* key :
         {"/_kvd/limits/a", "/_kvd/limits/x", "/_kvd/user-limits/ann", "/_kvd/user-limits/cert"}) {
      pb::PutRequest limit = PutOf(key);
      limit.set_value(R"({"writes_per_second":1000})");
      EXPECT_EQ(As(root_, "KV/Put", limit), "");
    }
  }
  template <typename Response>
  Response Ask(const std::string& token, const std::string& method) {
    EXPECT_EQ(As(token, method, kvdpb::LimitsRequest()), "");
    Response response;
    EXPECT_TRUE(response.ParseFromString(reply_));
    return response;
  }
  std::vector<std::string> Seen(const std::string& token) {
    std::vector<std::string> names;
    const auto response = Ask<kvdpb::LimitsResponse>(token, kLimits);
    for (const kvdpb::LimitUse& use : response.limits()) names.push_back(use.prefix() + use.user());
    return names;
  }
};

TEST_F(TenantNamesTest, AUser_SeesOnlyItsOwnLimits) {
  EXPECT_THAT(Seen(root_), ElementsAre("a", "x", "ann", "cert"));
  EXPECT_THAT(Seen(ann_), ElementsAre("a", "ann"));
  EXPECT_EQ(Result(kLimits, kvdpb::LimitsRequest(), {}), kNoUser);
  Permit("/_kvd/", "/_kvd0");
  EXPECT_THAT(Seen(ann_), ElementsAre("a", "x", "ann", "cert"));
}

TEST_F(TenantNamesTest, ARefusal_HasTheUseOnlyForAUserWhoMaySeeIt) {
  pb::PutRequest limit = PutOf("/_kvd/limits/");
  limit.set_value(R"({"max_bytes":1})");
  ASSERT_EQ(As(root_, "KV/Put", limit), "");
  pb::PutRequest put = PutOf("a");
  put.set_value(std::string(kLarge, 'x'));
  EXPECT_THAT(As(ann_, "KV/Put", put), testing::EndsWith("the prefix \"\" may take 1 B"));
  EXPECT_THAT(As(root_, "KV/Put", put), HasSubstr("may take 1 B, and has "));
}

TEST_F(TenantNamesTest, AClientThatDoesNotRead_IsNamedUntilItHasCaughtUp) {
  pb::WatchRequest request;
  request.mutable_create_request()->set_key("a");
  const auto stalled = Open("Watch/Watch", "", {{"token", ann_}}),
             reading = Open("Watch/Watch", "", {{"token", root_}});
  for (const auto& stream : {stalled, reading}) {
    stream->Send(request.SerializeAsString());
    Await<pb::WatchResponse>(*stream, 1);
  }
  stalled->StopTaking();
  pb::PutRequest put = PutOf("a");
  put.set_value(std::string(1 << 20, 'x'));
  for (int i = 0; i < 10; ++i) ASSERT_EQ(As(root_, "KV/Put", put), "");
  const auto behind = [this] { return Ask<kvdpb::TopResponse>(root_, "/kvdpb.Usage/Top").behind(); };
  EXPECT_THAT(behind(), IsEmpty()) << "a moment does not count";
  Pause(std::chrono::seconds(2));
  ASSERT_EQ(behind().size(), 1);
  const kvdpb::WatchLag lag = behind()[0];
  EXPECT_EQ(
      base::StrCat(lag.user(), " ", lag.address(), " ", lag.key(), " ", lag.watches(), " ", lag.revisions()),
      "ann 127.0.0.1 a 1 6");
  std::vector<uint32_t> by_limit;
  const auto limits = Ask<kvdpb::LimitsResponse>(root_, kLimits);
  for (const kvdpb::LimitUse& use : limits.limits()) by_limit.push_back(use.watches_behind());
  EXPECT_THAT(by_limit, ElementsAre(1, 0, 1, 0));
  stalled->Cancel();
  Pause(std::chrono::seconds(1));
  EXPECT_THAT(behind(), IsEmpty());
}

}  // namespace
}  // namespace kvd::server
