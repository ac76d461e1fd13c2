#include "client/transport.h"

#include "common/errors/error.h"

namespace kvd::embed {
namespace {

bool MayFollowEffect(const Status& status) {
  switch (status.code()) {
    case Code::kCancelled:
    case Code::kDeadlineExceeded:
    case Code::kUnknown:
    case Code::kInternal:
    case Code::kDataLoss:
      return true;
    case Code::kUnavailable:
      return !IsRefusal(status) && ErrorOf(status) != Error::kUnhealthy;
    case Code::kResourceExhausted:
      // etcd applies the write that exceeds its quota, and a response can be too large for the memory.
      return ErrorOf(status) == Error::kNoSpace || ErrorOf(status) == Error::kResponseTooLong ||
             IsMemoryError(status.message());
    default:
      return false;
  }
}

}  // namespace

bool SaysNoLeader(const Status& status) {
  return ErrorOf(status) == Error::kNoLeader || ErrorOf(status) == Error::kOutOfService;
}

bool IsRefusal(const Status& status) {
  return SaysNoLeader(status) || ErrorOf(status) == Error::kNotLeader ||
         ErrorOf(status) == Error::kNotSupportedForLearner;
}

Status AfterSending(Method method, Status status) {
  if (method.kind != Method::Kind::kWrite || !MayFollowEffect(status)) return status;
  return {status.code(), status.message(), /*outcome_unknown=*/true};
}

bool IsTransient(const Status& status) {
  // gRPC reports a stream that the other side has reset as cancelled.
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded ||
         status.code() == Code::kCancelled || IsRefusal(status);
}

}  // namespace kvd::embed
