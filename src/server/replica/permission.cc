#include "server/replica/permission.h"

#include <optional>

#include "absl/container/flat_hash_set.h"
#include "authpb/log.pb.h"
#include "base/key_interval.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "server/lease/lessor.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;
using Field = pb::InternalRaftRequest;
using Access = AuthStore::Access;

// Checks the operations of one request.
class Check {
 public:
  Check(const AuthStore& auth, const Lessor& lessor, const Caller& caller)
      : auth_(auth), lessor_(lessor), caller_(caller) {}

  Error Admin() const { return auth_.CheckAdmin(caller_); }

  Error Put(const storage::PutArgs& put) {
    Error error = auth_.CheckKeys(caller_, Access::kWrite, put.key, {});
    // The key would be deleted with the lease, so only a caller who may write all keys of the lease may
    // attach another one.
    if (error == Error::kOk && put.lease != 0) error = LeaseKeys(put.lease);
    if (error == Error::kOk && put.prev_kv) error = auth_.CheckKeys(caller_, Access::kRead, put.key, {});
    return error;
  }
  Error Delete(const storage::DeleteRangeArgs& args) const {
    Error error = auth_.CheckKeys(caller_, Access::kWrite, args.key, args.range_end);
    if (error == Error::kOk && args.prev_kv) {
      error = auth_.CheckKeys(caller_, Access::kRead, args.key, args.range_end);
    }
    return error;
  }
  Error Read(std::string_view key, std::string_view range_end) const {
    return auth_.CheckKeys(caller_, Access::kRead, key, range_end);
  }
  // Checks both branches, since the permission must not depend on the comparison.
  Error Txn(const storage::TxnArgs& txn) {
    for (const storage::CompareArgs& compare : txn.compares) {
      Error error = Read(compare.key, compare.range_end);
      if (error != Error::kOk) return error;
    }
    for (const auto* branch : {&txn.success, &txn.failure}) {
      for (const storage::TxnOp& op : *branch) {
        if (Error error = Operation(op); error != Error::kOk) return error;
      }
    }
    return Error::kOk;
  }
  // Looks at the keys of a lease once, however many puts of a transaction name the lease.
  Error LeaseKeys(int64_t lease) {
    if (permitted_leases_.contains(lease)) return Error::kOk;
    const Error error = CheckLeaseKeys(auth_, lessor_, caller_, Access::kWrite, lease);
    if (error == Error::kOk) permitted_leases_.insert(lease);
    return error;
  }

 private:
  Error Operation(const storage::TxnOp& op) {
    if (const storage::RangeArgs* range = op.range()) return Read(range->key, range->range_end);
    if (op.put() != nullptr) return Put(*op.put());
    if (op.delete_range() != nullptr) return Delete(*op.delete_range());
    return op.txn() != nullptr ? Txn(*op.txn()) : Error::kOk;
  }

  const AuthStore& auth_;
  const Lessor& lessor_;
  const Caller& caller_;
  absl::flat_hash_set<int64_t> permitted_leases_;
};

template <typename Request, typename Judge>
Error Judged(std::string_view bytes, Judge judge) {
  Request request;
  if (!ParseRequest(bytes, &request)) return Error::kInternal;
  return judge(request);
}

}  // namespace

Error CheckLeaseKeys(const AuthStore& auth, const Lessor& lessor, const Caller& caller, Access access,
                     int64_t lease) {
  if (auth.CheckAdmin(caller) == Error::kOk) return Error::kOk;
  Error error = Error::kOk;
  lessor.AllKeys(lease, [&](std::string_view key) -> std::optional<base::KeyInterval> {
    const ErrorOr<base::KeyInterval> permitted = auth.PermittedAround(caller, access, key);
    if (permitted.ok()) return *permitted;
    error = permitted.error();
    return std::nullopt;
  });
  return error;
}

Error CheckTxnPermission(const AuthStore& auth, const Lessor& lessor, const Caller& caller,
                         const storage::TxnArgs& txn) {
  if (!auth.enabled()) return Error::kOk;
  if (caller.refused != Error::kOk) return caller.refused;  // a transaction may have no operation to check
  return Check(auth, lessor, caller).Txn(txn);
}

Error CheckPermission(const AuthStore& auth, const Lessor& lessor, const Caller& caller,
                      const RequestView& view) {
  if (!auth.enabled()) return Error::kOk;
  if (view.result() != Decoded::kOk) return Error::kInternal;
  Check check(auth, lessor, caller);
  const std::string_view request = view.bytes();
  switch (static_cast<uint32_t>(view.field())) {
    case Field::kPutFieldNumber:
      return check.Put(*view.put());
    case Field::kDeleteRangeFieldNumber:
      return check.Delete(*view.delete_range());
    case Field::kRangeFieldNumber:
      return Judged<pb::RangeRequest>(request,
                                      [&](const auto& r) { return check.Read(r.key(), r.range_end()); });
    case Field::kTxnFieldNumber:
      return check.Txn(*view.txn());
    case Field::kLeaseRevokeFieldNumber:
      return Judged<pb::LeaseRevokeRequest>(request, [&](const auto& r) { return check.LeaseKeys(r.id()); });
    case Field::kAuthUserGetFieldNumber:  // a user may read its own entry
      return Judged<authpb::UserGet>(
          request, [&](const auto& r) { return r.name() == caller.user ? Error::kOk : check.Admin(); });
    case Field::kAuthRoleGetFieldNumber:
      return Judged<authpb::RoleGet>(request, [&](const auto& r) {
        return auth.HasRole(caller.user, r.role()) ? Error::kOk : check.Admin();
      });
    case Field::kAuthEnableFieldNumber:
    case Field::kAuthDisableFieldNumber:
    case Field::kAuthUserAddFieldNumber:
    case Field::kAuthUserDeleteFieldNumber:
    case Field::kAuthUserChangePasswordFieldNumber:
    case Field::kAuthUserGrantRoleFieldNumber:
    case Field::kAuthUserRevokeRoleFieldNumber:
    case Field::kAuthUserListFieldNumber:
    case Field::kAuthRoleListFieldNumber:
    case Field::kAuthRoleAddFieldNumber:
    case Field::kAuthRoleDeleteFieldNumber:
    case Field::kAuthRoleGrantPermissionFieldNumber:
    case Field::kAuthRoleRevokePermissionFieldNumber:
      return check.Admin();
    default:
      return Error::kOk;
  }
}

}  // namespace kvd::server
