// How calls are limited, and how they report errors. The texts of a member's errors are etcd's.
//
// Threads: all types here are values.
#pragma once

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

#define KVD_API __attribute__((visibility("default")))

namespace kvd {

// As in gRPC.
enum class Code : int {
  kOk = 0,
  kCancelled = 1,
  kUnknown = 2,
  kInvalidArgument = 3,
  kDeadlineExceeded = 4,  // a write may have taken effect all the same
  kNotFound = 5,
  kAlreadyExists = 6,
  kPermissionDenied = 7,
  kResourceExhausted = 8,
  kFailedPrecondition = 9,
  kAborted = 10,
  kOutOfRange = 11,  // the revision is compacted, or in the future
  kUnimplemented = 12,
  kInternal = 13,
  kUnavailable = 14,  // no member answers, or there is no leader
  kDataLoss = 15,
  kUnauthenticated = 16,
};

class [[nodiscard]] Status {
 public:
  Status() = default;
  Status(Code code, std::string message, bool outcome_unknown = false)
      : code_(code), outcome_unknown_(outcome_unknown), message_(std::move(message)) {}
  bool ok() const { return code_ == Code::kOk; }
  Code code() const { return code_; }
  const std::string& message() const { return message_; }
  // A write was sent and got no result: it may have taken effect, or may still do so. The library never
  // repeats such a write. A write that fails without this mark has had no effect.
  bool outcome_unknown() const { return outcome_unknown_; }
  // Tells the two causes of kOutOfRange apart: the revision is compacted, and not in the future.
  bool is_compacted() const { return code_ == Code::kOutOfRange && message_.ends_with("has been compacted"); }
  // Of a watch that has ended for this cause: the oldest revision that can be watched. Otherwise 0.
  int64_t compact_revision() const { return compact_revision_; }
  static Status Compacted(int64_t oldest) {
    Status status(Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted");
    status.compact_revision_ = oldest;
    return status;
  }

 private:
  Code code_ = Code::kOk;
  bool outcome_unknown_ = false;
  int64_t compact_revision_ = 0;
  std::string message_;
};

// A value, or the reason why there is none.
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}            // NOLINT: implicit
  Result(Status failure) : status_(std::move(failure)) {}  // NOLINT: implicit
  bool ok() const { return value_.has_value(); }
  const Status& status() const { return status_; }
  // REQUIRES: ok(). Otherwise they print the error and abort.
  T& operator*() & { return Checked(*this); }
  const T& operator*() const& { return Checked(*this); }
  // A value, so that `for (auto& kv : *client.List("p"))` outlives the Result.
  T operator*() && { return std::move(Checked(*this)); }
  // The pointer is valid as long as the Result. For a loop over a field of a temporary, write `(*result).field`.
  T* operator->() { return &Checked(*this); }
  const T* operator->() const { return &Checked(*this); }

 private:
  template <typename Self>
  static auto& Checked(Self& self) {
    if (!self.value_.has_value()) {
      std::fprintf(stderr, "kvd: the value of a failed call was used: %s\n", self.status_.message().c_str());
      std::abort();
    }
    return *self.value_;
  }

  std::optional<T> value_;
  Status status_;
};

// As a timeout: no limit.
inline constexpr std::chrono::milliseconds kForever = std::chrono::milliseconds::max();

// The timeout covers the whole call, with its login and all attempts.
struct CallOptions {
  std::chrono::milliseconds timeout = std::chrono::seconds(5);
  std::stop_token stop = {};  // ends the call with kCancelled
};

}  // namespace kvd
