// What a member answers on its peer port, as etcd's members read it.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "peer_requests_fixture.h"
#include "server/membership/member_entry.h"
#include "server/membership/read_replicas.h"
#include "server/node/integrity/digest_check.h"
#include "server/node/peers/heartbeat_filter.h"
#include "server/replica/fence.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;
using ::testing::HasSubstr;

// An etcd follower fills in the header of this answer without looking whether there is one.
TEST_F(PeerRequestsTest, LeaseTimeToLive_HasAHeader) {
  Grant(77, 60);
  ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Converged(); }));
  etcdserverpb::LeaseTimeToLiveRequest query;
  query.set_id(77);
  std::string request;
  AppendBytesField(request, 1, query.SerializeAsString());
  PeerAnswer answer = Ask(*cluster_.Leader(), "POST", "/leases/internal", request);
  ASSERT_EQ(answer.status, 200);
  FieldReader outer(answer.body);
  ASSERT_TRUE(outer.Next());
  ASSERT_EQ(outer.field(), 1u);
  etcdserverpb::LeaseTimeToLiveResponse response;
  ASSERT_TRUE(response.ParseFromString(std::string(outer.bytes())));
  EXPECT_TRUE(response.has_header());
  EXPECT_EQ(response.id(), 77);
  EXPECT_EQ(response.grantedttl(), 60);

  query.set_id(78);
  request.clear();
  AppendBytesField(request, 1, query.SerializeAsString());
  EXPECT_EQ(Ask(*cluster_.Leader(), "POST", "/leases/internal", request).status, 404);
}

TEST_F(PeerRequestsTest, LeaseRenewal_NamesTheLease) {
  Grant(77, 60);
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(77);
  PeerAnswer answer = Ask(*cluster_.Leader(), "POST", "/leases", request.SerializeAsString());
  ASSERT_EQ(answer.status, 200);
  etcdserverpb::LeaseKeepAliveResponse response;
  ASSERT_TRUE(response.ParseFromString(answer.body));
  EXPECT_EQ(response.id(), 77);
  EXPECT_EQ(response.ttl(), 60);
  request.set_id(78);
  EXPECT_EQ(Ask(*cluster_.Leader(), "POST", "/leases", request.SerializeAsString()).status, 404);
}

// An etcd member that starts asks one member only and takes its answer for that of the cluster.
TEST_F(PeerRequestsTest, DowngradeEnabled_IsTheClustersAnswer) {
  const size_t leader = *cluster_.Leader();
  const size_t follower = (leader + 1) % 3;
  PeerAnswer answer = Ask(follower, "GET", "/downgrade/enabled");
  EXPECT_EQ(answer.status, 200);
  EXPECT_EQ(answer.body, "false");
  cluster_.Isolate(follower, true);
  answer = Ask(follower, "GET", "/downgrade/enabled");
  EXPECT_EQ(answer.status, 500);
  EXPECT_THAT(answer.body, HasSubstr("failed linearized read"));
}

TEST_F(PeerRequestsTest, HashKv_OfOneRevision) {
  auto put = cluster_.Put(0, "a", "1");
  ASSERT_TRUE(cluster_.RunUntil([&] { return put->finished && cluster_.Converged(); }));
  PeerAnswer answer = Ask(0, "GET", "/members/hashkv", "{\"revision\":2}");
  ASSERT_EQ(answer.status, 200);
  EXPECT_THAT(answer.body, HasSubstr("\"hash_revision\":2"));
  EXPECT_THAT(answer.body, HasSubstr("\"revision\":2"));
  answer = Ask(0, "GET", "/members/hashkv", "{\"revision\":3}");
  EXPECT_EQ(answer.status, 400);
  EXPECT_THAT(answer.body, HasSubstr("mvcc: required revision is a future revision"));
}

TEST_F(PeerRequestsTest, MembersAndVersion) {
  PeerAnswer answer = Ask(0, "GET", "/members");
  ASSERT_EQ(answer.status, 200);
  absl::StatusOr<std::vector<Member>> members = MembersFromJson(answer.body);
  ASSERT_TRUE(members.ok()) << members.status();
  EXPECT_EQ(members->size(), 3u);
  answer = Ask(0, "GET", "/version");
  ASSERT_EQ(answer.status, 200);
  absl::StatusOr<VersionReply> version = VersionReplyFromJson(answer.body);
  ASSERT_TRUE(version.ok()) << version.status();
  EXPECT_EQ(version->server, ServerVersion().ToString());
}

// Three voters, and a read replica in the next slot.
class ReadReplicaTest : public PeerRequestsTest {
 protected:
  static constexpr size_t kReplica = 3;
  ReadReplicaTest() : PeerRequestsTest({.members = 3, .spare = 1, .seed = 62}) {}

  void SetUp() override {
    PeerRequestsTest::SetUp();
    Member member = cluster_.Joining(kReplica, /*learner=*/true);
    member.is_read_replica = true;
    cluster_.SetReadReplica(kReplica, true);
    leader().members().Add(member,
                           [](Error error, const std::vector<Member>&) { EXPECT_EQ(error, Error::kOk); });
    ASSERT_TRUE(cluster_.RunUntil([&] { return IsReadReplica(*leader().cluster().View(), member.id); }));
    ASSERT_TRUE(cluster_.BootJoined(kReplica, leader().cluster().View()->Members()).ok());
    ASSERT_TRUE(cluster_.RunUntil([&] { return replica().own_membership().ready(); }));
  }
  Node& leader() { return cluster_.node(*cluster_.Leader()); }
  Node& replica() { return cluster_.node(kReplica); }
};

TEST_F(ReadReplicaTest, HearsTheLeaderButIsNotHeard_IsCutOff) {
  cluster_.RunFor(seconds(5));
  EXPECT_FALSE(replica().role().cut_off());
  cluster_.CutLink(kReplica, *cluster_.Leader(), true);
  EXPECT_TRUE(cluster_.RunUntil([&] { return replica().role().cut_off(); }, seconds(4)));
  EXPECT_FALSE(cluster_.RunUntil([&] { return !replica().role().cut_off(); }, seconds(20)));
  cluster_.Heal();
  EXPECT_TRUE(cluster_.RunUntil([&] { return !replica().role().cut_off(); }, seconds(3)));
}

TEST_F(ReadReplicaTest, IsDown_VotersStillAgreeOnLevelAndDigests) {
  cluster_.Kill(kReplica);
  std::string revoke;
  AppendInt64Field(revoke, 1, LeaseOfApplyLevel(kNewestApplyLevel));
  ASSERT_TRUE(cluster_.RunUntil([&] { return leader().version().apply_level() == kNewestApplyLevel; }));
  const auto revoked = cluster_.Propose(*cluster_.Leader(), RequestField::kLeaseRevoke, revoke);
  ASSERT_TRUE(cluster_.RunUntil([&] { return revoked->finished; }));
  ASSERT_EQ(revoked->outcome.error, Error::kOk);
  cluster_.RunFor(seconds(20));
  EXPECT_EQ(leader().version().apply_level(), kNewestApplyLevel);
  EXPECT_EQ(leader().integrity().stats().compared_peers, 2u);
  EXPECT_EQ(leader().integrity().stats().missed_peers, 0u);
}

TEST_F(ReadReplicaTest, IsFenced_ClientsSeeNoAlarm) {
  cluster_.Kill(kReplica);
  cluster_.Propose(*cluster_.Leader(), RequestField::kLeaseGrant, FenceGrantRequest(cluster_.id(kReplica)));
  ASSERT_TRUE(cluster_.RunUntil([&] { return IsFenced(leader().lessor(), cluster_.id(kReplica)); }));
  const auto alarms = cluster_.Propose(*cluster_.Leader(), RequestField::kAlarm, "");
  ASSERT_TRUE(cluster_.RunUntil([&] { return alarms->finished; }));
  EXPECT_EQ(alarms->outcome.error, Error::kOk);
  EXPECT_TRUE(alarms->outcome.body.empty());
}

TEST_F(ReadReplicaTest, LacksTheApplyLevel_ExitsAndTheLevelStays) {
  std::string why;
  cluster_.SetOnFailed([&why](size_t member, Node::End, const std::string& text) {
    EXPECT_EQ(member, kReplica);
    why = text;
  });
  cluster_.Kill(kReplica);
  cluster_.SetApplyLevel(kReplica, kNewestApplyLevel - 1);
  cluster_.Restart(kReplica);
  cluster_.RunFor(seconds(15));
  EXPECT_THAT(why, HasSubstr("upgrade this read replica"));
  EXPECT_EQ(leader().version().apply_level(), kNewestApplyLevel);
}

TEST_F(ReadReplicaTest, SnapshotForIt_HasATimeLimit) {
  for (const size_t to : {kReplica, (*cluster_.Leader() + 1) % 3}) {
    raft::Message message;
    message.to = cluster_.id(to);
    message.term = leader().replica().driver().state().term;
    message.snapshot = std::make_shared<raft::Snapshot>();
    std::optional<bool> limited;
    leader().snapshots().Make(std::move(message),
                              [&limited](absl::StatusOr<SnapshotTransfer::Outgoing> made) {
                                limited = made.ok() && made->time_limit.has_value();
                              });
    ASSERT_TRUE(cluster_.RunUntil([&] { return limited.has_value(); }));
    EXPECT_EQ(limited, to == kReplica);
  }
}

TEST_F(ReadReplicaTest, RoundsOfReads_SendItOneHeartbeatInEachInterval) {
  struct Receivers final : RaftTransport {
    void Send(std::vector<raft::Message> messages) override {
      for (const raft::Message& message : messages) ids.push_back(message.to);
    }
    std::optional<base::Nanos> ActiveSince(raft::NodeId) const override { return std::nullopt; }
    std::vector<uint64_t> ids;
  } sent;
  HeartbeatFilter filter(sent, leader().cluster(), cluster_.scheduler().clock(), seconds(1));
  for (int round = 0; round < 20; ++round) {
    if (round == 10) cluster_.RunFor(seconds(1));
    filter.Send({{.type = raft::MessageType::kHeartbeat, .to = cluster_.id(0), .context = "round"},
                 {.type = raft::MessageType::kHeartbeat, .to = cluster_.id(kReplica), .context = "round"}});
  }
  EXPECT_EQ(std::count(sent.ids.begin(), sent.ids.end(), cluster_.id(0)), 20);
  EXPECT_EQ(std::count(sent.ids.begin(), sent.ids.end(), cluster_.id(kReplica)), 2);
}

TEST_F(ReadReplicaTest, AVoterAsksForTheRole_IsRefused) {
  Member voter;
  voter.id = cluster_.id(1);
  const PeerAnswer answer = Ask(0, "POST", std::string(kBecomeReplicaPath), MemberToJson(voter));
  EXPECT_EQ(answer.status, 412);
  EXPECT_THAT(answer.body, HasSubstr("it is a voter"));
  EXPECT_EQ(Ask(0, "POST", std::string(kBecomeReplicaPath), "{").status, 400);
}

}  // namespace
}  // namespace kvd::server
