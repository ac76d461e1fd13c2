// A library for LD_PRELOAD that gives a member a faulty disk and a capricious scheduler, for engine_drill.py.
//
// The variable DRILL_FAULTS names a file with the fields of Control. The drill changes it while the member runs.
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <ctime>

namespace {

struct Control {
  // Reads of the bytes [begin, end) of the file with this inode fail with EIO. 0: none.
  std::atomic<uint64_t> inode, begin, end;
  std::atomic<uint64_t> delay_seed;  // not 0: threads sleep at random before locks, and in place of a yield
  std::atomic<uint64_t> over_quota;  // not 0: write() to a file other than the log output fails with EDQUOT
  std::atomic<uint64_t> writeback_errno;  // not 0: a sync_file_range() that waits fails with it
};

const Control* control = nullptr;

__attribute__((constructor)) void MapControl() {
  const char* path = std::getenv("DRILL_FAULTS");
  const int fd = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  void* mapped = fd < 0 ? MAP_FAILED : mmap(nullptr, sizeof(Control), PROT_READ, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) {
    std::perror("DRILL_FAULTS");
    std::abort();
  }
  close(fd);
  control = static_cast<const Control*>(mapped);
}

// The function that `Replacement` hides. A guarded static would take a lock, and locks are replaced here.
template <auto Replacement>
decltype(Replacement) Real(const char* name) {
  static constinit std::atomic<void*> real{nullptr};
  if (real.load(std::memory_order_relaxed) == nullptr) real = dlsym(RTLD_NEXT, name);
  return reinterpret_cast<decltype(Replacement)>(real.load(std::memory_order_relaxed));
}

bool FailsToRead(int fd, int64_t offset, size_t bytes) {
  struct stat file;
  if (control == nullptr || control->inode == 0 || fstat(fd, &file) != 0) return false;
  const auto first = static_cast<uint64_t>(offset);
  if (file.st_ino != control->inode || first >= control->end || first + bytes <= control->begin) return false;
  errno = EIO;
  return true;
}

// Sleeps up to `max_micros`, in one of `one_in` calls.
void MaybeSleep(uint64_t one_in, uint64_t max_micros) {
  static constinit std::atomic<uint64_t> threads{0};
  static constinit thread_local uint64_t state __attribute__((tls_model("initial-exec"))) = 0;
  if (control == nullptr || control->delay_seed == 0) return;
  if (state == 0) state = control->delay_seed + (++threads << 32);
  state = state * 6364136223846793005 + 1442695040888963407;
  if ((state >> 40) % one_in != 0) return;
  const int saved = errno;
  const timespec pause{0, static_cast<long>((state >> 20) % max_micros * 1000)};
  nanosleep(&pause, nullptr);
  errno = saved;
}

}  // namespace

extern "C" {

ssize_t pread(int fd, void* buffer, size_t bytes, off_t offset) {
  return FailsToRead(fd, offset, bytes) ? -1 : Real<pread>("pread")(fd, buffer, bytes, offset);
}

// RocksDB reads its manifest and its small files so.
size_t fread_unlocked(void* buffer, size_t size, size_t count, FILE* file) {
  if (FailsToRead(fileno(file), ftello(file), size * count)) return 0;
  return Real<fread_unlocked>("fread_unlocked")(buffer, size, count, file);
}

// RocksDB writes its files so. The Raft log uses pwrite.
ssize_t write(int fd, const void* buffer, size_t bytes) {
  struct stat file;
  if (control != nullptr && control->over_quota != 0 && fd > STDERR_FILENO && fstat(fd, &file) == 0 &&
      S_ISREG(file.st_mode)) {
    errno = EDQUOT;
    return -1;
  }
  return Real<write>("write")(fd, buffer, bytes);
}

// Linux reports a failed writeback once. After this call has reported it, fdatasync succeeds.
int sync_file_range(int fd, off64_t offset, off64_t bytes, unsigned flags) {
  const int error = control == nullptr ? 0 : static_cast<int>(control->writeback_errno);
  if (error == 0 || (flags & SYNC_FILE_RANGE_WAIT_BEFORE) == 0)
    return Real<sync_file_range>("sync_file_range")(fd, offset, bytes, flags);
  errno = error;
  return -1;
}

int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  MaybeSleep(1024, 3000);
  return Real<pthread_mutex_lock>("pthread_mutex_lock")(mutex);
}

int pthread_rwlock_rdlock(pthread_rwlock_t* lock) noexcept {
  MaybeSleep(2048, 3000);
  return Real<pthread_rwlock_rdlock>("pthread_rwlock_rdlock")(lock);
}

int pthread_rwlock_wrlock(pthread_rwlock_t* lock) noexcept {
  MaybeSleep(1024, 3000);
  return Real<pthread_rwlock_wrlock>("pthread_rwlock_wrlock")(lock);
}

int sched_yield() noexcept {
  MaybeSleep(1, 40'000);
  return Real<sched_yield>("sched_yield")();
}

}  // extern "C"
