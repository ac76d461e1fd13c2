// The executor of one call to a member in this process. The thread that makes the call runs its first tasks,
// so a read that needs no other member wakes no thread. Tasks that come later run on the client's loop.
//
// Thread-safety: as base::Executor. Ownership: shared; borrows the loop.
#pragma once

#include <memory>
#include <mutex>
#include <optional>

#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "base/executor.h"
#include "client/waits.h"
#include "kvd/status.h"

namespace kvd::embed {

// While this exists, the calling thread begins a call and will wait for it. The client of a shared store may then read the
// response on that thread (embed/socket_transport.h), and block it until `until`. The call's limit ends that wait too.
class BlockingCall {
 public:
  explicit BlockingCall(Time until = Time::max());
  ~BlockingCall();
  BlockingCall(const BlockingCall&) = delete;
  BlockingCall& operator=(const BlockingCall&) = delete;

  // Until when the transport may use the calling thread; given at most once for each call.
  static std::optional<Time> TakeThread();
};

// The same for a thread that waits only later.
class AwaitableCall {
 public:
  virtual ~AwaitableCall() = default;
  // May return before the call has ended, so its result is awaited as usual afterwards. It may outlive its client.
  virtual void Await(Time until) = 0;
};

// While this exists, the transport puts the call that the calling thread begins into `*call`, if it can be awaited.
class BegunCall {
 public:
  explicit BegunCall(std::shared_ptr<AwaitableCall>* call);
  ~BegunCall();
  BegunCall(const BegunCall&) = delete;
  BegunCall& operator=(const BegunCall&) = delete;

  static void Report(std::shared_ptr<AwaitableCall> call);
};

// While this exists, the calling thread begins a write and will wait for it. A member in this process may then
// write it on that thread (base/lent_thread.h), where nothing can interrupt it.
class BlockingWrite {
 public:
  explicit BlockingWrite(const CallOptions& options);
  ~BlockingWrite();
  BlockingWrite(const BlockingWrite&) = delete;
  BlockingWrite& operator=(const BlockingWrite&) = delete;

  // Whether the member may use the calling thread; true at most once for each write. The call has no stop token.
  // If the member syncs, it has no timeout either; otherwise at least the default one.
  static bool TakeThread(bool member_syncs);

 private:
  const BlockingCall call_;
};

class CallExecutor final : public base::Executor, public std::enable_shared_from_this<CallExecutor> {
 public:
  explicit CallExecutor(base::Executor& loop) : loop_(loop) {}

  // Runs `first`, and all tasks that are posted meanwhile, on this thread. To be called once, before Post.
  void Begin(absl::FunctionRef<void()> first);

  void Post(base::Task task) override;
  TimerId PostAfter(base::Nanos delay, base::Task task) override;
  bool Cancel(TimerId id) override { return loop_.Cancel(id); }
  base::Clock& clock() override { return loop_.clock(); }
  bool IsCurrent() const override { return OfThisThread() == this; }

 private:
  // Returns null, and lets the executor rest, if there is no task.
  base::Task TakeTask();

  base::Executor& loop_;
  std::mutex mutex_;
  absl::InlinedVector<base::Task, 2> tasks_;
  bool is_busy_ = true;  // a thread runs the tasks, or the loop is about to
};

}  // namespace kvd::embed
