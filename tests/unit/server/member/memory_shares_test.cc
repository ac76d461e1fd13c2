#include "server/member/memory_shares.h"

#include <gtest/gtest.h>
#include <sched.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "base/file_system.h"
#include "server/member/cgroup.h"

namespace kvd::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;

TEST(MemoryShares, AnyLimit_RequestsHaveAtLeast64MiB) {
  for (uint64_t limit : {64 * kMiB, 256 * kMiB, 1024 * kMiB, 4096 * kMiB, kMiB * kMiB}) {
    const MemoryShares shares = ShareMemory(limit);
    EXPECT_GE(shares.ForRequests(0), 64 * kMiB) << limit;
    EXPECT_GE(shares.ForRequests(UINT64_MAX), 64 * kMiB) << limit;
    if (limit < 256 * kMiB) continue;  // --memory-limit allows no less
    EXPECT_LT(shares.ForRequests(0) + shares.Base(), limit) << limit;
  }
}

TEST(MemoryShares, LargeLimit_PartsAreAsWithoutALimit) {
  const MemoryShares none = ShareMemory(0);
  const MemoryShares large = ShareMemory(4096 * kMiB);
  EXPECT_EQ(large.block_cache, none.block_cache);
  EXPECT_EQ(large.write_buffer, none.write_buffer);
  EXPECT_EQ(large.log, none.log);
  EXPECT_EQ(none.ForRequests(4096 * kMiB), UINT64_MAX);
}

TEST(MemoryShares, MoreTakenByOthers_LessForRequests) {
  const MemoryShares shares = ShareMemory(4096 * kMiB);
  EXPECT_EQ(shares.ForRequests(1024 * kMiB) - shares.ForRequests(2048 * kMiB), 1024 * kMiB);
}

// A directory with the files of /proc and /sys that tell the memory.
class AvailableMemoryTest : public testing::Test {
 protected:
  void SetUp() override {
    std::filesystem::remove_all(root_);
    Write("/proc/meminfo", "MemTotal:       8388608 kB\nMemFree:        100 kB\n");
  }
  void TearDown() override { std::filesystem::remove_all(root_); }
  void Write(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(root_ + path).parent_path());
    std::ofstream(root_ + path) << text;
  }
  const std::string root_ = testing::TempDir() + "/available_memory";
};

TEST_F(AvailableMemoryTest, NoCgroup_Machine) {
  EXPECT_EQ(AvailableMemory(root_), 8192 * kMiB);
}

TEST_F(AvailableMemoryTest, Version2_LowestOnThePath) {
  Write("/proc/self/cgroup", "0::/system.slice/kvd.service\n");
  Write("/sys/fs/cgroup/system.slice/kvd.service/memory.max", "max\n");
  EXPECT_EQ(AvailableMemory(root_), 8192 * kMiB);
  Write("/sys/fs/cgroup/system.slice/memory.max", "1073741824\n");
  EXPECT_EQ(AvailableMemory(root_), 1024 * kMiB);
  Write("/sys/fs/cgroup/system.slice/kvd.service/memory.max", "536870912\n");
  EXPECT_EQ(AvailableMemory(root_), 512 * kMiB);
}

TEST_F(AvailableMemoryTest, Version2_Container_TopOfTheMount) {
  Write("/proc/self/cgroup", "0::/\n");
  Write("/sys/fs/cgroup/memory.max", "2147483648\n");
  EXPECT_EQ(AvailableMemory(root_), 2048 * kMiB);
  Write("/sys/fs/cgroup/memory.high", "1073741824\n");
  EXPECT_EQ(AvailableMemory(root_), 1024 * kMiB);
}

TEST_F(AvailableMemoryTest, Version1_HugeNumberIsNoLimit) {
  Write("/proc/self/cgroup", "5:cpu,cpuacct:/x\n4:memory:/docker/abc\n");
  Write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  EXPECT_EQ(AvailableMemory(root_), 8192 * kMiB);
  // Inside the container the path of the host does not exist.
  Write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824\n");
  EXPECT_EQ(AvailableMemory(root_), 1024 * kMiB);
}

using AvailableCpusTest = AvailableMemoryTest;

TEST_F(AvailableCpusTest, Version2_LowestQuotaOnThePath_RoundedUp) {
  Write("/proc/self/cgroup", "0::/pods/kvd\n");
  Write("/sys/fs/cgroup/pods/kvd/cpu.max", "max 100000\n");
  EXPECT_EQ(CgroupCpus(root_), std::nullopt);
  Write("/sys/fs/cgroup/pods/kvd/cpu.max", "400000 50000\n");
  EXPECT_EQ(CgroupCpus(root_), 8U);
  Write("/sys/fs/cgroup/pods/cpu.max", "250000 100000\n");
  EXPECT_EQ(CgroupCpus(root_), 3U);
  Write("/sys/fs/cgroup/cpu.max", "10000 100000\n");
  EXPECT_EQ(AvailableCpus(root_), 1);
}

TEST_F(AvailableCpusTest, Version1_MinusOneIsNoQuota) {
  Write("/proc/self/cgroup", "5:cpuset:/other\n4:cpu,cpuacct:/docker/1\n0::/\n");
  Write("/sys/fs/cgroup/cpu/docker/1/cpu.cfs_period_us", "100000\n");
  Write("/sys/fs/cgroup/cpu/docker/1/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(CgroupCpus(root_), std::nullopt);
  Write("/sys/fs/cgroup/cpu/docker/1/cpu.cfs_quota_us", "400000\n");
  EXPECT_EQ(CgroupCpus(root_), 4U);
  Write("/sys/fs/cgroup/cpu/docker/1/cpu.cfs_period_us", "0\n");
  EXPECT_EQ(CgroupCpus(root_), std::nullopt);
}

TEST_F(AvailableCpusTest, AffinityMaskBelowTheQuota_Counts) {
  Write("/proc/self/cgroup", "0::/\n");
  Write("/sys/fs/cgroup/cpu.max", "6400000 100000\n");
  std::thread([this] {
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(static_cast<size_t>(sched_getcpu()), &one);
    ASSERT_EQ(sched_setaffinity(0, sizeof one, &one), 0);
    EXPECT_EQ(AvailableCpus(root_), 1);
  }).join();
}

TEST_F(AvailableMemoryTest, NothingReadable_Unknown) {
  std::filesystem::remove_all(root_);
  EXPECT_EQ(AvailableMemory(root_), 0u);
}

}  // namespace
}  // namespace kvd::server
