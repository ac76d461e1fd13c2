#include "server/member/compaction/automatic_compaction.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/gate/gate.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;

// Some clients write a key before they compact, and that write is refused while there is no space. So members
// compact by themselves.
TEST(AutomaticCompaction, NoSpace_TheLeaderCompacts) {
  SimCluster::Options options{.members = 3, .seed = 20};
  options.node.settings.quota_backend_bytes = 2 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.WaitForLeader());
  std::vector<std::shared_ptr<AutoCompactor>> compactors;
  std::vector<std::unique_ptr<Gate>> gates;
  for (size_t i = 0; i < 3; ++i) {
    gates.push_back(std::make_unique<Gate>(cluster.node(i)));
    for (auto& started : StartAutomaticCompaction(*gates[i], cluster.node(i).background(), {})) {
      compactors.push_back(std::move(started));
    }
  }
  const auto alarm = [&] { return cluster.node(0).alarms().IsRaised(AlarmType::kNoSpace); };
  for (int i = 0; i < 300 && !alarm(); ++i) {
    auto put = cluster.Put(0, "k", std::string(20'000, 'v'));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  ASSERT_TRUE(cluster.RunUntil(alarm));
  auto refused = cluster.Put(0, "k", "v");
  ASSERT_TRUE(cluster.RunUntil([&] { return refused->finished; }));
  EXPECT_EQ(refused->outcome.error, Error::kNoSpace);
  const int64_t revision = refused->outcome.revision;
  cluster.RunFor(std::chrono::minutes(9));
  const size_t leader = *cluster.Leader();
  const size_t other = (leader + 1) % 3;
  EXPECT_LE(cluster.node(other).store().compact_revision(), 1) << "ten minutes of history stay";
  // The next leader has sampled the revisions too.
  compactors[leader]->Stop();
  cluster.RunFor(seconds(1));
  cluster.Kill(leader);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.node(other).store().compact_revision() == revision; },
                               std::chrono::minutes(3)));
}

}  // namespace
}  // namespace kvd::server
