// Single meetings, also with members of earlier releases. tests/sim/stories tries whole stories.
#include "server/recovery/split_brain.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/membership/epoch.h"
#include "server/recovery/recovered_member.h"
#include "server/recovery/replay/restored_revision.h"

namespace kvd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Side = kvdpb::Standing;

constexpr int64_t kParted = 10;

// A member at the first of these addresses. The others are voters that have run.
Side Founded(uint64_t epoch, const std::vector<std::string>& members = {"b", "a", "c"}, int64_t writes = 0) {
  Side standing;
  standing.set_cluster_id(7);
  standing.set_history(epoch);
  standing.set_has_leader(true);
  standing.set_revision(kParted + writes);
  standing.set_name(members[0]);
  standing.add_peer_urls(members[0]);
  standing.mutable_member_urls()->Assign(members.begin(), members.end());
  standing.mutable_voter_urls()->Assign(members.begin() + 1, members.end());
  *standing.mutable_voter_names() = standing.voter_urls();
  return standing;
}

// Its data are those of the first history at the revision kParted.
Side Recovered(uint64_t epoch, const std::vector<std::string>& members,
               const std::set<uint64_t>& superseded) {
  Side standing = Founded(epoch, members);
  const Ancestry ancestry{.epochs = superseded, .peer_urls = {"a", "b", "c", members[0]}};
  *standing.mutable_succession() = SuccessionAfter(ancestry, epoch, 100);
  *standing.mutable_succession()->add_ancestors() = LineageOf(Founded(1)).back();
  standing.set_revision(100);
  return standing;
}

Side Unserved(Side standing) {
  standing.set_is_tentative(true);
  return standing;
}

Side WithoutLeader(Side standing) {
  standing.set_has_leader(false);
  return standing;
}

// The histories that stop if each member calls the other.
std::vector<uint64_t> Stopped(const Side& a, const Side& b) {
  std::vector<uint64_t> stopped;
  for (const auto& [own, other] : {std::pair(&a, &b), std::pair(&b, &a)}) {
    if (MustShutDown(*own, *other, other->peer_urls(0))) stopped.push_back(own->history());
  }
  return stopped;
}

bool BothReport(const Side& a, const Side& b) {
  return Stopped(a, b).empty() && AreRivals(a, b) && AreRivals(b, a);
}

TEST(MustShutDown, SupersededHistory_Stops_WhateverItsRevision) {
  EXPECT_THAT(Stopped(Founded(1, {"b", "a"}, 1000), WithoutLeader(Recovered(2, {"a"}, {1}))), ElementsAre(1));
  EXPECT_THAT(Stopped(Recovered(2, {"a"}, {1}), Recovered(3, {"b"}, {1, 2})), ElementsAre(2))
      << "a take-back";
}

TEST(MustShutDown, OnlyAResponseAtAnOwnAddressCounts) {
  const Side own = Founded(1);
  EXPECT_FALSE(MustShutDown(own, Recovered(2, {"a"}, {1}), ""))
      << "it may advertise that address in a sandbox";
  EXPECT_TRUE(MustShutDown(own, Recovered(2, {"alias"}, {1}), "a"));
  EXPECT_TRUE(BothReport(own, Recovered(2, {"d"}, {1})));
  EXPECT_TRUE(BothReport(own, Recovered(2, {"d", "a"}, {1})));
  Side with_new_voter = own;
  with_new_voter.mutable_member_urls()->RemoveLast();
  EXPECT_TRUE(BothReport(with_new_voter, Recovered(2, {"c"}, {1}))) << "no member has run there";
}

TEST(MustShutDown, AtADroppedAddress_NotForARehearsal) {
  const Side own = Recovered(2, {"a"}, {1});
  Side other = Recovered(3, {"b"}, {1, 2});
  other.mutable_succession()->set_is_elsewhere(true);
  EXPECT_TRUE(BothReport(own, other)) << "from an earlier point of the archive";
  for (Succession::Claim& claim : *other.mutable_succession()->mutable_claims())
    claim.set_counts_at_dropped("b");
  EXPECT_THAT(Stopped(own, other), ElementsAre(2)) << "a take-back in a cluster that has moved";
  *other.mutable_succession()->add_ancestors() = LineageOf(own).back();
  EXPECT_TRUE(BothReport(own, other));
  other.mutable_succession()->set_is_elsewhere(false);
  EXPECT_THAT(Stopped(own, other), ElementsAre(2)) << "its machine still had data of the cluster";
}

TEST(MustShutDown, SuccessorThatHasNotServed_StopsNoClusterThatHas) {
  const Side late = Unserved(Recovered(3, {"c"}, {1}));
  EXPECT_THAT(Stopped(Founded(1), late), ElementsAre(3));
  EXPECT_THAT(Stopped(Recovered(2, {"a"}, {1}), late), ElementsAre(3));
  EXPECT_THAT(Stopped(WithoutLeader(Founded(1)), late), IsEmpty());
  EXPECT_THAT(Stopped(Unserved(Recovered(2, {"a"}, {1})), late), ElementsAre(2));
}

TEST(MustShutDown, SidesThatDoNotListEachOther_BothReport) {
  EXPECT_TRUE(BothReport(Recovered(3, {"a"}, {1}), Recovered(2, {"b"}, {1})));
  EXPECT_TRUE(BothReport(Recovered(3, {"a", "b"}, {1}), Recovered(2, {"b"}, {1})));
  Side trial = Founded(5, {"c"}, 1);
  trial.set_cluster_id(8);
  EXPECT_TRUE(BothReport(Founded(1), trial));
  trial.set_name("unrelated");
  EXPECT_FALSE(AreRivals(Founded(1), trial) || AreRivals(trial, Founded(1)));
  EXPECT_THAT(Stopped(trial, Unserved(Recovered(2, {"a"}, {1}))), IsEmpty());
}

TEST(MustShutDown, RecordOfKvd07_HasOnlyTheOlderList) {
  Side old = Recovered(2, {"a"}, {1});
  old.mutable_succession()->clear_claims();
  old.mutable_succession()->add_superseded(1);
  EXPECT_THAT(Stopped(Founded(1), old), ElementsAre(1));
}

TEST(BarsStart, OnlyARecoveryThatServes_AndThatNeitherRecordOrders) {
  const uint64_t earlier = MakeEpochId(2, false, 1), later = MakeEpochId(2, false, 2);
  const Side own = Recovered(earlier, {"a", "b"}, {1}), other = Recovered(later, {"b"}, {1});
  EXPECT_TRUE(BarsStart(own, other));
  EXPECT_FALSE(BarsStart(own, own) || BarsStart(own, WithoutLeader(other)) ||
               BarsStart(own, Unserved(other)));
  const Side knowing = Recovered(later, {"b"}, {1, earlier});
  EXPECT_FALSE(BarsStart(own, knowing) || BarsStart(knowing, own));
  EXPECT_FALSE(BarsStart(own, Founded(MakeEpochId(1, false, 3), {"b"}))) << "it has begun empty";
  Side stranger = Recovered(later, {"b"}, {5});
  stranger.set_cluster_id(8);
  EXPECT_FALSE(BarsStart(own, stranger));
}

TEST(OwnRevisions, EntriesThatTheSurvivorAloneHad_CountForIt) {
  Side successor = Recovered(2, {"a"}, {1}), old = Founded(1, {"b"}, 1);
  successor.set_revision(105);
  successor.mutable_succession()->mutable_ancestors(0)->set_last(kParted + 2);
  EXPECT_EQ(OwnRevisions(old, successor), 1);
  EXPECT_EQ(OwnRevisions(successor, old), 7);
  successor.mutable_succession()->clear_ancestors();
  EXPECT_EQ(OwnRevisions(old, successor), std::nullopt) << "the record of kvd 0.6";
}

TEST(OwnRevisions, PartingThatIsUnknownOrRaised_GivesNoNumber) {
  const auto with_parting = [](int64_t revision) {
    Side successor = Recovered(2, {"a"}, {1});
    successor.mutable_succession()->mutable_ancestors(0)->set_committed(revision);
    return OwnRevisions(Founded(1, {"b"}, 40), successor);
  };
  EXPECT_EQ(with_parting(0), std::nullopt);
  EXPECT_EQ(with_parting(kParted + archive::kRaiseStep), std::nullopt);
  EXPECT_EQ(with_parting(kParted + 1'000'000), 0) << "the member has only fallen behind";
}

}  // namespace
}  // namespace kvd::server
