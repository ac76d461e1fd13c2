#include "server/observability/metrics/metrics.h"

#include <regex>
#include <string>

#include "base/metrics.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace kvd::server {
namespace {

using testing::HasSubstr;

double Value(const std::string& text, const std::string& name) {
  std::smatch match;
  if (!std::regex_search(text, match, std::regex("(^|\n)" + name + " ([0-9.e+]+)\n"))) return -1;
  return std::stod(match[2]);
}

TEST(ProcessMetrics, DescribeThisProcess) {
  base::MetricSink sink;
  CollectProcessMetrics(sink);
  const std::string text = sink.Text();
  EXPECT_GE(Value(text, "process_cpu_seconds_total"), 0);
  EXPECT_GT(Value(text, "process_resident_memory_bytes"), 100'000);
  EXPECT_GE(Value(text, "process_open_fds"), 1);
  EXPECT_GT(Value(text, "process_start_time_seconds"), 1'600'000'000);
  EXPECT_EQ(Value(text, "os_fd_used"), Value(text, "process_open_fds"));
}

TEST(VersionMetrics, NameBothVersions) {
  base::MetricSink sink;
  CollectVersionMetrics(sink);
  EXPECT_THAT(sink.Text(), HasSubstr("etcd_server_version{server_version=\"3.7.4\"} 1\n"));
  EXPECT_THAT(sink.Text(), HasSubstr("kvd_server_version{version=\""));
}

}  // namespace
}  // namespace kvd::server
