// A simulated cluster whose members get requests at their peer ports.
#pragma once

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

#include "etcdserverpb/rpc.pb.h"
#include "sim_cluster.h"

namespace kvd::server {

class PeerRequestsTest : public ::testing::Test {
 protected:
  PeerRequestsTest() : PeerRequestsTest({.members = 3, .seed = 61}) {}
  explicit PeerRequestsTest(const sim::SimCluster::Options& options) : cluster_(options) {}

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

  sim::SimCluster cluster_;
};

}  // namespace kvd::server
