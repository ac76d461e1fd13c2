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

bool MayRepeat(const Request& request, const Status& status, size_t repeats, size_t members) {
  // A certificate needs no new token.
  if (ErrorOf(status) == Error::kAuthOldRevision) return request.token.empty() && repeats == 0;
  if (!request.endpoint.empty()) return false;
  const bool is_lost = status.code() == Code::kUnavailable || status.code() == Code::kCancelled;
  if (!IsRefusal(status) && (!is_lost || request.method.kind == Method::Kind::kWrite)) return false;
  // Waiting does not change the role of a member.
  if (request.limit.one_round || (IsRefusal(status) && !SaysNoLeader(status))) return repeats < members;
  // A write that is under way at the deadline would have an unknown outcome.
  return repeats + 1 < members || Now() + 4 * kRoundPause < request.limit.deadline;
}

Status AfterLastAttempt(Method method, const Status& why, const Status& before) {
  // The last attempt of a read may have had too little time to get the same error as the one before.
  const bool is_late_read = why.code() == Code::kDeadlineExceeded && method.kind != Method::Kind::kWrite;
  return is_late_read && IsErrorOfMember(before.message()) ? before : AfterSending(method, why);
}

}  // namespace kvd::embed
