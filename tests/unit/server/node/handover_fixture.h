// Three simulated members for tests of who leads next. Each case runs with each follower as the right choice.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <vector>

#include "server/node/handover/handover.h"
#include "sim_cluster.h"

namespace kvd::server {

// Member 0 leads.
class NextLeaderTest : public ::testing::TestWithParam<size_t> {
 protected:
  static size_t right() { return GetParam(); }
  static size_t wrong() { return 3 - GetParam(); }
  NodeWithFeatures& node(size_t member) { return cluster_->node(member); }

  void Start(std::optional<size_t> preferred = std::nullopt) {
    sim::SimCluster::Options options;
    if (preferred) {
      options.priorities = {9, 0, 0};
      options.priorities[*preferred] = 5;
    }
    cluster_ = std::make_unique<sim::SimCluster>(options);
    ASSERT_TRUE(cluster_->WaitForLeader());
    node(cluster_->Leader().value_or(0)).replica().MoveLeader(cluster_->id(0), [](Error) {});
    cluster_->RunFor(std::chrono::seconds(15));
    ASSERT_EQ(cluster_->Leader(), 0U);
  }
  void FillDisk(size_t member) {
    cluster_->SetDiskRoom(member, 10 << 20);
    ASSERT_TRUE(cluster_->RunUntil([&] { return node(member).space().disk_nearly_full(); }));
  }
  bool Replace() {
    std::optional<bool> result;
    node(0).handover().Replace(cluster_->id(0), [&result](bool ok) { result = ok; });
    EXPECT_TRUE(cluster_->RunUntil([&] { return result.has_value(); }));
    return result.value_or(false);
  }
  void RemoveLeaderAt(size_t member) {
    node(member).members().Remove(cluster_->id(0), [](Error, const std::vector<Member>&) {});
  }
  // A wrong choice would hand over again, so only the first one counts.
  void ExpectRightChoice() {
    const auto leads = [this](size_t member) {
      return cluster_->alive(member) && node(member).replica().is_leader();
    };
    ASSERT_TRUE(cluster_->RunUntil([&] { return leads(1) || leads(2); }, std::chrono::milliseconds(900)));
    EXPECT_TRUE(leads(right()));
  }

  std::unique_ptr<sim::SimCluster> cluster_;
};

}  // namespace kvd::server
