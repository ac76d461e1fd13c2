#include "server/observability/profiling/cpu_profile.h"

#include <sys/time.h>
#include <sys/uio.h>
#include <ucontext.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <fstream>
#include <iterator>
#include <thread>
#include <utility>
#include <vector>

#include "base/bytes.h"

namespace kvd::server {
namespace {

constexpr int64_t kPeriodMicros = 10'000;
constexpr size_t kMostFrames = 64;
// On average. When there is no room left, further samples are dropped.
constexpr size_t kWordsPerSample = 32;
constexpr size_t kMostWords = size_t{4} << 20;

// The place where a thread was interrupted.
struct Place {
  uintptr_t instruction;
  uintptr_t frame;
};

Place PlaceOf(void* context) {
  const mcontext_t& machine = static_cast<ucontext_t*>(context)->uc_mcontext;
#if defined(__x86_64__)
  return {static_cast<uintptr_t>(machine.gregs[REG_RIP]), static_cast<uintptr_t>(machine.gregs[REG_RBP])};
#elif defined(__aarch64__)
  return {static_cast<uintptr_t>(machine.pc), static_cast<uintptr_t>(machine.regs[29])};
#endif
}

// The frame of a function starts with the address of its caller's frame and its return address.
struct Frame {
  uintptr_t caller;
  uintptr_t return_address;
};

// The system call reads the frame, since the register may hold anything in code without frame pointers.
bool ReadFrame(uintptr_t address, Frame* frame) {
  const iovec to{frame, sizeof(*frame)};
  const iovec from{reinterpret_cast<void*>(address), sizeof(*frame)};
  return process_vm_readv(getpid(), &to, 1, &from, 1, 0) == sizeof(*frame);
}

// Called by the signal handler: only functions that are safe there. Returns the number of frames.
size_t ReadStack(void* context, uintptr_t* stack) {
  constexpr uintptr_t kLargestFrame = 1 << 20;
  const Place place = PlaceOf(context);
  stack[0] = place.instruction;
  size_t depth = 1;
  uintptr_t address = place.frame;
  Frame frame{};
  while (depth < kMostFrames && address % sizeof(uintptr_t) == 0 && ReadFrame(address, &frame)) {
    if (frame.return_address == 0) break;
    stack[depth++] = frame.return_address;
    if (frame.caller <= address || frame.caller - address > kLargestFrame) break;
    address = frame.caller;
  }
  return depth;
}

}  // namespace

struct CpuProfile::Samples {
  explicit Samples(size_t size) : words(size) {}

  // Each sample: 1, the depth of the stack, and the stack.
  void Record(void* context) {
    uintptr_t stack[kMostFrames];
    const size_t depth = ReadStack(context, stack);
    const size_t at = used.fetch_add(depth + 2, std::memory_order_relaxed);
    if (at + depth + 2 > words.size()) return;
    words[at] = 1;
    words[at + 1] = depth;
    std::copy_n(stack, depth, words.begin() + static_cast<ptrdiff_t>(at) + 2);
  }

  // Whether there is a profile.
  static std::atomic<bool> taken;
  // The present profile, for the signal handler, and the number of handlers that may be using it.
  static std::atomic<Samples*> present;
  static std::atomic<int> handlers;

  std::vector<uintptr_t> words;
  std::atomic<size_t> used{0};  // may exceed the size
};

std::atomic<bool> CpuProfile::Samples::taken{false};
std::atomic<CpuProfile::Samples*> CpuProfile::Samples::present{nullptr};
std::atomic<int> CpuProfile::Samples::handlers{0};

std::unique_ptr<CpuProfile> CpuProfile::Start(base::Nanos longest) {
  if (Samples::taken.exchange(true)) return nullptr;
  const auto signals = static_cast<size_t>(
      std::chrono::duration_cast<std::chrono::microseconds>(longest).count() / kPeriodMicros + 1);
  const size_t words = signals * std::max(1U, std::thread::hardware_concurrency()) * kWordsPerSample;
  auto samples = std::make_unique<Samples>(std::min(words, kMostWords));
  Samples::present.store(samples.get());

  struct sigaction action {};
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  action.sa_sigaction = [](int, siginfo_t*, void* context) {
    const int error = errno;
    Samples::handlers.fetch_add(1);
    if (Samples* present = Samples::present.load()) present->Record(context);
    Samples::handlers.fetch_sub(1);
    errno = error;
  };
  sigaction(SIGPROF, &action, nullptr);
  const itimerval timer{{0, kPeriodMicros}, {0, kPeriodMicros}};
  setitimer(ITIMER_PROF, &timer, nullptr);
  return std::unique_ptr<CpuProfile>(new CpuProfile(std::move(samples)));
}

CpuProfile::CpuProfile(std::unique_ptr<Samples> samples) : samples_(std::move(samples)) {}

CpuProfile::~CpuProfile() {
  Stop();
  Samples::taken.store(false);
}

// The handler stays, since a last signal may still be on its way, which would end the process otherwise.
void CpuProfile::Stop() {
  if (!std::exchange(running_, false)) return;
  const itimerval never{};
  setitimer(ITIMER_PROF, &never, nullptr);
  Samples::present.store(nullptr);
  while (Samples::handlers.load() > 0) std::this_thread::yield();
}

std::string CpuProfile::Finish() {
  Stop();
  std::string file;
  const auto add = [&file](uint64_t word) {
    char bytes[sizeof word];
    base::StoreLittleEndian64(bytes, word);
    file.append(bytes, sizeof bytes);
  };
  for (const uint64_t word : {0, 3, 0, static_cast<int>(kPeriodMicros), 0}) add(word);
  const std::vector<uintptr_t>& words = samples_->words;
  for (size_t at = 0; at + 1 < words.size() && words[at] != 0; at += words[at + 1] + 2) {
    for (size_t i = at; i < at + words[at + 1] + 2; ++i) add(words[i]);
  }
  for (const uint64_t word : {0, 1, 0}) add(word);
  // Says which addresses belong to the program and which to its libraries.
  std::ifstream maps("/proc/self/maps");
  file.append(std::istreambuf_iterator<char>(maps), {});
  return file;
}

}  // namespace kvd::server
