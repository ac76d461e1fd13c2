#include "server/observability/audit/audit_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "base/json.h"
#include "service_fixture.h"

namespace kvd::server {
namespace {

using base::Json;
using Requests = AuditLog::Requests;

class AuditLogTest : public ServiceTest {
 protected:
  ~AuditLogTest() override { std::filesystem::remove(path_); }

  void Open(Requests requests = Requests::kAll) {
    auto log = AuditLog::Open(path_, requests, gate_, methods_, *writer_);
    ASSERT_TRUE(log.ok()) << log.status();
    log_ = *std::move(log);
  }

  // What the front door reports about a call.
  void Report(const std::string& method, const google::protobuf::MessageLite& request,
              net::StatusCode code = net::StatusCode::kOk) {
    const std::string bytes = request.SerializeAsString();
    const net::GrpcMethod& entry = *methods_.Find(PathOf(method));
    const auto call = support::FakeUnaryCall::New(PathOf(method), bytes, *io_);
    log_->OnStart(entry, *call, bytes);
    log_->OnFinish({entry, *call, bytes, code, std::chrono::microseconds(1520)});
  }

  // Ends the log and returns its lines.
  std::vector<Json> Lines() {
    writer_->Stop();
    log_.reset();
    std::vector<Json> lines;
    std::ifstream file(path_);
    for (std::string line; std::getline(file, line);) {
      auto json = base::ParseJson(line);
      EXPECT_TRUE(json.ok()) << line;
      if (json.ok()) lines.push_back(*std::move(json));
    }
    return lines;
  }

  const std::string path_ =
      std::filesystem::temp_directory_path() / ("kvd-audit-log-" + std::to_string(getpid()));
  std::unique_ptr<base::ThreadExecutor> writer_ = std::make_unique<base::ThreadExecutor>("audit");
  std::unique_ptr<AuditLog> log_;
};

etcdserverpb::PutRequest PutOf(const std::string& key) {
  etcdserverpb::PutRequest put;
  put.set_key(key);
  return put;
}

TEST_F(AuditLogTest, UnaryCall_HasOneLine) {
  Open();
  Report("KV/Put", PutOf("a"));
  const std::vector<Json> lines = Lines();
  ASSERT_EQ(lines.size(), 1u);
  Json line = lines[0];
  EXPECT_THAT(line["ts"].get<std::string>(), ::testing::MatchesRegex("20..-..-..T..:..:..\\.......Z"));
  line.erase("ts");
  EXPECT_EQ(line, Json::parse(R"({"method":"/etcdserverpb.KV/Put","client":"127.0.0.1:1",
                                  "request":{"key":"a"},"code":"OK","ms":1.52})"));
}

TEST_F(AuditLogTest, Stream_HasLinesForItsStartItsWatchesAndItsEnd) {
  Open();
  Report("Watch/Watch", etcdserverpb::WatchRequest());
  const auto call = support::FakeStreamCall::New("/etcdserverpb.Watch/Watch", *io_);
  log_->OnWatch(*call, Caller{.user = "alice"}, base::KeyInterval::From("k"), Error::kPermissionDenied);
  const std::vector<Json> lines = Lines();
  ASSERT_EQ(lines.size(), 3u);
  EXPECT_EQ(lines[0]["event"], "start");
  EXPECT_FALSE(lines[0].contains("code"));
  EXPECT_EQ(lines[1]["event"], "end");
  EXPECT_EQ(lines[1]["code"], "OK");
  EXPECT_EQ(lines[2]["event"], "watch");
  EXPECT_EQ(lines[2]["user"], "alice");
  EXPECT_EQ(lines[2]["request"], Json::parse(R"({"key":"k","range_end":"\u0000"})"));
  EXPECT_EQ(lines[2]["code"], "PermissionDenied");
}

TEST_F(AuditLogTest, HealthChecks_AreNotRecorded) {
  Open();
  Report("/grpc.health.v1.Health/Check", etcdserverpb::RangeRequest());
  EXPECT_TRUE(Lines().empty());
}

TEST_F(AuditLogTest, WritesOnly_ReadsAreRecordedIfTheyAreRefused) {
  Open(Requests::kWrites);
  Report("KV/Range", etcdserverpb::RangeRequest());
  Report("KV/Range", etcdserverpb::RangeRequest(), net::StatusCode::kPermissionDenied);
  Report("KV/Put", PutOf("a"));
  Report("Auth/Authenticate", etcdserverpb::AuthenticateRequest(), net::StatusCode::kInvalidArgument);
  const std::vector<Json> lines = Lines();
  ASSERT_EQ(lines.size(), 3u);
  EXPECT_EQ(lines[0]["code"], "PermissionDenied");
  EXPECT_EQ(lines[1]["method"], "/etcdserverpb.KV/Put");
  EXPECT_EQ(lines[2]["method"], "/etcdserverpb.Auth/Authenticate");
}

TEST_F(AuditLogTest, TooManyLines_ALaterOneSaysHowManyAreMissing) {
  constexpr int kCalls = 20'000;
  Open();
  writer_->Stop();
  for (int i = 0; i < kCalls; ++i) Report("KV/Put", PutOf(std::to_string(i)));
  const std::vector<Json> lines = Lines();
  ASSERT_GT(lines.size(), 1000u);
  EXPECT_EQ(lines[0]["request"]["key"], "0");
  EXPECT_EQ(lines.back()["dropped"], kCalls - static_cast<int>(lines.size() - 1));
}

TEST_F(AuditLogTest, FileCannotBeOpened_IsAnError) {
  const auto log = AuditLog::Open("/nonexistent/log", Requests::kAll, gate_, methods_, *writer_);
  EXPECT_EQ(log.status().message(), "cannot open the audit log /nonexistent/log: No such file or directory");
}

}  // namespace
}  // namespace kvd::server
