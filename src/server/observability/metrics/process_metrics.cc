#include <dirent.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <limits>
#include <sstream>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/metrics.h"
#include "server/observability/metrics/metrics.h"

namespace kvd::server {
namespace {

std::string FirstLine(const char* path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

// The fields of /proc/self/stat after the command's name. The name may contain blanks and brackets.
std::vector<std::string> StatFields() {
  const std::string line = FirstLine("/proc/self/stat");
  const size_t end = line.rfind(") ");
  if (end == std::string::npos) return {};
  return absl::StrSplit(line.substr(end + 2), ' ');
}

double Number(const std::vector<std::string>& fields, size_t index) {
  double value = 0;
  if (index < fields.size() && absl::SimpleAtod(fields[index], &value)) return value;
  return 0;
}

// When the machine was booted, in seconds since 1970.
double BootTime() {
  std::ifstream file("/proc/stat");
  std::string line;
  while (std::getline(file, line)) {
    double seconds = 0;
    if (line.rfind("btime ", 0) == 0 && absl::SimpleAtod(line.substr(6), &seconds)) return seconds;
  }
  return 0;
}

double OpenFiles() {
  // Since Linux 6.2 the size of the directory is the number of its entries. To read it takes milliseconds when there
  // are thousands of connections.
  struct stat info {};
  if (::stat("/proc/self/fd", &info) == 0 && info.st_size > 0) return static_cast<double>(info.st_size);
  DIR* dir = ::opendir("/proc/self/fd");
  if (dir == nullptr) return 0;
  double count = 0;
  while (const dirent* entry = ::readdir(dir)) {
    if (entry->d_name[0] != '.') ++count;
  }
  ::closedir(dir);
  return count - 1;  // without the descriptor of `dir`
}

double MaxFiles() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return 0;
  return limit.rlim_cur == RLIM_INFINITY ? std::numeric_limits<double>::infinity()
                                         : static_cast<double>(limit.rlim_cur);
}

double MaxVirtualMemory() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
    return 1.8446744073709552e19;  // as in Go
  return static_cast<double>(limit.rlim_cur);
}

// Received and sent, from two lines with names and values: "IpExt: InNoRoutes ... InOctets OutOctets ...".
std::pair<double, double> NetworkBytes() {
  std::ifstream file("/proc/self/net/netstat");
  std::string line;
  std::vector<std::string> names;
  while (std::getline(file, line)) {
    if (line.rfind("IpExt: ", 0) != 0) continue;
    std::vector<std::string> fields = absl::StrSplit(line, ' ');
    if (names.empty()) {
      names = std::move(fields);
      continue;
    }
    const auto value = [&](std::string_view name) {
      return Number(fields, static_cast<size_t>(std::find(names.begin(), names.end(), name) - names.begin()));
    };
    return {value("InOctets"), value("OutOctets")};
  }
  return {0, 0};
}

// Dashboards for etcd show these values of Go's runtime. The nearest that a program in C++ has are its threads and its
// memory.
void CollectForGoDashboards(double threads, double memory, base::MetricSink& sink) {
  sink.Gauge("go_goroutines", "Threads of the process.", threads);
  sink.Gauge("go_threads", "Threads of the process.", threads);
  for (const char* name : {"go_memstats_alloc_bytes", "go_memstats_heap_alloc_bytes",
                           "go_memstats_heap_inuse_bytes", "go_memstats_sys_bytes"}) {
    sink.Gauge(name, "Resident memory size in bytes.", memory);
  }
}

}  // namespace

void CollectProcessMetrics(base::MetricSink& sink) {
  const std::vector<std::string> fields = StatFields();
  const double ticks = static_cast<double>(::sysconf(_SC_CLK_TCK));
  // proc(5) counts from 1 and `fields` starts with its field 3. So utime, stime, starttime, vsize and rss,
  // which are its fields 14, 15, 22, 23 and 24, have the indexes 11, 12, 19, 20 and 21; num_threads, its field 20, has 17.
  sink.Counter("process_cpu_seconds_total", "Total user and system CPU time spent in seconds.",
               (Number(fields, 11) + Number(fields, 12)) / ticks);
  sink.Gauge("process_start_time_seconds", "Start time of the process since unix epoch in seconds.",
             BootTime() + Number(fields, 19) / ticks);
  sink.Gauge("process_virtual_memory_bytes", "Virtual memory size in bytes.", Number(fields, 20));
  const double resident = Number(fields, 21) * static_cast<double>(::sysconf(_SC_PAGESIZE));
  sink.Gauge("process_resident_memory_bytes", "Resident memory size in bytes.", resident);
  sink.Gauge("process_virtual_memory_max_bytes", "The limit of the virtual memory.", MaxVirtualMemory());
  const double open = OpenFiles();
  const double max = MaxFiles();
  sink.Gauge("process_open_fds", "Number of open file descriptors.", open);
  sink.Gauge("process_max_fds", "Maximum number of open file descriptors.", max);
  sink.Gauge("os_fd_used", "The number of used file descriptors.", open);
  sink.Gauge("os_fd_limit", "The file descriptor limit.", max);
  const auto [received, sent] = NetworkBytes();
  sink.Counter("process_network_receive_bytes_total", "Bytes received over IP, in this network namespace.",
               received);
  sink.Counter("process_network_transmit_bytes_total", "Bytes sent over IP, in this network namespace.",
               sent);
  CollectForGoDashboards(Number(fields, 17), resident, sink);
}

}  // namespace kvd::server
