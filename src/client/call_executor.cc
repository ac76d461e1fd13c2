#include "client/call_executor.h"

#include <utility>

#include "absl/cleanup/cleanup.h"

namespace kvd::embed {
namespace {

// Of the write that the thread begins; null if there is none.
thread_local constinit const CallOptions* blocking_options = nullptr;
thread_local constinit std::optional<Time> blocks_until;
thread_local constinit std::shared_ptr<AwaitableCall>* begun_call = nullptr;

}  // namespace

BlockingWrite::BlockingWrite(const CallOptions& options) {
  blocking_options = &options;
}

BlockingWrite::~BlockingWrite() {
  blocking_options = nullptr;
}

bool BlockingWrite::TakeThread(bool member_syncs) {
  const CallOptions* const options = std::exchange(blocking_options, nullptr);
  if (options == nullptr || options->stop.stop_possible()) return false;
  return options->timeout >= (member_syncs ? kForever : CallOptions().timeout);
}

BlockingCall::BlockingCall(Time until) {
  blocks_until = until;
}

BlockingCall::~BlockingCall() {
  blocks_until.reset();
}

std::optional<Time> BlockingCall::TakeThread() {
  return std::exchange(blocks_until, std::nullopt);
}

BegunCall::BegunCall(std::shared_ptr<AwaitableCall>* call) {
  begun_call = call;
}

BegunCall::~BegunCall() {
  begun_call = nullptr;
}

void BegunCall::Report(std::shared_ptr<AwaitableCall> call) {
  if (begun_call != nullptr) *std::exchange(begun_call, nullptr) = std::move(call);
}

void CallExecutor::Begin(absl::FunctionRef<void()> first) {
  // With this the consensus core runs here too, if it is idle (server/replica/inbox.h).
  base::Executor* const outer = std::exchange(of_this_thread_, this);
  first();
  while (base::Task task = TakeTask()) task();
  of_this_thread_ = outer;
}

base::Task CallExecutor::TakeTask() {
  const std::lock_guard lock(mutex_);
  is_busy_ = !tasks_.empty();
  if (!is_busy_) return nullptr;
  base::Task task = std::move(tasks_.front());
  tasks_.erase(tasks_.begin());
  return task;
}

void CallExecutor::Post(base::Task task) {
  {
    const std::lock_guard lock(mutex_);
    tasks_.push_back(std::move(task));
    if (std::exchange(is_busy_, true)) return;
  }
  const std::shared_ptr<CallExecutor> self = shared_from_this();
  // The tasks hold their call, and that holds this executor. So they are destroyed if the loop has stopped.
  absl::Cleanup drop = [self] {
    while (self->TakeTask() != nullptr) continue;
  };
  loop_.Post([self, unless_run = std::move(drop)]() mutable {
    std::move(unless_run).Cancel();
    self->Begin([] {});
  });
}

base::Executor::TimerId CallExecutor::PostAfter(base::Nanos delay, base::Task task) {
  return loop_.PostAfter(
      delay, [self = shared_from_this(), due = std::move(task)]() mutable { self->Post(std::move(due)); });
}

}  // namespace kvd::embed
