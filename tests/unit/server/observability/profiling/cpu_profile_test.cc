#include "server/observability/profiling/cpu_profile.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstring>
#include <string>
#include <thread>
#include <vector>

namespace kvd::server {

// The linker defines the bounds of the section that holds Spin. Sanitizers make Spin many times larger.
extern const char kSpinBegin[] asm("__start_spin_code");
extern const char kSpinEnd[] asm("__stop_spin_code");

namespace {

using std::chrono::seconds;

std::atomic<uint64_t> sink{0};

__attribute__((noinline, section("spin_code"))) void Spin(std::chrono::milliseconds time) {
  const auto end = std::chrono::steady_clock::now() + time;
  while (std::chrono::steady_clock::now() < end) {
    for (uint64_t i = 0; i < 100'000; ++i) sink.fetch_add(i, std::memory_order_relaxed);
  }
}

std::vector<uint64_t> WordsOf(const std::string& file) {
  std::vector<uint64_t> words(file.size() / sizeof(uint64_t));
  std::memcpy(words.data(), file.data(), words.size() * sizeof(uint64_t));
  return words;
}

TEST(CpuProfile, HasTheStacksOfBusyThreads) {
#if defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "the sanitizer delays signals, so few samples are in the busy function";
#endif
  auto profile = CpuProfile::Start(seconds(10));
  ASSERT_NE(profile, nullptr);
  EXPECT_EQ(CpuProfile::Start(seconds(10)), nullptr) << "there is one at a time";
  std::thread other([] { Spin(std::chrono::milliseconds(500)); });
  Spin(std::chrono::milliseconds(500));
  other.join();
  const std::string file = profile->Finish();
  const std::vector<uint64_t> words = WordsOf(file);
  ASSERT_GT(words.size(), 5);
  EXPECT_EQ(words[1], 3);
  EXPECT_EQ(words[3], 10'000) << "microseconds between two samples";
  const auto spin_begin = reinterpret_cast<uint64_t>(kSpinBegin);
  const auto spin_end = reinterpret_cast<uint64_t>(kSpinEnd);
  size_t samples = 0;
  size_t in_spin = 0;
  size_t at = 5;
  for (; words.at(at) == 1; at += words[at + 1] + 2) {
    ASSERT_GT(words[at + 1], 0);
    ++samples;
    for (size_t i = at + 2; i < at + 2 + words[at + 1]; ++i) {
      if (words[i] >= spin_begin && words[i] < spin_end) {
        ++in_spin;
        break;
      }
    }
  }
  EXPECT_EQ(words.at(at), 0);
  EXPECT_EQ(words.at(at + 1), 1);
  EXPECT_GE(samples, 5);
  EXPECT_GE(2 * in_spin, samples);
  EXPECT_NE(file.find("server_profiling_test"), std::string::npos) << "the map of addresses";

  profile.reset();
  EXPECT_NE(CpuProfile::Start(seconds(1)), nullptr);
}

}  // namespace
}  // namespace kvd::server
