// Leases. Each function checks whether its caller may use the lease. Reserved leases do not exist here
// (IsReservedLease); members revoke them with Gate::Propose.
//
// Thread-safety: thread-safe. Ownership: borrows the gate and the node.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/errors/error.h"
#include "server/auth/auth_store.h"
#include "server/lease/lessor.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/requester.h"

namespace kvd::server {

class Gate;
class Node;

class LeaseGate {
 public:
  LeaseGate(Gate& gate, Node& node) : gate_(gate), node_(node) {}

  // An ID that no lease has.
  int64_t NewId();
  // Errors, besides those of Gate::Propose: kLeaseTtlTooLarge, kLeaseExists.
  void Grant(const Caller& caller, int64_t id, int64_t ttl_s, ApplyCallback done, Requester requester = {});
  // Errors, besides those of Gate::Propose: kLeaseNotFound.
  void Revoke(const Caller& caller, int64_t id, ApplyCallback done, Requester requester = {});
  // As LeaseKeeper::Renew. A keep-alive that is refused gets its error once it is the first one. Errors: kStopped,
  // the kTimeout family, and those of permissions.
  void Renew(const Caller& caller, std::vector<int64_t> ids,
             absl::AnyInvocable<void(Error, std::vector<int64_t> ttls)> done);
  // The same errors, and kLeaseNotFound. The caller needs a permission only if it asks for the `keys` of the
  // lease. `may_list` is asked before a long list of keys (LeaseKeeper::TimeToLive).
  void TimeToLive(const Caller& caller, int64_t id, bool keys,
                  absl::AnyInvocable<void(Error, const Lessor::Info&)> done,
                  std::function<bool(size_t bytes)> may_list = nullptr);
  // The leases of clients, ordered by expiry. Errors: those of permissions.
  ErrorOr<std::vector<int64_t>> List(const Caller& caller) const;

  // For estimates of the size of responses, as in Lessor.
  size_t KeyListBytes(int64_t id) const;
  size_t count() const;

 private:
  // Whether the caller may read, or write, every key that is attached to the lease.
  Error CheckKeysOf(const Caller& caller, int64_t id, AuthStore::Access access) const;

  Gate& gate_;
  Node& node_;
};

}  // namespace kvd::server
