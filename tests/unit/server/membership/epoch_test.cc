#include "server/membership/epoch.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kvd::server {
namespace {

constexpr uint64_t kFirst = MakeEpochId(1, false, 11);
constexpr uint64_t kTwin = MakeEpochId(1, false, 12);
constexpr uint64_t kLate = MakeEpochId(1, true, 13);

TEST(EpochId, EveryGenerationAndValue_FitsALeaseThatEtcdGrants) {
  for (const uint64_t id :
       {MakeEpochId(1, false, 0), MakeEpochId(kLastGeneration, true, UINT64_MAX), kLate}) {
    const int64_t lease = LeaseOfGeneration(GenerationOf(id));
    EXPECT_EQ(lease >> 32, 0x6b76642d);
    EXPECT_LE(TtlOfEpoch(id), 9'000'000'000);
    EXPECT_EQ(EpochOfLease(lease, TtlOfEpoch(id)), id);
  }
  EXPECT_EQ(EpochOfLease(0x6b76642d6c760001, TtlOfEpoch(kFirst)), 0U) << "an apply level";
}

TEST(EpochState, AnyFlippedBit_IsNoticed) {
  const EpochState state{.id = kFirst, .origin = 0xabcdef, .first_generation = 1, .blank = true};
  const std::string text = EncodeEpochState(state);
  EXPECT_EQ(DecodeEpochState(text), state);
  for (size_t bit = 0; bit < text.size() * 8; ++bit) {
    std::string damaged = text;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ (1 << (bit % 8)));
    EXPECT_EQ(DecodeEpochState(damaged), std::nullopt) << damaged;
  }
}

TEST(Greeting, UnknownWords_AreSkipped_AndBadNumbersRefused) {
  const Greeting greeting{
      .id = kFirst, .origin = 7, .blank = true, .replaying = true, .knows_you = true, .removed_you = true};
  EXPECT_EQ(DecodeGreeting(EncodeGreeting(greeting) + " later=1 word"), greeting);
  for (const char* bad : {"id=", "id=xyz", "origin=1ffffffffffffffff", "id=5", "id=ffffffffffffffff"}) {
    EXPECT_EQ(DecodeGreeting(bad), std::nullopt) << bad;
  }
}

TEST(Greeting, Compare_GivesBothMembersTheSameResult) {
  struct Case {
    const char* what;
    Greeting own;
    Greeting peer;
    Kinship result;
  };
  const std::vector<Case> cases = {
      {"two founders", {.origin = 1, .blank = true}, {.origin = 1, .blank = true}, Kinship::kSame},
      {"a late founder", {.origin = 1, .blank = true}, {.id = kFirst, .origin = 1}, Kinship::kSame},
      {"a member that joins", {.blank = true}, {.id = kFirst, .origin = 1}, Kinship::kSame},
      {"a rolling upgrade", {.knows_you = true}, {.id = kLate, .knows_you = true}, Kinship::kSame},
      {"a restore with an alarm", {.origin = 1}, {.id = kFirst, .origin = 1}, Kinship::kSame},
      {"one file restored twice",
       {.id = kFirst, .origin = 1},
       {.id = kTwin, .origin = 1},
       Kinship::kOtherEpoch},
      {"old data beside a restore", {}, {.id = kFirst, .origin = 1}, Kinship::kOtherEpoch},
      {"old data, not read yet", {.replaying = true}, {.id = kFirst, .origin = 1}, Kinship::kUndecided},
      {"two backups", {.origin = 2, .blank = true}, {.id = kFirst, .origin = 1}, Kinship::kOtherOrigin},
      {"a wiped member",
       {.origin = 1, .blank = true},
       {.id = kFirst, .origin = 1, .knows_you = true},
       Kinship::kOwnLogLost},
  };
  for (const Case& c : cases) {
    EXPECT_EQ(CompareGreetings(c.own, c.peer), c.result) << c.what;
    EXPECT_EQ(CompareGreetings(c.peer, c.own),
              c.result == Kinship::kOwnLogLost ? Kinship::kPeerLogLost : c.result)
        << c.what;
  }
}

}  // namespace
}  // namespace kvd::server
