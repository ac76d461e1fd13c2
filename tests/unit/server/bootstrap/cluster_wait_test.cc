// --initial-cluster-state=auto, from the side of the member m1 that has no data.
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/bootstrap/bootstrap.h"
#include "support/mem_file_system.h"

namespace kvd::server {
namespace {

using testing::HasSubstr;

constexpr char kM1[] = "http://10.0.0.1:2380";
constexpr char kM2[] = "http://10.0.0.2:2380";
constexpr char kM3[] = "http://10.0.0.3:2380";
constexpr char kM4[] = "http://10.0.0.4:2380";
constexpr char kInitialMembers[] = "m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380";
constexpr uint64_t kNewId = 201;

struct OwnPort final : Announcer {
  void SetState(InitialMemberState next) override { state = next; }
  std::vector<std::string> Callers() const override { return callers; }

  InitialMemberState state = InitialMemberState::kNone;
  std::vector<std::string> callers;
};

// A start that has not ended after 20 pauses is interrupted.
class ClusterWaitTest : public testing::Test {
 protected:
  ClusterWaitTest() {
    config_.name = "m1";
    config_.data_dir = "/data";
    config_.advertise_peer_urls = *ParseUrlList(kM1);
    config_.initial_cluster = kInitialMembers;
    config_.initial_cluster_state = ClusterState::kAuto;
    environment_.fs = &fs_;
    environment_.resolve = [](const std::string& host) { return std::vector<std::string>{host}; };
    environment_.fetch_version = [](const std::vector<std::string>&, Duration) {
      return std::make_optional(Version{3, 7, 0});
    };
    environment_.fetch_cluster = [this](const std::vector<std::string>& urls, Duration) {
      return At(running_, urls);
    };
    environment_.announce = [this](const std::string&, uint64_t) { return port_; };
    environment_.fetch_announcement = [this](const std::vector<std::string>& urls, Duration) {
      return At(announced_, urls);
    };
    environment_.ask_to_join = [this](const std::vector<std::string>& urls, uint64_t former_id, Duration) {
      former_id_ = former_id;
      return At(joins_, urls);
    };
    environment_.pause = [this](Duration) {
      if (on_pause_) on_pause_();
      return ++pauses_ < 20 ? absl::OkStatus() : absl::CancelledError("interrupted");
    };
    const BootstrapResult founded = StaticCluster(config_, environment_).value_or(BootstrapResult());
    founded_ = {founded.cluster_id, founded.members};
    founding_id_ = founded.local_id;
  }

  template <typename T>
  static absl::StatusOr<T> At(const std::map<std::string, absl::StatusOr<T>>& responses,
                              const std::vector<std::string>& urls) {
    const auto found = responses.find(urls.at(0));
    if (found == responses.end()) return absl::UnavailableError("connection refused");
    return found->second;
  }

  // "founds", "joins as ID", or the error.
  std::string Start() {
    pauses_ = 0;
    const absl::StatusOr<BootstrapResult> result = Bootstrap(config_, environment_, join_at_);
    error_ = std::string(result.status().message());
    if (!result.ok()) return absl::IsCancelled(result.status()) ? "interrupted" : error_;
    if (result->mode == StartMode::kJoin) return "joins as " + std::to_string(result->local_id);
    return result->local_id == founding_id_ ? "founds" : "founds with another ID";
  }
  void OthersAnnounce(bool ready) {
    announced_[kM2] = Announced{kInitialMembers, ready};
    announced_[kM3] = Announced{kInitialMembers, ready};
  }
  // The cluster after it has added m1.
  RemoteCluster Joined() const {
    RemoteCluster cluster = founded_;
    std::erase_if(cluster.members, [](const Member& member) { return member.name == "m1"; });
    cluster.members.push_back({kNewId, {kM1}, true, "", {}});
    return cluster;
  }
  // m1 sees the others without data, and stops before they are ready.
  void BecomeReadyAndCrash() {
    OthersAnnounce(false);
    ASSERT_EQ(Start(), "interrupted");
    ASSERT_EQ(port_->state, InitialMemberState::kReady);
    announced_.clear();
  }

  Config config_ = DefaultConfig();
  base::MemFileSystem fs_;
  BootstrapEnvironment environment_;
  RemoteCluster founded_;  // as a founder reports it that has applied only the first entries
  uint64_t founding_id_ = 0;
  const std::shared_ptr<OwnPort> port_ = std::make_shared<OwnPort>();
  std::map<std::string, absl::StatusOr<RemoteCluster>> running_;
  std::map<std::string, absl::StatusOr<Announced>> announced_;
  std::map<std::string, absl::StatusOr<RemoteCluster>> joins_;
  Urls join_at_;
  uint64_t former_id_ = 0;
  std::function<void()> on_pause_;
  int pauses_ = 0;
  std::string error_;
};

TEST_F(ClusterWaitTest, Founder_OneOtherIsMissingOrDiffers_WritesNothing) {
  announced_[kM2] = Announced{kInitialMembers, true};
  EXPECT_EQ(Start(), "interrupted") << "m3 may have data that m1 has lost";
  announced_[kM3] = Announced{"m1=http://10.0.0.1:2380", true};
  EXPECT_EQ(Start(), "interrupted") << "m3 would found another cluster";
  EXPECT_EQ(error_, "member \"m3\" has another --initial-cluster: m1=http://10.0.0.1:2380");
  EXPECT_EQ(port_->state, InitialMemberState::kWaiting);
  EXPECT_FALSE(*fs_.Exists("/data"));
}

TEST_F(ClusterWaitTest, ClusterFile_ListsAnotherMachine_FoundsNothing) {
  config_.listed_peers = {kM1, kM2, kM4};
  std::string obstacle;
  environment_.report_wait = [&obstacle](const std::string& text) { obstacle = text; };
  OthersAnnounce(true);
  EXPECT_EQ(Start(), "interrupted");
  EXPECT_THAT(obstacle, HasSubstr("connection refused"));
  running_[kM4] = founded_;
  joins_[kM4] = Joined();
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, ClusterFile_AllListedMachinesAreGone_JoinsTheMemberThatCalls) {
  config_.name = "m9";
  config_.initial_cluster = "m2=http://10.0.0.2:2380";
  config_.listed_peers = {kM2};
  running_[kM4] = founded_;
  joins_[kM4] = Joined();
  EXPECT_EQ(Start(), "interrupted");
  port_->callers = {kM4};
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, ClusterFile_AFounderThatItNoLongerLists_IsAskedOnlyIfItCalls) {
  config_.listed_peers = {kM1, kM4};
  running_[kM2] = founded_;
  joins_[kM2] = Joined();
  EXPECT_EQ(Start(), "interrupted") << "m2 may be the side from before a recovery";
  port_->callers = {kM2};
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, UrlsToJoin_ReplaceTheMembersInTheSettings) {
  config_.initial_cluster_state = ClusterState::kNew;
  config_.listed_peers = {kM1, kM2, kM3};
  join_at_ = *ParseUrlList(kM4);
  OthersAnnounce(true);
  running_[kM2] = founded_;
  joins_[kM2] = Joined();
  port_->callers = {kM2};
  EXPECT_EQ(Start(), "interrupted") << "m2 may be the side from before the failover";
  running_ = {{kM4, founded_}};
  joins_ = {{kM4, Joined()}};
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, ClusterFile_AMemberHasANameForThisAddress_DoesNotJoinBesideIt) {
  config_.name = "10.0.0.1";
  config_.initial_cluster = "m2=http://10.0.0.2:2380";
  config_.listed_peers = {kM2};
  running_[kM2] = RemoteCluster{1, {{7, {"http://host:2380"}, false, "m7", {}}}};
  joins_[kM2] = Joined();
  absl::StatusOr<std::vector<std::string>> addresses = absl::NotFoundError("no such host");
  environment_.resolve = [&addresses](const std::string& host) {
    return host == "host" ? addresses : absl::StatusOr<std::vector<std::string>>(std::vector{host});
  };
  EXPECT_EQ(Start(), "interrupted");
  addresses = std::vector<std::string>{"10.0.0.1"};
  EXPECT_EQ(Start(), "interrupted");
  addresses = std::vector<std::string>{"10.0.0.7"};
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, Founder_FoundsOnlyWhenAllOthersAreReady) {
  BecomeReadyAndCrash();
  OthersAnnounce(true);
  EXPECT_EQ(Start(), "founds");
}

TEST_F(ClusterWaitTest, ReadyFounder_OneOtherHasCrashed_FoundsWithAReadyMajority) {
  BecomeReadyAndCrash();
  EXPECT_EQ(Start(), "interrupted");
  announced_[kM2] = Announced{kInitialMembers, false};
  EXPECT_EQ(Start(), "interrupted") << "m2 could not take its ID, and nobody could give it a new one";
  announced_[kM2] = Announced{kInitialMembers, true};
  EXPECT_EQ(Start(), "founds");
}

TEST_F(ClusterWaitTest, ReadyFounder_OthersHaveFounded_TakesItsFoundingId) {
  BecomeReadyAndCrash();
  running_[kM2] = founded_;
  EXPECT_EQ(Start(), "founds");
  // It has run, and has then lost everything except other files of its member directory.
  ASSERT_TRUE(DataDir(config_, fs_).EndFounding().ok());
  EXPECT_EQ(Start(), "interrupted");
}

TEST_F(ClusterWaitTest, ReadyFounder_RecordIsOfAnotherCluster_IsNotReady) {
  config_.initial_cluster_token = "earlier";
  BecomeReadyAndCrash();
  config_.initial_cluster_token = DefaultConfig().initial_cluster_token;
  running_[kM2] = founded_;
  EXPECT_EQ(Start(), "interrupted");
}

TEST_F(ClusterWaitTest, ReadyFounder_RecordCannotBeWritten_DoesNotAnnounceIt) {
  fs_.SetFaultHook([](base::MemFileSystem::Op, const std::string& path) {
    return path.find("founding.tmp") == std::string::npos ? absl::OkStatus()
                                                          : absl::ResourceExhaustedError("disk full");
  });
  OthersAnnounce(true);
  EXPECT_THAT(Start(), HasSubstr("disk full"));
  EXPECT_EQ(port_->state, InitialMemberState::kWaiting);
}

TEST_F(ClusterWaitTest, OldDiskOfAReadyFounder_OneMemberKnowsItsStart_LosesTheRecord) {
  BecomeReadyAndCrash();
  RemoteCluster current = founded_;
  for (Member& member : current.members) member.client_urls = {"http://10.0.0.9:2379"};
  running_ = {{kM2, founded_}, {kM3, current}};
  EXPECT_EQ(Start(), "interrupted");
  running_.erase(kM3);
  EXPECT_EQ(Start(), "interrupted");
}

TEST_F(ClusterWaitTest, WipedFounder_PeerHasAnOldView_WaitsForANewId) {
  running_[kM3] = founded_;
  EXPECT_EQ(Start(), "interrupted");
  joins_[kM3] = Joined();
  EXPECT_EQ(Start(), "joins as 201");
  EXPECT_EQ(former_id_, founding_id_);
}

TEST_F(ClusterWaitTest, AllFoundersWiped_LaterMemberConnects_NeverFound) {
  OthersAnnounce(true);
  on_pause_ = [this] {
    if (pauses_ == 2) port_->callers = {kM4};
  };
  EXPECT_EQ(Start(), "interrupted");
  EXPECT_EQ(port_->state, InitialMemberState::kNone) << "the other founders may not have heard m4";
  running_[kM4] = founded_;
  joins_[kM4] = Joined();
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, Founder_HasSeenALaterMemberInAView_NeverFounds) {
  RemoteCluster grown = founded_;
  grown.members.push_back({104, {kM4}, false, "m4", {"http://10.0.0.4:2379"}});
  running_[kM2] = grown;
  on_pause_ = [this] {
    running_.clear();
    OthersAnnounce(true);
  };
  EXPECT_EQ(Start(), "interrupted");
}

TEST_F(ClusterWaitTest, FounderThatHasLeft_NeverFounds_AndQueriesItsLastPeers) {
  ASSERT_TRUE(fs_.CreateDirs("/data/member").ok());
  Member last;
  last.id = 4;
  last.peer_urls = {"rubbish", kM4};
  ASSERT_TRUE(DataDir(config_, fs_).RenameOldData({last}).ok());
  OthersAnnounce(true);
  EXPECT_EQ(Start(), "interrupted");
  EXPECT_EQ(port_->state, InitialMemberState::kNone);
  running_[kM4] = founded_;
  joins_[kM4] = Joined();
  EXPECT_EQ(Start(), "joins as 201");
}

TEST_F(ClusterWaitTest, FounderThatHasLeftUnderAnOlderVersion_NeverFounds) {
  ASSERT_TRUE(fs_.CreateDirs("/data/member.removed").ok());
  OthersAnnounce(true);
  EXPECT_EQ(Start(), "interrupted");
}

TEST_F(ClusterWaitTest, UnlistedMember_NeverFounds_AndExitsOnlyIfAllRefuseForGood) {
  const std::string two = "m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380";
  config_.initial_cluster = two;
  announced_ = {{kM2, Announced{two, true}}, {kM3, Announced{two, true}}};
  EXPECT_EQ(Start(), "interrupted");
  running_ = {{kM2, founded_}, {kM3, founded_}};
  joins_[kM2] = absl::FailedPreconditionError("too few are listed");
  EXPECT_EQ(Start(), "interrupted");
  joins_[kM3] = joins_[kM2];
  EXPECT_EQ(Start(), "too few are listed");
  EXPECT_FALSE(*fs_.Exists("/data"));
}

TEST_F(ClusterWaitTest, ListedMembers_BelongToDifferentClusters_NeitherIsJoined) {
  running_ = {{kM2, founded_}, {kM3, RemoteCluster{77, founded_.members}}};
  joins_ = {{kM2, Joined()}, {kM3, Joined()}};
  EXPECT_EQ(Start(), "interrupted");
}

TEST_F(ClusterWaitTest, SoleFounder_FoundsUnlessAnotherMemberConnects) {
  config_.initial_cluster = "m1=http://10.0.0.1:2380";
  EXPECT_EQ(Start(), "founds");
  on_pause_ = [this] { port_->callers = {kM2}; };
  EXPECT_EQ(Start(), "interrupted");
}

}  // namespace
}  // namespace kvd::server
