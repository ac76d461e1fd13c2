// For LD_PRELOAD: the wall clock is eight hours ahead while the file $CLOCK_AHEAD exists.
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <ctime>

extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  constexpr time_t kAheadSeconds = 28'800;
  if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
  const int error = errno;
  const char* const file = clock == CLOCK_REALTIME ? std::getenv("CLOCK_AHEAD") : nullptr;
  if (file != nullptr && access(file, F_OK) == 0) now->tv_sec += kAheadSeconds;
  errno = error;
  return 0;
}
