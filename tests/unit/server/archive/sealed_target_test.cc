// Encrypted files.
#include "server/archive/sealed_target.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "support/mem_file_system.h"

namespace kvd::server::archive {
namespace {

using ::testing::HasSubstr;

constexpr char kPath[] = "t/file";
constexpr size_t kChunk = 1 << 20;

class SealedTargetTest : public ::testing::Test {
 protected:
  SealedTargetTest() { EXPECT_TRUE(fs_.CreateDirs("/backup").ok()); }

  std::unique_ptr<Target> Open(const std::string& key) {
    return SealTarget(MakeFileTarget(fs_, "/backup", 0, 1), key);
  }
  static std::string Text(size_t size) {
    std::string text;
    while (text.size() < size) text += std::to_string(text.size()) + ",";
    text.resize(size);
    return text;
  }
  std::string OnDisk() { return base::ReadFile(fs_, std::string("/backup/") + kPath).value(); }
  void Replace(const std::string& bytes, const std::string& path = kPath) {
    ASSERT_TRUE(base::WriteFileAtomically(fs_, "/backup/" + path, bytes).ok());
  }

  base::MemFileSystem fs_;
  const std::string key_ = std::string(32, 'k');
};

TEST_F(SealedTargetTest, FilesOfEverySize_ComeBack) {
  const auto target = Open(key_);
  for (const size_t size :
       {size_t{0}, size_t{1}, kChunk - 1, kChunk, kChunk + 1, 2 * kChunk, 3 * kChunk + 5}) {
    ASSERT_TRUE(PutBytes(*target, kPath, Text(size)).ok());
    EXPECT_EQ(OnDisk().find("1,2,"), std::string::npos);
    const auto got = GetBytes(*target, kPath, 10 * kChunk);
    ASSERT_TRUE(got.ok()) << got.status();
    EXPECT_TRUE(*got == Text(size)) << size;
  }
}

TEST_F(SealedTargetTest, ChangedFiles_AreRefused) {
  const auto target = Open(key_);
  ASSERT_TRUE(PutBytes(*target, kPath, Text(3 * kChunk)).ok());
  const std::string intact = OnDisk();
  constexpr size_t kHead = 40;
  constexpr size_t kSealed = kChunk + 16;
  const auto chunk = [&](size_t i) { return intact.substr(kHead + i * kSealed, kSealed); };
  const std::string head = intact.substr(0, kHead);
  std::string flipped = intact;
  flipped[kHead + 5] ^= 1;
  std::string other_salt = intact;
  other_salt[10] ^= 1;
  const std::vector<std::string> changed = {
      flipped,
      other_salt,
      intact.substr(0, intact.size() - 1),
      head + chunk(0) + chunk(1),  // the last chunk is missing
      head + chunk(0) + chunk(2),
      head + chunk(1) + chunk(0) + chunk(2),
      head + chunk(0) + chunk(1) + chunk(2) + chunk(2),
      head,
      intact.substr(0, 20),
  };
  for (size_t i = 0; i < changed.size(); ++i) {
    Replace(changed[i]);
    EXPECT_TRUE(absl::IsDataLoss(GetBytes(*target, kPath, 10 * kChunk).status())) << i;
  }
  // A file in the place of another one.
  Replace(intact, "t/other");
  EXPECT_TRUE(absl::IsDataLoss(GetBytes(*target, "t/other", 10 * kChunk).status()));
}

TEST_F(SealedTargetTest, WrongOrMissingKey_IsSaid) {
  ASSERT_TRUE(PutBytes(*Open(key_), kPath, Text(100)).ok());
  EXPECT_THAT(std::string(GetBytes(*Open(std::string(32, 'x')), kPath, 1000).status().message()),
              HasSubstr("has another key"));
  EXPECT_THAT(std::string(GetBytes(*Open(""), kPath, 1000).status().message()), HasSubstr("is encrypted"));
  ASSERT_TRUE(PutBytes(*Open(""), kPath, Text(100)).ok());
  EXPECT_EQ(GetBytes(*Open(""), kPath, 1000).value(), Text(100));
  EXPECT_THAT(std::string(GetBytes(*Open(key_), kPath, 1000).status().message()),
              HasSubstr("is not encrypted"));
}

TEST_F(SealedTargetTest, KeyFile_HasHexadecimalDigits) {
  ASSERT_TRUE(base::WriteFileAtomically(fs_, "/key", std::string(64, 'a') + "\n").ok());
  EXPECT_EQ(ReadKeyFile(fs_, "/key").value(), std::string(32, '\xaa'));
  for (const std::string& text :
       {std::string(), std::string(63, 'a'), std::string(64, 'g'), std::string(32, 'a')}) {
    ASSERT_TRUE(base::WriteFileAtomically(fs_, "/key", text).ok());
    EXPECT_FALSE(ReadKeyFile(fs_, "/key").ok()) << text;
  }
}

}  // namespace
}  // namespace kvd::server::archive
