#include "server/observability/usage/heavy_hitters.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

namespace kvd::server {
namespace {

constexpr Load kRead{.reads = 1};

const HeavyHitters::Entry* Find(const HeavyHitters& table, const std::string& name) {
  const auto& entries = table.entries();
  const auto found = std::find_if(entries.begin(), entries.end(),
                                  [&](const HeavyHitters::Entry& entry) { return entry.name == name; });
  return found == entries.end() ? nullptr : &*found;
}

TEST(HeavyHitters, AddsUp) {
  HeavyHitters table(2);
  table.Add("a", kRead);
  table.Add("b", Load{.writes = 1, .received_bytes = 10, .sent_bytes = 20});
  table.Add("a", kRead);
  EXPECT_EQ(Find(table, "a")->load.reads, 2);
  EXPECT_EQ(Find(table, "b")->load.writes, 1);
  EXPECT_EQ(Find(table, "b")->load.sent_bytes, 20);
}

TEST(HeavyHitters, HeavyNamesStay_AmongManyLightOnes) {
  HeavyHitters table(100);
  for (int i = 0; i < 100'000; ++i) {
    table.Add("light" + std::to_string(i), kRead);
    if (i % 20 == 0) table.Add("heavy", kRead);
  }
  ASSERT_EQ(table.entries().size(), 100);
  const HeavyHitters::Entry* heavy = Find(table, "heavy");
  ASSERT_NE(heavy, nullptr);
  EXPECT_LE(heavy->load.reads, 5000) << "never more than there was";
  EXPECT_GT(heavy->load.reads, 4500);
  for (const HeavyHitters::Entry& entry : table.entries()) {
    EXPECT_TRUE(&entry == heavy || entry.load.reads < 10) << entry.name;
  }
}

}  // namespace
}  // namespace kvd::server
