// Decides by its number whether an error of a file call can pass, and how long kvd waits for that. The log, the
// database and the state files all ask here (decision 46).
//
// A failed sync is never repeated, whatever its number: Linux drops the pages that it could not write.
//
// Thread-safety: pure functions; IoRetry is thread-safe.
#pragma once

#include <atomic>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "base/clock.h"

namespace kvd::base {

enum class IoFault {
  kOther,     // no error, or one that waiting does not cure, such as ENOENT, EACCES and EROFS
  kNoSpace,   // the volume or the quota is full
  kShortage,  // of file descriptors or kernel memory
  kDevice,    // the disk or the file server has failed the call
};

// `number` is a value of errno.
IoFault FaultOf(int number);
// kResourceExhausted without a number counts as kNoSpace.
IoFault FaultOf(const absl::Status& status);

template <typename Error>
bool CanPass(const Error& error) {
  return FaultOf(error) != IoFault::kOther;
}

// How long a call is repeated after an error that can pass. Writes wait for disk space without this limit.
Nanos RetryTime(IoFault fault);

// "`what`: the system's text", with the number, and with the code that file_system.h lists.
absl::Status IoError(std::string_view what, int number);
// Adds a number, unless it is 0. base::Reworded keeps it.
absl::Status WithErrno(absl::Status status, int number);
// 0 if the status has none.
int ErrnoOf(const absl::Status& status);

// Repeats calls on the caller's thread. All calls of one object share the RetryTime, so that many files, or many reads
// of a bad sector, do not multiply it. The time begins anew when a repeated call succeeds, or after a minute without
// an error.
class IoRetry {
 public:
  // `call` returns its error number, or 0 if it is not to be repeated. Returns the last such result.
  int Run(absl::FunctionRef<int()> call) {
    const int number = call();
    return number == 0 ? 0 : Repeat(number, call);
  }

 private:
  int Repeat(int number, absl::FunctionRef<int()> call);

  std::atomic<Nanos> first_error_{Nanos::min()};
  std::atomic<Nanos> last_error_{Nanos::min()};
};

}  // namespace kvd::base
