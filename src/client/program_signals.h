// Runs the program's own code with the program's signal mask. The library's threads block signals (base/threads.h). With
// their mask, `raise` would have no effect in a callback, and a process that it starts could not be terminated.
//
// Thread-safety: thread-safe. A ProgramSignals and a NoProgramCallbacks belong to the thread that made them.
#pragma once

#include <csignal>
#include <functional>
#include <memory>
#include <utility>

#include "kvd/future.h"

namespace kvd::embed {

sigset_t CallersSignalMask();

// The handlers for the log and for fatal errors serve the whole process, and are often set before the program blocks
// signals. So their mask is that of the thread that has last set one, started a member or made a client.
void NoteHandlersSignalMask();
sigset_t HandlersSignalMask();

// While this exists, a thread of the library has `mask`. A thread of the program keeps its own.
class ProgramSignals {
 public:
  explicit ProgramSignals(const sigset_t& mask);
  ~ProgramSignals();
  ProgramSignals(const ProgramSignals&) = delete;
  ProgramSignals& operator=(const ProgramSignals&) = delete;

 private:
  const sigset_t before_ = CallersSignalMask();
};

// Returns a function that runs `callback`, and at last its destructor, with the present mask of the calling thread.
// Null stays null.
template <typename... Arguments>
std::function<void(Arguments...)> WithCallersSignals(std::function<void(Arguments...)> callback) {
  if (callback == nullptr) return nullptr;
  using Callback = std::function<void(Arguments...)>;
  const sigset_t mask = CallersSignalMask();
  const std::shared_ptr<Callback> shared(new Callback(std::move(callback)), [mask](const Callback* last) {
    const ProgramSignals signals(mask);
    delete last;
  });
  return [mask, shared](Arguments... arguments) {
    const ProgramSignals signals(mask);
    (*shared)(std::forward<Arguments>(arguments)...);
  };
}

// The same for the callback that a future may get later.
std::shared_ptr<detail::Dispatcher> WithCallersSignals(std::shared_ptr<detail::Dispatcher> callbacks);

// Returns a function that runs `handler` with the HandlersSignalMask of that time. Null stays null.
template <typename Argument>
std::function<void(Argument)> WithHandlersSignals(std::function<void(Argument)> handler) {
  if (handler == nullptr) return nullptr;
  NoteHandlersSignalMask();
  return [run = std::move(handler)](Argument argument) {
    const ProgramSignals signals(HandlersSignalMask());
    run(argument);
  };
}

// While this exists, the calling thread begins calls whose futures the program never gets. They need no mask, which
// saves a system call.
class NoProgramCallbacks {
 public:
  NoProgramCallbacks();
  ~NoProgramCallbacks();
  NoProgramCallbacks(const NoProgramCallbacks&) = delete;
  NoProgramCallbacks& operator=(const NoProgramCallbacks&) = delete;
};

}  // namespace kvd::embed
