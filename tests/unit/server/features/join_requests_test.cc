// Members that ask a running cluster to add them.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "peer_requests_fixture.h"
#include "server/membership/member_entry.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;
using ::testing::HasSubstr;

std::string JoinBody(const std::string& peer_url) {
  Member sender;
  sender.peer_urls = {peer_url};
  return MemberToJson(sender);
}

// Members of a cluster that others join by themselves (join_requests.h).
class JoinRequestsTest : public PeerRequestsTest {
 protected:
  JoinRequestsTest() : PeerRequestsTest(Options()) {}
  explicit JoinRequestsTest(const SimCluster::Options& options) : PeerRequestsTest(options) {}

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

TEST_F(PeerRequestsTest, JoiningNeedsTheSettingForIt) {
  const PeerAnswer answer = Ask(0, "POST", "/members/join", JoinBody("http://127.0.0.1:10009"));
  EXPECT_EQ(answer.status, 403);
}

}  // namespace
}  // namespace kvd::server
