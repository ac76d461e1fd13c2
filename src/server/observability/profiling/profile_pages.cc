#include "server/observability/profiling/profile_pages.h"

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "base/executor.h"
#include "net/front_door.h"
#include "net/http_call.h"
#include "server/observability/profiling/cpu_profile.h"

namespace kvd::server {
namespace {

constexpr uint32_t kSeconds = 30;  // unless the request says otherwise, as in Go
constexpr uint32_t kMostSeconds = 300;

void Fail(net::HttpCall& call, int status, std::string text) {
  net::HttpResponse response;
  response.status = status;
  response.headers.emplace_back("Content-Type", "text/plain; charset=utf-8");
  response.body = net::Message(std::move(text));
  call.Reply(std::move(response));
}

// A profile that a client has asked for. Only the executor's tasks use it, except for Start and OnCancelled.
class Recording : public std::enable_shared_from_this<Recording> {
 public:
  Recording(std::shared_ptr<net::HttpCall> call, base::Executor& executor, base::Nanos time)
      : call_(std::move(call)), executor_(executor), time_(time) {}

  void Start() {
    call_->OnCancelled([self = shared_from_this()] { self->executor_.Post([self] { self->End(); }); });
    executor_.Post([self = shared_from_this()] { self->Begin(); });
  }

 private:
  void Begin() {
    constexpr int kInternalError = 500;
    if (call_->cancelled()) return;
    profile_ = CpuProfile::Start(time_);
    if (profile_ == nullptr) return Fail(*call_, kInternalError, "another profile is being made\n");
    timer_ = executor_.PostAfter(time_, [self = shared_from_this()] { self->Answer(); });
  }
  void Answer() {
    net::HttpResponse response;
    response.headers = {{"Content-Type", "application/octet-stream"},
                        {"Content-Disposition", "attachment; filename=\"profile\""}};
    response.body = net::Message(profile_->Finish());
    profile_.reset();
    call_->Reply(std::move(response));
  }
  // The client has left.
  void End() {
    if (profile_ == nullptr) return;
    executor_.Cancel(timer_);
    profile_.reset();
  }

  const std::shared_ptr<net::HttpCall> call_;
  base::Executor& executor_;
  const base::Nanos time_;
  std::unique_ptr<CpuProfile> profile_;
  base::Executor::TimerId timer_ = 0;
};

void Profile(const std::shared_ptr<net::HttpCall>& call, base::Executor& executor) {
  constexpr int kBadRequest = 400;
  uint32_t seconds = kSeconds;
  const std::vector<std::string> asked = call->request().Query("seconds");
  if (!asked.empty() &&
      (!absl::SimpleAtoi(asked.front(), &seconds) || seconds == 0 || seconds > kMostSeconds)) {
    return Fail(*call, kBadRequest, "seconds must be from 1 to 300\n");
  }
  std::make_shared<Recording>(call, executor, std::chrono::seconds(seconds))->Start();
}

}  // namespace

void RegisterProfilePages(net::FrontDoor& door, base::Executor& executor) {
  door.RegisterHttp("GET", "/debug/pprof/profile",
                    [&executor](const std::shared_ptr<net::HttpCall>& call) { Profile(call, executor); });
}

}  // namespace kvd::server
