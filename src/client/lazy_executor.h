// An executor whose thread starts with its first task. So a client that has made no call survives a fork.
//
// Thread-safety: as base::ThreadExecutor.
#pragma once

#include <memory>
#include <mutex>

#include "base/executor.h"

namespace kvd::embed {

class LazyExecutor final : public base::Executor {
 public:
  void Post(base::Task task) override { Started().Post(std::move(task)); }
  void PostOrRun(base::Task task) override { Started().PostOrRun(std::move(task)); }
  TimerId PostAfter(base::Nanos delay, base::Task task) override {
    return Started().PostAfter(delay, std::move(task));
  }
  bool Cancel(TimerId id) override { return Started().Cancel(id); }
  base::Clock& clock() override { return base::SystemClock(); }
  bool IsCurrent() const override { return Started().IsCurrent(); }
  void Stop() { Started().Stop(); }

 private:
  base::ThreadExecutor& Started() const {
    std::call_once(once_, [this] { thread_ = std::make_unique<base::ThreadExecutor>("kvd-client"); });
    return *thread_;
  }

  mutable std::once_flag once_;
  mutable std::unique_ptr<base::ThreadExecutor> thread_;
};

}  // namespace kvd::embed
