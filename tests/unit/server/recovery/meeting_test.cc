// Single meetings, also with members of earlier releases. tests/sim/stories tries whole stories.
#include "server/recovery/meeting.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/recovery/successor.h"

namespace kvd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Side = kvdpb::Standing;
using Vacant = std::set<std::string>;

constexpr int64_t kParted = 10;

// A member at the first of these addresses. The others are voters that have run.
Side Founded(uint64_t history, const std::vector<std::string>& members = {"b", "a", "c"},
             int64_t writes = 0) {
  Side standing;
  standing.set_cluster_id(7);
  standing.set_history(history);
  standing.set_has_leader(true);
  standing.set_has_served(true);
  standing.set_is_current(true);
  standing.set_revision(kParted + writes);
  standing.set_name(members[0]);
  standing.add_peer_urls(members[0]);
  standing.mutable_member_urls()->Assign(members.begin(), members.end());
  standing.mutable_voter_urls()->Assign(members.begin() + 1, members.end());
  *standing.mutable_voter_names() = standing.voter_urls();
  return standing;
}

// Its data are those of the first history at the revision kParted.
Side Recovered(uint64_t history, const std::string& made_at, const std::set<uint64_t>& superseded,
               const std::vector<std::string>& members = {}) {
  Side standing = Founded(history, members.empty() ? std::vector{made_at} : members);
  const Past past{.histories = superseded, .peer_urls = {"a", "b", "c", made_at}, .made_at = {made_at}};
  *standing.mutable_succession() = SuccessionAfter(past, history, 100);
  *standing.mutable_succession()->add_ancestors() = LineageOf(Founded(1)).back();
  standing.set_revision(100);
  standing.set_is_maker(standing.peer_urls(0) == made_at);
  return standing;
}

Side Unserved(Side standing) {
  standing.set_has_served(false);
  standing.set_is_tentative(true);
  return standing;
}

Side WithoutLeader(Side standing) {
  standing.set_has_leader(false);
  standing.set_is_current(false);
  return standing;
}

// The histories that stop if each member calls the other, and no further one runs.
std::vector<uint64_t> Stopped(const Side& a, const Side& b) {
  std::vector<uint64_t> stopped;
  for (const auto& [own, other] : {std::pair(&a, &b), std::pair(&b, &a)}) {
    Vacant vacant = {"a", "b", "c", "d", "e"};
    vacant.erase(own->peer_urls(0));
    if (GivesWay({*own, *other, other->peer_urls(0), vacant})) stopped.push_back(own->history());
  }
  return stopped;
}

TEST(GivesWay, SupersededHistory_Stops_WhateverItsRevision) {
  EXPECT_THAT(Stopped(Founded(1, {"b", "a"}, 1000), WithoutLeader(Recovered(2, "a", {1}))), ElementsAre(1));
  EXPECT_THAT(Stopped(Recovered(2, "a", {1}), Recovered(3, "b", {1, 2})), ElementsAre(2)) << "a take-back";
  EXPECT_THAT(Stopped(Founded(1), Recovered(2, "a", {1}, {"d", "e"})), ElementsAre(1))
      << "its machine is replaced";
}

TEST(GivesWay, RecoveryAtOtherAddresses_StopsNobody_UntilAnOwnMachineJoinsIt) {
  EXPECT_THAT(Stopped(Founded(1), Recovered(2, "d", {1})), IsEmpty());
  EXPECT_TRUE(AreRivals(Founded(1), Recovered(2, "d", {1})) && AreRivals(Recovered(2, "d", {1}), Founded(1)));
  for (const uint64_t production : {2, 4})
    EXPECT_THAT(Stopped(Recovered(production, "a", {1}), Recovered(3, "d", {1})), IsEmpty());
  EXPECT_THAT(Stopped(Founded(1), Recovered(2, "d", {1}, {"d", "a"})), ElementsAre(1));
}

TEST(GivesWay, AddressThatIsOnlyText_CountsAfterACall) {
  const Side own = Founded(1), heir = Recovered(2, "a", {1}, {"d"}), misspelled = Recovered(2, "alias", {1});
  EXPECT_FALSE(GivesWay({own, heir, "", Vacant{"c"}}));
  EXPECT_TRUE(GivesWay({own, heir, "", Vacant{"a"}}));
  EXPECT_FALSE(GivesWay({own, Recovered(2, "a", {1}, {"d", "a", "b"}), "", Vacant{"a"}}));
  EXPECT_FALSE(GivesWay({own, Recovered(2, "a", {1}), "", Vacant{"a"}})) << "it runs, but not there";
  EXPECT_TRUE(GivesWay({own, misspelled, "a", Vacant{"a"}}));
}

TEST(GivesWay, SuccessorThatHasNotServed_StopsNoClusterThatHas) {
  const Side late = Unserved(Recovered(3, "c", {1}));
  EXPECT_THAT(Stopped(Founded(1), late), ElementsAre(3));
  EXPECT_THAT(Stopped(Recovered(2, "a", {1}), late), ElementsAre(3));
  EXPECT_THAT(Stopped(WithoutLeader(Founded(1)), late), IsEmpty());
  EXPECT_THAT(Stopped(Unserved(Recovered(2, "a", {1})), late), ElementsAre(2));
}

TEST(GivesWay, RecoveryOnAMembersMachine_IsLater_OnlyWhileItsMakerRespondsThere) {
  const Side earlier = Recovered(3, "a", {1}, {"a", "b"});
  EXPECT_THAT(Stopped(earlier, Recovered(2, "b", {1})), ElementsAre(3));
  EXPECT_THAT(Stopped(earlier, Recovered(2, "b", {1}, {"d", "b"})), IsEmpty());
}

TEST(GivesWay, OfTwoRecoveriesWithoutAnOrder_TheLowerIdStops) {
  EXPECT_THAT(Stopped(Recovered(3, "a", {1}), WithoutLeader(Recovered(2, "b", {1}))), ElementsAre(2));
  EXPECT_THAT(Stopped(WithoutLeader(Recovered(3, "a", {1})), Recovered(2, "b", {1})), IsEmpty());
  Side lower = Recovered(2, "a", {}), higher = Recovered(3, "b", {});
  for (Side* restored : {&lower, &higher}) restored->mutable_succession()->set_source_revision(9);
  EXPECT_THAT(Stopped(lower, higher), ElementsAre(2));
  higher.mutable_succession()->set_source_history(5);
  EXPECT_THAT(Stopped(lower, higher), IsEmpty()) << "the backups are of different clusters";
}

TEST(GivesWay, OtherClusterAtAFormerAddress_GoesOn) {
  EXPECT_THAT(Stopped(Founded(5, {"b"}), Recovered(2, "a", {1})), IsEmpty());
  EXPECT_THAT(Stopped(Recovered(6, "b", {5}), Recovered(2, "a", {1})), IsEmpty());
  Side stranger = Founded(5, {"b"});
  stranger.set_cluster_id(8);
  EXPECT_THAT(Stopped(stranger, Unserved(Recovered(2, "a", {1}))), IsEmpty());
}

TEST(GivesWay, RestoreOnEachMachine_StopsForAnUnknownRecovery_UnlessItHasYetToReachIt) {
  Side restored = Founded(5, {"b", "a"});
  EXPECT_THAT(Stopped(restored, Recovered(2, "a", {1})), ElementsAre(5));
  restored.mutable_member_urls()->RemoveLast();
  EXPECT_THAT(Stopped(restored, Recovered(2, "a", {1})), ElementsAre(5));
  EXPECT_THAT(Stopped(restored, Recovered(2, "a", {1}, {"a", "b"})), IsEmpty());
}

TEST(GivesWay, RecordOfKvd07_CountsByTheAddressesOfItsMembers) {
  for (const std::string at : {"a", "d"}) {
    Side old = Recovered(2, at, {1});
    old.mutable_succession()->clear_claims();
    old.mutable_succession()->clear_made_at();
    EXPECT_EQ(Stopped(Founded(1), old).size(), at == "a" ? 1 : 0);
    old.set_is_tentative(true);
    EXPECT_THAT(Stopped(Founded(1), old), IsEmpty()) << "a member of 0.7 may be about to give way";
  }
}

TEST(OwnRevisions, EntriesThatTheSurvivorAloneHad_CountForIt) {
  Side successor = Recovered(2, "a", {1}), old = Founded(1, {"b"}, 1);
  successor.set_revision(105);
  successor.mutable_succession()->mutable_ancestors(0)->set_last(kParted + 2);
  EXPECT_EQ(OwnRevisions(old, successor), 1);
  EXPECT_EQ(OwnRevisions(successor, old), 7);
  successor.mutable_succession()->clear_ancestors();
  EXPECT_EQ(OwnRevisions(old, successor), std::nullopt) << "the record of kvd 0.6";
}

TEST(Rejoins, SurvivorWithLaterWrites_KeepsItsData) {
  Side successor = Recovered(2, "a", {1});
  successor.mutable_succession()->set_survivors_history(1);
  successor.mutable_succession()->add_survivor_urls("b");
  for (const int64_t writes : {0, 1}) EXPECT_EQ(Rejoins(Founded(1, {"b"}, writes), successor), writes == 0);
}

}  // namespace
}  // namespace kvd::server
