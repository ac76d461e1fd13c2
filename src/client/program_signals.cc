#include "client/program_signals.h"

#include <pthread.h>

#include <mutex>

namespace kvd::embed {
namespace {

thread_local constinit int scopes_without_callbacks = 0;

constinit std::mutex handlers_mask_mutex;
constinit sigset_t handlers_mask = {};

// The library's threads block SIGPWR. A thread of the program blocks it only if it blocks all signals.
bool IsMaskOfLibrary(const sigset_t& mask) {
  return sigismember(&mask, SIGPWR) == 1;
}

class MaskedDispatcher final : public detail::Dispatcher {
 public:
  explicit MaskedDispatcher(std::shared_ptr<Dispatcher> inner) : inner_(std::move(inner)) {}

  void Run(std::function<void()> task) override {
    inner_->Run([mask = mask_, run = std::move(task)] {
      const ProgramSignals signals(mask);
      run();
    });
  }

 private:
  const std::shared_ptr<Dispatcher> inner_;
  const sigset_t mask_ = CallersSignalMask();
};

}  // namespace

sigset_t CallersSignalMask() {
  sigset_t mask = {};
  pthread_sigmask(SIG_SETMASK, nullptr, &mask);
  return mask;
}

void NoteHandlersSignalMask() {
  const std::lock_guard lock(handlers_mask_mutex);
  handlers_mask = CallersSignalMask();
}

sigset_t HandlersSignalMask() {
  const std::lock_guard lock(handlers_mask_mutex);
  return handlers_mask;
}

ProgramSignals::ProgramSignals(const sigset_t& mask) {
  if (!IsMaskOfLibrary(before_)) return;
  // A pending signal waits for sigwait or a signalfd. The program may have blocked it after it gave the callback.
  sigset_t blocked = {};
  sigpending(&blocked);
  sigorset(&blocked, &blocked, &mask);
  pthread_sigmask(SIG_SETMASK, &blocked, nullptr);
}

ProgramSignals::~ProgramSignals() {
  if (IsMaskOfLibrary(before_)) pthread_sigmask(SIG_SETMASK, &before_, nullptr);
}

std::shared_ptr<detail::Dispatcher> WithCallersSignals(std::shared_ptr<detail::Dispatcher> callbacks) {
  if (scopes_without_callbacks > 0) return callbacks;
  return std::make_shared<MaskedDispatcher>(std::move(callbacks));
}

NoProgramCallbacks::NoProgramCallbacks() {
  ++scopes_without_callbacks;
}

NoProgramCallbacks::~NoProgramCallbacks() {
  --scopes_without_callbacks;
}

}  // namespace kvd::embed
