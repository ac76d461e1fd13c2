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

class PeerRequests : public ::testing::Test {
 protected:
  PeerRequests() : PeerRequests({.members = 3, .seed = 61}) {}
  explicit PeerRequests(const SimCluster::Options& options) : cluster_(options) {}

  void SetUp() override {
    ASSERT_TRUE(cluster_.WaitForLeader());
    ASSERT_TRUE(
        cluster_.RunUntil([&] { return cluster_.node(*cluster_.Leader()).own_membership().ready(); }));
  }

  PeerAnswer Ask(size_t member, const std::string& method, const std::string& path,
                 const std::string& body = {}) {
    std::optional<PeerAnswer> answer;
    cluster_.node(member).OnRequest({method, path, body},
                                    [&answer](PeerAnswer given) { answer = std::move(given); });
    EXPECT_TRUE(cluster_.RunUntil([&] { return answer.has_value(); }));
    return answer.value_or(PeerAnswer{});
  }

  void Grant(int64_t id, int64_t ttl) {
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(id);
    grant.set_ttl(ttl);
    auto granted = cluster_.Propose(0, RequestField::kLeaseGrant, grant.SerializeAsString());
    ASSERT_TRUE(cluster_.RunUntil([&] { return granted->finished; }));
    ASSERT_EQ(granted->outcome.error, Error::kOk);
  }

  SimCluster cluster_;
};

// An etcd follower fills in the header of this answer without looking whether there is one.
TEST_F(PeerRequests, LeaseTimeToLive_HasAHeader) {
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

TEST_F(PeerRequests, LeaseRenewal_NamesTheLease) {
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
TEST_F(PeerRequests, DowngradeEnabled_IsTheClustersAnswer) {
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

TEST_F(PeerRequests, HashKv_OfOneRevision) {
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

TEST_F(PeerRequests, MembersAndVersion) {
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

std::string JoinBody(const std::string& peer_url) {
  Member sender;
  sender.peer_urls = {peer_url};
  return MemberToJson(sender);
}

// Members of a cluster that others join by themselves (join_requests.h).
class JoinRequestsTest : public PeerRequests {
 protected:
  JoinRequestsTest() : PeerRequests(Options()) {}
  explicit JoinRequestsTest(const SimCluster::Options& options) : PeerRequests(options) {}

  static SimCluster::Options Options() {
    SimCluster::Options options{.members = 3, .seed = 61};
    for (uint64_t i = 0; i < 3; ++i) {
      options.node.initial_members.members.push_back(
          {i + 1, {"http://127.0.0.1:" + std::to_string(10000 + i)}, false, "", {}});
    }
    return options;
  }
  PeerAnswer Join(const std::string& url) {
    return Ask(*cluster_.Leader(), "POST", "/members/join", JoinBody(url));
  }
  static std::vector<Member> MembersIn(const PeerAnswer& answer) {
    const absl::StatusOr<std::vector<Member>> members = MembersFromJson(answer.body);
    EXPECT_TRUE(members.ok()) << answer.status << " " << answer.body;
    return members.value_or(std::vector<Member>());
  }
};

TEST_F(JoinRequestsTest, ANewMemberBecomesALearner_WithANewIdEachTime) {
  cluster_.RunFor(seconds(6));  // the members count as connected only after this time
  const PeerAnswer answer = Join("http://127.0.0.1:10009");
  EXPECT_EQ(answer.status, 200);
  const std::vector<Member> members = MembersIn(answer);
  ASSERT_EQ(members.size(), 4u);
  const auto added =
      std::find_if(members.begin(), members.end(), [](const Member& m) { return m.is_learner; });
  ASSERT_NE(added, members.end());
  EXPECT_EQ(added->peer_urls, std::vector<std::string>{"http://127.0.0.1:10009"});
  // It may have acknowledged entries under the first ID, although it has not published its name.
  const std::vector<Member> again = MembersIn(Join("http://127.0.0.1:10009"));
  EXPECT_EQ(again.size(), 4u);
  for (const Member& member : again) EXPECT_NE(member.id, added->id);
  // --max-learners. It can try again once the first one votes.
  const PeerAnswer second = Join("http://127.0.0.1:10010");
  EXPECT_EQ(second.status, 503);
  EXPECT_THAT(second.body, HasSubstr("too many learner members"));
}

TEST_F(JoinRequestsTest, AMemberThatHasLostItsDataIsReplaced) {
  cluster_.RunFor(seconds(6));
  const size_t lost = (*cluster_.Leader() + 1) % 3;
  const std::string url = "http://127.0.0.1:" + std::to_string(10000 + lost);
  const uint64_t old_id = cluster_.id(lost);
  EXPECT_EQ(Join(url).status, 409) << "the member runs";
  cluster_.Crash(lost);
  cluster_.RunFor(seconds(6));
  const std::vector<Member> members = MembersIn(Join(url));
  ASSERT_EQ(members.size(), 3u);
  for (const Member& member : members) {
    EXPECT_NE(member.id, old_id);
    EXPECT_EQ(member.is_learner, member.peer_urls == std::vector<std::string>{url});
  }
}

TEST_F(JoinRequestsTest, MemberWithoutAMajority_AdmitsNobody) {
  const size_t left = *cluster_.Leader();
  cluster_.Crash((left + 1) % 3);
  cluster_.Crash((left + 2) % 3);
  const PeerAnswer answer = Ask(left, "POST", "/members/join", JoinBody("http://127.0.0.1:10009"));
  EXPECT_EQ(answer.status, 503);
  EXPECT_THAT(answer.body, HasSubstr("no majority"));
}

class JoinWithUsersTest : public JoinRequestsTest {
 protected:
  void SetUp() override {
    JoinRequestsTest::SetUp();
    etcdserverpb::AuthUserAddRequest user;
    user.set_name("root");
    user.mutable_options()->set_no_password(true);
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user("root");
    grant.set_role("root");
    cluster_.Propose(0, RequestField::kAuthUserAdd, user.SerializeAsString());
    cluster_.Propose(0, RequestField::kAuthUserGrantRole, grant.SerializeAsString());
    cluster_.Propose(0, RequestField::kAuthEnable, "");
    cluster_.RunFor(seconds(6));
    ASSERT_TRUE(leader().auth().enabled());
  }
  Node& leader() { return cluster_.node(*cluster_.Leader()); }
  int JoinAs(uint64_t id, std::vector<std::string> urls) {
    return Ask(*cluster_.Leader(), "POST", "/members/join",
               MemberToJson({id, std::move(urls), false, "", {}}))
        .status;
  }
};

TEST_F(JoinWithUsersTest, WithoutALogin_NobodyIsAddedOrRemoved) {
  const size_t lost = (*cluster_.Leader() + 1) % 3;
  cluster_.Crash(lost);
  cluster_.RunFor(seconds(6));
  const std::vector<Member> before = leader().cluster().View()->Members();
  EXPECT_EQ(JoinAs(cluster_.id(lost), {"http://127.0.0.1:" + std::to_string(10000 + lost)}), 401);
  EXPECT_EQ(JoinAs(0, {"http://127.0.0.1:10009"}), 401);
  for (const std::string password : {"7", "\"zz\"", "\"abc\""}) {
    const std::string body =
        R"({"id":0,"peerURLs":["http://a:1"],"user":"726f6f74","password":)" + password + "}";
    EXPECT_THAT(Ask(*cluster_.Leader(), "POST", "/members/join", body).status, ::testing::AnyOf(401, 412))
        << body;
  }
  EXPECT_EQ(leader().cluster().View()->Members(), before);
}

TEST_F(JoinWithUsersTest, AddedMember_KeepsItsRightUntilItHasJoined) {
  const std::string url = "http://127.0.0.1:10009";
  leader().members().Add({99, {url}, true, "", {}}, [](Error, const std::vector<Member>&) {});
  ASSERT_TRUE(cluster_.RunUntil([&] { return leader().cluster().View()->Find(99) != nullptr; }));
  EXPECT_EQ(JoinAs(99, {url, "http://127.0.0.1:10010"}), 401);

  // While a voter is down, the old ID is removed, and no new one is added.
  const size_t down = (*cluster_.Leader() + 1) % 3;
  cluster_.Crash(down);
  cluster_.RunFor(seconds(6));
  EXPECT_EQ(JoinAs(99, {url}), 503);
  ASSERT_EQ(leader().cluster().View()->Find(99), nullptr);
  ASSERT_TRUE(cluster_.TryRestart(down).ok());
  cluster_.RunFor(seconds(10));
  EXPECT_EQ(JoinAs(99, {"http://127.0.0.1:10010"}), 401);
  ASSERT_EQ(JoinAs(99, {url}), 200);

  const uint64_t id = FindByPeerUrls(*leader().cluster().View(), {url})->id;
  leader().members().Remove(id, [](Error, const std::vector<Member>&) {});
  ASSERT_TRUE(cluster_.RunUntil([&] { return leader().cluster().View()->Find(id) == nullptr; }));
  EXPECT_EQ(JoinAs(99, {url}), 401);
  EXPECT_EQ(JoinAs(id, {url}), 401);
}

// A cluster of three that has grown from one founder, as kvd 0.2 allowed.
class SoleFounderTest : public JoinRequestsTest {
 protected:
  SoleFounderTest() : JoinRequestsTest(WithOneFounder()) {}

  static SimCluster::Options WithOneFounder() {
    SimCluster::Options options = Options();
    options.node.initial_members.members.resize(1);
    return options;
  }
};

TEST_F(SoleFounderTest, FurtherMember_IsRefused_ButALostOneIsReplaced) {
  cluster_.RunFor(seconds(6));
  const PeerAnswer further = Join("http://127.0.0.1:10009");
  EXPECT_EQ(further.status, 412);
  EXPECT_THAT(further.body, HasSubstr("--initial-cluster lists 1 of what would be 4 members"));
  const size_t lost = *cluster_.Leader() == 1 ? 2 : 1;
  cluster_.Crash(lost);
  cluster_.RunFor(seconds(6));
  EXPECT_EQ(MembersIn(Join("http://127.0.0.1:" + std::to_string(10000 + lost))).size(), 3u);
}

TEST_F(JoinRequestsTest, WrongRequestsChangeNothing) {
  const size_t leader = *cluster_.Leader();
  EXPECT_EQ(Ask(leader, "GET", "/members/join").status, 405);
  const std::string long_url = R"({"id":0,"peerURLs":["http://)" + std::string(5000, 'a') + R"(:2380"]})";
  EXPECT_EQ(Ask(leader, "POST", "/members/join", long_url).status, 413);
  for (const char* body : {"", "[]", "{}", R"({"id":0})", R"({"id":0,"peerURLs":["rubbish"]})"}) {
    EXPECT_EQ(Ask(leader, "POST", "/members/join", body).status, 400) << body;
  }
  EXPECT_EQ(cluster_.node(leader).cluster().View()->members.size(), 3u);
}

TEST_F(PeerRequests, JoiningNeedsTheSettingForIt) {
  const PeerAnswer answer = Ask(0, "POST", "/members/join", JoinBody("http://127.0.0.1:10009"));
  EXPECT_EQ(answer.status, 403);
}

// Three voters, and a read replica in the next slot.
class ReadReplicaTest : public PeerRequests {
 protected:
  static constexpr size_t kReplica = 3;
  ReadReplicaTest() : PeerRequests({.members = 3, .spare = 1, .seed = 62}) {}

  void SetUp() override {
    PeerRequests::SetUp();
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
