#include "storage/engine/rocks_guards.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "storage/engine/rocks_engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

TEST(RocksGuards, DeleteFile_KeepsOnlyTheManifestInUse) {
  EngineHome home(EngineKind::kRocks);
  for (int start = 0; start < 3; ++start) PutAndFlush(*home.Open(), "a", "1");
  const std::vector<std::filesystem::path> manifests = home.Files("MANIFEST-");
  ASSERT_EQ(manifests.size(), 1u);
  RocksGuards guards(rocksdb::FileSystem::Default());
  EXPECT_TRUE(guards.DeleteFile(manifests[0], {}, nullptr).ok());
  EXPECT_EQ(home.Files("MANIFEST-"), manifests);
}

// The newer manifest fails after its tables are open, so RocksDB tries the older one.
TEST(RocksGuards, OpenCopy_WithAnUnusableNewerManifest_ReadsTheEarlierState) {
  EngineHome home(EngineKind::kRocks);
  PutAndFlush(*home.Open(), "a", "1");
  const std::string newer = home.path() + "/MANIFEST-000900";
  std::filesystem::copy_file(home.Files("MANIFEST-")[0], newer);
  std::ofstream(newer, std::ios::app) << std::string("\1\2\3\4\1\0\1x", 8);  // a record with a wrong checksum
  std::ofstream(home.path() + "/CURRENT") << "MANIFEST-000901\n";
  RocksOptions options;
  options.is_copy = true;
  options.create_if_missing = false;
  const auto engine = OpenRocksEngine(home.path(), options);
  ASSERT_TRUE(engine.ok()) << engine.status();
  std::string value;
  EXPECT_TRUE((*engine)->Get("a", &value));
  PutAndFlush(**engine, "b", "1");
  (*engine)->CompactRange({}, {});
  EXPECT_TRUE((*engine)->Get("a", &value));
}

}  // namespace
}  // namespace kvd::storage
