// An embedded member whose database meets an error of the system that passes.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <chrono>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>

#include "kvd/kvd.h"
#include "support.h"

namespace embed_test {
namespace {

// While this exists, the process cannot open a file.
class NoDescriptors {
 public:
  NoDescriptors() {
    getrlimit(RLIMIT_NOFILE, &before_);
    const rlimit none{0, before_.rlim_max};
    setrlimit(RLIMIT_NOFILE, &none);
  }
  ~NoDescriptors() { setrlimit(RLIMIT_NOFILE, &before_); }
  NoDescriptors(const NoDescriptors&) = delete;
  NoDescriptors& operator=(const NoDescriptors&) = delete;

 private:
  rlimit before_{};
};

class IoError : public testing::Test {
  void SetUp() override {
#if defined(__SANITIZE_ADDRESS__)
    GTEST_SKIP() << "UBSan opens a pipe to check an object's type, and reports a valid object if it cannot";
#endif
  }
};

TEST_F(IoError, NoDescriptorWhenTheLogBeginsAFile_TheWriteSucceeds) {
  const Directory directory;
  const auto member = Must(kvd::Member::Start({.data_dir = directory / "data"}));
  const std::string prepared = directory / "data/member/wal/next.tmp";
  const std::string megabyte(1'000'000, 'v');
  for (int i = 0; i < 31; ++i) Must(member->client().Put("key", megabyte, 0, kPatient));
  ASSERT_TRUE(
      Eventually([&] { return std::filesystem::exists(prepared) && !std::filesystem::is_empty(prepared); }));
  const NoDescriptors none;
  for (int i = 0; i < 2; ++i) Must(member->client().Put("key", megabyte, 0, kPatient));
  EXPECT_FALSE(std::filesystem::exists(prepared));
}

TEST_F(IoError, NoDescriptorForAFlush_TheStoreOpensAgainWithItsKeysLeasesAndWatches) {
  const Directory directory;
  const auto member = Must(kvd::Member::Start({.data_dir = directory / "data"}));
  kvd::Client& client = member->client();
  const auto session = Must(client.OpenSession(std::chrono::seconds(60), kPatient));
  const auto mirror = Must(client.OpenMirror(kvd::KeyRange::Prefix(""), {}, kPatient));
  for (int round = 1; round <= 2; ++round) {
    const std::string value = std::to_string(round);
    Must(client.Put("key", value, 0, kPatient));
    {
      const NoDescriptors none;
      (void)client.admin().Defragment(kPatient).Get();  // flushes
      EXPECT_TRUE(Eventually([&] {
        const kvd::Status read = client.Get("key", 0, {.timeout = std::chrono::milliseconds(200)}).status();
        return read.message().find("Too many open files") != std::string::npos;
      }));
    }
    EXPECT_EQ(Text(Must(client.List("", 0, kPatient))), "key=" + value);
  }
  Must(client.Put("key", "3", 0, kPatient));
  EXPECT_TRUE(Eventually([&] { return mirror->Get("key").value_or(kvd::KeyValue()).value == "3"; }));
  EXPECT_EQ(Must(client.ListLeases(kPatient)).size(), 1U);
  EXPECT_FALSE(std::filesystem::exists(directory / "data/member/rocksdb/damaged"));
}

}  // namespace
}  // namespace embed_test
