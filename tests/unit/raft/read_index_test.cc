#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "solo.h"

namespace kvd::raft {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST(ReadIndex, SingleVoter_AtOnceButNotBeforeItCommittedInItsTerm) {
  // The state after a crash: the entries were acknowledged, but the commit index was not written.
  Solo s{{.voters = 1, .log = LogOf({1, 1, 1}), .hard = {.term = 1, .vote = 1, .commit = 1}}};
  s.core().Campaign();
  std::vector<Message> out;
  while (s.core().role() != Role::kLeader) {
    s.node().TakeReady(&out);
    s.node().Persist(&out);
  }
  ASSERT_TRUE(s.core().ReadIndex("early"));
  s.node().TakeReady(&out);
  EXPECT_THAT(s.node().TakeReads(), IsEmpty());
  s.Settle();
  EXPECT_THAT(s.node().TakeReads(), ElementsAre(ReadState{4, "early"}));
  ASSERT_TRUE(s.core().ReadIndex("later"));
  s.Settle();
  EXPECT_THAT(s.node().TakeReads(), ElementsAre(ReadState{4, "later"}));
}

TEST(ReadIndex, Leader_WaitsForAQuorum_OneRoundForAll) {
  Solo s{{.voters = 5}};
  s.Lead(2);
  s.Ack(2, 1);
  s.Ack(3, 1);
  s.Settle();
  ASSERT_TRUE(s.core().ReadIndex("a"));
  ASSERT_TRUE(s.core().ReadIndex("b"));
  auto beats = OfType(s.Settle(), MessageType::kHeartbeat);
  ASSERT_THAT(beats, SizeIs(4));
  EXPECT_FALSE(beats[0].context.empty());
  const Message yes{.type = MessageType::kHeartbeatResp, .from = 2, .term = 1, .context = beats[0].context};
  s.Step(yes);
  s.Step(yes);  // a repeated answer does not count
  EXPECT_THAT(s.node().TakeReads(), IsEmpty());
  Message other = yes;
  other.from = 3;
  s.Step(other);
  EXPECT_THAT(s.node().TakeReads(), ElementsAre(ReadState{1, "a"}, ReadState{1, "b"}));
}

TEST(ReadIndex, LaterRound_ReleasesTheEarlier) {
  Solo s;
  s.Lead();
  s.Ack(2, 1);
  s.Settle();
  (void)s.core().ReadIndex("a");
  s.Settle();
  (void)s.core().ReadIndex("b");
  auto beats = OfType(s.Settle(), MessageType::kHeartbeat);
  s.Step({.type = MessageType::kHeartbeatResp, .from = 2, .term = 1, .context = beats[0].context});
  EXPECT_THAT(s.node().TakeReads(), ElementsAre(ReadState{1, "a"}, ReadState{1, "b"}));
}

TEST(ReadIndex, LostRound_AskedAgainByTheNextHeartbeat) {
  Solo s;
  s.Lead();
  s.Ack(2, 1);
  s.Settle();
  (void)s.core().ReadIndex("a");
  auto lost = OfType(s.Settle(), MessageType::kHeartbeat);
  s.Tick();
  auto again = OfType(s.Settle(), MessageType::kHeartbeat);
  ASSERT_THAT(again, SizeIs(2));
  EXPECT_EQ(again[0].context, lost[0].context);
}

TEST(ReadIndex, NewLeader_WaitsForItsFirstCommit) {
  Solo s;
  s.Lead();
  ASSERT_TRUE(s.core().ReadIndex("a"));
  EXPECT_THAT(OfType(s.Settle(), MessageType::kHeartbeat), IsEmpty());
  auto beats = OfType(s.Ack(2, 1), MessageType::kHeartbeat);
  EXPECT_THAT(beats, SizeIs(2));
}

TEST(ReadIndex, LearnersAnswer_DoesNotCount) {
  Solo s{{.voters = 3, .learners = {4}}};
  s.Lead();
  s.Ack(2, 1);
  s.Settle();
  (void)s.core().ReadIndex("a");
  auto beats = OfType(s.Settle(), MessageType::kHeartbeat);
  ASSERT_THAT(beats, SizeIs(3));
  s.Step({.type = MessageType::kHeartbeatResp, .from = 4, .term = 1, .context = beats[0].context});
  EXPECT_THAT(s.node().TakeReads(), IsEmpty());
}

TEST(ReadIndex, SteppedDown_ReadsAreForgotten) {
  Solo s;
  s.Lead();
  s.Ack(2, 1);
  s.Settle();
  (void)s.core().ReadIndex("a");
  auto beats = OfType(s.Settle(), MessageType::kHeartbeat);
  s.Step({.type = MessageType::kApp, .from = 3, .term = 2});
  s.Step({.type = MessageType::kHeartbeatResp, .from = 2, .term = 1, .context = beats[0].context});
  EXPECT_THAT(s.node().TakeReads(), IsEmpty());
}

TEST(ReadIndex, Follower_AsksTheLeader) {
  TestCluster c(3);
  EXPECT_FALSE(c.core(2).ReadIndex("nobody leads"));
  c.Elect(1);
  (void)c.Propose(1, "x");
  c.Stabilize();
  ASSERT_TRUE(c.core(2).ReadIndex("mine"));
  c.Stabilize();
  EXPECT_THAT(c[2].TakeReads(), ElementsAre(ReadState{2, "mine"}));
  EXPECT_THAT(c[1].TakeReads(), IsEmpty());
}

Message ReadRequest(NodeId from, Term term) {
  return {.type = MessageType::kReadIndex, .from = from, .log_term = term, .entries = {MakeEntry(0, 0, "r")}};
}

// Member 1 leads in term 2, and has committed its first entry.
void LeadInTermTwo(Solo& s, const ConfState& membership) {
  s.Lead();
  s.Ack(2, 1);
  s.core().SetMembership(1, membership);
  s.Settle();
}

TEST(ReadIndex, Request_ReplacesTheRoundOnlyIfItMakesAQuorumInThisTerm) {
  struct Case {
    const char* name;
    ConfState membership;
    NodeId from;
    Term term;
    bool at_once;
  };
  const ConfState three{.voters = {1, 2, 3}, .learners = {4}};
  const ConfState joint{.voters = {1, 2, 4}, .voters_outgoing = {1, 2, 3}};
  for (const Case& c : std::vector<Case>{{"a voter of three", three, 2, 2, true},
                                         {"a voter of two", {.voters = {1, 2}}, 2, 2, true},
                                         {"a voter of four", {.voters = {1, 2, 3, 4}}, 2, 2, false},
                                         {"an earlier term", three, 2, 1, false},
                                         {"a later term", three, 2, 3, false},
                                         {"etcd, which names no term", three, 2, 0, false},
                                         {"a learner", three, 4, 2, false},
                                         {"a removed member", three, 9, 2, false},
                                         {"the leader's own, forwarded back", three, 1, 2, false},
                                         {"at a removed leader", {.voters = {2, 3}}, 2, 2, false},
                                         {"in both halves", joint, 2, 2, true},
                                         {"only in the old half", joint, 3, 2, false},
                                         {"only in the new half", joint, 4, 2, false}}) {
    SCOPED_TRACE(c.name);
    Solo s{{.hard = {.term = 1}}};
    LeadInTermTwo(s, c.membership);
    for (int copy = 0; copy < 2; ++copy) {
      const std::vector<Message> sent = s.Step(ReadRequest(c.from, c.term));
      EXPECT_THAT(OfType(sent, MessageType::kReadIndexResp), SizeIs(c.at_once ? 1 : 0));
      EXPECT_EQ(OfType(sent, MessageType::kHeartbeat).empty(), c.at_once);
    }
  }
}

// The request may have been sent before the other reads began.
TEST(ReadIndex, Request_ConfirmsNoOtherRead) {
  Solo s{{.hard = {.term = 1}}};
  LeadInTermTwo(s, {.voters = {1, 2, 3}, .learners = {4}});
  s.Step(ReadRequest(4, 2));
  ASSERT_TRUE(s.core().ReadIndex("own"));
  const std::vector<Message> responses = OfType(s.Step(ReadRequest(2, 2)), MessageType::kReadIndexResp);
  ASSERT_THAT(responses, SizeIs(1));
  EXPECT_EQ(responses[0].to, 2U);
  EXPECT_THAT(s.node().TakeReads(), IsEmpty());
}

TEST(ReadIndex, Request_WaitsForTheFirstCommitOfTheTerm) {
  Solo s;
  s.Lead();
  EXPECT_THAT(OfType(s.Step(ReadRequest(2, 1)), MessageType::kReadIndexResp), IsEmpty());
  const std::vector<Message> responses = OfType(s.Ack(3, 1), MessageType::kReadIndexResp);
  ASSERT_THAT(responses, SizeIs(1));
  EXPECT_EQ(responses[0].index, 1U);
}

TEST(ReadIndex, Follower_NamesItsTermWhereEtcdIgnoresIt_AndForwardsUnchanged) {
  Solo s;
  s.Step({.type = MessageType::kHeartbeat, .from = 2, .term = 5});
  ASSERT_TRUE(s.core().ReadIndex("own"));
  const std::vector<Message> sent = s.Step(ReadRequest(3, 4));
  ASSERT_THAT(sent, SizeIs(2));
  EXPECT_TRUE(sent[0].from == 1 && sent[0].term == 0 && sent[0].log_term == 5);
  EXPECT_TRUE(sent[1].from == 3 && sent[1].term == 0 && sent[1].log_term == 4);
}

TEST(ReadIndex, Response_CommitsOnlyEntriesOfThisLeader) {
  for (const auto& [term, index, commit] :
       {std::tuple(2U, 2U, 2U), std::tuple(3U, 2U, 0U), std::tuple(2U, 4U, 0U)}) {
    Solo s{{.log = LogOf({1, 2, 2}), .hard = {.term = 2}}};
    s.Step({.type = MessageType::kReadIndexResp,
            .from = 2,
            .term = Term(term),
            .index = Index(index),
            .entries = {MakeEntry(0, 0, "r")}});
    EXPECT_EQ(s.core().commit(), commit);
    EXPECT_THAT(s.node().TakeReads(), ElementsAre(ReadState{Index(index), "r"}));
  }
}

}  // namespace
}  // namespace kvd::raft
