// Authentication as clients see it: logins, tokens, and which method needs a user, a permission or the root role.
#include <set>
#include <string>
#include <vector>

#include "authentication_fixture.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "server/api/password_queue.h"
#include "support/sim_executor.h"
#include "v3electionpb/v3election.pb.h"
#include "v3lockpb/v3lock.pb.h"

namespace kvd::server {
namespace {

TEST_F(AuthenticationTest, Token_InEitherFieldOfTheMetadata) {
  EXPECT_EQ(Result("KV/Range", RangeOf("a"), {{"token", ann_}}), "");
  EXPECT_EQ(Result("KV/Range", RangeOf("a"), {{"authorization", ann_}}), "");
  EXPECT_EQ(Result("KV/Range", RangeOf("a"), {{"authorization", "Bearer " + ann_}}), "");
  EXPECT_EQ(Result("KV/Range", RangeOf("a"), {{"token", "x.1"}, {"authorization", ann_}}), kBadToken);
  EXPECT_EQ(Result("KV/Range", RangeOf("a"), {}), kNoUser);
  for (const char* token : {"", "x", "x.1", "x.99999", "x.18446744073709551614", "a.b.c"}) {
    EXPECT_EQ(Result("KV/Range", RangeOf("a"), {{"token", token}}), kBadToken) << token;
    EXPECT_EQ(Result("KV/Put", PutOf("a"), {{"token", token}}), kBadToken) << token;
    EXPECT_EQ(Result("KV/Txn", pb::TxnRequest(), {{"token", token}}), kBadToken) << token;
  }
}

TEST_F(AuthenticationTest, LimitOfAUser_HoldsForItsWritesOnly) {
  pb::PutRequest limit = PutOf("/_kvd/user-limits/ann");
  limit.set_value(R"({"writes_per_second":20})");
  EXPECT_EQ(As(root_, "KV/Put", limit), "");
  int done = 0;
  const base::Nanos end = io_->clock().Monotonic() + std::chrono::seconds(5);
  while (io_->clock().Monotonic() < end) {
    ASSERT_EQ(As(ann_, "KV/Put", PutOf("a")), "");
    ++done;
  }
  EXPECT_GE(done, 90);
  EXPECT_LE(done, 130) << "20 in each of 5 seconds, and 20 more at the start";
  const auto late =
      support::FakeUnaryCall::New(PathOf("KV/Put"), PutOf("a").SerializeAsString(), *io_, {{"token", ann_}});
  late->SetDeadline(cluster_.node(0).executors().background.clock().Monotonic() +
                    std::chrono::milliseconds(1));
  late->Start(methods_);
  EXPECT_EQ(As(root_, "KV/Put", PutOf("a")), "") << "another user";
  EXPECT_EQ(As(ann_, "KV/Range", RangeOf("a")), "") << "a read";
  EXPECT_EQ(late->error(),
            "etcdserver: this user writes more keys per second than it may (kvctl limit list): the user "
            "\"ann\" may "
            "have 20 writes per second, and the turn of a write would come after its deadline");
}

TEST_F(AuthenticationTest, Login_OfTheRightPasswordOnly) {
  EXPECT_EQ(TryLogIn("ann", "root-pw"), kLoginFailed);
  EXPECT_EQ(TryLogIn("ann", ""), kLoginFailed);
  EXPECT_EQ(TryLogIn("nobody", "ann-pw"), kLoginFailed);
  EXPECT_EQ(TryLogIn("", ""), kLoginFailed);
  EXPECT_EQ(TryLogIn("cert", ""), "2 auth: authentication failed, password was given for no password user");
  EXPECT_NE(LogIn("ann", "ann-pw"), LogIn("root", "root-pw"));
}

TEST_F(AuthenticationTest, Login_ByteOrderMark_IsAPartOfThePassword) {
  const std::string mark = "\xef\xbb\xbf";
  AddUser("marked", mark + "pw");
  EXPECT_EQ(TryLogIn("ann", mark + "ann-pw"), kLoginFailed);
  EXPECT_EQ(TryLogIn("marked", mark + "pw"), "");
  EXPECT_EQ(TryLogIn("marked", "pw"), kLoginFailed);
}

TEST_F(AuthenticationTest, UserAddedWithEmptyPassword_HasNoLoginUntilItGetsOne) {
  pb::AuthUserAddRequest user;
  user.set_name("bob");
  EXPECT_EQ(As(root_, "Auth/UserAdd", user), "");
  EXPECT_EQ(TryLogIn("bob", ""), kLoginFailed);
  EXPECT_EQ(As(root_, "Auth/UserChangePassword", NewPassword("bob", "pw")), "");
  EXPECT_EQ(TryLogIn("bob", "pw"), "");
  EXPECT_EQ(As(root_, "Auth/UserChangePassword", NewPassword("bob", "")), "");
  EXPECT_EQ(TryLogIn("bob", ""), kLoginFailed);
}

TEST_F(AuthenticationTest, Login_AfterAnotherPassword_OldOneIsForgotten) {
  EXPECT_EQ(TryLogIn("ann", "ann-pw"), "") << "the password is now known to be right";
  pb::AuthUserChangePasswordRequest change;
  change.set_name("ann");
  change.set_password("new-pw");
  EXPECT_EQ(As(root_, "Auth/UserChangePassword", change), "");
  EXPECT_EQ(As(ann_, "KV/Range", RangeOf("a")), kBadToken);
  EXPECT_EQ(TryLogIn("ann", "ann-pw"), kLoginFailed);
  EXPECT_EQ(As(LogIn("ann", "new-pw"), "KV/Range", RangeOf("a")), "");
}

TEST_F(AuthenticationTest, Token_NotUsedForItsTime_Ends) {
  const base::Nanos ttl = cluster_.node(0).options().auth_token_ttl;
  cluster_.RunFor(ttl * 3 / 4);
  EXPECT_EQ(As(ann_, "KV/Range", RangeOf("a")), "");
  cluster_.RunFor(ttl * 3 / 4);
  EXPECT_EQ(As(ann_, "KV/Range", RangeOf("a")), "") << "each use prolongs it";
  EXPECT_EQ(As(root_, "KV/Range", RangeOf("a")), kBadToken);
}

TEST_F(AuthenticationTest, ManyLoginsAtOnce_ShareTokensAndDoNotDelayOthers) {
  pb::AuthenticateRequest request;
  request.set_name("ann");
  request.set_password("ann-pw");
  cluster_.RunFor(std::chrono::seconds(2));
  std::vector<std::shared_ptr<support::FakeUnaryCall>> logins;
  for (int i = 0; i < 10'000; ++i) logins.push_back(Start("Auth/Authenticate", request));
  auto put = Start("KV/Put", PutOf("a").SerializeAsString(), {{"token", ann_}});
  EXPECT_TRUE(cluster_.RunUntil([&] { return put->finished(); }, std::chrono::seconds(1)));
  EXPECT_EQ(put->error(), "");
  std::set<std::string> tokens;
  for (const auto& login : logins) {
    ASSERT_TRUE(cluster_.RunUntil([&] { return login->finished(); }));
    ASSERT_EQ(login->error(), "");
    pb::AuthenticateResponse response;
    ASSERT_TRUE(response.ParseFromString(login->reply()));
    tokens.insert(response.token());
  }
  EXPECT_LE(tokens.size(), 10u);
  EXPECT_EQ(As(*tokens.begin(), "KV/Range", RangeOf("a")), "");
}

TEST_F(AuthenticationTest, ManyWrongPasswordsAtOnce_WaitTheirTurn) {
  std::vector<std::shared_ptr<support::FakeUnaryCall>> logins;
  for (int i = 0; i < 200; ++i) {
    pb::AuthenticateRequest request;
    request.set_name("ann");
    request.set_password("wrong-" + std::to_string(i));
    logins.push_back(Start("Auth/Authenticate", request));
  }
  for (const auto& login : logins) {
    ASSERT_TRUE(cluster_.RunUntil([&] { return login->finished(); }));
    EXPECT_EQ(login->error(), "etcdserver: authentication failed, invalid user ID or password");
  }
  EXPECT_NE(LogIn("ann", "ann-pw"), "");
}

TEST_F(AuthenticationTest, ManyUsersAddedWithoutPermission_HashNoPassword) {
  pb::AuthUserAddRequest user;
  user.set_name("new");
  user.set_password("pw");
  std::vector<std::shared_ptr<support::FakeUnaryCall>> calls;
  for (int i = 0; i < 1000; ++i) calls.push_back(Start("Auth/UserAdd", user.SerializeAsString()));
  for (const auto& call : calls) {
    ASSERT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
    ASSERT_EQ(call->error(), "etcdserver: user name is empty") << "not that too many passwords wait";
  }
  EXPECT_EQ(As(ann_, "Auth/UserAdd", user), kDenied);
  EXPECT_EQ(As(root_, "Auth/UserAdd", user), "");
}

TEST(PasswordQueueTest, ManyHosts_AtMost10000Wait) {
  base::SimScheduler scheduler(1);
  const std::unique_ptr<base::Executor> executor = scheduler.NewExecutor("passwords");
  PasswordQueue queue(*executor);
  int taken = 0;
  for (int i = 0; i < 12'000; ++i)
    taken += queue.TryPost("10.0.0." + std::to_string(i % 100) + ":1", [] {}) ? 1 : 0;
  EXPECT_EQ(taken, 10'000);
  scheduler.RunFor(std::chrono::seconds(1));
  EXPECT_TRUE(queue.TryPost("10.0.0.1:1", [] {}));
}

TEST(PasswordQueueTest, HostsTakeTurns) {
  base::SimScheduler scheduler(1);
  const std::unique_ptr<base::Executor> executor = scheduler.NewExecutor("passwords");
  PasswordQueue queue(*executor);
  std::string done;
  const auto post = [&](std::string_view peer) {
    return queue.TryPost(peer, [&done, peer] { done += peer[0]; });
  };
  for (int i = 0; i < 5000; ++i) EXPECT_TRUE(post(i % 2 == 0 ? "10.0.0.1:1" : "10.0.0.1:2"));
  EXPECT_FALSE(post("10.0.0.1:3"));
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(post("20.0.0.1:1"));
  scheduler.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(done, "1212" + std::string(4998, '1'));
  EXPECT_TRUE(post("10.0.0.1:3"));
}

TEST_F(AuthenticationTest, RootOnly_MaintenanceClusterUsersAndCompaction) {
  pb::CompactionRequest compaction;
  compaction.set_revision(1);
  pb::AlarmRequest raise;
  raise.set_action(pb::AlarmRequest::ACTIVATE);
  raise.set_alarm(pb::NOSPACE);
  pb::MemberAddRequest add;
  add.add_peerurls("http://127.0.0.1:1");
  EXPECT_EQ(As(ann_, "KV/Compact", compaction), kDenied);
  EXPECT_EQ(As(ann_, "Maintenance/Alarm", raise), kDenied);
  EXPECT_EQ(As(ann_, "Maintenance/Defragment", pb::DefragmentRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Maintenance/HashKV", pb::HashKVRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Maintenance/Hash", pb::HashRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Maintenance/MoveLeader", pb::MoveLeaderRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Maintenance/Downgrade", pb::DowngradeRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Cluster/MemberAdd", add), kDenied);
  EXPECT_EQ(As(ann_, "Cluster/MemberRemove", pb::MemberRemoveRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Auth/UserList", pb::AuthUserListRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Auth/RoleList", pb::AuthRoleListRequest()), kDenied);
  EXPECT_EQ(As(ann_, "Auth/AuthDisable", pb::AuthDisableRequest()), kDenied);
  EXPECT_EQ(As(root_, "KV/Compact", compaction), "");
  EXPECT_EQ(As(root_, "Maintenance/HashKV", pb::HashKVRequest()), "");
  EXPECT_EQ(As(root_, "Auth/UserList", pb::AuthUserListRequest()), "");

  // Every user may do these.
  EXPECT_EQ(As(ann_, "Maintenance/Alarm", pb::AlarmRequest()), "");
  EXPECT_EQ(As(ann_, "Maintenance/Status", pb::StatusRequest()), "");
  EXPECT_EQ(As(ann_, "Cluster/MemberList", pb::MemberListRequest()), "");
  EXPECT_EQ(Result("Auth/AuthStatus", pb::AuthStatusRequest(), {}), "");
  EXPECT_EQ(As("x.1", "Auth/AuthStatus", pb::AuthStatusRequest()), kBadToken);
}

TEST_F(AuthenticationTest, OwnUserAndRoles_AreReadable) {
  pb::AuthUserGetRequest user;
  user.set_name("ann");
  EXPECT_EQ(As(ann_, "Auth/UserGet", user), "");
  user.set_name("root");
  EXPECT_EQ(As(ann_, "Auth/UserGet", user), kDenied);
  pb::AuthRoleGetRequest role;
  role.set_role("some");
  EXPECT_EQ(As(ann_, "Auth/RoleGet", role), "");
  role.set_role("root");
  EXPECT_EQ(As(ann_, "Auth/RoleGet", role), kDenied);
}

// CVE-2026-33343: a nested transaction was not checked. The same for what a put or a deletion returns, and for
// a lease whose keys the user may not write.
TEST_F(AuthenticationTest, Transactions_AreCheckedToTheirLastOperation) {
  pb::LeaseGrantRequest grant;
  grant.set_id(7);
  grant.set_ttl(1000);
  EXPECT_EQ(As(root_, "Lease/LeaseGrant", grant), "");
  EXPECT_EQ(As(root_, "KV/Put", PutOf("x", 7)), "");
  std::vector<pb::RequestOp> forbidden(6);
  *forbidden[0].mutable_request_put() = PutOf("x");
  *forbidden[1].mutable_request_range() = RangeOf("x");
  forbidden[2].mutable_request_delete_range()->set_key("x");
  *forbidden[3].mutable_request_put() = PutOf("a", 7);
  forbidden[4].mutable_request_txn()->add_compare()->set_key("x");
  forbidden[5].mutable_request_range()->set_key("b");
  forbidden[5].mutable_request_range()->set_range_end(std::string(1, '\0'));
  for (const pb::RequestOp& op : forbidden) {
    pb::TxnRequest flat;
    *flat.add_failure() = op;
    EXPECT_EQ(As(ann_, "KV/Txn", flat), kDenied) << op.ShortDebugString();
    pb::TxnRequest nested;
    *nested.add_success()->mutable_request_txn()->add_success()->mutable_request_txn() = flat;
    EXPECT_EQ(As(ann_, "KV/Txn", nested), kDenied) << op.ShortDebugString();
    EXPECT_EQ(As(root_, "KV/Txn", nested), "") << op.ShortDebugString();
  }
  pb::TxnRequest allowed;
  *allowed.add_success()->mutable_request_txn()->add_success()->mutable_request_put() = PutOf("b");
  EXPECT_EQ(As(ann_, "KV/Txn", allowed), "");
}

TEST_F(AuthenticationTest, WriteOnlyRole_GetsNoPreviousValues) {
  pb::AuthRoleGrantPermissionRequest write;
  write.set_name("some");
  write.mutable_perm()->set_permtype(authpb::Permission::WRITE);
  write.mutable_perm()->set_key("x");
  EXPECT_EQ(As(root_, "Auth/RoleGrantPermission", write), "");
  pb::PutRequest put = PutOf("x");
  EXPECT_EQ(As(ann_, "KV/Put", put), "");
  put.set_prev_kv(true);
  EXPECT_EQ(As(ann_, "KV/Put", put), kDenied);
  pb::DeleteRangeRequest remove;
  remove.set_key("x");
  remove.set_prev_kv(true);
  EXPECT_EQ(As(ann_, "KV/DeleteRange", remove), kDenied);
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = put;
  EXPECT_EQ(As(ann_, "KV/Txn", txn), kDenied);
  *txn.mutable_success(0)->mutable_request_delete_range() = remove;
  EXPECT_EQ(As(ann_, "KV/Txn", txn), kDenied);
}

// GHSA-xg4h-6gfc-h4m8: the permission for a single key allowed a watch of all later keys.
TEST_F(AuthenticationTest, Watch_OfASingleKey_IsNoWatchOfItsTail) {
  Permit("m", "");
  auto stream = Open("Watch/Watch", "", {{"token", ann_}});
  auto watch = [&](const std::string& key, const std::string& end, size_t answer) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(key);
    request.mutable_create_request()->set_range_end(end);
    stream->Send(request.SerializeAsString());
    return Await<pb::WatchResponse>(*stream, answer).cancel_reason();
  };
  const std::string refusal = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
  EXPECT_EQ(watch("m", "", 1), "");
  EXPECT_EQ(watch("m", std::string(1, '\0'), 2), refusal);
  EXPECT_EQ(watch("m", "z", 3), refusal);
  EXPECT_EQ(watch("", std::string(1, '\0'), 4), refusal);
  EXPECT_EQ(watch("a", "c", 5), "");
}

TEST_F(AuthenticationTest, Watch_EndsWithThePermission) {
  auto watch = [&](const std::string& token, const std::string& key) {
    auto stream = Open("Watch/Watch", "", {{"token", token}});
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(key);
    stream->Send(request.SerializeAsString());
    EXPECT_EQ(Await<pb::WatchResponse>(*stream, 1).cancel_reason(), "");
    return stream;
  };
  auto of_root = watch(root_, "a");
  auto of_ann = watch(ann_, "a");
  pb::AuthRoleAddRequest other;
  other.set_name("other");
  EXPECT_EQ(As(root_, "Auth/RoleAdd", other), "");
  EXPECT_EQ(As(root_, "KV/Put", PutOf("a")), "");
  EXPECT_EQ(Await<pb::WatchResponse>(*of_ann, 2).events_size(), 1);
  pb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("ann");
  revoke.set_role("some");
  EXPECT_EQ(As(root_, "Auth/UserRevokeRole", revoke), "");
  const auto ended = Await<pb::WatchResponse>(*of_ann, 3);
  EXPECT_TRUE(ended.canceled());
  EXPECT_EQ(ended.watch_id(), 0);
  EXPECT_EQ(ended.cancel_reason(), "rpc error: code = PermissionDenied desc = etcdserver: permission denied");
  EXPECT_EQ(As(root_, "KV/Put", PutOf("a")), "");
  EXPECT_EQ(Await<pb::WatchResponse>(*of_root, 3).events_size(), 1);
  EXPECT_EQ(of_ann->messages().size(), 3u);
}

TEST_F(AuthenticationTest, Recipes_RunInTheNameOfTheirCaller) {
  v3lockpb::LockRequest lock;
  lock.set_name("x");
  EXPECT_EQ(As(ann_, "/v3lockpb.Lock/Lock", lock), "2 etcdserver: permission denied");
  lock.set_name("b");
  EXPECT_EQ(As(ann_, "/v3lockpb.Lock/Lock", lock), "");
  v3electionpb::CampaignRequest campaign;
  campaign.set_name("x");
  EXPECT_EQ(As(ann_, "/v3electionpb.Election/Campaign", campaign), "2 etcdserver: permission denied");
}

TEST_F(AuthenticationTest, ExpiredLease_IsRevokedWithItsKeys) {
  pb::LeaseGrantRequest grant;
  grant.set_id(7);
  grant.set_ttl(5);
  EXPECT_EQ(As(ann_, "Lease/LeaseGrant", grant), "");
  EXPECT_EQ(As(ann_, "KV/Put", PutOf("b", 7)), "");
  cluster_.RunFor(std::chrono::seconds(10));
  EXPECT_EQ(As(ann_, "KV/Range", RangeOf("b")), "");
  pb::RangeResponse response;
  ASSERT_TRUE(response.ParseFromString(reply_));
  EXPECT_EQ(response.count(), 0);
}

// A client may use its token on any member at once.
TEST(Authentication, TokenOfALoginThatAMemberHasNotApplied_IsAwaited) {
  sim::SimCluster cluster({.members = 3, .seed = 11});
  ASSERT_TRUE(cluster.WaitForLeader());
  const size_t leader = *cluster.Leader();
  const size_t other = (leader + 1) % 3;
  Gate gate(cluster.node(leader));
  auto apply = [&](RequestField field, const google::protobuf::MessageLite& request) {
    auto done = std::make_shared<bool>(false);
    std::string body;
    gate.Propose(gate.OwnIdentity(), field, request.SerializeAsString(),
                 [&body, done](ApplyOutcome&& outcome) {
                   EXPECT_EQ(outcome.error, Error::kOk);
                   body = outcome.body;
                   *done = true;
                 });
    EXPECT_TRUE(cluster.RunUntil([done] { return *done; }));
    return body;
  };
  pb::AuthUserAddRequest root;
  root.set_name("root");
  root.set_hashedpassword("aGFzaA==");
  apply(RequestField::kAuthUserAdd, root);
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  apply(RequestField::kAuthUserGrantRole, grant);
  apply(RequestField::kAuthEnable, pb::AuthEnableRequest());
  cluster.RunFor(std::chrono::seconds(1));
  ASSERT_TRUE(cluster.node(other).auth().enabled());

  Gate late(cluster.node(other));
  const std::unique_ptr<base::Executor> io = cluster.scheduler().NewExecutor("io");
  net::MethodTable methods;
  Services services(late, {*io, *io, *io}, {});
  services.Register(methods);
  int waited = 0;
  for (int i = 0; i < 20; ++i) {
    pb::InternalAuthenticateRequest login;
    login.set_name("root");
    login.set_simple_token("abcdefghijklmnop");
    pb::AuthenticateResponse response;
    ASSERT_TRUE(response.ParseFromString(apply(RequestField::kAuthenticate, login)));
    const support::FakeMetadata metadata = {{"token", response.token()}};
    auto watch = support::FakeStreamCall::New("/etcdserverpb.Watch/Watch", *io, metadata);
    waited += late.MustAwaitLogin(*watch) ? 1 : 0;
    watch->Start(methods);
    pb::WatchRequest create;
    create.mutable_create_request()->set_key("k");
    watch->Send(create.SerializeAsString());
    pb::RangeRequest range;
    range.set_key("k");
    range.set_serializable(true);
    auto read =
        support::FakeUnaryCall::New("/etcdserverpb.KV/Range", range.SerializeAsString(), *io, metadata);
    read->Start(methods);
    ASSERT_TRUE(cluster.RunUntil([&] { return read->finished() && !watch->messages().empty(); }));
    EXPECT_EQ(read->error(), "");
    pb::WatchResponse created;
    ASSERT_TRUE(created.ParseFromString(watch->messages()[0]));
    EXPECT_EQ(created.cancel_reason(), "");
    watch->Cancel();
  }
  EXPECT_GT(waited, 0) << "no login was still to be applied";
  cluster.RunFor(std::chrono::seconds(1));
  services.Shutdown();
}

}  // namespace
}  // namespace kvd::server
