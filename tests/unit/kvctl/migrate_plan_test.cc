#include "migrate/migrate_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

namespace kvd::ctl {

std::ostream& operator<<(std::ostream& out, MigrateStep::Kind kind) {
  return out << static_cast<int>(kind);
}

namespace {

using ::testing::Contains;
using ::testing::Each;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;
using Kind = MigrateStep::Kind;

std::string PeerUrl(const std::string& name) {
  return "http://" + name + ":2380";
}

MigrateMember MakeMember(uint64_t id, const std::string& name, ServerProgram program,
                         const std::string& version = "3.7.4") {
  MigrateMember member;
  member.listed.set_id(id);
  member.listed.set_name(name);
  member.listed.add_peerurls(PeerUrl(name));
  member.listed.add_clienturls("http://" + name + ":2379");
  member.program = program;
  member.version = version;
  return member;
}

MigrateState Members(std::vector<MigrateMember> members) {
  MigrateState state;
  state.members = std::move(members);
  state.leader = state.members.front().listed.id();
  state.version = "3.7.0";
  return state;
}

MigrateState ThreeOf(ServerProgram program) {
  return Members({MakeMember(1, "a", program), MakeMember(2, "b", program), MakeMember(3, "c", program)});
}

void BeginToReplace(MigrateState* state, uint64_t id, ServerProgram to) {
  state->replacement = Replacement{to, state->Find(id)->listed};
}

// What the step changes in a cluster where everything goes well.
void Apply(const MigrateStep& step, ServerProgram to, uint64_t* next_id, MigrateState* state) {
  auto& members = state->members;
  const auto member = std::find_if(members.begin(), members.end(),
                                   [&](const auto& each) { return each.listed.id() == step.member; });
  switch (step.kind) {
    case Kind::kBegin:
      return BeginToReplace(state, step.member, to);
    case Kind::kMoveLeader:
      state->leader = step.target;
      return;
    case Kind::kKeepVersion:
      state->downgrade_target = state->version;
      return;
    case Kind::kFreeVersion:
      state->downgrade_target.clear();
      return;
    case Kind::kStopOld:
      member->program = ServerProgram::kUnknown;
      member->problem = "does not respond";
      return;
    case Kind::kRemove:
      EXPECT_EQ(member->program, ServerProgram::kUnknown) << "a running member was removed";
      members.erase(member);
      return;
    case Kind::kDrop:
      members.erase(member);
      return;
    case Kind::kAdd: {
      state->replacement->to = to;
      MigrateMember added;
      added.listed.set_id((*next_id)++);
      *added.listed.mutable_peerurls() = state->replacement->old.peerurls();
      added.listed.set_islearner(true);
      added.problem = "has not started";
      members.push_back(added);
      return;
    }
    case Kind::kStart: {
      const std::string version = to == ServerProgram::kKvd ? "3.7.4" : state->version;
      const uint64_t id = member->listed.id();
      *member = MakeMember(id, state->replacement->old.name(), to, version);
      member->listed.set_islearner(true);
      return;
    }
    case Kind::kPromote:
      member->listed.set_islearner(false);
      return;
    case Kind::kForget:
    case Kind::kFinish:
      state->replacement.reset();
      return;
    case Kind::kDone:
    case Kind::kStop:
    case Kind::kWait:
    case Kind::kCatchUp:
      return;
  }
}

int Voters(const MigrateState& state) {
  return static_cast<int>(std::count_if(state.members.begin(), state.members.end(),
                                        [](const auto& member) { return !member.listed.islearner(); }));
}

// Follows the plan to its end, and returns the steps.
std::vector<Kind> Follow(MigrateState* state, ServerProgram to, int fewest_voters, int steps = 100) {
  static uint64_t next_id = 100;  // a cluster never uses an ID again
  std::vector<Kind> taken;
  while (steps-- > 0) {
    const MigrateStep step = NextMigrateStep(*state, to);
    EXPECT_NE(step.kind, Kind::kStop) << step.reason;
    EXPECT_NE(step.kind, Kind::kWait) << step.reason;
    taken.push_back(step.kind);
    if (step.kind == Kind::kDone || step.kind == Kind::kStop || step.kind == Kind::kWait) break;
    Apply(step, to, &next_id, state);
    EXPECT_GE(Voters(*state), fewest_voters);
    EXPECT_NE(state->Find(state->leader), nullptr) << "a leader was removed";
  }
  return taken;
}

TEST(MigratePlan, ThereAndBack_OneMemberAtATimeAndTheLeaderLast) {
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  EXPECT_THAT(Follow(&state, ServerProgram::kKvd, 2),
              ::testing::ElementsAre(
                  Kind::kBegin, Kind::kStopOld, Kind::kRemove, Kind::kAdd, Kind::kStart, Kind::kPromote,
                  Kind::kFinish,  //
                  Kind::kBegin, Kind::kStopOld, Kind::kRemove, Kind::kAdd, Kind::kStart, Kind::kPromote,
                  Kind::kFinish,  //
                  Kind::kBegin, Kind::kMoveLeader, Kind::kStopOld, Kind::kRemove, Kind::kAdd, Kind::kStart,
                  Kind::kPromote, Kind::kFinish, Kind::kDone));
  EXPECT_EQ(MembersToReplace(state, ServerProgram::kKvd).size(), 0u);
  EXPECT_EQ(Follow(&state, ServerProgram::kEtcd, 2).back(), Kind::kDone);
  EXPECT_EQ(MembersToReplace(state, ServerProgram::kEtcd).size(), 0u);
}

// A run that ends after any step, and one in the other direction after it.
TEST(MigratePlan, InterruptedAfterAnyStep_GoesBackOrOn) {
  for (int steps = 0; steps < 23; ++steps) {
    for (ServerProgram then : {ServerProgram::kKvd, ServerProgram::kEtcd}) {
      MigrateState state = ThreeOf(ServerProgram::kEtcd);
      state.version = "3.6.0";
      for (MigrateMember& member : state.members) member.version = "3.6.17";
      Follow(&state, ServerProgram::kKvd, 2, steps);
      EXPECT_EQ(Follow(&state, then, 2).back(), Kind::kDone) << steps;
      EXPECT_EQ(Voters(state), 3);
      EXPECT_TRUE(MembersToReplace(state, then).empty());
      EXPECT_FALSE(state.replacement.has_value());
      EXPECT_EQ(state.downgrade_target, then == ServerProgram::kKvd ? "3.6.0" : "") << steps;
    }
  }
}

TEST(MigratePlan, ClusterOfAnOlderVersion_KeepsItUntilMembersOfThatVersionAreBack) {
  MigrateState state = ThreeOf(ServerProgram::kKvd);
  state.version = "3.6.0";
  state.members[0] = MakeMember(1, "a", ServerProgram::kEtcd, "3.6.17");
  state.leader = 2;
  BeginToReplace(&state, 1, ServerProgram::kKvd);
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kKeepVersion);
  state.members[1] = MakeMember(2, "b", ServerProgram::kEtcd, "3.6.17");
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kStopOld) << "b keeps the version";

  state.replacement.reset();
  state.downgrade_target = "3.6.0";
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kEtcd).kind, Kind::kFreeVersion);
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kBegin);
  state.downgrade_target = "3.5.0";
  EXPECT_THAT(NextMigrateStep(state, ServerProgram::kKvd).reason,
              HasSubstr("a downgrade to 3.5.0 is in progress"));
}

TEST(MigratePlan, WayBack_MemberOfEtcdEndsTheDowngrade) {
  for (size_t back : {0, 1, 2}) {
    MigrateState state = ThreeOf(ServerProgram::kKvd);
    state.version = state.downgrade_target = "3.6.0";
    state.members[back].program = ServerProgram::kEtcd;
    const MigrateStep step = NextMigrateStep(state, ServerProgram::kEtcd);
    EXPECT_EQ(step.kind, Kind::kFreeVersion);
    EXPECT_EQ(step.member, state.members[back].listed.id());
  }
}

TEST(MigratePlan, UnhealthyMember_NobodyIsRemoved) {
  for (bool begun : {false, true}) {
    MigrateState state = ThreeOf(ServerProgram::kEtcd);
    if (begun) BeginToReplace(&state, 2, ServerProgram::kKvd);
    state.members[2].problem = "does not respond";
    MigrateStep step = NextMigrateStep(state, ServerProgram::kKvd);
    EXPECT_EQ(step.kind, Kind::kWait);
    EXPECT_THAT(step.reason, StartsWith("c does not respond"));
    state.members[2].problem.clear();
    state.leader = 0;
    EXPECT_THAT(NextMigrateStep(state, ServerProgram::kKvd).reason, StartsWith("the cluster has no leader"));
  }
  // The operator has stopped the member that is to be replaced.
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  BeginToReplace(&state, 2, ServerProgram::kKvd);
  state.members[1].program = ServerProgram::kUnknown;
  state.members[1].problem = "does not respond";
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kRemove);
}

TEST(MigratePlan, LeadershipGoesToAHealthyMemberThatStays) {
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  state.members[2].program = ServerProgram::kKvd;
  BeginToReplace(&state, 1, ServerProgram::kKvd);
  const MigrateStep step = NextMigrateStep(state, ServerProgram::kKvd);
  EXPECT_EQ(step.kind, Kind::kMoveLeader);
  EXPECT_EQ(step.member, 1u);
  EXPECT_EQ(step.target, 3u);
}

TEST(MigratePlan, WrongProgramIsStarted_ItsLearnerIsDropped) {
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  BeginToReplace(&state, 2, ServerProgram::kKvd);
  state.members[1] = MakeMember(4, "b", ServerProgram::kEtcd);
  state.members[1].listed.set_islearner(true);
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kDrop);
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).member, 4u);
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kEtcd).kind, Kind::kPromote);
}

TEST(MigratePlan, NewVoterIsStillBehind_ItIsWaitedFor) {
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  BeginToReplace(&state, 2, ServerProgram::kKvd);
  state.members[1] = MakeMember(4, "b", ServerProgram::kKvd);
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kFinish);
  state.members[1].problem = "does not serve reads";
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kCatchUp);
  state.members[1].problem.clear();
  state.members[2].problem = "does not serve reads";
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kWait);
}

TEST(MigratePlan, ClustersThatNeedTheOperator) {
  const auto reason = [](const MigrateState& state) {
    const MigrateStep step = NextMigrateStep(state, ServerProgram::kKvd);
    EXPECT_EQ(step.kind, Kind::kStop);
    return step.reason;
  };
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  state.alarms = {"NOSPACE of member 1"};
  EXPECT_THAT(reason(state), HasSubstr("there is an alarm: NOSPACE of member 1"));
  state = ThreeOf(ServerProgram::kEtcd);
  state.members[1].version = "3.4.23";
  EXPECT_THAT(reason(state), HasSubstr("b runs etcd 3.4.23"));
  state.members[1].version = "3.5.5";
  EXPECT_THAT(reason(state), HasSubstr("install etcd 3.5.33"));
  state.members[1].version = "3.8.0-alpha.0";
  EXPECT_THAT(reason(state), HasSubstr("joins clusters up to etcd 3.7"));
  state.members[1].version = "3.7.99";
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kBegin);
  state.members[1].version = "3.5.6";
  EXPECT_EQ(NextMigrateStep(state, ServerProgram::kKvd).kind, Kind::kBegin);
  state = ThreeOf(ServerProgram::kEtcd);
  state.members[1].listed.set_islearner(true);
  EXPECT_THAT(reason(state), HasSubstr("b is a learner"));
  state = ThreeOf(ServerProgram::kEtcd);
  state.members.pop_back();
  EXPECT_THAT(reason(state), HasSubstr("has 2 members and would stop without one"));
  EXPECT_EQ(NextMigrateStep(Members({MakeMember(1, "a", ServerProgram::kKvd)}), ServerProgram::kKvd).kind,
            Kind::kDone);
}

TEST(StartFlags, NameTheNewMemberAmongTheOthers) {
  MigrateState state = ThreeOf(ServerProgram::kEtcd);
  const etcdserverpb::Member old = state.members[1].listed;
  const std::string initial = "--initial-cluster=a=http://a:2380,b=http://b:2380,c=http://c:2380";
  EXPECT_THAT(StartFlags(state, old, ServerProgram::kKvd), Contains(initial));
  BeginToReplace(&state, 2, ServerProgram::kKvd);
  state.members[1] = MakeMember(4, "", ServerProgram::kUnknown);
  state.members[1].listed.set_peerurls(0, PeerUrl("b"));
  const std::vector<std::string> flags = StartFlags(state, old, ServerProgram::kKvd);
  EXPECT_THAT(flags, Contains(initial));
  EXPECT_THAT(flags, Contains("--name=b"));
  EXPECT_THAT(flags, Contains("--advertise-client-urls=http://b:2379"));
}

// etcd's default quota would not take the data.
TEST(StartFlags, MuchDataForEtcd_ALargerQuota) {
  MigrateState state = ThreeOf(ServerProgram::kKvd);
  const auto flags = [&] { return StartFlags(state, state.members[1].listed, ServerProgram::kEtcd); };
  EXPECT_THAT(flags(), Each(Not(StartsWith("--quota-backend-bytes"))));
  state.members[0].data_bytes = int64_t{3} << 30;
  EXPECT_THAT(flags(), Contains("--quota-backend-bytes=6442450944"));
}

TEST(Replacement, IsReadAsItWasWritten) {
  const Replacement written{ServerProgram::kEtcd, MakeMember(0xabc, "\"b\"\n", ServerProgram::kKvd).listed};
  const absl::StatusOr<Replacement> read = ReplacementFromJson(ReplacementToJson(written));
  ASSERT_TRUE(read.ok());
  EXPECT_EQ(read->to, ServerProgram::kEtcd);
  EXPECT_EQ(read->old.SerializeAsString(), written.old.SerializeAsString());
  for (const char* text : {"", "1", "[]", "{}", R"({"to":"kvd"})", R"({"to":"x","id":"1","name":"a"})",
                           R"({"to":"kvd","id":"1","name":"a","peerURLs":[1],"clientURLs":[]})",
                           R"({"to":"kvd","id":"1","name":"a","peerURLs":[],"clientURLs":[]})"}) {
    EXPECT_FALSE(ReplacementFromJson(text).ok()) << text;
  }
}

}  // namespace
}  // namespace kvd::ctl
