#include "server/recovery/failover_record.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>

namespace kvd::server {
namespace {

using enum FailoverPhase;
using failover_event::Chosen;
using failover_event::Confirmed;
using failover_event::Forced;
using failover_event::LogApplied;
using failover_event::Opened;
using failover_event::QuorumFound;
using failover_event::Rejoined;
using failover_event::Restored;
using failover_event::ShutDown;

Chosen ChosenAt(int64_t revision) {
  Chosen chosen{.own = {}, .members = std::vector<Member>(2), .own_id = 1};
  chosen.own.set_history(1);
  chosen.own.set_revision(revision);
  return chosen;
}

ShutDown SurvivorMeetsSuccessor() {
  ShutDown meeting;
  meeting.own.set_history(1);
  meeting.own.add_peer_urls("http://b:1");
  meeting.other.mutable_succession()->set_survivors_history(1);
  meeting.other.mutable_succession()->add_survivor_urls("http://b:1");
  return meeting;
}

TEST(FailoverRecord, EachEventInEachPhase_LeadsToThePhaseOfTheTable) {
  const FailoverRecord chosen = After({}, ChosenAt(5));
  const FailoverRecord unserved = After(chosen, Opened{});
  const std::array records = {FailoverRecord(),
                              chosen,
                              unserved,
                              After(unserved, Confirmed{}),
                              After(unserved, ShutDown{}),
                              After({}, ShutDown{}),
                              After({}, SurvivorMeetsSuccessor())};
  using Row = std::pair<FailoverEvent, std::array<FailoverPhase, records.size()>>;
  const std::vector<Row> table = {
      {LogApplied{}, {kOrdinary, kChosen, kUnserved, kRecovered, kCancelled, kStopped, kRejoining}},
      {ChosenAt(5), {kChosen, kChosen, kChosen, kChosen, kChosen, kChosen, kChosen}},
      {Restored{true}, {kUnserved, kChosen, kUnserved, kRecovered, kCancelled, kStopped, kRejoining}},
      {Restored{false}, {kRecovered, kChosen, kUnserved, kRecovered, kCancelled, kStopped, kRejoining}},
      {QuorumFound{"u", false},
       {kOrdinary, kOrdinary, kCancelled, kRecovered, kCancelled, kStopped, kRejoining}},
      {QuorumFound{"u", true},
       {kOrdinary, kCancelled, kCancelled, kRecovered, kCancelled, kStopped, kRejoining}},
      {Opened{false}, {kOrdinary, kUnserved, kUnserved, kRecovered, kCancelled, kStopped, kRejoining}},
      {Opened{true}, {kOrdinary, kRecovered, kRecovered, kRecovered, kCancelled, kStopped, kRejoining}},
      {Confirmed{}, {kOrdinary, kChosen, kRecovered, kRecovered, kCancelled, kStopped, kRejoining}},
      {ShutDown{}, {kStopped, kChosen, kCancelled, kStopped, kCancelled, kStopped, kRejoining}},
      {Forced{}, {kOrdinary, kChosen, kUnserved, kRecovered, kCancelled, kOrdinary, kOrdinary}},
      {Rejoined{}, {kOrdinary, kChosen, kUnserved, kRecovered, kCancelled, kStopped, kStopped}}};
  for (size_t row = 0; row < table.size(); ++row) {
    for (size_t column = 0; column < records.size(); ++column) {
      EXPECT_EQ(PhaseOf(After(records.at(column), table[row].first)), table[row].second.at(column))
          << "row " << row << ", column " << column;
    }
  }
}

TEST(FailoverRecord, StartThatIsRepeatedAfterTheRaise_KeepsTheRevisionOfTheParting) {
  const FailoverRecord record =
      After(After(After({}, ChosenAt(5)), LogApplied{7}), LogApplied{1'000'000'000});
  EXPECT_EQ(record.ancestors(0).committed(), 5);
  EXPECT_EQ(record.ancestors(0).last(), 7);
}

TEST(FailoverRecord, SurvivorWithLaterWrites_KeepsItsData) {
  ShutDown meeting = SurvivorMeetsSuccessor();
  *meeting.other.mutable_succession()->add_ancestors() = LineageOf(ChosenAt(5).own).back();
  meeting.own.set_revision(5);
  EXPECT_EQ(PhaseOf(After({}, meeting)), kRejoining);
  meeting.own.set_revision(6);
  EXPECT_EQ(PhaseOf(After({}, meeting)), kStopped);
}

TEST(FailoverMessage, MemberWithADamagedDatabase_SaysThatItCannotTell) {
  ShutDown meeting{.own = ChosenAt(3).own, .other = {}, .unapplied_writes = 4};
  *meeting.other.mutable_succession()->add_ancestors() = LineageOf(ChosenAt(5).own).back();
  EXPECT_THAT(FailoverMessage(After({}, meeting)), testing::HasSubstr("up to 2 revisions"));
  meeting.unapplied_writes.reset();
  EXPECT_THAT(FailoverMessage(After({}, meeting)), testing::HasSubstr("cannot tell how many revisions"));
}

TEST(FailoverMessage, RecordOfKvd06_SaysThatItCannotTell) {
  FailoverRecord record;
  record.set_state(FailoverRecord::SUPERSEDED);
  EXPECT_THAT(FailoverMessage(record), testing::HasSubstr("cannot tell how many revisions"));
  record.set_own_revisions(0);
  EXPECT_THAT(FailoverMessage(record), testing::HasSubstr("no revision that the other side lacks"));
}

}  // namespace
}  // namespace kvd::server
