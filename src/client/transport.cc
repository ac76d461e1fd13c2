#include "client/transport.h"

#include "server/errors/error.h"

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
      return !IsRefusal(status) && status.message() != "etcdserver: unhealthy cluster";
    case Code::kResourceExhausted:
      // etcd applies the write that exceeds its quota, and a response can be too large for the memory.
      return status.message().ends_with("database space exceeded") ||
             status.message().find("memory") != std::string::npos;
    default:
      return false;
  }
}

}  // namespace

bool IsRefusal(const Status& status) {
  const std::string& text = status.message();
  return text == "etcdserver: no leader" || text == server::ErrorText(server::Error::kOutOfService) ||
         text == "etcdserver: not leader" || text == "etcdserver: rpc not supported for learner";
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
