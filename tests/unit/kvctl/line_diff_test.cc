#include "undo/line_diff.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace kvd::ctl::undo {
namespace {

std::vector<TextLine> NumberedLines(int first, int count) {
  std::vector<TextLine> lines(count);
  for (TextLine& line : lines) line.text = std::to_string(first++);
  return lines;
}

size_t CommonLines(const std::vector<TextLine>& before, const std::vector<TextLine>& after) {
  std::vector<size_t> row(after.size() + 1);
  for (const TextLine& line : before) {
    const std::vector<size_t> last = row;
    for (size_t j = 0; j < after.size(); ++j)
      row[j + 1] = line == after[j] ? last[j] + 1 : std::max(row[j], last[j + 1]);
  }
  return row.back();
}

TEST(LineDiff, DistantChanges_ShowsOnlyThem) {
  const std::vector<TextLine> before = NumberedLines(0, 100'000);
  std::vector<TextLine> after = before;
  after.front().text = after.back().text = "new";
  EXPECT_THAT(DiffLines(before, after),
              ::testing::ElementsAre("- 0", "+ new", "  1", "  99998", "- 99999", "+ new"));
}

TEST(LineDiff, TooManyChanges_SaysSo) {
  EXPECT_THAT(DiffLines(NumberedLines(0, 3000), NumberedLines(3000, 3000)).front(),
              ::testing::StartsWith("! too many"));
  EXPECT_EQ(DiffLines({}, NumberedLines(0, 6000)).front(), "+ 0");
}

TEST(LineDiff, RandomTexts_HasTheFewestChanges) {
  for (unsigned seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    std::vector<TextLine> before(random() % 12), after(random() % 12);
    for (std::vector<TextLine>* lines : {&before, &after}) {
      for (TextLine& line : *lines) line.text = std::to_string(random() % 3);
    }
    size_t removed = 0, added = 0;
    for (const std::string& line : DiffLines(before, after)) {
      removed += line[0] == '-' ? 1 : 0;
      added += line[0] == '+' ? 1 : 0;
    }
    ASSERT_EQ(before.size() - removed, CommonLines(before, after)) << seed;
    ASSERT_EQ(after.size() - added, before.size() - removed) << seed;
  }
}

}  // namespace
}  // namespace kvd::ctl::undo
