// What becomes of the writes that are on their way when the leader changes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "member_services.h"
#include "sim_cluster.h"
#include "support/fake_call.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::milliseconds;
using std::chrono::seconds;
using Write = std::shared_ptr<SimCluster::Result>;

constexpr size_t kOld = 0;  // leads at first
constexpr size_t kOwn = 1;  // has the clients
constexpr size_t kThird = 2;

std::string PutOf(const std::string& key, const std::string& value) {
  etcdserverpb::PutRequest put;
  put.set_key(key);
  put.set_value(value);
  return put.SerializeAsString();
}

class LostLeader : public ::testing::Test {
 protected:
  static SimCluster::Options InOrder() {
    return {.min_delay = milliseconds(2), .max_delay = milliseconds(2)};
  }
  void Start(const SimCluster::Options& options = InOrder(), const std::vector<size_t>& older = {}) {
    cluster_ = std::make_unique<SimCluster>(options);
    for (const size_t member : older) cluster_->SetTakesNoBoundProposals(member);
    ASSERT_TRUE(cluster_->WaitForLeader());
    cluster_->RunFor(seconds(2));
    Move(cluster_->Leader().value_or(0), kOld);
    cluster_->RunFor(seconds(3));
    ASSERT_EQ(cluster_->Leader(), kOld);
    before_ = replica(kOld).state().last_index;
  }
  Replica& replica(size_t member) { return cluster_->node(member).replica(); }
  void Move(size_t from, size_t to) {
    replica(from).MoveLeader(cluster_->id(to), [](Error) {});
  }
  Error Await(const Write& write, base::Nanos limit = seconds(8)) {
    EXPECT_TRUE(cluster_->RunUntil([&] { return write->finished; }, limit));
    return write->outcome.error;
  }
  // How often the key was written, once all that is under way has arrived.
  int64_t Version(const std::string& key) {
    cluster_->Heal();
    cluster_->RunFor(seconds(10));
    std::string record;
    mvccpb::KeyValue kv;
    if (cluster_->node(kThird).store().GetAt(key, 0, &record)) kv.ParseFromString(record);
    return kv.version();
  }
  // The leader commits a put of kOwn, which hears nothing of that.
  Write CommitUnnoticed() {
    cluster_->CutLink(kOld, kOwn, true);
    Write write = cluster_->Put(kOwn, "k", "v");
    cluster_->RunFor(milliseconds(50));
    EXPECT_GT(replica(kOld).state().commit, before_);
    EXPECT_FALSE(write->finished);
    return write;
  }

  std::unique_ptr<SimCluster> cluster_;
  raft::Index before_ = 0;
};

TEST_F(LostLeader, WritesThatItNeverGot_AreAppliedOnceAndBeforeLaterOnes) {
  Start();
  cluster_->Crash(kOld);
  // The new leader is known long before its first entry is applied.
  cluster_->Hang(kOwn, /*log=*/false, /*database=*/true);
  std::vector<Write> writes;
  const raft::Term term = replica(kOwn).state().term;
  for (int after_election = 0; after_election < 20 && writes.size() < 500;) {
    writes.push_back(cluster_->Put(kOwn, "k", "v"));
    cluster_->RunFor(milliseconds(10));
    if (replica(kOwn).state().term > term && replica(kOwn).has_leader()) ++after_election;
  }
  cluster_->Hang(kOwn, false, false);
  int64_t revision = 1;
  for (const Write& write : writes) {
    ASSERT_EQ(Await(write), Error::kOk);
    ASSERT_EQ(write->outcome.revision, ++revision);
  }
  EXPECT_EQ(Version("k"), std::ssize(writes));
}

TEST_F(LostLeader, WriteThatIsAppliedTogetherWithTheNextTerm_IsNotRepeated) {
  Start();
  const Write write = CommitUnnoticed();
  replica(kOwn).applier().Hold(true);
  cluster_->Kill(kOld);
  cluster_->RunFor(seconds(4));
  replica(kOwn).applier().Hold(false);
  EXPECT_EQ(Await(write), Error::kOk);
  EXPECT_EQ(Version("k"), 1);
}

TEST_F(LostLeader, WriteThatOnlyItsOwnLogHas_IsRepeatedWhenItReturns) {
  Start();
  cluster_->Isolate(kOld, true);
  const Write write = cluster_->Put(kOld, "k", "v");
  cluster_->RunFor(seconds(4));
  cluster_->Isolate(kOld, false);
  EXPECT_EQ(Await(write), Error::kOk);
  EXPECT_EQ(Version("k"), 1);
}

TEST_F(LostLeader, TwoInARow_FailNoWrite) {
  SimCluster::Options options = InOrder();
  options.members = 5;
  Start(options);
  cluster_->CutLink(kOwn, kOld, true);
  cluster_->CutLink(kOwn, 3, true);
  const Write write = cluster_->Put(kOwn, "k", "v");
  Move(kOld, 3);
  cluster_->RunFor(milliseconds(500));
  ASSERT_FALSE(write->finished);
  Move(3, 4);
  EXPECT_EQ(Await(write), Error::kOk);
  EXPECT_EQ(Version("k"), 1);
}

TEST_F(LostLeader, WriteThatASnapshotSkips_FailsAndIsNotRepeated) {
  SimCluster::Options options = InOrder();
  options.node.limits.trim_every = 10;
  options.node.limits.snapshot_point_every = 10;
  Start(options);
  const Write write = CommitUnnoticed();
  for (int i = 0; i < 400; ++i) {
    cluster_->Put(kOld, "other", "v");
    cluster_->RunFor(milliseconds(1));
  }
  cluster_->RunFor(milliseconds(100));
  Move(kOld, kThird);
  EXPECT_EQ(Await(write, seconds(4)), Error::kTimeoutDueToLeaderFail);
  EXPECT_EQ(cluster_->snapshots_received(kOwn), 1);
  EXPECT_EQ(Version("k"), 1);
}

TEST_F(LostLeader, WriteWhoseClientHasLeft_IsNotRepeated) {
  Start();
  cluster_->Crash(kOld);
  sim::MemberServices& services = cluster_->services(kOwn);
  const auto start = [&](const std::string& key) {
    auto call = support::FakeUnaryCall::New("/etcdserverpb.KV/Put", PutOf(key, "v"), services.io());
    services.Start(call);
    return call;
  };
  const auto first = start("first");
  const auto abandoned = start("abandoned");
  const auto last = start("last");
  cluster_->RunFor(milliseconds(300));
  abandoned->Cancel();
  EXPECT_EQ(Version("abandoned"), 0);
  EXPECT_EQ(Version("first"), 1);
  EXPECT_EQ(Version("last"), 1);
  EXPECT_EQ(replica(kOwn).requests_pending(), 0U);
}

TEST_F(LostLeader, NoSuccessorWithinTheTimeout_TheWriteFailsAndNeverComesBack) {
  Start();
  cluster_->Crash(kOld);
  cluster_->Isolate(kThird, true);
  EXPECT_EQ(Await(cluster_->Put(kOwn, "k", "v"), milliseconds(7300)), Error::kTimeout);
  EXPECT_EQ(Version("k"), 0);
}

TEST_F(LostLeader, RequestsOfTheMemberItself_FailAtTheNextTerm) {
  Start();
  cluster_->Isolate(kOld, true);
  std::vector<Error> errors;
  const auto note = [&errors](ApplyOutcome&& outcome) { errors.push_back(outcome.error); };
  replica(kOld).ProposeOwn(RequestField::kPut, PutOf("k", "v"), replica(kOld).state().term, note);
  replica(kOld).ProposeOwn(RequestField::kPut, PutOf("k", "v"), std::nullopt, note);
  cluster_->RunFor(seconds(4));
  cluster_->Isolate(kOld, false);
  cluster_->RunFor(seconds(1));
  EXPECT_THAT(errors, ::testing::ElementsAre(Error::kTimeoutDueToLeaderFail, Error::kTimeoutDueToLeaderFail));
  EXPECT_EQ(Version("k"), 0);
}

TEST_F(LostLeader, KeptEntries_CountAgainstTheLimitUntilTheyAreApplied) {
  SimCluster::Options options = InOrder();
  options.node.limits.max_pending_bytes = 100'000;
  Start(options);
  cluster_->Crash(kOld);
  const Write large = cluster_->Put(kOwn, "large", std::string(150'000, 'v'));
  cluster_->RunFor(milliseconds(300));
  EXPECT_EQ(Await(cluster_->Put(kOwn, "k", "v")), Error::kTooManyRequests);
  EXPECT_EQ(Await(large), Error::kOk);
  EXPECT_FALSE(replica(kOwn).proposals().KeepsAny());
  EXPECT_EQ(Await(cluster_->Put(kOwn, "k", "v")), Error::kOk);
}

TEST_F(LostLeader, OfAnOlderRelease_WhatWasSentToItIsNotRepeated) {
  Start(InOrder(), {kOld});
  cluster_->Crash(kOld);
  const Write write = cluster_->Put(kOwn, "k", "v");
  // The former leader might still pass it on. So an early error would let a newer write come first.
  cluster_->RunFor(milliseconds(6900));
  EXPECT_FALSE(write->finished);
  EXPECT_EQ(Await(write, milliseconds(400)), Error::kTimeoutDueToLeaderFail);
  EXPECT_EQ(Version("k"), 0);
}

TEST_F(LostLeader, TransferThatFails_FailsNoWrite) {
  Start();
  cluster_->CutLink(kOld, kThird, true);
  Move(kOld, kThird);
  cluster_->RunFor(milliseconds(20));
  EXPECT_EQ(Await(cluster_->Put(kOwn, "k", "v")), Error::kOk);
  EXPECT_EQ(Version("k"), 1);
}

// The parameter: the members of an older release.
class Handovers : public LostLeader, public ::testing::WithParamInterface<std::vector<size_t>> {};

INSTANTIATE_TEST_SUITE_P(Older, Handovers,
                         ::testing::Values(std::vector<size_t>{}, std::vector<size_t>{kOld},
                                           std::vector<size_t>{kThird}, std::vector<size_t>{kOld, kThird}));

TEST_P(Handovers, UnderWrites_EachIsAppliedOnce) {
  Start({}, GetParam());
  std::vector<Write> writes;
  for (size_t leader = kOld; leader < 6; ++leader) {
    for (int i = 0; i < 100; ++i) {
      if (i == 10) Move(leader % 3, (leader + 1) % 3);
      writes.push_back(cluster_->Put(kOwn, "k", "v"));
      cluster_->RunFor(milliseconds(1));
    }
    ASSERT_EQ(cluster_->Leader(), (leader + 1) % 3);
  }
  for (const Write& write : writes) ASSERT_EQ(Await(write), Error::kOk);
  EXPECT_EQ(Version("k"), std::ssize(writes));
}

}  // namespace
}  // namespace kvd::server
