// The errors of the store's operations. common/errors maps each of them to etcd's gRPC code and text.
#pragma once

namespace kvd::storage {

enum class StoreError {
  kNone,
  kCompacted,        // mvcc: required revision has been compacted
  kFutureRevision,   // mvcc: required revision is a future revision
  kLeaseNotFound,    // requested lease not found
  kKeyNotFound,      // key not found (ignore_value or ignore_lease on a missing key)
  kResponseTooLong,  // the transaction has taken effect, but there is no response
  kDamaged,          // the same, because the response needs a damaged record
};

// For logs and tests. Clients see the texts of common/errors.
inline const char* ToString(StoreError e) {
  switch (e) {
    case StoreError::kNone:
      return "none";
    case StoreError::kCompacted:
      return "compacted";
    case StoreError::kFutureRevision:
      return "future revision";
    case StoreError::kLeaseNotFound:
      return "lease not found";
    case StoreError::kKeyNotFound:
      return "key not found";
    case StoreError::kDamaged:
      return "damaged";
    case StoreError::kResponseTooLong:
      return "response too long";
  }
  return "?";
}

}  // namespace kvd::storage
