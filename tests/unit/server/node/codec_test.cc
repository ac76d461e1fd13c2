#include <gtest/gtest.h>

#include "common/errors/error.h"
#include "etcdserverpb/rpc.pb.h"
#include "raftpb/raft.pb.h"
#include "server/node/peers/raft_messages.h"
#include "server/replica/alarms.h"
#include "server/replica/proposal_table.h"

namespace kvd::server {
namespace {

TEST(Alarms, KeyIsAnAlarmMember) {
  Alarms::Alarm alarm{0x8e9e05c52164694d, AlarmType::kNoSpace};
  etcdserverpb::AlarmMember member;
  ASSERT_TRUE(member.ParseFromString(Alarms::Encode(alarm)));
  EXPECT_EQ(member.memberid(), alarm.member);
  EXPECT_EQ(member.alarm(), etcdserverpb::NOSPACE);
  Alarms::Alarm back;
  ASSERT_TRUE(Alarms::Decode(Alarms::Encode(alarm), &back));
  EXPECT_EQ(back, alarm);
  Alarms alarms;
  EXPECT_TRUE(alarms.Raise(alarm));
  EXPECT_FALSE(alarms.Raise(alarm));
  EXPECT_TRUE(alarms.IsRaised(AlarmType::kNoSpace));
  EXPECT_FALSE(alarms.IsRaised(AlarmType::kCorrupt));
  EXPECT_TRUE(alarms.Clear(alarm));
  EXPECT_FALSE(alarms.IsRaised(AlarmType::kNoSpace));
}

TEST(RaftConvert, MessageGoesThereAndBack) {
  raftpb::Message wire;
  wire.set_type(raftpb::MsgApp);
  wire.set_to(2);
  wire.set_from(1);
  wire.set_term(3);
  wire.set_logterm(2);
  wire.set_index(9);
  wire.set_commit(8);
  raftpb::Entry* entry = wire.add_entries();
  entry->set_term(3);
  entry->set_index(10);
  entry->set_data("payload");
  raft::Message message = FromWire(std::move(wire));
  ASSERT_EQ(message.entries.size(), 1u);
  EXPECT_EQ(message.entries[0].data.view(), "payload");
  net::OutgoingMessage out = ToWire(std::move(message));
  EXPECT_EQ(out.type, raftpb::MsgApp);
  EXPECT_EQ(out.log_term, 2u);
  EXPECT_EQ(out.entries[0].index, 10u);
  EXPECT_EQ(out.entries[0].data.view(), "payload");
}

TEST(ProposalTable, CompletesOnce_ExpiresInOrder) {
  ProposalTable table(std::chrono::seconds(7));
  std::vector<int> seen;
  for (int i = 1; i <= 3; ++i) {
    table.Add(i, base::Nanos(std::chrono::seconds(i)),
              [&seen, i](ApplyOutcome&& outcome) { seen.push_back(outcome.error == Error::kOk ? i : -i); });
  }
  table.Complete(2, {});
  table.Complete(2, {});
  EXPECT_EQ(seen, (std::vector<int>{2}));
  table.Expire(base::Nanos(std::chrono::seconds(8)), Error::kTimeout);
  EXPECT_EQ(seen, (std::vector<int>{2, -1}));
  table.FailAll(Error::kStopped);
  EXPECT_EQ(seen, (std::vector<int>{2, -1, -3}));
  EXPECT_EQ(table.size(), 0u);
}

}  // namespace
}  // namespace kvd::server
