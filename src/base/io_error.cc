#include "base/io_error.h"

#include <cerrno>
#include <chrono>
#include <string>
#include <system_error>
#include <thread>

#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"
#include "base/strings.h"

namespace kvd::base {
namespace {

constexpr char kErrnoPayload[] = "errno";
constexpr Nanos kIoRetryPause = std::chrono::milliseconds(50);
constexpr Nanos kIoQuietTime = std::chrono::minutes(1);

absl::StatusCode CodeOfErrno(int number) {
  switch (number) {
    case ENOENT:
      return absl::StatusCode::kNotFound;
    case EEXIST:
      return absl::StatusCode::kAlreadyExists;
    case EACCES:
    case EPERM:
    case EROFS:
      return absl::StatusCode::kPermissionDenied;
    case EWOULDBLOCK:
      return absl::StatusCode::kUnavailable;
    case EIO:
      return absl::StatusCode::kDataLoss;
    default:
      const IoFault fault = FaultOf(number);
      const bool is_exhausted = fault == IoFault::kNoSpace || fault == IoFault::kShortage;
      return is_exhausted ? absl::StatusCode::kResourceExhausted : absl::StatusCode::kInternal;
  }
}

}  // namespace

IoFault FaultOf(int number) {
  switch (number) {
    case ENOSPC:
    case EDQUOT:
      return IoFault::kNoSpace;
    case EMFILE:
    case ENFILE:
    case ENOMEM:
    case ENOBUFS:
      return IoFault::kShortage;
    case EIO:
    // Direct I/O reports the errors of the block layer.
    case ENODATA:
    case ENOLINK:
    case EREMOTEIO:
    case ETIMEDOUT:
    // Network file systems and FUSE.
    case EHOSTDOWN:
    case ENOTCONN:
    case ESTALE:
      return IoFault::kDevice;
    default:
      return IoFault::kOther;
  }
}

IoFault FaultOf(const absl::Status& status) {
  const int number = ErrnoOf(status);
  return number == 0 && absl::IsResourceExhausted(status) ? IoFault::kNoSpace : FaultOf(number);
}

// An error of the device may be a bad sector, and its repair should not wait long.
Nanos RetryTime(IoFault fault) {
  return std::chrono::seconds(fault == IoFault::kShortage ? 10 : 3);
}

absl::Status IoError(std::string_view what, int number) {
  return WithErrno({CodeOfErrno(number), StrCat(what, ": ", std::generic_category().message(number))},
                   number);
}

absl::Status WithErrno(absl::Status status, int number) {
  if (number != 0) status.SetPayload(kErrnoPayload, absl::Cord(std::to_string(number)));
  return status;
}

int ErrnoOf(const absl::Status& status) {
  const auto payload = status.GetPayload(kErrnoPayload);
  int number = 0;
  return payload.has_value() && absl::SimpleAtoi(std::string(*payload), &number) ? number : 0;
}

int IoRetry::Repeat(int number, absl::FunctionRef<int()> call) {
  for (; CanPass(number); number = call()) {
    const Nanos now = SystemClock().Monotonic();
    if (last_error_.load() < now - kIoQuietTime) first_error_ = now;
    last_error_ = now;
    if (first_error_.load() < now - RetryTime(FaultOf(number))) return number;
    std::this_thread::sleep_for(kIoRetryPause);
  }
  if (number == 0) last_error_ = Nanos::min();
  return number;
}

}  // namespace kvd::base
