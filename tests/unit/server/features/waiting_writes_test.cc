// Writes above a rate, on real members in simulated time.
#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "authentication_fixture.h"
#include "kvdpb/usage.pb.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::HasSubstr;
using PendingCall = std::shared_ptr<support::FakeUnaryCall>;

class WaitingWritesTest : public ServiceTest {
 protected:
  explicit WaitingWritesTest(size_t members = 1) : ServiceTest({.members = members, .seed = kSeed}) {}

  base::Nanos Now() { return cluster_.node(0).executors().background.clock().Monotonic(); }
  void Limit(const std::string& prefix, const std::string& value) { Put("/_kvd/limits/" + prefix, value); }
  static std::string RequestOf(const std::string& key, size_t bytes = 1) {
    pb::PutRequest put;
    put.set_key(key);
    put.set_value(std::string(bytes, 'x'));
    return put.SerializeAsString();
  }
  PendingCall StartPut(const std::string& key, size_t bytes = 1, base::Nanos deadline = base::Nanos::max()) {
    PendingCall call = support::FakeUnaryCall::New(PathOf("KV/Put"), RequestOf(key, bytes), *io_);
    call->SetDeadline(deadline);
    call->Start(methods_);
    return call;
  }
  // The keys end in 0, 1, 2 and so on.
  std::vector<PendingCall> StartPuts(const std::string& prefix, int count, size_t bytes = 1) {
    std::vector<PendingCall> calls;
    for (int i = 0; i < count; ++i) calls.push_back(StartPut(prefix + std::to_string(i), bytes));
    return calls;
  }
  // Returns how many seconds the calls have still taken.
  double Finish(const std::vector<PendingCall>& calls) {
    const base::Nanos begun = Now();
    EXPECT_TRUE(cluster_.RunUntil(
        [&] { return std::ranges::all_of(calls, &support::FakeUnaryCall::finished); }, seconds(100)));
    return std::chrono::duration<double>(Now() - begun).count();
  }
  static int64_t Failures(const std::vector<PendingCall>& calls) {
    return std::ranges::count_if(calls, [](const PendingCall& call) { return !call->error().empty(); });
  }
  kvdpb::LimitUse Use() { return gate_.keys().Limits({}).limits(0); }
  // Removes the limit, so that no call outlives the test.
  void Drain(const std::string& prefix, const std::vector<PendingCall>& calls) {
    Limit(prefix, "none");
    EXPECT_LT(Finish(calls), 1);
  }
};

TEST_F(WaitingWritesTest, AboveTheRate_AllPassInTheOrderOfArrival) {
  Limit("/a/", R"({"writes_per_second":10})");
  std::vector<PendingCall> calls = StartPuts("/a/", 30);
  for (int i = 30; i < 60; ++i) {
    Pause(milliseconds(30));
    calls.push_back(StartPut("/a/" + std::to_string(i)));
  }
  EXPECT_EQ(Use().state(), kvdpb::LimitUse::NEAR);
  EXPECT_NEAR(Finish(calls) + 0.9, 5, 0.3) << "ten at once, and then ten in each second";
  int64_t revision = 0;
  for (int i = 0; i < 60; ++i) {
    const pb::RangeResponse stored = Get("/a/" + std::to_string(i));
    ASSERT_EQ(stored.kvs_size(), 1) << i;
    EXPECT_EQ(stored.kvs(0).version(), 1);
    EXPECT_GT(stored.kvs(0).mod_revision(), revision) << i;
    revision = stored.kvs(0).mod_revision();
  }
  EXPECT_EQ(Use().waiting(), 0u);
  EXPECT_EQ(Use().refusals(), 0u);
}

TEST_F(WaitingWritesTest, WritesLargerThanABurst_PassAtTheRateOfBytes) {
  Limit("/a/", R"({"bytes_per_second":10000})");
  EXPECT_LT(Finish({StartPut("/a/first", 30'000)}), 0.5);
  const std::vector<PendingCall> calls = StartPuts("/a/", 3, 30'000);
  EXPECT_NEAR(Finish(calls), 2 + 3 + 3, 0.5);
  EXPECT_EQ(Failures(calls), 0);
  EXPECT_NEAR(static_cast<double>(Use().put_bytes()), 120'000, 200);
}

TEST_F(WaitingWritesTest, UpdatesWithAndWithoutAConflict_CountTheirBytesOnce) {
  Limit("/a/", R"({"bytes_per_second":10000})");
  for (const bool conflicts : {true, false}) {
    pb::TxnRequest txn;
    pb::Compare& compare = *txn.add_compare();
    compare.set_key("/a/absent");
    compare.set_version(conflicts ? 1 : 0);
    ASSERT_TRUE(txn.add_success()->mutable_request_put()->ParseFromString(RequestOf("/a/1", 5000)));
    Pause(seconds(5));
    const base::Nanos begun = Now();
    for (int i = 0; i < 13; ++i) EXPECT_EQ(Call<pb::TxnResponse>("KV/Txn", txn).succeeded(), !conflicts);
    EXPECT_NEAR(std::chrono::duration<double>(Now() - begun).count(), 5, 0.6) << conflicts;
  }
}

TEST_F(WaitingWritesTest, PutsOfAnyBranch_CountTheirBytesOnce) {
  Limit("/a/", R"({"bytes_per_second":10000})");
  const auto add_put = [](pb::RequestOp* operation, const std::string& key) {
    ASSERT_TRUE(operation->mutable_request_put()->ParseFromString(RequestOf(key, 1250)));
  };
  const auto fill = [&](pb::TxnRequest& txn, const std::string& prefix, bool succeeds) {
    txn.add_compare()->set_key("/a/absent");
    txn.mutable_compare(0)->set_version(succeeds ? 0 : 1);
    add_put(txn.add_success(), prefix + "1");
    add_put(txn.add_success(), prefix + "2");
  };
  for (const bool outer_succeeds : {true, false}) {
    for (const bool inner_succeeds : {true, false}) {
      pb::TxnRequest txn;
      fill(txn, "/a/outer", outer_succeeds);
      fill(*txn.add_success()->mutable_request_txn(), "/a/inner", inner_succeeds);
      Pause(seconds(5));
      const base::Nanos begun = Now();
      for (int i = 0; i < 13; ++i)
        EXPECT_EQ(Call<pb::TxnResponse>("KV/Txn", txn).succeeded(), outer_succeeds);
      EXPECT_NEAR(std::chrono::duration<double>(Now() - begun).count(), 5, 0.6)
          << outer_succeeds << inner_succeeds;
    }
  }
}

TEST_F(WaitingWritesTest, PutsThatFail_CountTheirBytesOnlyIfTheyAreInTheLog) {
  Limit("/a/", R"({"bytes_per_second":10000})");
  const PendingCall too_large = StartPut("/a/1", 1600 << 10);
  Finish({too_large});
  EXPECT_THAT(too_large->error(), HasSubstr("too large"));
  pb::PutRequest put;
  ASSERT_TRUE(put.ParseFromString(RequestOf("/a/1", 5000)));
  put.set_lease(404);
  const base::Nanos begun = Now();
  for (int i = 0; i < 13; ++i) {
    const PendingCall call = support::FakeUnaryCall::New(PathOf("KV/Put"), put.SerializeAsString(), *io_);
    call->Start(methods_);
    Finish({call});
    ASSERT_THAT(call->error(), HasSubstr("lease not found"));
  }
  EXPECT_NEAR(std::chrono::duration<double>(Now() - begun).count(), 5, 0.6);
}

TEST_F(WaitingWritesTest, WriteThatWaitsForBothRates_CountsOnceAmongTheWaiting) {
  Limit("/a/", R"({"bytes_per_second":1000})");
  Put("/a/debt", std::string(30'000, 'x'));
  const std::vector<PendingCall> calls = StartPuts("/a/leases/shop/", 3, 20'000);
  Pause(milliseconds(100));
  EXPECT_EQ(Use().waiting(), 3u);
  calls.back()->Cancel();
  Pause(seconds(1));
  EXPECT_EQ(Use().waiting(), 2u);
  Drain("/a/", {calls[0], calls[1]});
}

TEST_F(WaitingWritesTest, NamespaceWithTheNameLeases_HoldsUpNoRenewal) {
  Limit("/a/", R"({"writes_per_second":2})");
  const std::vector<PendingCall> calls = StartPuts("/a/configmaps/leases/", 40);
  EXPECT_LT(Finish({StartPut("/a/leases/kube-system/kube-scheduler")}), 0.3);
  Drain("/a/", calls);
}

TEST_F(WaitingWritesTest, TurnAfterTheDeadline_IsRefusedAtOnce) {
  Limit("/a/", R"({"writes_per_second":10})");
  std::vector<PendingCall> calls = StartPuts("/a/", 30);
  const PendingCall late = StartPut("/a/late", 1, Now() + seconds(1));
  calls.push_back(StartPut("/a/in-time", 1, Now() + seconds(3)));
  EXPECT_LT(Finish({late}), 0.05);
  EXPECT_THAT(late->error(), HasSubstr("the prefix \"/a/\" may have 10 writes per second, and the turn of a "
                                       "write would come after its deadline"));
  Finish(calls);
  EXPECT_EQ(Failures(calls), 0);
  EXPECT_EQ(Get("/a/late").count(), 0);
  EXPECT_EQ(Use().refusals(), 1u);
}

TEST_F(WaitingWritesTest, RateFallsDuringTheWait_RefusesBeforeTheDeadline) {
  Limit("/a/", R"({"writes_per_second":10})");
  const std::vector<PendingCall> calls = StartPuts("/a/", 30);
  const PendingCall late = StartPut("/a/late", 1, Now() + seconds(3));
  Limit("/a/", R"({"writes_per_second":1})");
  EXPECT_LT(Finish({late}), 2.95);
  EXPECT_THAT(late->error(), HasSubstr("may have 1 writes per second"));
  Drain("/a/", calls);
  EXPECT_EQ(Failures(calls), 0);
  EXPECT_EQ(Get("/a/late").count(), 0);
}

TEST_F(WaitingWritesTest, CancelledWrites_AreNeverAppliedAndCostNothing) {
  Limit("/a/", R"({"writes_per_second":1})");
  Put("/a/first", "x");
  const std::vector<PendingCall> cancelled = StartPuts("/a/cancelled", 20);
  const PendingCall last = StartPut("/a/last");
  Pause(milliseconds(300));
  for (const PendingCall& call : cancelled) call->Cancel();
  EXPECT_LT(Finish({last}), 1);
  EXPECT_EQ(last->error(), "");
  Pause(seconds(30));
  EXPECT_EQ(Get("/a/", "/a0").count(), 2);
  EXPECT_EQ(Use().waiting(), 0u);
}

TEST_F(WaitingWritesTest, AQueue_HoldsUpNothingElse) {
  Limit("/", R"({"writes_per_second":1000})");
  Limit("/a/", R"({"writes_per_second":2})");
  const std::vector<PendingCall> calls = StartPuts("/a/", 2000);
  const base::Nanos begun = Now();
  Put("/b/1", "another tenant under the same outer limit");
  Get("/a/0");
  pb::DeleteRangeRequest deletion;
  deletion.set_key("/a/0");
  Call<pb::DeleteRangeResponse>("KV/DeleteRange", deletion);
  EXPECT_LT(Now() - begun, milliseconds(300));
  EXPECT_LT(Finish({StartPut("/a/leases/kube-system/kube-controller-manager")}), 1.2);
  for (const PendingCall& call : calls) call->Cancel();
  Pause(seconds(1));
  EXPECT_EQ(Use().waiting(), 0u);
}

TEST_F(WaitingWritesTest, Renewals_DoNotWaitForTheDebtOfOtherWrites) {
  Limit("/a/", R"({"writes_per_second":1,"bytes_per_second":10000})");
  pb::TxnRequest batch;
  for (int i = 0; i < 4; ++i)
    batch.add_success()->mutable_request_put()->set_key("/a/leases/shop/" + std::to_string(i));
  const auto expect_only_renewals_pass = [this] {
    const PendingCall other = StartPut("/a/other", 1, Now() + seconds(1));
    const PendingCall renewal = StartPut("/a/leases/kube-system/kube-scheduler", 500, Now() + seconds(1));
    EXPECT_LT(Finish({other, renewal}), 0.3);
    EXPECT_THAT(other->error(), HasSubstr("after its deadline"));
    EXPECT_EQ(renewal->error(), "");
    Pause(seconds(30));
  };
  Call<pb::TxnResponse>("KV/Txn", batch);
  expect_only_renewals_pass();
  for (const char* key : {"/a/configmaps/shop/large", "/a/configmaps/leases/large"}) {
    Put(key, std::string(200'000, 'x'));
    expect_only_renewals_pass();
  }
}

TEST_F(WaitingWritesTest, Renewals_KeepToTheRateAndCountForOtherWrites) {
  Limit("/a/", R"({"writes_per_second":10})");
  const std::vector<PendingCall> calls = StartPuts("/a/leases/shop/", 40);
  const PendingCall late = StartPut("/a/leases/shop/late", 1, Now() + seconds(1));
  Finish({late});
  EXPECT_THAT(late->error(), HasSubstr("may have 10 writes per second"));
  EXPECT_GT(Use().waiting(), 25u);
  EXPECT_NEAR(Finish(calls), 3, 0.4);
  EXPECT_EQ(Failures(calls), 0);
  EXPECT_NEAR(Finish(StartPuts("/a/", 10)), 1, 0.3) << "the renewals have used up the burst";
}

TEST_F(WaitingWritesTest, RenewalsAtTheWholeRate_LeaveOtherWritesHalfOfIt) {
  Limit("/a/", R"({"writes_per_second":10})");
  const std::vector<PendingCall> renewals = StartPuts("/a/leases/shop/", 200);
  const std::vector<PendingCall> others = StartPuts("/a/", 40);
  EXPECT_LT(Finish(others), 8.5);
  EXPECT_EQ(Failures(others), 0);
  Finish(renewals);
}

TEST_F(WaitingWritesTest, PutOfALeaseObjectInAnotherForm_KeepsToTheRate) {
  Limit("/a/", R"({"bytes_per_second":8000})");
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_range()->set_key("/a/other");
  pb::PutRequest* const put = txn.add_success()->mutable_request_put();
  put->set_key("/a/leases/shop/one");
  put->set_value(std::string(4000, 'x'));
  const base::Nanos begun = Now();
  for (int i = 0; i < 20; ++i) {
    const PendingCall call = support::FakeUnaryCall::New(PathOf("KV/Txn"), txn.SerializeAsString(), *io_);
    call->Start(methods_);
    Finish({call});
    ASSERT_EQ(call->error(), "");
  }
  EXPECT_GT(Now() - begun, seconds(7));
}

TEST_F(WaitingWritesTest, SeveralLimits_AllHold) {
  Limit("/", R"({"writes_per_second":10})");
  std::vector<PendingCall> calls;
  for (int tenant = 0; tenant < 20; ++tenant)
    Limit("/" + std::to_string(tenant) + "/", R"({"writes_per_second":8})");
  for (int tenant = 0; tenant < 20; ++tenant) {
    for (const PendingCall& call : StartPuts("/" + std::to_string(tenant) + "/", 3)) calls.push_back(call);
  }
  EXPECT_NEAR(Finish(calls), 5, 0.4);
  EXPECT_EQ(Failures(calls), 0);
}

TEST_F(WaitingWritesTest, MemoryIsNeeded_TheLargestQueueLosesItsLastWrites) {
  Limit("/a/", R"({"writes_per_second":1})");
  Limit("/b/", R"({"writes_per_second":1})");
  const std::vector<PendingCall> flood = StartPuts("/a/", 60, 256 << 10);
  Finish({flood.back()});
  const int64_t refused = Failures(flood);
  EXPECT_NEAR(static_cast<double>(refused), 12, 2) << "24 MiB hold 47 of them with their copies";
  EXPECT_THAT(flood.back()->error(), HasSubstr("take too much memory"));
  const std::vector<PendingCall> modest = StartPuts("/b/", 4, 256 << 10);
  Finish(modest);
  EXPECT_EQ(Failures(modest), 0);
  EXPECT_GT(Failures(flood), refused);
  Drain("/a/", flood);
  EXPECT_TRUE(
      std::ranges::is_partitioned(flood, [](const PendingCall& call) { return call->error().empty(); }));
  EXPECT_EQ(Get("/a/", "/a0").count(), 60 - Failures(flood));
}

TEST_F(WaitingWritesTest, PrefixFillsDuringTheWait_Refuses) {
  Limit("/a/", R"({"writes_per_second":1,"max_bytes":2500})");
  const std::vector<PendingCall> calls = StartPuts("/a/", 4, 1000);
  Finish(calls);
  EXPECT_EQ(Failures(calls), 2);
  EXPECT_THAT(calls.back()->error(), HasSubstr("take as much room as they may"));
}

TEST_F(WaitingWritesTest, MemberStops_LetsAllPass) {
  Limit("/a/", R"({"writes_per_second":1})");
  std::vector<PendingCall> calls = StartPuts("/a/", 20);
  Pause(milliseconds(100));
  cluster_.node(0).limits().StopWaiting();
  calls.push_back(StartPut("/a/later"));
  EXPECT_LT(Finish(calls), 0.5);
  EXPECT_EQ(Failures(calls), 0);
}

class WaitingWritesOfThreeTest : public WaitingWritesTest {
 protected:
  WaitingWritesOfThreeTest() : WaitingWritesTest(3) {}
};

TEST_F(WaitingWritesOfThreeTest, QueuesAtAllMembers_ShareTheRate) {
  Limit("/a/", R"({"writes_per_second":10})");
  Pause(seconds(1));
  Gate second(cluster_.node(1)), third(cluster_.node(2));
  std::vector<int> done(3);
  size_t member = 0;
  for (Gate* gate : {&gate_, &second, &third}) {
    for (int i = 0; i < 200; ++i) {
      gate->Propose(
          {}, RequestField::kPut, RequestOf("/a/1"),
          [&count = done[member]](ApplyOutcome&& outcome) { count += outcome.error == Error::kOk; });
    }
    ++member;
  }
  Pause(seconds(20));
  EXPECT_NEAR(done[0] + done[1] + done[2], 220, 25);
  EXPECT_GT(std::ranges::min(done), 40);
  Limit("/a/", "none");
  Pause(seconds(2));
  EXPECT_THAT(done, testing::Each(200));
}

TEST_F(WaitingWritesOfThreeTest, LeaderIsLost_NoWriteIsAppliedTwiceOrAfterItsRefusal) {
  Limit("/a/", R"({"writes_per_second":2})");
  const std::vector<PendingCall> calls = StartPuts("/a/", 40);
  Pause(seconds(1));
  cluster_.Isolate(0, true);
  EXPECT_LT(Finish(calls), 15) << "the queue ends with the leader";
  cluster_.Isolate(0, false);
  Pause(seconds(10));
  int refused = 0;
  for (size_t i = 0; i < calls.size(); ++i) {
    const pb::RangeResponse stored = Get("/a/" + std::to_string(i));
    const int64_t version = stored.kvs().empty() ? 0 : stored.kvs(0).version();
    if (calls[i]->error().empty()) {
      EXPECT_EQ(version, 1) << i;
    } else if (calls[i]->error().find("timed out") != std::string::npos) {
      EXPECT_LE(version, 1) << i;  // it was proposed, so its outcome is unknown
    } else {
      EXPECT_EQ(version, 0) << i << " " << calls[i]->error();
      ++refused;
    }
  }
  EXPECT_GT(refused, 20);
}

class WaitingWritesOfAUserTest : public AuthenticationTest {
 protected:
  // Uses up the rate, and starts a write that waits for a second.
  PendingCall StartWaitingPut() {
    pb::PutRequest limit = PutOf("/_kvd/user-limits/ann");
    limit.set_value(R"({"writes_per_second":1})");
    EXPECT_EQ(As(root_, "KV/Put", limit), "");
    EXPECT_EQ(As(ann_, "KV/Put", PutOf("a")), "");
    return Start("KV/Put", PutOf("b").SerializeAsString(), {{"token", ann_}});
  }
  std::string ErrorAfterWait(const PendingCall& call) {
    EXPECT_FALSE(call->finished());
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
    return call->error();
  }
};

TEST_F(WaitingWritesOfAUserTest, PermissionIsRevokedDuringTheWait_Refuses) {
  const PendingCall call = StartWaitingPut();
  pb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("ann");
  revoke.set_role("some");
  EXPECT_EQ(As(root_, "Auth/UserRevokeRole", revoke), "");
  EXPECT_EQ(ErrorAfterWait(call), "etcdserver: permission denied");
}

TEST_F(WaitingWritesOfAUserTest, AnotherUserIsAddedDuringTheWait_Passes) {
  const PendingCall call = StartWaitingPut();
  AddUser("bob", "");
  EXPECT_EQ(ErrorAfterWait(call), "");
}

}  // namespace
}  // namespace kvd::server
