#include "server/http/gateway/json_body.h"

#include <gtest/gtest.h>

#include <thread>
#include <vector>

#include "absl/strings/str_split.h"
#include "absl/synchronization/notification.h"
#include "base/json.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "fake_http_call.h"

namespace kvd::server {
namespace {

TEST(JsonBodyTest, ThreadsThatAddAtTheSameTime_DoNotMixTheirMessages) {
  constexpr size_t kThreads = 3, kMessages = 2000;
  base::ThreadExecutor io("io");
  auto call = std::make_shared<FakeHttpCall>("/v3/watch", "", io);
  const auto body = JsonBody::New(call, *etcdserverpb::WatchResponse::descriptor(), JsonBody::Form::kLines);
  absl::Notification ended;
  io.Post([&] { body->Start([&](net::StatusCode) { ended.Notify(); }); });
  std::vector<std::thread> threads;
  for (size_t thread = 0; thread < kThreads; ++thread) {
    threads.emplace_back([&body, thread] {
      etcdserverpb::WatchResponse response;
      response.set_cancel_reason(std::string(10 * thread, 'x'));
      for (size_t i = 0; i < kMessages; ++i) {
        response.set_watch_id(static_cast<int64_t>(i + 1));
        body->AddMessage(response.SerializeAsString());
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  body->Finish(net::StatusCode::kOk, "");
  ended.WaitForNotification();
  io.Stop();
  const std::vector<std::string> lines = absl::StrSplit(call->body(), '\n', absl::SkipEmpty());
  ASSERT_EQ(lines.size(), kThreads * kMessages);
  for (const std::string& line : lines) ASSERT_TRUE(base::ParseJson(line).ok()) << line;
}

}  // namespace
}  // namespace kvd::server
