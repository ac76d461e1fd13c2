#include "storage/rocks_guards.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "storage/rocks_engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

std::vector<std::string> ManifestsIn(const std::string& directory) {
  std::vector<std::string> paths;
  for (const auto& file : std::filesystem::directory_iterator(directory)) {
    if (file.path().filename().string().starts_with("MANIFEST-")) paths.push_back(file.path());
  }
  return paths;
}

void PutAndFlush(Engine& engine, std::string_view key) {
  const std::unique_ptr<WriteBatch> batch = engine.NewBatch();
  batch->Put(key, "1");
  engine.Write(*batch);
  engine.Flush();
}

TEST(RocksGuards, DeleteFile_KeepsOnlyTheManifestInUse) {
  EngineHome home(EngineKind::kRocks);
  for (int start = 0; start < 3; ++start) PutAndFlush(*home.Open(), "a");
  const std::vector<std::string> manifests = ManifestsIn(home.path());
  ASSERT_EQ(manifests.size(), 1u);
  RocksGuards guards(rocksdb::FileSystem::Default());
  EXPECT_TRUE(guards.DeleteFile(manifests[0], {}, nullptr).ok());
  EXPECT_EQ(ManifestsIn(home.path()), manifests);
}

// The newer manifest fails after its tables are open, so RocksDB tries the older one.
TEST(RocksGuards, OpenCopy_WithAnUnusableNewerManifest_ReadsTheEarlierState) {
  EngineHome home(EngineKind::kRocks);
  PutAndFlush(*home.Open(), "a");
  const std::string newer = home.path() + "/MANIFEST-000900";
  std::filesystem::copy_file(ManifestsIn(home.path())[0], newer);
  std::ofstream(newer, std::ios::app) << std::string("\1\2\3\4\1\0\1x", 8);  // a record with a wrong checksum
  std::ofstream(home.path() + "/CURRENT") << "MANIFEST-000901\n";
  RocksOptions options;
  options.is_copy = true;
  options.create_if_missing = false;
  const auto engine = OpenRocksEngine(home.path(), options);
  ASSERT_TRUE(engine.ok()) << engine.status();
  std::string value;
  EXPECT_TRUE((*engine)->Get("a", &value));
  PutAndFlush(**engine, "b");
  (*engine)->CompactRange({}, {});
  EXPECT_TRUE((*engine)->Get("a", &value));
}

}  // namespace
}  // namespace kvd::storage
