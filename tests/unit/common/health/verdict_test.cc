#include "common/health/verdict.h"

#include <gmock/gmock.h>

#include "absl/strings/str_cat.h"

namespace kvd::health {
namespace {

using State = ClusterReport::State;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

MemberFacts Member(uint64_t id) {
  MemberFacts member;
  member.id = id;
  member.name = absl::StrCat("m", id);
  member.endpoint = absl::StrCat("http://10.0.0.", id, ":2379");
  etcdserverpb::StatusResponse status;
  status.set_version("3.7.4");
  status.set_leader(1);
  status.set_raftindex(100'000);
  status.set_raftappliedindex(100'000);
  status.set_dbsize(1'000'000);
  status.set_dbsizequota(8'000'000'000);
  member.status = status;
  return member;
}

ClusterFacts Three() {
  return {{Member(1), Member(2), Member(3)}, {}, ""};
}

void Silence(MemberFacts& member) {
  member.status.reset();
  member.error = "connection refused";
}

TEST(ClusterReport, AllIsWell) {
  const ClusterReport report = Judge(Three());
  EXPECT_EQ(report.state, State::kWell);
  EXPECT_THAT(report.problems, IsEmpty());
}

TEST(ClusterReport, ProblemsOfAMember_HaveItsCode) {
  ClusterFacts facts = Three();
  facts.reports[2].add_problems()->set_code("slowDisk");
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.problems.at(0).code, "slowDisk");
  EXPECT_EQ(report.problems.at(0).member, 2U);
}

TEST(ClusterReport, NameThatCannotBePasted_SuggestsTheId) {
  ClusterFacts facts = Three();
  Silence(facts.members[2]);
  for (const char* name : {"--help", "a\nb"}) {
    facts.members[2].name = name;
    EXPECT_THAT(Judge(facts).problems.at(0).next, HasSubstr("member replace 3 "));
  }
}

TEST(ClusterReport, AnotherMemberRespondsAtTheEndpoint_IsNotHealthy) {
  ClusterFacts facts = Three();
  facts.members[2].status->mutable_header()->set_member_id(1);
  EXPECT_EQ(Judge(facts).state, State::kNeedsAttention);
  EXPECT_THAT(Judge(facts).problems.at(0).what, HasSubstr("m3 is unknown: member 1 responds"));
}

TEST(ClusterReport, MissingVoterHasJoinedAsALearner_AsksForNoFurtherMachine) {
  ClusterFacts facts = Three();
  facts.members[0].members_in_file = 3;
  facts.members[2].is_learner = true;
  const auto advice = [&facts] {
    const ClusterReport report = Judge(facts);
    for (const auto& problem : report.problems) {
      if (problem.code == "votersMissing") return problem.next;
    }
    return std::string();
  };
  EXPECT_THAT(advice(), HasSubstr("have joined as learners"));
  facts.members[2].is_read_replica = true;
  EXPECT_THAT(advice(), HasSubstr("Add a machine"));
}

TEST(ClusterReport, ClusterFile_NamesItsRecipeAndMissingVoters) {
  ClusterFacts facts = Three();
  facts.members[0].members_in_file = 5;
  EXPECT_THAT(Judge(facts).problems, IsEmpty()) << "five voters may shrink to three";
  EXPECT_EQ(Judge(facts).spare_voters, 1U);
  Silence(facts.members[2]);
  EXPECT_EQ(Judge(facts).spare_voters, 0U);
  EXPECT_THAT(Judge(facts).problems.at(0).next, HasSubstr("`kvctl member remove m3`"));
  facts.members.pop_back();
  EXPECT_EQ(Judge(facts).state, State::kNeedsAttention);
  EXPECT_THAT(Judge(facts).problems.at(0).what, HasSubstr("it has 2 of 5"));
  Silence(facts.members[1]);
  EXPECT_EQ(Judge(facts).spare_voters, std::nullopt);
}

TEST(ClusterReport, Recovery_CopiesAreBackWithAllListedMembers) {
  ClusterFacts facts = Three();
  facts.members[0].awaited_voters = 4;
  EXPECT_THAT(Judge(facts).problems, IsEmpty()) << "without a recovery, it has shrunk on purpose";
  facts.members[0].epoch = uint64_t{2} << 32;
  EXPECT_THAT(Judge(facts).problems.at(0).what, HasSubstr("it has 3 of 4"));
  EXPECT_EQ(Judge(facts).state, State::kWell);
  EXPECT_FALSE(Judge(facts).copies_are_back);
  facts.members[0].members_in_file = 4;
  facts.members[0].awaited_voters = 0;
  MemberFacts& replica = facts.members.emplace_back(Member(4));
  replica.is_learner = replica.is_read_replica = true;
  EXPECT_TRUE(Judge(facts).copies_are_back);
  Silence(facts.members[2]);
  EXPECT_FALSE(Judge(facts).copies_are_back);
}

TEST(ClusterReport, QuorumNeedsAnUnableVoter_HasNoSpareVoter) {
  ClusterFacts facts = Three();
  facts.reports[2].set_fitness(kvdpb::Report::UNABLE);
  EXPECT_EQ(Judge(facts).spare_voters, 0U);
  Silence(facts.members[2]);
  EXPECT_EQ(Judge(facts).spare_voters, 0U);
  EXPECT_EQ(Judge(facts).state, State::kNeedsAttention);
}

// As members of this release report themselves.
ClusterFacts ThreeWithDetails() {
  ClusterFacts facts = Three();
  for (const MemberFacts& member : facts.members) {
    kvdpb::Report& report = facts.reports[member.id];
    report.set_serves(true);
    report.mutable_details()->set_takes_writes(true);
    report.mutable_details()->set_log_works(true);
  }
  return facts;
}

TEST(ClusterReport, VoterThatCouldNotKeepTheClusterGoing_IsNoSpare) {
  EXPECT_EQ(Judge(ThreeWithDetails()).spare_voters, 1U);
  const std::vector<void (*)(ClusterFacts&)> faults = {
      [](ClusterFacts& facts) { facts.members[2].status->set_leader(0); },
      [](ClusterFacts& facts) { facts.members[2].unreached = {2}; },
      [](ClusterFacts& facts) { facts.members[2].unread = "timeout"; },
      [](ClusterFacts& facts) { facts.reports[3].set_serves(false); },
      [](ClusterFacts& facts) { facts.reports[3].add_problems()->set_code("slowVote"); },
      [](ClusterFacts& facts) { facts.reports[3].mutable_details()->set_takes_writes(false); },
      [](ClusterFacts& facts) { facts.reports[3].mutable_details()->set_log_works(false); }};
  for (size_t i = 0; i < faults.size(); ++i) {
    ClusterFacts facts = ThreeWithDetails();
    faults[i](facts);
    EXPECT_EQ(Judge(facts).spare_voters, 0U) << i;
  }
}

TEST(ClusterReport, NewTlsConnectionIsRefused_TheAdviceHasTheError) {
  ClusterFacts facts = ThreeWithDetails();
  kvdpb::Details::TlsError& refusal = *facts.reports[1].mutable_details()->add_tls_errors();
  refusal.set_peer(3);
  refusal.set_error("unknown CA");
  for (const std::string code : {"peerTlsFails", "peerUnreachable"}) {
    const ClusterReport report = Judge(facts);
    EXPECT_EQ(report.state, State::kNeedsAttention);
    ASSERT_THAT(report.problems, SizeIs(1));
    EXPECT_EQ(report.problems[0].code, code);
    EXPECT_THAT(report.problems[0].next, HasSubstr("unknown CA"));
    facts.members[0].unreached = {3};
  }
  // A proxy in front of a member that is down breaks connections off too.
  Silence(facts.members[2]);
  ASSERT_THAT(Judge(facts).problems, SizeIs(1));
  EXPECT_EQ(Judge(facts).problems[0].code, "memberUnreachable");
}

TEST(ClusterReport, OneOfFiveIsUnreached_OneSpareIsLeft) {
  ClusterFacts facts{{Member(1), Member(2), Member(3), Member(4), Member(5)}, {}, ""};
  for (size_t i = 0; i < 4; ++i) facts.members[i].unreached = {5};
  EXPECT_EQ(Judge(facts).spare_voters, 1U);
}

TEST(ClusterReport, WritesCannotSucceed_TheClusterIsDown) {
  ClusterFacts full = ThreeWithDetails(), hung = ThreeWithDetails();
  for (const uint64_t id : {2U, 3U}) {
    full.reports[id].mutable_details()->set_takes_writes(false);
    hung.reports[id].mutable_details()->set_log_works(false);
  }
  EXPECT_NE(Judge(full).state, State::kDown) << "one member takes them";
  full.reports[1].mutable_details()->set_takes_writes(false);
  for (const ClusterFacts& facts : {full, hung}) {
    EXPECT_EQ(Judge(facts).state, State::kDown);
    EXPECT_EQ(Judge(facts).problems.at(0).code, "writesFail");
    EXPECT_EQ(Judge(facts).spare_voters, std::nullopt);
  }
}

TEST(ClusterReport, FactCannotBeRead_IsUnknown) {
  ClusterFacts report = Three(), alarms = Three(), metrics = Three();
  report.members[1].unread = alarms.alarms_error = "timeout";
  metrics.members[0].lacks_metrics = true;
  EXPECT_EQ(Judge(metrics).state, State::kWell) << "etcd may serve its metrics at another port";
  EXPECT_EQ(Judge(metrics).problems.at(0).code, "stateUnknown");
  metrics.members.resize(1);
  metrics.members[0].epoch = uint64_t{2} << 32;
  for (const ClusterFacts& facts : {report, alarms, metrics}) {
    EXPECT_EQ(Judge(facts).state, State::kNeedsAttention);
    EXPECT_EQ(Judge(facts).problems.at(0).code, "stateUnknown");
  }
}

TEST(ClusterReport, ClusterFileShrinksAfterAllCopiesWereBack_BlamesNoRecovery) {
  ClusterFacts facts{{Member(1), Member(2)}, {}, ""};
  facts.members[0].epoch = uint64_t{2} << 32;
  facts.members[0].members_in_file = 3;
  facts.members[0].awaited_voters = 3;
  EXPECT_THAT(Judge(facts).problems.at(0).next, HasSubstr("Not all copies"));
  facts.members[0].awaited_voters = 0;
  EXPECT_THAT(Judge(facts).problems.at(0).next, HasSubstr("delete the others from `members`"));
}

TEST(ClusterReport, RecoveryOfTheOnlyVoter_HasAllCopiesBack) {
  ClusterFacts facts{{Member(1)}, {}, ""};
  facts.members[0].epoch = uint64_t{2} << 32;
  facts.members[0].awaited_voters = 0;
  EXPECT_FALSE(Judge(facts).copies_are_back) << "it may have had more";
  facts.members[0].former_voters = 1;
  EXPECT_TRUE(Judge(facts).copies_are_back);
}

TEST(ClusterReport, NameWithBlank_IsQuotedInCommands) {
  ClusterFacts facts = Three();
  facts.members[2].name = "db 2";
  Silence(facts.members[2]);
  EXPECT_THAT(Judge(facts).problems.at(0).next, HasSubstr("member replace 'db 2' "));
}

TEST(ClusterReport, DamagedDatabase_IsNotHealthy) {
  ClusterFacts facts = Three();
  facts.reports[2].add_problems()->set_code("databaseDamaged");
  EXPECT_EQ(Judge(facts).state, State::kNeedsAttention);
}

TEST(ClusterReport, ReleasesOfKvdDiffer_TheUpgradeIsNotFinished) {
  ClusterFacts facts = Three();
  facts.members[0].program = "kvd 0.3.0";
  facts.members[1].program = "etcd";
  EXPECT_EQ(Judge(facts).state, State::kWell);
  facts.members[2].program = "kvd 0.2.0";
  EXPECT_THAT(Judge(facts).problems.at(0).what, HasSubstr("kvd 0.2.0, kvd 0.3.0"));
  EXPECT_EQ(Judge(facts).state, State::kWell) << "scripts wait for it between two members";
  EXPECT_EQ(Judge(facts).summary, "The cluster is healthy.");
}

TEST(ClusterReport, MembersOfDifferentHistories_AreNamed) {
  ClusterFacts facts = Three();
  facts.members[0].epoch = facts.members[1].epoch = 0xa;
  EXPECT_EQ(Judge(facts).state, State::kWell) << "a member of etcd tells no history";
  facts.members[2].epoch = 0xb;
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.state, State::kDown);
  EXPECT_THAT(report.problems.at(0).what, HasSubstr("a (m1, m2), b (m3)"));
}

TEST(ClusterReport, OneMemberDown_TheClusterWorks) {
  ClusterFacts facts = Three();
  Silence(facts.members[1]);
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.state, State::kNeedsAttention);
  ASSERT_THAT(report.problems, SizeIs(1));
  EXPECT_THAT(report.problems[0].what,
              HasSubstr("m2 at http://10.0.0.2:2379 does not respond: connection refused"));
}

TEST(ClusterReport, MemberHasNotStartedAfterARestore_SaysSo) {
  ClusterFacts facts = Three();
  Silence(facts.members[1]);
  facts.members[1].endpoint = facts.members[1].error = "";
  EXPECT_EQ(Judge(facts).problems.at(0).what,
            "m2 has not started since the cluster was founded or restored.");
}

void RaiseCorrupt(ClusterFacts& facts, uint64_t member) {
  etcdserverpb::AlarmMember& alarm = facts.alarms.emplace_back();
  alarm.set_memberid(member);
  alarm.set_alarm(etcdserverpb::CORRUPT);
}

TEST(ClusterReport, MemberWithOtherDataHasStopped_TheOthersServe) {
  ClusterFacts facts = Three();
  Silence(facts.members[1]);
  RaiseCorrupt(facts, 2);
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.state, State::kNeedsAttention);
  EXPECT_THAT(report.problems[0].what, HasSubstr("Member 2 has other data than the majority"));
  EXPECT_THAT(report.problems[0].next, HasSubstr("kvctl member recover 2"));
}

TEST(ClusterReport, MemberWithOtherDataRuns_TheClusterTakesNoWrites) {
  ClusterFacts facts = Three();
  RaiseCorrupt(facts, 2);
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.state, State::kDown);
  EXPECT_THAT(report.problems[0].next, HasSubstr("Stop this member, then `kvctl member recover 2`"));
}

TEST(ClusterReport, NoMajorityHasEqualData_TheClusterTakesNoWrites) {
  ClusterFacts facts = Three();
  RaiseCorrupt(facts, 0);
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.state, State::kDown);
  EXPECT_THAT(report.problems[0].what, HasSubstr("no majority agrees"));
}

TEST(ClusterReport, TwoMembersDown_TheClusterIsDown) {
  ClusterFacts facts = Three();
  Silence(facts.members[1]);
  Silence(facts.members[2]);
  const ClusterReport report = Judge(facts);
  EXPECT_EQ(report.state, State::kDown);
  EXPECT_THAT(report.problems[0].what, HasSubstr("Only 1 of 3"));
}

TEST(ClusterReport, WithoutQuorum_NoAdviceNeedsOne) {
  ClusterFacts facts{{Member(1), Member(2), Member(3), Member(4), Member(5), Member(6), Member(7)}, {}, ""};
  facts.members[0].unreached = {2};
  Silence(facts.members[3]);
  Silence(facts.members[4]);
  facts.members[4].name = "";
  facts.members[5].is_learner = facts.members[6].is_learner = facts.members[6].is_read_replica = true;
  Silence(facts.members[6]);
  RaiseCorrupt(facts, 4);
  const auto changes = [](const ClusterFacts& of) {
    return std::ranges::count_if(Judge(of).problems, [](const ClusterReport::Problem& problem) {
      return problem.next.find("`kvctl member ") != std::string::npos;
    });
  };
  EXPECT_EQ(changes(facts), 6);
  facts.read_error = "etcdserver: no leader";
  EXPECT_EQ(changes(facts), 0);
  facts.read_error = "";
  Silence(facts.members[2]);
  EXPECT_EQ(changes(facts), 0);
  EXPECT_THAT(Judge(facts).problems.at(0).next, HasSubstr("`kvctl failover`"));
}

// A learner that is down takes no majority away.
TEST(ClusterReport, LearnersDoNotCount) {
  ClusterFacts facts{{Member(1), Member(2)}, {}, ""};
  facts.members[1].is_learner = true;
  Silence(facts.members[1]);
  EXPECT_EQ(Judge(facts).state, State::kNeedsAttention);
}

TEST(ClusterReport, NamesWhatToDo) {
  ClusterFacts facts = Three();
  facts.members[0].status->set_dbsize(7'000'000'000);
  facts.members[1].status->set_raftappliedindex(10);
  facts.members[2].status->set_version("3.6.1");
  const ClusterReport report = Judge(facts);
  ASSERT_THAT(report.problems, SizeIs(3));
  EXPECT_THAT(report.problems[0].what, HasSubstr("m2 is 99990 log entries behind"));
  EXPECT_THAT(report.problems[1].what, HasSubstr("m1 is 88 % full (7.0 GB of 8.0 GB)"));
  EXPECT_THAT(report.problems[2].what, HasSubstr("3.6.1, 3.7.4"));

  etcdserverpb::AlarmMember alarm;
  alarm.set_memberid(0xabc);
  alarm.set_alarm(etcdserverpb::NOSPACE);
  facts.alarms.push_back(alarm);
  const ClusterReport full = Judge(facts);
  EXPECT_EQ(full.state, State::kDown);
  EXPECT_THAT(full.problems[0].what, HasSubstr("member abc is full"));
  EXPECT_THAT(full.problems[0].next, HasSubstr("kvctl compaction"));
}

}  // namespace
}  // namespace kvd::health
