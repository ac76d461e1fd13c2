// The errors that a client can see, each with its gRPC code and etcd's text (ETCD: api/v3rpc/rpctypes, v3.7).
// Clients and scripts compare the text, so it is part of the interface. Every part of the member returns an
// Error, or an ErrorOr<T>, where a client may see the result.
//
// Thread-safety: immutable.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "storage/errors.h"

namespace kvd {

enum class [[nodiscard]] Error : uint8_t{
    kOk,
    // Requests.
    kEmptyKey,
    kKeyNotFound,
    kValueProvided,
    kLeaseProvided,
    kTooManyOps,
    kDuplicateKey,
    kInvalidClientApiVersion,
    kInvalidSortOption,
    kCompacted,
    kFutureRevision,
    kNoSpace,
    kLeaseNotFound,
    kLeaseExists,
    kLeaseTtlTooLarge,
    kRequestTooLarge,
    kTooManyRequests,
    kResponseTooLong,
    kDamaged,
    kOutOfService,
    kPrefixFull,
    kTooManyWrites,
    kUserWritesTooMuch,
    kTooManyLimits,
    // Watch.
    kWatchCanceled,
    // Membership.
    kMemberExists,
    kPeerUrlExists,
    kMemberNotEnoughStarted,
    kMemberBadUrls,
    kMemberNotFound,
    kMemberNotLearner,
    kLearnerNotReady,
    kTooManyLearners,
    kMemberIsReadReplica,
    kReadReplicasNotSupported,
    kClusterIdMismatch,
    // Auth.
    kRootUserNotExist,
    kRootRoleNotExist,
    kUserAlreadyExists,
    kUserEmpty,
    kUserNotFound,
    kRoleAlreadyExists,
    kRoleNotFound,
    kRoleEmpty,
    kAuthFailed,
    kPermissionNotGiven,
    kPermissionDenied,
    kRoleNotGranted,
    kPermissionNotGranted,
    kAuthNotEnabled,
    kInvalidAuthToken,
    kInvalidAuthManagement,
    kAuthOldRevision,
    kUserWithoutPassword,
    kVerifyOnlyKey,
    // The member and its cluster.
    kNoLeader,
    kNotLeader,
    kLeaderChanged,
    kNotCapable,
    kStopped,
    kTimeout,
    kTimeoutDueToLeaderFail,
    kTimeoutDueToConnectionLost,
    kTimeoutLeaderTransfer,
    kTimeoutWaitAppliedIndex,
    kUnhealthy,
    kCorrupt,
    kNotSupportedForLearner,
    kBadLeaderTransferee,
    // Downgrade.
    kClusterVersionUnavailable,
    kWrongDowngradeVersionFormat,
    kInvalidDowngradeTargetVersion,
    kDowngradeInProcess,
    kNoInflightDowngrade,
    // Cancellation.
    kCanceled,
    kDeadlineExceeded,
    // Anything that has no row of its own.
    kInternal,
    kCount,
};

// The gRPC status code, as net::StatusCode numbers it.
int ErrorCode(Error error);
// The text without a trailing period, "" for kOk.
std::string_view ErrorText(Error error);
// The error with this text, as a member sends it; kInternal if there is none. The protocol has no other way to tell
// most errors apart, so this file is the one place that compares their texts.
Error ErrorFromText(std::string_view text);
// Removes "rpc error: code = ... desc = ", which the reason of a cancelled watch can begin with.
std::string_view WithoutRpcCode(std::string_view text);
// Whether a member has written the text, and not the gRPC library.
bool IsErrorOfMember(std::string_view text);
// Whether --memory-limit is the cause. These texts have figures.
bool IsMemoryError(std::string_view text);
bool IsTimeout(Error error);
Error ToError(storage::StoreError error);

// A value, or the reason why there is none.
template <typename T>
class [[nodiscard]] ErrorOr {
 public:
  ErrorOr(T value) : value_(std::move(value)) {}
  // REQUIRES: not kOk.
  ErrorOr(Error error) : error_(error) { KVD_CHECK(error != Error::kOk, "neither a value nor an error"); }

  bool ok() const { return error_ == Error::kOk; }
  Error error() const { return error_; }
  // REQUIRES: ok().
  const T& operator*() const& { return *value_; }
  T& operator*() & { return *value_; }
  T&& operator*() && { return *std::move(value_); }
  const T* operator->() const { return &*value_; }
  T* operator->() { return &*value_; }

 private:
  std::optional<T> value_;
  Error error_ = Error::kOk;
};

}  // namespace kvd
