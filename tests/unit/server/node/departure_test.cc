// A member turns its clients away before its removal, and lets them back if that fails.

#include "server/node/cluster/departure.h"

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "sim_cluster.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr size_t kLeading = 0, kLeaving = 1, kOther = 2;

// The clients of the member that is to be removed take 300 ms to leave.
class Removal : public ::testing::Test {
 protected:
  Node& node(size_t member) { return cluster_->node(member); }

  void SetUp() override {
    ASSERT_TRUE(cluster_->WaitForLeader());
    node(cluster_->Leader().value_or(0)).replica().MoveLeader(cluster_->id(kLeading), [](Error) {});
    cluster_->RunFor(seconds(15));
    ASSERT_EQ(cluster_->Leader(), kLeading);
    node(kLeaving).members().departure().SetClients({.turn_away =
                                                         [this](base::Task done) {
                                                           if (std::exchange(has_clients_, false))
                                                             ++dismissals_;
                                                           node(kLeaving).executors().consensus.PostAfter(
                                                               milliseconds(300), std::move(done));
                                                         },
                                                     .let_back =
                                                         [this](base::Task done) {
                                                           has_clients_ = true;
                                                           done();
                                                         }});
  }
  void Begin(size_t at) {
    node(at).members().Remove(cluster_->id(kLeaving),
                              [this](Error error, const std::vector<Member>&) { result_ = error; });
  }
  Error Await() {
    EXPECT_TRUE(cluster_->RunUntil([&] { return result_.has_value(); }, seconds(20)));
    return result_.value_or(Error::kInternal);
  }

  const std::unique_ptr<sim::SimCluster> cluster_ =
      std::make_unique<sim::SimCluster>(sim::SimCluster::Options());
  bool has_clients_ = true;
  int dismissals_ = 0;
  std::optional<Error> result_;
};

TEST_F(Removal, IsProposedAfterTheClientsHaveLeft) {
  Begin(kOther);
  cluster_->RunFor(milliseconds(250));
  EXPECT_FALSE(has_clients_);
  EXPECT_NE(node(kLeading).cluster().View()->Find(cluster_->id(kLeaving)), nullptr);
  EXPECT_EQ(Await(), Error::kOk);
}

TEST_F(Removal, RefusedWhileTheClientsLeave_LetsThemBackBeforeItsResponse) {
  Begin(kLeading);
  ASSERT_TRUE(cluster_->RunUntil([&] { return !has_clients_; }));
  cluster_->Crash(kOther);
  EXPECT_EQ(Await(), Error::kUnhealthy);
  EXPECT_TRUE(has_clients_);
}

TEST_F(Removal, WithoutAQuorum_TurnsNobodyAway) {
  cluster_->Crash(kLeading);
  cluster_->Crash(kOther);
  Begin(kLeaving);
  EXPECT_NE(Await(), Error::kOk);
  EXPECT_EQ(dismissals_, 0);
}

TEST_F(Removal, AnnouncedByAMemberThatDies_LetsTheClientsBack) {
  Begin(kOther);
  ASSERT_TRUE(cluster_->RunUntil([&] { return !has_clients_; }));
  cluster_->Crash(kOther);
  EXPECT_TRUE(cluster_->RunUntil([&] { return has_clients_; }, seconds(10)));
}

}  // namespace
}  // namespace kvd::server
