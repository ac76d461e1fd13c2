#include "server/gate/lease_gate.h"

#include <limits>
#include <string>
#include <utility>

#include "server/gate/gate.h"
#include "server/node/node.h"
#include "server/replica/permission.h"

namespace kvd::server {

int64_t LeaseGate::NewId() {
  int64_t id = 0;
  while (!node_.lessor().IsFree(id)) {
    id = static_cast<int64_t>(node_.replica().NextId() &
                              static_cast<uint64_t>(std::numeric_limits<int64_t>::max()));
  }
  return id;
}

void LeaseGate::Grant(const Caller& caller, int64_t id, int64_t ttl_s, ApplyCallback done,
                      Requester requester) {
  ApplyOutcome refused;
  refused.error = gate_.CheckUser(caller);
  if (refused.error == Error::kOk && ttl_s > kMaxLeaseTtlSeconds) refused.error = Error::kLeaseTtlTooLarge;
  if (refused.error == Error::kOk && IsReservedLease(id)) refused.error = Error::kLeaseExists;
  if (refused.error != Error::kOk) return done(std::move(refused));
  std::string request;
  AppendInt64Field(request, 1, ttl_s);
  AppendInt64Field(request, 2, id);
  gate_.Propose(caller, RequestField::kLeaseGrant, request, std::move(done), requester);
}

void LeaseGate::Revoke(const Caller& caller, int64_t id, ApplyCallback done, Requester requester) {
  ApplyOutcome refused;
  refused.error = gate_.CheckUser(caller);
  if (refused.error == Error::kOk && IsReservedLease(id)) refused.error = Error::kLeaseNotFound;
  if (refused.error != Error::kOk) return done(std::move(refused));
  std::string request;
  AppendInt64Field(request, 1, id);
  gate_.Propose(caller, RequestField::kLeaseRevoke, request, std::move(done), requester);
}

void LeaseGate::Renew(const Caller& caller, std::vector<int64_t> ids,
                      absl::AnyInvocable<void(Error, std::vector<int64_t> ttls)> done) {
  // A permission is checked key by key, on the thread of the connection.
  constexpr size_t kMostKeyListBytes = size_t{1} << 20;
  size_t key_list_bytes = 0;
  size_t allowed = 0;
  for (; allowed < ids.size() && key_list_bytes < kMostKeyListBytes; ++allowed) {
    const int64_t id = ids[allowed];
    const Error refused = CheckKeysOf(caller, id, AuthStore::Access::kWrite);
    if (refused != Error::kOk || IsReservedLease(id)) {
      if (allowed > 0) break;
      return refused == Error::kOk ? done(Error::kOk, {0}) : done(refused, {});
    }
    if (node_.auth().enabled()) key_list_bytes += node_.lessor().KeyListBytes(id);
  }
  ids.resize(allowed);
  node_.leases().Renew(std::move(ids), std::move(done));
}

void LeaseGate::TimeToLive(const Caller& caller, int64_t id, bool keys,
                           absl::AnyInvocable<void(Error, const Lessor::Info&)> done,
                           std::function<bool(size_t bytes)> may_list) {
  if (Error refused = gate_.CheckUser(caller); refused != Error::kOk) return done(refused, {});
  if (IsReservedLease(id)) return done(Error::kLeaseNotFound, {});
  if (!node_.auth().enabled()) {
    return node_.leases().TimeToLive(id, keys, std::move(done), std::move(may_list));
  }
  // The answer may come from the leader, which does not know the caller.
  node_.leases().TimeToLive(
      id, keys,
      [&auth = node_.auth(), caller, done = std::move(done)](Error error, const Lessor::Info& info) mutable {
        const bool is_admin = auth.CheckAdmin(caller) == Error::kOk;
        for (const std::string& key : info.keys) {
          if (error != Error::kOk || is_admin) break;
          error = auth.CheckKeys(caller, AuthStore::Access::kRead, key, {});
        }
        if (error != Error::kOk) return done(error, {});
        done(error, info);
      },
      std::move(may_list));
}

ErrorOr<std::vector<int64_t>> LeaseGate::List(const Caller& caller) const {
  if (Error refused = gate_.CheckUser(caller); refused != Error::kOk) return refused;
  std::vector<int64_t> ids;
  for (int64_t id : node_.lessor().Leases()) {
    if (IsReservedLease(id)) continue;
    const Error refused = CheckKeysOf(caller, id, AuthStore::Access::kRead);
    if (refused != Error::kOk) return refused;
    ids.push_back(id);
  }
  return ids;
}

size_t LeaseGate::KeyListBytes(int64_t id) const {
  return node_.lessor().KeyListBytes(id);
}

size_t LeaseGate::count() const {
  return node_.lessor().size();
}

Error LeaseGate::CheckKeysOf(const Caller& caller, int64_t id, AuthStore::Access access) const {
  if (!node_.auth().enabled()) return Error::kOk;
  if (Error refused = gate_.CheckUser(caller); refused != Error::kOk) return refused;
  return CheckLeaseKeys(node_.auth(), node_.lessor(), caller, access, id);
}

}  // namespace kvd::server
