// Cluster, Maintenance, Auth, Lease and Health, called without sockets.

#include <algorithm>

#include "base/strings.h"
#include "membershippb/membership.pb.h"
#include "service_fixture.h"
#include "storage/image/sha256.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

using ClusterServiceTest = ServiceTest;
using MaintenanceServiceTest = ServiceTest;
using AuthServiceTest = ServiceTest;
using LeaseServiceTest = ServiceTest;
using HealthServiceTest = ServiceTest;

TEST_F(ClusterServiceTest, MembersComeAndGo) {
  pb::MemberAddRequest add;
  add.add_peerurls("http://127.0.0.1:1");
  add.set_islearner(true);
  const auto added = Call<pb::MemberAddResponse>("Cluster/MemberAdd", add);
  EXPECT_EQ(added.members_size(), 2);
  EXPECT_TRUE(added.member().islearner());
  const uint64_t id = added.member().id();

  pb::MemberUpdateRequest update;
  update.set_id(id);
  update.add_peerurls("http://127.0.0.1:2");
  Call<pb::MemberUpdateResponse>("Cluster/MemberUpdate", update);
  pb::MemberListRequest list;
  list.set_linearizable(true);
  const auto members = Call<pb::MemberListResponse>("Cluster/MemberList", list);
  ASSERT_EQ(members.members_size(), 2);
  for (const pb::Member& member : members.members()) {
    if (member.id() != id) continue;
    EXPECT_THAT(member.peerurls(), ::testing::ElementsAre("http://127.0.0.1:2"));
  }

  pb::MemberPromoteRequest promote;
  promote.set_id(id);
  EXPECT_EQ(ErrorOf("Cluster/MemberPromote", promote),
            "9 etcdserver: can only promote a learner member which is in sync with leader");
  pb::MemberRemoveRequest remove;
  remove.set_id(id);
  EXPECT_EQ(Call<pb::MemberRemoveResponse>("Cluster/MemberRemove", remove).members_size(), 1);
  EXPECT_EQ(ErrorOf("Cluster/MemberRemove", remove), "5 etcdserver: member not found");
}

TEST_F(ClusterServiceTest, RequestsThatBreakARule_GetEtcdsErrors) {
  pb::MemberAddRequest add;
  add.add_peerurls("no URL");
  EXPECT_EQ(ErrorOf("Cluster/MemberAdd", add), "3 etcdserver: given member URLs are invalid");
  pb::MemberUpdateRequest update;
  update.set_id(1);
  update.add_peerurls("http://127.0.0.1:2");
  EXPECT_EQ(ErrorOf("Cluster/MemberUpdate", update), "5 etcdserver: member not found");
  pb::MemberPromoteRequest promote;
  promote.set_id(cluster_.id(0));
  EXPECT_EQ(ErrorOf("Cluster/MemberPromote", promote), "9 etcdserver: can only promote a learner member");
}

TEST_F(MaintenanceServiceTest, StatusAndHashes) {
  Put("a", "1");
  const auto status = Call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest());
  EXPECT_EQ(status.leader(), cluster_.id(0));
  EXPECT_EQ(status.header().revision(), 2);
  EXPECT_EQ(status.raftindex(), status.raftappliedindex());
  const auto hash = Call<pb::HashKVResponse>("Maintenance/HashKV", pb::HashKVRequest());
  EXPECT_EQ(hash.hash(), cluster_.node(0).store().HashKv(0).hash);
  EXPECT_NE(Call<pb::HashResponse>("Maintenance/Hash", pb::HashRequest()).hash(), 0u);
  pb::HashKVRequest future;
  future.set_revision(100);
  EXPECT_EQ(ErrorOf("Maintenance/HashKV", future),
            "11 etcdserver: mvcc: required revision is a future revision");
}

TEST_F(MaintenanceServiceTest, AlarmsAreRaisedListedAndCleared) {
  pb::AlarmRequest alarm;
  alarm.set_action(pb::AlarmRequest::ACTIVATE);
  alarm.set_memberid(cluster_.id(0));
  alarm.set_alarm(pb::NOSPACE);
  EXPECT_EQ(Call<pb::AlarmResponse>("Maintenance/Alarm", alarm).alarms_size(), 1);
  const auto status = Call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest());
  EXPECT_THAT(status.errors(),
              ::testing::ElementsAre(base::StrCat("memberID:", cluster_.id(0), " alarm:NOSPACE ")));
  alarm.set_action(pb::AlarmRequest::DEACTIVATE);
  Call<pb::AlarmResponse>("Maintenance/Alarm", alarm);
  EXPECT_EQ(Call<pb::AlarmResponse>("Maintenance/Alarm", pb::AlarmRequest()).alarms_size(), 0);
  alarm.set_action(pb::AlarmRequest::ACTIVATE);
  alarm.set_alarm(static_cast<pb::AlarmType>(33));
  EXPECT_EQ(ErrorOf("Maintenance/Alarm", alarm), "3 etcdserver: unknown alarm type 33");
}

TEST_F(MaintenanceServiceTest, DefragmentMoveLeaderAndDowngrade) {
  Call<pb::DefragmentResponse>("Maintenance/Defragment", pb::DefragmentRequest());
  pb::MoveLeaderRequest move;
  move.set_targetid(cluster_.id(0));
  Call<pb::MoveLeaderResponse>("Maintenance/MoveLeader", move);
  move.set_targetid(1);
  EXPECT_EQ(ErrorOf("Maintenance/MoveLeader", move), "9 etcdserver: bad leader transferee");

  ASSERT_TRUE(cluster_.RunUntil([&] { return gate_.cluster().View()->version.has_value(); }));
  pb::DowngradeRequest downgrade;
  downgrade.set_version("1.0");
  EXPECT_EQ(ErrorOf("Maintenance/Downgrade", downgrade), "3 etcdserver: invalid downgrade target version");
  downgrade.set_version("3.6");
  EXPECT_EQ(Call<pb::DowngradeResponse>("Maintenance/Downgrade", downgrade).version(), "3.7");
  EXPECT_FALSE(gate_.cluster().View()->downgrade.enabled) << "it was only validated";
  downgrade.set_action(pb::DowngradeRequest::ENABLE);
  Call<pb::DowngradeResponse>("Maintenance/Downgrade", downgrade);
  EXPECT_TRUE(gate_.cluster().View()->downgrade.enabled);
  downgrade.set_action(pb::DowngradeRequest::CANCEL);
  Call<pb::DowngradeResponse>("Maintenance/Downgrade", downgrade);
  EXPECT_FALSE(gate_.cluster().View()->downgrade.enabled);
}

// A cluster that came from etcd 3.6 can stay at its version, so that members of 3.6 can return.
TEST_F(MaintenanceServiceTest, DowngradeToTheClustersOwnVersion_KeepsIt) {
  const auto has_version = [&](const Version& wanted) {
    return [this, wanted] { return gate_.cluster().View()->version == wanted; };
  };
  ASSERT_TRUE(cluster_.RunUntil(has_version({3, 7, 0})));
  pb::DowngradeRequest downgrade;
  downgrade.set_version("3.7");
  EXPECT_EQ(ErrorOf("Maintenance/Downgrade", downgrade), "3 etcdserver: invalid downgrade target version");

  membershippb::ClusterVersionSetRequest older;
  older.set_ver("3.6.0");
  gate_.Propose(Caller(), RequestField::kClusterVersionSet, older.SerializeAsString(), [](ApplyOutcome&&) {});
  ASSERT_TRUE(cluster_.RunUntil(has_version({3, 6, 0})));
  downgrade.set_version("3.6");
  downgrade.set_action(pb::DowngradeRequest::ENABLE);
  Call<pb::DowngradeResponse>("Maintenance/Downgrade", downgrade);
  cluster_.RunFor(std::chrono::seconds(20));
  EXPECT_TRUE(has_version({3, 6, 0})());
  downgrade.set_action(pb::DowngradeRequest::CANCEL);
  Call<pb::DowngradeResponse>("Maintenance/Downgrade", downgrade);
  EXPECT_TRUE(cluster_.RunUntil(has_version({3, 7, 0})));
}

TEST_F(MaintenanceServiceTest, Snapshot_EndsWithItsDigest) {
  Put("a", std::string(300'000, 'v'));
  auto stream = Open("Maintenance/Snapshot");
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  EXPECT_EQ(stream->error(), "");
  ASSERT_GE(stream->messages().size(), 2);
  storage::image::Sha256Sum sum;
  for (size_t i = 0; i + 1 < stream->messages().size(); ++i) {
    pb::SnapshotResponse part;
    ASSERT_TRUE(part.ParseFromString(stream->messages()[i]));
    sum.Add(part.blob());
  }
  pb::SnapshotResponse digest;
  ASSERT_TRUE(digest.ParseFromString(stream->messages().back()));
  EXPECT_EQ(digest.blob().size(), 32);
  EXPECT_TRUE(digest.blob() == sum.Finish());
  EXPECT_EQ(digest.remaining_bytes(), 0u);
  pb::SnapshotResponse first;
  ASSERT_TRUE(first.ParseFromString(stream->messages().front()));
  EXPECT_EQ(first.blob().size(), 256 * 1024);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_THAT(*cluster_.fs(0).List("/data/member/snap"), ::testing::IsEmpty()) << "no file is written";
}

TEST_F(MaintenanceServiceTest, SlowSnapshot_EndsAfterTenMinutes_IfThereIsNoSpace) {
  for (int i = 0; i < 40; ++i) Put("key" + std::to_string(i), std::string(1'000'000, 'v'));
  pb::AlarmRequest alarm;
  alarm.set_action(pb::AlarmRequest::ACTIVATE);
  alarm.set_alarm(pb::NOSPACE);
  Call<pb::AlarmResponse>("Maintenance/Alarm", alarm);
  auto stream = Open("Maintenance/Snapshot");
  stream->StopTaking();
  int half_minutes = 0;
  for (; half_minutes < 35 && !stream->finished(); ++half_minutes) {
    cluster_.RunFor(std::chrono::seconds(30));
    stream->TakeAgain();  // about 1 MB
    stream->StopTaking();
  }
  EXPECT_GE(half_minutes, 20);
  EXPECT_LE(half_minutes, 22);
  EXPECT_EQ(stream->code(), net::StatusCode::kResourceExhausted);
  EXPECT_THAT(stream->error(), ::testing::HasSubstr("there is no space left"));
}

TEST_F(AuthServiceTest, UsersAndRoles) {
  pb::AuthUserAddRequest user;
  user.set_name("alice");
  user.set_password("secret");
  Call<pb::AuthUserAddResponse>("Auth/UserAdd", user);
  EXPECT_EQ(ErrorOf("Auth/UserAdd", user), "9 etcdserver: user name already exists");
  pb::AuthUserChangePasswordRequest password;
  password.set_name("alice");
  password.set_password("other");
  Call<pb::AuthUserChangePasswordResponse>("Auth/UserChangePassword", password);
  pb::AuthRoleAddRequest role;
  role.set_name("reader");
  Call<pb::AuthRoleAddResponse>("Auth/RoleAdd", role);
  pb::AuthRoleGrantPermissionRequest permission;
  permission.set_name("reader");
  permission.mutable_perm()->set_key("a");
  Call<pb::AuthRoleGrantPermissionResponse>("Auth/RoleGrantPermission", permission);
  pb::AuthRoleGetRequest get_role;
  get_role.set_role("reader");
  EXPECT_EQ(Call<pb::AuthRoleGetResponse>("Auth/RoleGet", get_role).perm(0).key(), "a");
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user("alice");
  grant.set_role("reader");
  Call<pb::AuthUserGrantRoleResponse>("Auth/UserGrantRole", grant);
  pb::AuthUserGetRequest get_user;
  get_user.set_name("alice");
  EXPECT_THAT(Call<pb::AuthUserGetResponse>("Auth/UserGet", get_user).roles(),
              ::testing::ElementsAre("reader"));
  EXPECT_EQ(Call<pb::AuthUserListResponse>("Auth/UserList", pb::AuthUserListRequest()).users_size(), 1);
  EXPECT_EQ(Call<pb::AuthRoleListResponse>("Auth/RoleList", pb::AuthRoleListRequest()).roles_size(), 1);

  pb::AuthRoleRevokePermissionRequest revoke_permission;
  revoke_permission.set_role("reader");
  revoke_permission.set_key("a");
  Call<pb::AuthRoleRevokePermissionResponse>("Auth/RoleRevokePermission", revoke_permission);
  EXPECT_EQ(ErrorOf("Auth/RoleRevokePermission", revoke_permission),
            "9 etcdserver: permission is not granted to the role");
  pb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("alice");
  revoke.set_role("reader");
  Call<pb::AuthUserRevokeRoleResponse>("Auth/UserRevokeRole", revoke);
  EXPECT_EQ(ErrorOf("Auth/UserRevokeRole", revoke), "9 etcdserver: role is not granted to the user");
  pb::AuthRoleDeleteRequest delete_role;
  delete_role.set_role("reader");
  Call<pb::AuthRoleDeleteResponse>("Auth/RoleDelete", delete_role);
  EXPECT_EQ(ErrorOf("Auth/RoleGet", get_role), "9 etcdserver: role name not found");
  pb::AuthUserDeleteRequest delete_user;
  delete_user.set_name("alice");
  Call<pb::AuthUserDeleteResponse>("Auth/UserDelete", delete_user);
  EXPECT_EQ(ErrorOf("Auth/UserGet", get_user), "9 etcdserver: user name not found");
}

TEST_F(AuthServiceTest, Enable_WithoutRoot_Refused) {
  EXPECT_FALSE(Call<pb::AuthStatusResponse>("Auth/AuthStatus", pb::AuthStatusRequest()).enabled());
  EXPECT_EQ(ErrorOf("Auth/Authenticate", pb::AuthenticateRequest()),
            "9 etcdserver: authentication is not enabled");
  Call<pb::AuthDisableResponse>("Auth/AuthDisable", pb::AuthDisableRequest());
  EXPECT_EQ(ErrorOf("Auth/AuthEnable", pb::AuthEnableRequest()), "9 etcdserver: root user does not exist");
}

// A client that is gone when its password would be hashed gets no user.
TEST_F(AuthServiceTest, CancelledCall_AddsNoUser) {
  pb::AuthUserAddRequest user;
  user.set_name("alice");
  user.set_password("secret");
  Start("Auth/UserAdd", user)->Cancel();
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(Call<pb::AuthUserListResponse>("Auth/UserList", pb::AuthUserListRequest()).users_size(), 0);
}

TEST_F(LeaseServiceTest, KeysOfALease_AreRefusedWithoutMemoryForThem) {
  constexpr int kKeys = 5000;
  constexpr int64_t kLease = 77;
  pb::LeaseGrantRequest grant;
  grant.set_id(kLease);
  grant.set_ttl(1000);
  Call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant);
  for (int i = 0; i < kKeys; ++i) cluster_.node(0).lessor().Attach(kLease, std::to_string(i));

  pb::LeaseTimeToLiveRequest query;
  query.set_id(kLease);
  query.set_keys(true);
  const auto info = Call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", query);
  EXPECT_EQ(info.keys_size(), kKeys);
  EXPECT_TRUE(std::is_sorted(info.keys().begin(), info.keys().end()));

  auto start = [&] {
    auto call = support::FakeUnaryCall::New(PathOf("Lease/LeaseTimeToLive"), query.SerializeAsString(), *io_);
    call->LimitMemory(100'000);
    call->Start(methods_);
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
    return call->code();
  };
  EXPECT_EQ(start(), net::StatusCode::kResourceExhausted);
  query.set_keys(false);
  EXPECT_EQ(start(), net::StatusCode::kOk);
}

TEST_F(HealthServiceTest, TheServerIsServing) {
  const std::string serving("\x08\x01");   // HealthCheckResponse{status = SERVING}
  const std::string service("\x0a\x01x");  // HealthCheckRequest{service = "x"}
  EXPECT_EQ(Start("/grpc.health.v1.Health/Check", "")->reply(), serving);
  EXPECT_EQ(Start("/grpc.health.v1.Health/Check", service)->error(), "unknown service");
  const std::string kvd("\x0a\x03kvd");  // by which kvctl tells members of kvd from those of etcd
  EXPECT_EQ(Start("/grpc.health.v1.Health/Check", kvd)->reply(), serving);
  auto watch = Open("/grpc.health.v1.Health/Watch");
  EXPECT_THAT(watch->messages(), ::testing::ElementsAre(serving));
  EXPECT_FALSE(watch->finished());
  watch->Cancel();
}

}  // namespace
}  // namespace kvd::server
