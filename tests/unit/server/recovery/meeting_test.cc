// Single meetings, also with members of earlier releases. tests/sim/stories tries whole stories.
#include "server/recovery/meeting.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/recovery/successor.h"

namespace kvd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Kind = Judgement::Kind;
using Side = kvdpb::Standing;

constexpr int64_t kParted = 10;

Side Founded(uint64_t history, int64_t writes = 0) {
  Side standing;
  standing.set_cluster_id(7);
  standing.set_history(history);
  standing.set_has_leader(true);
  standing.set_has_served(true);
  standing.set_is_current(true);
  standing.set_revision(kParted + writes);
  return standing;
}

// Its data are those of the first history at the revision kParted.
Side Serving(uint64_t history, int64_t revision, const std::set<uint64_t>& superseded, int64_t writes = 0) {
  Side standing = Founded(history);
  *standing.mutable_succession() = SuccessionAfter({.histories = superseded}, history, revision);
  *standing.mutable_succession()->add_ancestors() = LineageOf(Founded(1)).back();
  standing.set_revision(revision + writes);
  return standing;
}

Side Starting(Side standing) {
  standing.set_is_tentative(true);
  return standing;
}

Side Unserved(Side standing) {
  standing.set_has_served(false);
  return Starting(std::move(standing));
}

Side WithoutLeader(Side standing) {
  standing.set_has_leader(false);
  standing.set_is_current(false);
  return standing;
}

Kind Result(const Side& own, const std::vector<Side>& met, bool is_complete = true) {
  return Judge(own, met, is_complete).kind;
}

// The histories that stop.
std::vector<uint64_t> Stopped(const Side& a, const Side& b) {
  std::vector<uint64_t> stopped;
  if (Result(a, {b}) == Kind::kGivesWay) stopped.push_back(a.history());
  if (Result(b, {a}) == Kind::kGivesWay) stopped.push_back(b.history());
  return stopped;
}

TEST(Judge, SupersededHistory_Stops_WhateverItsRevision) {
  EXPECT_THAT(Stopped(Founded(1, 1000), WithoutLeader(Serving(2, 100, {1}))), ElementsAre(1));
  EXPECT_THAT(Stopped(Serving(2, 900, {1}), Serving(3, 100, {1, 2})), ElementsAre(2));
}

TEST(Judge, SuccessorThatHasNotServed_StopsNoClusterThatHas) {
  const Side late = Unserved(Serving(3, 200, {1}));
  EXPECT_THAT(Stopped(Founded(1), late), ElementsAre(3));
  EXPECT_THAT(Stopped(Serving(2, 100, {1}), late), ElementsAre(3));
  EXPECT_THAT(Stopped(WithoutLeader(Founded(1)), late), IsEmpty());
}

TEST(Judge, OfTwoRecoveries_TheEarlierOneStops) {
  EXPECT_THAT(Stopped(Serving(3, 100, {1}), Serving(2, 200, {1})), ElementsAre(3));
  Side earlier = Serving(3, 100, {}), later = Serving(2, 200, {});
  for (Side* restored : {&earlier, &later}) restored->mutable_succession()->set_source_revision(9);
  EXPECT_THAT(Stopped(earlier, later), ElementsAre(3));
  later.mutable_succession()->set_source_history(5);
  EXPECT_THAT(Stopped(earlier, later), IsEmpty()) << "the backups are of different clusters";
  EXPECT_THAT(Stopped(Unserved(Serving(2, 100, {1})), Unserved(Serving(3, 100, {1}))), ElementsAre(2));
}

TEST(Judge, OtherClusterAtAFormerAddress_GoesOn_AndStopsNoSuccessorThatRestarts) {
  EXPECT_THAT(Stopped(Founded(5), Serving(2, 100, {1})), IsEmpty());
  EXPECT_THAT(Stopped(Serving(6, 50, {5}), Serving(2, 100, {1})), IsEmpty());
  EXPECT_EQ(Result(Starting(Serving(2, 100, {1})), {Founded(5, 1000)}), Kind::kHolds);
  Side stranger = Founded(5);
  stranger.set_cluster_id(8);
  EXPECT_THAT(Stopped(stranger, Unserved(Serving(2, 100, {1}))), IsEmpty());
}

TEST(Judge, SuccessorThatRestarts_GivesWay_UnlessItHasMoreWrites) {
  EXPECT_THAT(Stopped(Founded(1, 3), Starting(Serving(2, 100, {1}, 3))), ElementsAre(2));
  const Side ahead = Starting(Serving(2, 100, {1}, 4));
  EXPECT_THAT(Stopped(Founded(1, 3), ahead), IsEmpty());
  EXPECT_EQ(Result(ahead, {Founded(1, 3)}), Kind::kHolds);
  EXPECT_EQ(Result(ahead, {Founded(1, 3)}, /*is_complete=*/false), Kind::kUndecided);
  EXPECT_EQ(Result(ahead, {Founded(1, 3), Founded(1, 4)}), Kind::kGivesWay) << "the first one is behind";
}

TEST(Judge, MemberThatMayBeBehindItsSide_DoesNotGiveWayForIt) {
  Side own = Starting(Serving(2, 100, {1}));
  EXPECT_EQ(Result(WithoutLeader(own), {Founded(1, 3)}), Kind::kUndecided);
  own.add_voter_urls("http://b:1");
  EXPECT_EQ(Result(own, {Founded(1, 3)}, /*is_complete=*/false), Kind::kUndecided);
  EXPECT_EQ(Result(own, {Founded(1, 3), Serving(2, 100, {1})}), Kind::kHolds);
  EXPECT_EQ(Result(own, {Founded(1, 3), Starting(Serving(2, 100, {1}, 4))}), Kind::kHolds);
}

TEST(Judge, UnknownHistoryOnTheSameMachines_GivesWayOnlyToASuccessorThatIsAlone) {
  Side successor = Serving(2, 100, {1}), restored = Founded(5);
  successor.add_peer_urls("http://a:1");
  successor.mutable_succession()->add_peer_urls("http://b:1");
  restored.add_peer_urls("http://b:1");
  restored.add_voter_urls("http://a:1");
  EXPECT_THAT(Stopped(restored, successor), ElementsAre(5));
  successor.add_voter_urls("http://b:1");
  EXPECT_THAT(Stopped(restored, successor), IsEmpty());
}

TEST(Judge, WithoutTheFactsThatKvd06Lacks_OnlyASuccessorWithoutWritesGivesWay) {
  Side old_member = Founded(1);
  old_member.clear_revision();
  old_member.clear_has_served();
  EXPECT_EQ(Result(Starting(Serving(2, 100, {1})), {old_member}), Kind::kGivesWay);
  EXPECT_EQ(Result(Starting(Serving(2, 100, {1}, 1)), {old_member}), Kind::kHolds);

  Side with_old_record = Starting(Serving(2, 100, {1}, 1));
  with_old_record.mutable_succession()->clear_ancestors();
  EXPECT_EQ(Result(with_old_record, {Founded(1, 50)}), Kind::kHolds);
  EXPECT_FALSE(DivergenceOf(Founded(1, 50), with_old_record).is_known);
}

TEST(DivergenceOf, EntriesThatTheSurvivorAloneHad_CountForBothSides) {
  Side successor = Serving(2, 100, {1}, 5);
  successor.mutable_succession()->mutable_ancestors(0)->set_last(kParted + 2);
  const Divergence writes = DivergenceOf(Founded(1, 1), successor);
  EXPECT_TRUE(writes.is_known);
  EXPECT_EQ(writes.own, 1);
  EXPECT_EQ(writes.other, 7);
}

TEST(Rejoins, SurvivorWithLaterWrites_KeepsItsData) {
  Side successor = Serving(2, 100, {1});
  successor.mutable_succession()->set_survivors_history(1);
  successor.mutable_succession()->add_survivor_urls("http://b:1");
  for (const int64_t writes : {0, 1}) {
    Side survivor = Founded(1, writes);
    survivor.add_peer_urls("http://b:1");
    EXPECT_EQ(Rejoins(survivor, successor), writes == 0);
  }
}

}  // namespace
}  // namespace kvd::server
