#include "server/recovery/quorum_search.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvd::server {
namespace {

// A restart while a member of another recovery says at a voter's address that it has a leader. `read` is the result of a
// linearizable read there.
absl::Status RestartBesideOtherSide(const absl::Status& read) {
  constexpr uint64_t kCluster = 7, kOwnEpoch = 0x3'0000'0001, kOtherEpoch = 0x2'0000'0001;
  BootstrapEnvironment environment;
  environment.fetch_status_message = [&](const std::vector<std::string>&, Duration) {
    FailoverRecord message;
    message.mutable_standing()->set_cluster_id(kCluster);
    message.mutable_standing()->set_history(kOtherEpoch);
    message.mutable_standing()->set_has_leader(true);
    return message.SerializeAsString();
  };
  environment.fetch_cluster = [](const std::vector<std::string>&, Duration) { return RemoteCluster(); };
  environment.read_with_quorum = [&](const std::vector<std::string>&, Duration) { return read; };
  Member other;
  other.id = 2;
  other.peer_urls = {"http://192.0.2.2:2380"};
  return CheckNoOtherSideServes(Config(), {.cluster_id = kCluster, .member_id = 1, .epoch = kOwnEpoch}, {},
                                {other}, environment);
}

TEST(QuorumSearch, OtherSideHasQuorum_RefusesTheStart) {
  EXPECT_THAT(std::string(RestartBesideOtherSide(absl::OkStatus()).message()),
              ::testing::HasSubstr("could cause a split brain"));
}

TEST(QuorumSearch, OtherSideHasJustLostItsQuorum_Starts) {
  EXPECT_EQ(RestartBesideOtherSide(absl::DeadlineExceededError("no quorum")), absl::OkStatus());
}

TEST(QuorumSearch, StoppedDuringTheRead_IsCancelled) {
  EXPECT_TRUE(absl::IsCancelled(RestartBesideOtherSide(absl::CancelledError())));
}

}  // namespace
}  // namespace kvd::server
