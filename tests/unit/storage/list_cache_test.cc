#include "storage/reading/list_cache.h"

#include <gtest/gtest.h>

namespace kvd::storage {
namespace {

// The fields that the cache gives for these revisions, and their number.
std::string Listed(const ListCache& cache, const std::vector<Revision>& revisions, size_t max_size = 1000) {
  std::vector<KeyVersion> versions;
  versions.reserve(revisions.size());
  for (const Revision& r : revisions) {
    versions.push_back({.mod_main = r.main, .mod_sub = static_cast<uint32_t>(r.sub)});
  }
  std::string out;
  const size_t count = cache.Append(versions, max_size, &out);
  return out + "/" + std::to_string(count);
}

TEST(ListCache, Append_GivesTheWantedRevisions_UntilOneIsMissingOrTheSizeIsReached) {
  ListCache cache(1 << 20);
  cache.Add({5, 0}, "aa");
  cache.Add({5, 1}, "b");
  cache.Add({3, 0}, "ccc");
  cache.Add({9, 0}, "B");
  EXPECT_EQ(Listed(cache, {{5, 0}, {5, 1}, {3, 0}}), "aabccc/3");
  EXPECT_EQ(Listed(cache, {{5, 0}, {9, 0}, {3, 0}}), "aaBccc/3");
  EXPECT_EQ(Listed(cache, {{5, 0}, {5, 2}, {3, 0}}), "aa/1");
  EXPECT_EQ(Listed(cache, {{5, 0}, {5, 1}, {3, 0}}, 3), "aab/2");
}

TEST(ListCache, MoreThanTheCapacity_OldestRecordsAreEvicted) {
  ListCache cache(64 << 10);
  const std::string field(100, 'x');
  for (int64_t revision = 1; revision <= 1000; ++revision) cache.Add({revision, 0}, field);
  EXPECT_EQ(Listed(cache, {{600, 0}}), "/0");
  ASSERT_TRUE(cache.Fits({.keys = 200, .bytes = 20'000}));
  EXPECT_EQ(Listed(cache, {{801, 0}, {1000, 0}}), field + field + "/2");
  EXPECT_FALSE(cache.Fits({.keys = 400, .bytes = 40'000}));
}

TEST(ListCache, RevisionsThatDifferOnlyInTheirUpperHalf_AreToldApart) {
  ListCache cache(1 << 20);
  const int64_t high = (int64_t{1} << 32) + 5;
  cache.Add({5, 0}, "low");
  cache.Add({high, 0}, "high");
  EXPECT_EQ(Listed(cache, {{high, 0}, {5, 0}}), "highlow/2");
}

TEST(ListCache, MoreTinyRecordsThanABlockCanNumber_AreAllFound) {
  ListCache cache(64 << 20);
  for (int64_t revision = 1; revision <= 70'000; ++revision) {
    cache.Add({revision, 0}, std::string(1, static_cast<char>('a' + revision % 26)));
  }
  EXPECT_EQ(Listed(cache, {{65'536, 0}, {65'537, 0}, {70'000, 0}, {1, 0}}), "qrib/4");
}

}  // namespace
}  // namespace kvd::storage
