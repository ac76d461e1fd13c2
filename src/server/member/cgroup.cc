#include "server/member/cgroup.h"

#include <sched.h>

#include <algorithm>
#include <fstream>
#include <thread>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

// Reads the limit in the directory of one cgroup.
using ReadCgroupLimit = absl::FunctionRef<std::optional<uint64_t>(const std::string& directory, bool is_v2)>;

// A word of the first line of a file. Nothing if it is missing, or is "max" or -1.
std::optional<uint64_t> NumberIn(const std::string& path, size_t word = 0) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  const std::vector<std::string> words = absl::StrSplit(line, ' ');
  uint64_t number = 0;
  if (word >= words.size() || !absl::SimpleAtoi(words[word], &number)) return std::nullopt;
  return number;
}

// The directories of the cgroup `path` and those above it. In a container the files of its own cgroup lie at
// the top, whatever the path says.
std::vector<std::string> CgroupsUpFrom(const std::string& mount, std::string path) {
  std::vector<std::string> directories = {base::StrCat(mount, path)};
  for (size_t slash = path.rfind('/'); slash != std::string::npos; slash = path.rfind('/')) {
    path.resize(slash);
    directories.push_back(base::StrCat(mount, path));
  }
  return directories;
}

std::optional<uint64_t> LowestLimit(const std::string& root, const std::string& controller,
                                    ReadCgroupLimit read) {
  std::optional<uint64_t> lowest;
  std::ifstream file(root + "/proc/self/cgroup");
  std::string line;
  while (std::getline(file, line)) {
    // "0::/path" for version 2, "4:cpu,cpuacct:/path" for version 1.
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() != 3) continue;
    const std::vector<std::string> controllers = absl::StrSplit(fields[1], ',');
    const bool is_v2 = fields[1].empty();
    if (!is_v2 && std::find(controllers.begin(), controllers.end(), controller) == controllers.end())
      continue;
    const std::string mount = base::StrCat(root, "/sys/fs/cgroup/", is_v2 ? std::string() : controller);
    for (const std::string& directory : CgroupsUpFrom(mount, fields[2])) {
      if (const auto limit = read(directory, is_v2)) lowest = std::min(*limit, lowest.value_or(*limit));
    }
  }
  return lowest;
}

}  // namespace

std::optional<uint64_t> CgroupMemory(const std::string& root) {
  return LowestLimit(root, "memory", [](const std::string& directory, bool is_v2) {
    const auto max = NumberIn(directory + (is_v2 ? "/memory.max" : "/memory.limit_in_bytes"));
    const auto high = NumberIn(directory + "/memory.high");  // above it the kernel throttles the process
    return high && (!max || high < max) ? high : max;
  });
}

std::optional<uint64_t> CgroupCpus(const std::string& root) {
  return LowestLimit(root, "cpu", [](const std::string& directory, bool is_v2) -> std::optional<uint64_t> {
    const auto quota = NumberIn(directory + (is_v2 ? "/cpu.max" : "/cpu.cfs_quota_us"));
    const auto period =
        is_v2 ? NumberIn(directory + "/cpu.max", 1) : NumberIn(directory + "/cpu.cfs_period_us");
    if (quota.value_or(0) == 0 || period.value_or(0) == 0) return std::nullopt;
    return (*quota - 1) / *period + 1;
  });
}

int AvailableCpus(const std::string& root) {
  cpu_set_t mask;
  // The call fails on a machine with more CPUs than the mask has bits.
  const uint64_t cpus = sched_getaffinity(0, sizeof mask, &mask) == 0
                            ? static_cast<uint64_t>(CPU_COUNT(&mask))
                            : std::thread::hardware_concurrency();
  return static_cast<int>(std::max<uint64_t>(1, std::min(cpus, CgroupCpus(root).value_or(cpus))));
}

}  // namespace kvd::server
