#include "migrate/migrate_record.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace kvd::ctl {
namespace {

using ::testing::HasSubstr;

// Three members of etcd, of which the last one is to be replaced.
MigrateState WithRecord(uint64_t epoch) {
  MigrateState state;
  state.cluster_id = 0xc;
  state.epoch = epoch;
  state.leader = 1;
  for (uint64_t id = 1; id <= 3; ++id) {
    MigrateMember& member = state.members.emplace_back();
    const std::string name = "m" + std::to_string(id);
    member.program = ServerProgram::kEtcd;
    member.listed.set_id(id);
    member.listed.set_name(name);
    member.listed.add_peerurls("http://" + name + ":2380");
    member.listed.add_clienturls("http://" + name + ":2379");
  }
  const Replacement record = ReplacementOf(state, state.members.back().listed, ServerProgram::kKvd);
  state.replacement = ReplacementFromJson(ReplacementToJson(record)).value();
  return state;
}

TEST(MigrateRecord, OfAnotherClusterOrHistory_IsForeign) {
  MigrateState state = WithRecord(0xa);
  EXPECT_EQ(WhyRecordIsForeign(state), "");
  state.epoch = 0xb;
  EXPECT_THAT(WhyRecordIsForeign(state), HasSubstr("history a, and this is b"));
  state.cluster_id = 0xd;
  EXPECT_THAT(WhyRecordIsForeign(state), HasSubstr("cluster c, and this is d"));
}

TEST(MigrateRecord, HistoryThatComesOrGoesWithTheMembersOfKvd_IsNotForeign) {
  MigrateState to_kvd = WithRecord(0);
  to_kvd.epoch = 0xa;
  EXPECT_EQ(WhyRecordIsForeign(to_kvd), "");
  MigrateState to_etcd = WithRecord(0xa);
  to_etcd.epoch = 0;
  EXPECT_EQ(WhyRecordIsForeign(to_etcd), "");
}

TEST(MigrateRecord, WithOtherUrlsThanTheListedMember_IsForeign) {
  MigrateState state = WithRecord(0);
  state.replacement->old.set_clienturls(0, "http://elsewhere:2379");
  EXPECT_THAT(WhyRecordIsForeign(state), HasSubstr("other URLs"));
}

TEST(MigrateRecord, WithoutHistory_IsProvenByTheOtherMembers) {
  MigrateState state = WithRecord(0);
  EXPECT_FALSE(RestsOnRecord(state));
  state.members.pop_back();
  EXPECT_TRUE(RestsOnRecord(state));
  EXPECT_EQ(WhyRecordIsUnproven(state), "");
  state.members.front().listed.set_id(9);
  EXPECT_THAT(WhyRecordIsUnproven(state), HasSubstr("other members"));
}

TEST(MigrateRecord, OfTheFirstVersion_IsUnprovenOnlyWhileNoMemberHasItsUrls) {
  MigrateState state = WithRecord(0);
  state.replacement = ReplacementFromJson(R"({"clientURLs":["http://m3:2379"],"id":"3","name":"m3",)"
                                          R"("peerURLs":["http://m3:2380"],"to":"kvd"})")
                          .value();
  EXPECT_EQ(WhyRecordIsForeign(state), "");
  EXPECT_FALSE(RestsOnRecord(state));
  state.members.back().listed.set_id(4);
  state.members.back().listed.set_islearner(true);
  EXPECT_EQ(WhyRecordIsUnproven(state), "");
  state.members.pop_back();
  EXPECT_THAT(WhyRecordIsUnproven(state), HasSubstr("does not name its cluster"));
}

TEST(MigrateRecord, ForAMemberThatAlreadyRunsTheProgram_IsForgotten) {
  MigrateState state = WithRecord(0);
  EXPECT_TRUE(NextMigrateStep(state, ServerProgram::kKvd).kind == MigrateStep::Kind::kStopOld);
  state.members.back().program = ServerProgram::kKvd;
  EXPECT_TRUE(NextMigrateStep(state, ServerProgram::kKvd).kind == MigrateStep::Kind::kForget);
}

}  // namespace
}  // namespace kvd::ctl
