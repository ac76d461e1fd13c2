// Lock and Campaign when calls fail, are given up, and are repeated at another member.
#include <chrono>
#include <memory>
#include <string>

#include "member_services.h"
#include "service_fixture.h"
#include "v3electionpb/v3election.pb.h"
#include "v3lockpb/v3lock.pb.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

// The parameter says whether the clients campaign. Each has one lease, and the first one holds the lock.
class LockQueueTest : public ServiceTest, public ::testing::WithParamInterface<bool> {
 protected:
  using Pending = std::shared_ptr<support::FakeUnaryCall>;
  static constexpr int64_t kHolder = 1, kClient = 2, kNext = 3;

  LockQueueTest() : ServiceTest({.members = 3, .seed = kSeed}) {
    for (const int64_t lease : {kHolder, kClient, kNext}) {
      pb::LeaseGrantRequest grant;
      grant.set_id(lease);
      grant.set_ttl(3600);
      Do("Lease/LeaseGrant", grant);
    }
    EXPECT_EQ(Outcome(Enter(near_, kHolder)), "");
  }

  void Settle() { cluster_.RunFor(std::chrono::milliseconds(200)); }
  Pending Send(size_t member, const std::string& method, const google::protobuf::MessageLite& request) {
    sim::MemberServices& services = cluster_.services(member);
    auto call =
        support::FakeUnaryCall::New(PathOf(method), request.SerializeAsString(), services.io(), login_);
    services.Start(call);
    return call;
  }
  // The error of the call, or "waits".
  std::string Outcome(const Pending& call) {
    return cluster_.RunUntil([&] { return call->finished(); }) ? call->error() : "waits";
  }
  std::string Do(const std::string& method, const google::protobuf::MessageLite& request) {
    const Pending call = Send(near_, method, request);
    EXPECT_EQ(Outcome(call), "") << method;
    return call->reply();
  }

  Pending BeginToEnter(size_t member, int64_t lease) {
    v3lockpb::LockRequest request;  // a CampaignRequest begins with the same fields
    request.set_name("q");
    request.set_lease(lease);
    return Send(member, GetParam() ? "/v3electionpb.Election/Campaign" : "/v3lockpb.Lock/Lock", request);
  }
  Pending Enter(size_t member, int64_t lease) {
    Pending call = BeginToEnter(member, lease);
    Settle();
    return call;
  }
  Pending Leave(size_t member, int64_t lease) {
    v3lockpb::UnlockRequest unlock;
    unlock.set_key("q/" + std::to_string(lease));
    if (!GetParam()) return Send(member, "/v3lockpb.Lock/Unlock", unlock);
    v3electionpb::ResignRequest resign;
    resign.mutable_leader()->set_key(unlock.key());
    resign.mutable_leader()->set_rev(CreatedAt(lease));
    return Send(member, "/v3electionpb.Election/Resign", resign);
  }
  void GiveUp(const Pending& call) {
    call->Cancel();
    Settle();
  }
  void Revoke(int64_t lease) {
    pb::LeaseRevokeRequest revoke;
    revoke.set_id(lease);
    Do("Lease/LeaseRevoke", revoke);
  }
  // 0 if the client has no key.
  int64_t CreatedAt(int64_t lease) {
    pb::RangeRequest range;
    range.set_key("q/" + std::to_string(lease));
    pb::RangeResponse found;
    EXPECT_TRUE(found.ParseFromString(Do("KV/Range", range)));
    return found.kvs().empty() ? 0 : found.kvs(0).create_revision();
  }

  // From now on, the proposals of the far member wait for a leader.
  void CutOff() {
    cluster_.Isolate(far_, true);
    EXPECT_TRUE(cluster_.RunUntil([this] { return !cluster_.node(far_).replica().has_leader(); }));
  }
  void Heal() {
    cluster_.Isolate(far_, false);
    cluster_.RunFor(std::chrono::seconds(10));
  }

  void AddUser(const std::string& name) {
    pb::AuthUserAddRequest user;
    user.set_name(name);
    user.set_password("pw");
    Do("Auth/UserAdd", user);
    pb::AuthRoleAddRequest role;
    role.set_name(name);
    Do("Auth/RoleAdd", role);
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user(name);
    grant.set_role(name);
    Do("Auth/UserGrantRole", grant);
  }
  void LogIn(const std::string& name) {
    pb::AuthenticateRequest request;
    request.set_name(name);
    request.set_password("pw");
    login_ = {};
    pb::AuthenticateResponse response;
    EXPECT_TRUE(response.ParseFromString(Do("Auth/Authenticate", request)));
    login_ = {{"token", response.token()}};
  }
  void BecomeAnn(authpb::Permission::Type access) {
    AddUser("root");
    AddUser("ann");
    pb::AuthRoleGrantPermissionRequest permit;
    permit.set_name("ann");
    permit.mutable_perm()->set_permtype(access);
    permit.mutable_perm()->set_key("q/");
    permit.mutable_perm()->set_range_end("q0");
    Do("Auth/RoleGrantPermission", permit);
    Do("Auth/AuthEnable", pb::AuthEnableRequest());
    LogIn("ann");
  }

  const std::string key_is_gone_ = GetParam() ? "election: not leader" : "mutex: session is expired";
  const size_t near_ = cluster_.Leader().value_or(0);
  const size_t far_ = (near_ + 1) % 3;
  support::FakeMetadata login_;
};

INSTANTIATE_TEST_SUITE_P(Calls, LockQueueTest, ::testing::Bool(),
                         [](const auto& kind) { return kind.param ? "Campaign" : "Lock"; });

TEST_P(LockQueueTest, LateWithdrawal_SparesTheRepeatedCall) {
  const Pending old = Enter(far_, kClient);
  const int64_t place = CreatedAt(kClient);
  CutOff();
  Revoke(kHolder);
  GiveUp(old);
  EXPECT_EQ(Outcome(Enter(near_, kClient)), "");
  Heal();
  EXPECT_EQ(CreatedAt(kClient), place);
}

TEST_P(LockQueueTest, LateEntry_SparesTheRepeatedCall) {
  Revoke(kHolder);
  CutOff();
  GiveUp(Enter(far_, kClient));
  EXPECT_EQ(Outcome(Enter(near_, kClient)), "");
  Heal();
  EXPECT_NE(CreatedAt(kClient), 0);
}

TEST_P(LockQueueTest, LateWithdrawal_SparesAnEarlierCallThatHasSucceeded) {
  const Pending earlier = Enter(near_, kClient);
  const Pending later = Enter(far_, kClient);
  CutOff();
  GiveUp(later);
  Revoke(kHolder);
  EXPECT_EQ(Outcome(earlier), "");
  Heal();
  EXPECT_NE(CreatedAt(kClient), 0);
}

TEST_P(LockQueueTest, LateRelease_SparesTheNextSuccess) {
  CutOff();
  const Pending release = Leave(far_, kHolder);
  Settle();
  GiveUp(release);
  EXPECT_EQ(Outcome(Enter(near_, kHolder)), "");
  Heal();
  EXPECT_NE(CreatedAt(kHolder), 0);
}

TEST_P(LockQueueTest, ReleaseBesideAWriteOfTheKey_DeletesIt) {
  const Pending release = Leave(near_, kHolder);
  pb::PutRequest put;
  put.set_key("q/1");
  put.set_ignore_lease(true);  // so it does not create the key
  Send(near_, "KV/Put", put);
  EXPECT_EQ(Outcome(release), "");
  EXPECT_EQ(CreatedAt(kHolder), 0);
}

TEST_P(LockQueueTest, CallAndRepetitionAreGivenUp_LeaveNoKey) {
  const Pending old = Enter(far_, kClient);
  const Pending repeated = Enter(near_, kClient);
  GiveUp(old);
  EXPECT_NE(CreatedAt(kClient), 0);
  GiveUp(repeated);
  EXPECT_EQ(CreatedAt(kClient), 0);
}

TEST_P(LockQueueTest, CallGivenUpInALongPartition_LeavesNoKey) {
  const Pending old = Enter(far_, kClient);
  CutOff();
  GiveUp(old);
  Revoke(kHolder);
  cluster_.RunFor(std::chrono::minutes(1));
  Heal();
  EXPECT_EQ(CreatedAt(kClient), 0);
}

TEST_P(LockQueueTest, CallGivenUpAtAnyStep_LeavesNoKeyAndNoWatch) {
  for (int milliseconds = 1; milliseconds < 50; ++milliseconds) {
    const Pending call = BeginToEnter(far_, kClient);
    cluster_.RunFor(std::chrono::milliseconds(milliseconds));
    GiveUp(call);
    ASSERT_EQ(CreatedAt(kClient), 0) << milliseconds;
    ASSERT_EQ(cluster_.node(far_).watch_hub().stats().streams, 0) << milliseconds;
    ASSERT_EQ(call.use_count(), 1) << milliseconds;
  }
}

TEST_P(LockQueueTest, WaiterWhoseLeaseHasEnded_Fails) {
  const Pending expired = Enter(near_, kClient);
  const Pending next = Enter(near_, kNext);
  Revoke(kClient);
  Revoke(kHolder);
  EXPECT_EQ(Outcome(expired), key_is_gone_);
  EXPECT_EQ(Outcome(next), "");
}

TEST_P(LockQueueTest, WaiterWhoseKeyWasCreatedAgain_DoesNotPassOthers) {
  const Pending old = Enter(near_, kClient);
  const Pending next = Enter(near_, kNext);
  EXPECT_EQ(Outcome(Leave(near_, kClient)), "");
  const Pending again = Enter(near_, kClient);
  Revoke(kHolder);
  EXPECT_EQ(Outcome(old), key_is_gone_);
  EXPECT_EQ(Outcome(next), "");
  Revoke(kNext);
  EXPECT_EQ(Outcome(again), "");
}

TEST_P(LockQueueTest, WaiterWhoseUserIsDeleted_FailsAndLeavesNoKey) {
  BecomeAnn(authpb::Permission::READWRITE);
  const Pending waiter = Enter(near_, kClient);
  LogIn("root");
  pb::AuthUserDeleteRequest remove;
  remove.set_name("ann");
  Do("Auth/UserDelete", remove);
  EXPECT_EQ(Outcome(waiter), "etcdserver: permission denied");
  Settle();
  EXPECT_EQ(CreatedAt(kClient), 0);
}

TEST_P(LockQueueTest, WaiterWhoseTokenHasExpired_FailsAndLeavesNoKey) {
  BecomeAnn(authpb::Permission::READWRITE);
  const Pending waiter = Enter(near_, kClient);
  cluster_.RunFor(std::chrono::minutes(6));
  LogIn("root");
  Revoke(kHolder);
  EXPECT_EQ(Outcome(waiter), "etcdserver: invalid auth token");
  Settle();
  EXPECT_EQ(CreatedAt(kClient), 0);
}

TEST_P(LockQueueTest, UserWhoMayOnlyRead_CannotRelease) {
  BecomeAnn(authpb::Permission::READ);
  EXPECT_EQ(Outcome(Leave(near_, kHolder)), "etcdserver: permission denied");
}

TEST_P(LockQueueTest, UserWhoMayOnlyWrite_CanUnlock) {
  BecomeAnn(authpb::Permission::WRITE);
  v3lockpb::UnlockRequest unlock;
  unlock.set_key("q/1");
  Do("/v3lockpb.Lock/Unlock", unlock);
  LogIn("root");
  EXPECT_EQ(CreatedAt(kHolder), 0);
}

TEST_P(LockQueueTest, RepeatedCall_SetsTheValueOnlyInAnElection) {
  Put("q/1", "note", kHolder);
  EXPECT_EQ(Outcome(Enter(near_, kHolder)), "");
  EXPECT_EQ(Get("q/1").kvs(0).value(), GetParam() ? "" : "note");
}

}  // namespace
}  // namespace kvd::server
