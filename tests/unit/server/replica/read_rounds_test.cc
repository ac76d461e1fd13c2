#include "server/replica/read_rounds.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kvd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class ReadRoundsTest : public ::testing::Test {
 protected:
  void Add() {
    rounds_.Add({[this](Error, raft::Index index) { served_.push_back(index); }, now_});
  }
  std::string AddAndStart() {
    Add();
    now_ += rounds_.TimeToNextRound(now_);
    EXPECT_TRUE(rounds_.NeedsRound());
    std::string token = rounds_.NextToken();
    rounds_.OnStarted(now_);
    return token;
  }

  base::Nanos now_{0};
  ReadRounds rounds_{UINT64_MAX};  // the tokens wrap around
  std::vector<uint64_t> served_;
};

TEST_F(ReadRoundsTest, Response_ServesEarlierReads_ButNoLaterOne) {
  const std::string lost = AddAndStart();
  const std::string second = AddAndStart();
  const std::string third = AddAndStart();
  Add();
  for (const std::string& token : {second, second, lost}) rounds_.OnResponse({7, token}, now_);
  EXPECT_THAT(served_, ElementsAre(7, 7));
  rounds_.OnResponse({8, third}, now_);
  EXPECT_THAT(served_, ElementsAre(7, 7, 8));
  EXPECT_TRUE(rounds_.NeedsRound());
}

TEST_F(ReadRoundsTest, ForeignToken_ServesNothing) {
  AddAndStart();
  for (const std::string& token :
       {rounds_.NextToken(), ReadRounds(UINT64_MAX - 1).NextToken(), std::string("x")})
    rounds_.OnResponse({7, token}, now_);
  EXPECT_THAT(served_, IsEmpty());
  EXPECT_TRUE(rounds_.AwaitsResponse());
}

TEST_F(ReadRoundsTest, NoResponses_OpenRoundsAreBounded_UntilTheRetry) {
  for (size_t i = 0; i < ReadRounds::kMostOpen; ++i) AddAndStart();
  Add();
  EXPECT_FALSE(rounds_.NeedsRound());
  EXPECT_FALSE(rounds_.IsOverdue(now_));
  EXPECT_TRUE(rounds_.IsOverdue(now_ + ReadRounds::kRetryAfter));
  rounds_.AskAgain();
  EXPECT_TRUE(rounds_.NeedsRound());
}

TEST_F(ReadRoundsTest, Deadline_FailsOnlyTheReadsBeforeIt) {
  AddAndStart();
  now_ += std::chrono::seconds(1);
  const std::string token = AddAndStart();
  EXPECT_EQ(rounds_.FailUntil(base::Nanos(0), Error::kTimeout), 1U);
  rounds_.OnResponse({7, token}, now_);
  EXPECT_THAT(served_, ElementsAre(0, 7));
}

}  // namespace
}  // namespace kvd::server
