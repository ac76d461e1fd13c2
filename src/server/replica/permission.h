// Whether the caller of a request has the permission for it. etcd's members check every log entry by the same
// rules before they apply it (ETCD: server/etcdserver/apply/auth.go, v3.7). A write that they refuse must
// have no effect here either. That includes a replay of the log after authentication has been disabled.
//
// Thread-safety: a function of its arguments, which are thread-safe.
#pragma once

#include <cstdint>

#include "common/errors/error.h"
#include "server/auth/auth_store.h"
#include "server/requests/request_view.h"

namespace kvd::server {

class Lessor;

// Whether the caller has the permission for every operation and comparison of a transaction. Errors: as below.
Error CheckTxnPermission(const AuthStore& auth, const Lessor& lessor, const Caller& caller,
                         const storage::TxnArgs& txn);

// Whether the caller has the permission for every key that is attached to the lease.
Error CheckLeaseKeys(const AuthStore& auth, const Lessor& lessor, const Caller& caller,
                     AuthStore::Access access, int64_t lease);

// kOk while authentication is off, and for requests that need no permission. Errors: kUserEmpty, kUserNotFound,
// kPermissionDenied, kAuthOldRevision; kInternal for a request that cannot be read.
Error CheckPermission(const AuthStore& auth, const Lessor& lessor, const Caller& caller,
                      const RequestView& view);

}  // namespace kvd::server
