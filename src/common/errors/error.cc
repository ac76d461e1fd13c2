#include "common/errors/error.h"

#include <array>

#include "base/check.h"

namespace kvd {
namespace {

// gRPC's status codes, as in net/status_code.h. This part does not include network headers.
enum Code {
  kOkCode = 0,
  kCanceledCode = 1,
  kUnknown = 2,
  kInvalidArgument = 3,
  kDeadline = 4,
  kNotFound = 5,
  kPermissionDeniedCode = 7,
  kResourceExhausted = 8,
  kFailedPrecondition = 9,
  kOutOfRange = 11,
  kInternalCode = 13,
  kUnavailable = 14,
  kDataLoss = 15,
  kUnauthenticated = 16,
};

struct Row {
  Error error;
  Code code;
  std::string_view text;
};

constexpr Row kRows[] = {
    {Error::kOk, kOkCode, ""},
    {Error::kEmptyKey, kInvalidArgument, "etcdserver: key is not provided"},
    {Error::kKeyNotFound, kInvalidArgument, "etcdserver: key not found"},
    {Error::kValueProvided, kInvalidArgument, "etcdserver: value is provided"},
    {Error::kLeaseProvided, kInvalidArgument, "etcdserver: lease is provided"},
    {Error::kTooManyOps, kInvalidArgument, "etcdserver: too many operations in txn request"},
    {Error::kDuplicateKey, kInvalidArgument, "etcdserver: duplicate key given in txn request"},
    {Error::kInvalidClientApiVersion, kInvalidArgument, "etcdserver: invalid client api version"},
    {Error::kInvalidSortOption, kInvalidArgument, "etcdserver: invalid sort option"},
    {Error::kCompacted, kOutOfRange, "etcdserver: mvcc: required revision has been compacted"},
    {Error::kFutureRevision, kOutOfRange, "etcdserver: mvcc: required revision is a future revision"},
    {Error::kNoSpace, kResourceExhausted, "etcdserver: mvcc: database space exceeded"},
    {Error::kLeaseNotFound, kNotFound, "etcdserver: requested lease not found"},
    {Error::kLeaseExists, kFailedPrecondition, "etcdserver: lease already exists"},
    {Error::kLeaseTtlTooLarge, kOutOfRange, "etcdserver: too large lease TTL"},
    {Error::kRequestTooLarge, kInvalidArgument, "etcdserver: request is too large"},
    {Error::kTooManyRequests, kResourceExhausted, "etcdserver: too many requests"},
    {Error::kResponseTooLong, kResourceExhausted,
     "etcdserver: the transaction has taken effect, but its response is too long to be sent"},
    {Error::kDamaged, kUnavailable, "etcdserver: the database of this member is damaged (kvctl status)"},
    {Error::kOutOfService, kUnavailable, "etcdserver: this member is out of service (kvctl status)"},
    {Error::kPrefixFull, kResourceExhausted,
     "etcdserver: the keys with this prefix take as much room as they may (kvctl limit list)"},
    {Error::kTooManyWrites, kResourceExhausted,
     "etcdserver: there are more writes per second to the keys with this prefix than there may be (kvctl "
     "limit list)"},
    {Error::kUserWritesTooMuch, kResourceExhausted,
     "etcdserver: this user writes more keys per second than it may (kvctl limit list)"},
    {Error::kTooManyLimits, kResourceExhausted,
     "etcdserver: too many limits: there can be 100 for prefixes and 100 for users (kvctl limit list)"},
    {Error::kWatchCanceled, kCanceledCode, "etcdserver: watch canceled"},
    {Error::kMemberExists, kFailedPrecondition, "etcdserver: member ID already exist"},
    {Error::kPeerUrlExists, kFailedPrecondition, "etcdserver: Peer URLs already exists"},
    {Error::kMemberNotEnoughStarted, kFailedPrecondition,
     "etcdserver: re-configuration failed due to not enough started members"},
    {Error::kMemberBadUrls, kInvalidArgument, "etcdserver: given member URLs are invalid"},
    {Error::kMemberNotFound, kNotFound, "etcdserver: member not found"},
    {Error::kMemberNotLearner, kFailedPrecondition, "etcdserver: can only promote a learner member"},
    {Error::kLearnerNotReady, kFailedPrecondition,
     "etcdserver: can only promote a learner member which is in sync with leader"},
    {Error::kTooManyLearners, kFailedPrecondition, "etcdserver: too many learner members in cluster"},
    {Error::kMemberIsReadReplica, kFailedPrecondition, "etcdserver: a read replica cannot be promoted"},
    {Error::kReadReplicasNotSupported, kFailedPrecondition,
     "etcdserver: a member of the cluster does not support read replicas; upgrade all members first"},
    {Error::kClusterIdMismatch, kFailedPrecondition, "etcdserver: cluster ID mismatch"},
    {Error::kRootUserNotExist, kFailedPrecondition, "etcdserver: root user does not exist"},
    {Error::kRootRoleNotExist, kFailedPrecondition, "etcdserver: root user does not have root role"},
    {Error::kUserAlreadyExists, kFailedPrecondition, "etcdserver: user name already exists"},
    {Error::kUserEmpty, kInvalidArgument, "etcdserver: user name is empty"},
    {Error::kUserNotFound, kFailedPrecondition, "etcdserver: user name not found"},
    {Error::kRoleAlreadyExists, kFailedPrecondition, "etcdserver: role name already exists"},
    {Error::kRoleNotFound, kFailedPrecondition, "etcdserver: role name not found"},
    {Error::kRoleEmpty, kInvalidArgument, "etcdserver: role name is empty"},
    {Error::kAuthFailed, kInvalidArgument, "etcdserver: authentication failed, invalid user ID or password"},
    {Error::kPermissionNotGiven, kInvalidArgument, "etcdserver: permission not given"},
    {Error::kPermissionDenied, kPermissionDeniedCode, "etcdserver: permission denied"},
    {Error::kRoleNotGranted, kFailedPrecondition, "etcdserver: role is not granted to the user"},
    {Error::kPermissionNotGranted, kFailedPrecondition, "etcdserver: permission is not granted to the role"},
    {Error::kAuthNotEnabled, kFailedPrecondition, "etcdserver: authentication is not enabled"},
    {Error::kInvalidAuthToken, kUnauthenticated, "etcdserver: invalid auth token"},
    {Error::kInvalidAuthManagement, kInvalidArgument, "etcdserver: invalid auth management"},
    {Error::kAuthOldRevision, kInvalidArgument, "etcdserver: revision of auth store is old"},
    {Error::kUserWithoutPassword, kUnknown,
     "auth: authentication failed, password was given for no password user"},
    {Error::kVerifyOnlyKey, kUnknown, "auth: token signing attempted with verify-only key"},
    {Error::kNoLeader, kUnavailable, "etcdserver: no leader"},
    {Error::kNotLeader, kFailedPrecondition, "etcdserver: not leader"},
    {Error::kLeaderChanged, kUnavailable, "etcdserver: leader changed"},
    {Error::kNotCapable, kFailedPrecondition, "etcdserver: not capable"},
    {Error::kStopped, kUnavailable, "etcdserver: server stopped"},
    {Error::kTimeout, kUnavailable, "etcdserver: request timed out"},
    {Error::kTimeoutDueToLeaderFail, kUnavailable,
     "etcdserver: request timed out, possibly due to previous leader failure"},
    {Error::kTimeoutDueToConnectionLost, kUnavailable,
     "etcdserver: request timed out, possibly due to connection lost"},
    {Error::kTimeoutLeaderTransfer, kUnknown, "etcdserver: request timed out, leader transfer took too long"},
    {Error::kTimeoutWaitAppliedIndex, kUnavailable,
     "etcdserver: request timed out, waiting for the applied index took too long"},
    {Error::kUnhealthy, kUnavailable, "etcdserver: unhealthy cluster"},
    {Error::kCorrupt, kDataLoss, "etcdserver: corrupt cluster"},
    {Error::kNotSupportedForLearner, kFailedPrecondition, "etcdserver: rpc not supported for learner"},
    {Error::kBadLeaderTransferee, kFailedPrecondition, "etcdserver: bad leader transferee"},
    {Error::kClusterVersionUnavailable, kFailedPrecondition,
     "etcdserver: cluster version not found during downgrade"},
    {Error::kWrongDowngradeVersionFormat, kInvalidArgument,
     "etcdserver: wrong downgrade target version format"},
    {Error::kInvalidDowngradeTargetVersion, kInvalidArgument, "etcdserver: invalid downgrade target version"},
    {Error::kDowngradeInProcess, kFailedPrecondition, "etcdserver: cluster has a downgrade job in progress"},
    {Error::kNoInflightDowngrade, kFailedPrecondition, "etcdserver: no inflight downgrade job"},
    {Error::kCanceled, kCanceledCode, "context canceled"},
    {Error::kDeadlineExceeded, kDeadline, "context deadline exceeded"},
    {Error::kInternal, kInternalCode, "etcdserver: internal error"},
};

constexpr bool RowsAreInOrder() {
  size_t at = 0;
  for (const Row& row : kRows) {
    if (static_cast<size_t>(row.error) != at++) return false;
  }
  return at == static_cast<size_t>(Error::kCount);
}
static_assert(RowsAreInOrder(), "one row per error, in the order of the enum");

const Row& RowOf(Error error) {
  KVD_CHECK(error < Error::kCount, "an error outside its table");
  return kRows[static_cast<size_t>(error)];
}

}  // namespace

int ErrorCode(Error error) {
  return RowOf(error).code;
}
std::string_view ErrorText(Error error) {
  return RowOf(error).text;
}

Error ErrorFromText(std::string_view text) {
  text = WithoutRpcCode(text);
  if (text.ends_with('\n')) text.remove_suffix(1);  // a body of HTTP
  for (const Row& row : kRows) {
    if (row.text == text) return row.error;
  }
  // etcd's peer port leaves the prefix out, some errors get a reason added, and gRPC has a size limit of its own.
  if (text == "mvcc: required revision is a future revision") return Error::kFutureRevision;
  for (const Error error : {Error::kLearnerNotReady, Error::kOutOfService, Error::kPrefixFull,
                            Error::kTooManyWrites, Error::kUserWritesTooMuch}) {
    if (text.starts_with(ErrorText(error))) return error;
  }
  if (text.find("larger than max") != std::string_view::npos) return Error::kRequestTooLarge;
  return Error::kInternal;
}

std::string_view WithoutRpcCode(std::string_view text) {
  constexpr std::string_view kBeforeText = " desc = ";
  const size_t at = text.starts_with("rpc error: ") ? text.find(kBeforeText) : std::string_view::npos;
  return at == std::string_view::npos ? text : text.substr(at + kBeforeText.size());
}

bool IsErrorOfMember(std::string_view text) {
  return text.starts_with("etcdserver: ");
}

bool IsMemoryError(std::string_view text) {
  // The reason of a limit can have that word too, even as a part of its prefix.
  const Error error = ErrorFromText(text);
  if (error == Error::kPrefixFull || error == Error::kTooManyWrites || error == Error::kUserWritesTooMuch)
    return false;
  return text.find("memory") != std::string_view::npos;
}

bool IsTimeout(Error error) {
  return error >= Error::kTimeout && error <= Error::kTimeoutWaitAppliedIndex;
}

Error ToError(storage::StoreError error) {
  switch (error) {
    case storage::StoreError::kNone:
      return Error::kOk;
    case storage::StoreError::kCompacted:
      return Error::kCompacted;
    case storage::StoreError::kFutureRevision:
      return Error::kFutureRevision;
    case storage::StoreError::kLeaseNotFound:
      return Error::kLeaseNotFound;
    case storage::StoreError::kKeyNotFound:
      return Error::kKeyNotFound;
    case storage::StoreError::kDamaged:
      return Error::kDamaged;
    case storage::StoreError::kResponseTooLong:
      return Error::kResponseTooLong;
  }
  return Error::kInternal;
}

}  // namespace kvd
