// The rules of a recovery that need no disk and no network.
#include "server/recovery/recovered_member.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/bootstrap/bootstrap.h"
#include "server/membership/initial_members.h"
#include "server/recovery/replay/restored_revision.h"

namespace kvd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr archive::WallTime kYear2027 = 1'798'761'600'000;
constexpr archive::WallTime kYear = 365LL * 24 * 3600 * 1000;

TEST(RevisionAndTerm, RecoveryThatKnowsOfNoEarlierOne_PassesThemAll) {
  int64_t revision = 5;
  uint64_t term = 9;
  for (archive::WallTime now = kYear2027; now < kYear2027 + 60'000; now += 10'000) {
    const int64_t blind = RevisionAfter(5, now).value();
    EXPECT_GT(blind, revision);
    EXPECT_GT(TermAfter(2, blind, now), term);
    for (int at_once = 0; at_once < 2; ++at_once) {
      revision = RevisionAfter(revision, now).value() + 100'000;
      term = TermAfter(term, revision, now) + 1;
    }
  }
}

TEST(RevisionAndTerm, WithAnyClock_Rise_AndTheTermFitsIn31Bits) {
  for (const archive::WallTime now : {archive::WallTime{0}, kYear2027, kYear2027 + 58 * kYear, 200 * kYear}) {
    for (const int64_t highest : {int64_t{1}, archive::kFifteenDigits / 2, (kYear2027 - kYear) * 1000}) {
      const int64_t revision = RevisionAfter(highest, now).value();
      EXPECT_GT(revision, highest + archive::kRaiseStep);
      for (const uint64_t term : {uint64_t{2}, uint64_t{2'000'000'000}}) {
        EXPECT_GT(TermAfter(term, revision, now), term);
        EXPECT_LT(TermAfter(term, revision, now), uint64_t{1} << 31);
      }
    }
  }
}

Config MemberOf(const std::string& initial_cluster) {
  Config config = DefaultConfig();
  config.initial_cluster = initial_cluster;
  config.advertise_peer_urls = ParseInitialCluster(initial_cluster).value().begin()->second;
  return config;
}

uint64_t IdAtFounding(const Config& config) {
  return InitialMemberList{InitialMembers(config).value()}.cluster_id();
}

Evidence BackupOf(const Config& config) {
  Evidence evidence;
  evidence.source.members = InitialMembers(config).value();
  for (const Member& member : evidence.source.members) evidence.source.member_ids.insert(member.id);
  evidence.source.ancestry = {.epochs = {2}, .superseded = {1}, .term = 40};
  evidence.source.ancestry.Add(evidence.source.members);
  return evidence;
}

TEST(AncestryOf, VotersOfAnEarlierRecovery_CountOnlyWhileFewerThanThreeAreBack) {
  const auto awaited = [](int64_t in_old_data, int64_t at_earlier_recovery) {
    const Succession earlier = SuccessionAfter({.voters = at_earlier_recovery}, 2, 100);
    Evidence evidence;
    evidence.is_own_archive = true;
    evidence.source.ancestry.Add(earlier);
    evidence.old_data.voters = in_old_data;
    if (in_old_data > 0) evidence.old_data.Add(earlier);
    return AncestryOf(Config(), evidence).voters;
  };
  EXPECT_EQ(awaited(3, 5), 3);
  EXPECT_EQ(awaited(5, 3), 5);
  EXPECT_EQ(awaited(2, 5), 5);
  EXPECT_EQ(awaited(0, 3), 0) << "the cluster may have grown since then";
}

TEST(AncestryOf, BackupOfAClusterThatHasGrown_KeepsTheIdOfItsFounders) {
  const Config founded = MemberOf("a=http://a:1,b=http://b:1");
  const Ancestry ancestry = AncestryOf(MemberOf("a=http://a:1,b=http://b:1,c=http://c:1"), BackupOf(founded));
  EXPECT_EQ(ancestry.cluster_id, IdAtFounding(founded));
  EXPECT_THAT(SupersededIn(SuccessionAfter(ancestry, 3, 100)), ElementsAre(1, 2));
  EXPECT_THAT(SupersededIn(InheritedSuccession(ancestry)), ElementsAre(1));
}

TEST(AncestryOf, BackupOfAnotherCluster_SupersedesNothing_AlsoOnASharedTarget) {
  const Config real = MemberOf("a=http://a:1,b=http://b:1"), copy = MemberOf("a=http://copy:1");
  archive::Timeline of_real;
  of_real.name.cluster_id = IdAtFounding(real);
  of_real.epoch = 2;
  Evidence evidence = BackupOf(real);
  evidence.own_timelines = {&of_real};
  const Ancestry ancestry = AncestryOf(copy, evidence);
  EXPECT_EQ(ancestry.cluster_id, IdAtFounding(copy));
  EXPECT_THAT(SupersededIn(SuccessionAfter(ancestry, 3, 100)), IsEmpty());
  EXPECT_THAT(ancestry.peer_urls, ElementsAre("http://copy:1"));
  EXPECT_EQ(ancestry.term, 40);
}

TEST(AncestryOf, BackupOfTheSuccessorOfTheOldData_HasTheMembersToAsk) {
  Evidence evidence = BackupOf(MemberOf("new=http://new:1"));
  evidence.old_data.epochs = {1};
  EXPECT_THAT(AncestryOf(MemberOf("a=http://a:1"), evidence).peer_urls,
              ElementsAre("http://a:1", "http://new:1"));
}

TEST(SuccessionAfter, RecoveryAtOtherAddresses_AndEachLaterOne_AreMarkedAsElsewhere) {
  const Config spare = MemberOf("a=http://spare:1,b=http://b:1");
  Evidence evidence = BackupOf(MemberOf("a=http://a:1,b=http://b:1"));
  for (const uint64_t epoch : {3, 4}) {
    const Succession rehearsal = SuccessionAfter(AncestryOf(spare, evidence), epoch, 100);
    EXPECT_TRUE(rehearsal.is_elsewhere());
    EXPECT_TRUE(Supersedes(rehearsal, 2));
    evidence.old_data.Add(rehearsal);
  }
}

TEST(SuccessionAfter, EpochThatARestoreOnADroppedMachineHasListed_NeverCountsAtADroppedAddress) {
  const auto counting_after_two_failovers = [](bool is_dropped, bool is_copy) {
    const Config spare = MemberOf("a=http://spare:1,b=http://b:1");
    const std::vector<std::string> own = {"http://spare:1"};
    Evidence evidence = BackupOf(MemberOf("a=http://a:1,b=http://b:1"));
    if (is_dropped) evidence.source.ancestry.peer_urls.insert(own[0]);
    Succession record;
    record.ParseFromString(
        FirstStateOfRecoveredMember(AncestryOf(spare, evidence), 9, 0, kYear2027, 1, is_copy)->succession);
    const uint64_t restored = record.history();
    for (const uint64_t epoch : {3, 4})
      record = SuccessionAfter(AncestryOfFailover(spare, 7, {}, record, own, own), epoch, 100);
    EXPECT_THAT(SupersededIn(record), ElementsAre(1, 2, 3, restored));
    std::set<uint64_t> counting;
    for (const Succession::Claim& claim : record.claims()) {
      if (!claim.counts_at_dropped().empty() && claim.history() != restored) counting.insert(claim.history());
    }
    return counting;
  };
  EXPECT_THAT(counting_after_two_failovers(/*is_dropped=*/true, /*is_copy=*/false), ElementsAre(3));
  EXPECT_THAT(counting_after_two_failovers(/*is_dropped=*/true, /*is_copy=*/true), ElementsAre(3));
  EXPECT_THAT(counting_after_two_failovers(/*is_dropped=*/false, /*is_copy=*/false), ElementsAre(1, 2, 3));
}

TEST(AncestryOfFailover, TakeBackOfARehearsal_KeepsOwnClaims_AndMakesNoneOfTheRehearsalCount) {
  const std::vector<std::string> own = {"http://a:1"};
  FailoverRecord record;
  record.mutable_standing()->set_history(4);
  *record.mutable_standing()->mutable_succession() =
      SuccessionAfter({.epochs = {1, 3}, .is_elsewhere = true, .listed_at_dropped = {1, 3}}, 4, 100);
  const auto listed = [&](const Ancestry& earlier) {
    return AncestryOfFailover(MemberOf("a=http://a:1"), 7, record, SuccessionAfter(earlier, 2, 50), own, own)
        .listed_at_dropped;
  };
  EXPECT_THAT(listed({.epochs = {1}}), ElementsAre(3));
  EXPECT_THAT(listed({.epochs = {1}, .is_elsewhere = true}), ElementsAre(3));
  EXPECT_THAT(listed({.epochs = {1}, .is_elsewhere = true, .listed_at_dropped = {1}}), ElementsAre(1, 3));
}

TEST(FirstStateOfRecoveredMember, Copy_SupersedesOnlyWhatARecoveryHas) {
  const Config real = MemberOf("a=http://a:1,b=http://b:1");
  const auto record_of_copy = [&real](const Config& member) {
    const Ancestry ancestry = AncestryOfCopy(member, BackupOf(real));
    Succession succession;
    succession.ParseFromString(
        FirstStateOfRecoveredMember(ancestry, 9, 0, kYear2027, 1, /*is_copy=*/true)->succession);
    return succession;
  };
  EXPECT_THAT(SupersededIn(record_of_copy(real)), ElementsAre(1));
  EXPECT_THAT(record_of_copy(real).originals(), ElementsAre(2));
  EXPECT_EQ(record_of_copy(real).first_revision(), 9);
  const Succession elsewhere = record_of_copy(MemberOf("a=http://copy:1,b=http://b:1"));
  EXPECT_THAT(SupersededIn(elsewhere), IsEmpty());
  EXPECT_THAT(elsewhere.peer_urls(), IsEmpty());
}

}  // namespace
}  // namespace kvd::server
