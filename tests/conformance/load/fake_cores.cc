// For LD_PRELOAD: the program sees $FAKE_CORES CPUs.
#include <sched.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <cstdlib>

extern "C" int get_nprocs() noexcept {
  const char* const cores = std::getenv("FAKE_CORES");
  return cores == nullptr ? 1 : static_cast<int>(std::strtol(cores, nullptr, 10));
}

extern "C" int sched_getaffinity(pid_t, size_t size, cpu_set_t* set) noexcept {
  CPU_ZERO_S(size, set);
  for (int cpu = 0; cpu < get_nprocs(); ++cpu) CPU_SET_S(static_cast<size_t>(cpu), size, set);
  return 0;
}
