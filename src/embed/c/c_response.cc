#include "embed/c/c_response.h"

#include <variant>

namespace kvd::embed {
namespace {

kvd_kv KeyToC(const KeyValue& kv) {
  return {ToC(kv.key), ToC(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease};
}

kvd_range RangeToC(const KeyRange& keys) {
  const std::string& end = keys.range_end();
  // The empty key is sent as one zero byte.
  const kvd_bytes key = ToC(keys.key());
  const std::string_view zero("\0", 1);
  if (end.empty()) return kvd_only(key);
  if (end == zero) return keys.key() == zero ? kvd_prefix(ToC("")) : kvd_from(key);
  if (end == KeyRange::Prefix(keys.key()).range_end()) return kvd_prefix(key);
  return kvd_between(key, ToC(end));
}

}  // namespace

template <typename From, typename Convert>
auto CResponse::Array(const From* first, size_t count, Convert convert) {
  using To = decltype(convert(*first));
  if (count == 0) return static_cast<To*>(nullptr);
  std::vector<To> converted;
  converted.reserve(count);
  for (size_t i = 0; i < count; ++i) converted.push_back(convert(first[i]));
  return Keep(std::move(converted))->data();
}

const kvd_bytes* CResponse::Texts(const std::vector<std::string>& texts) {
  return Array(texts.data(), texts.size(), ToC);
}

void CResponse::ShowKeys(const KeyValue* first, size_t count, kvd_response* to) {
  to->kvs = Array(first, count, KeyToC);
  to->kv_count = count;
}

void CResponse::ShowMembers(const MemberInfo* first, size_t count, kvd_response* to) {
  to->members = Array(first, count, [this](const MemberInfo& member) {
    return kvd_member_info{member.id,
                           ToC(member.name),
                           Texts(member.peer_urls),
                           member.peer_urls.size(),
                           Texts(member.client_urls),
                           member.client_urls.size(),
                           member.is_learner};
  });
  to->member_count = count;
}

void CResponse::Show(int64_t revision, kvd_response* to) {
  to->revision = revision;
}

void CResponse::Show(bool yes, kvd_response* to) {
  to->yes = yes;
}

void CResponse::Show(const SnapshotInfo& snapshot, kvd_response* to) {
  to->count = snapshot.bytes;
}

void CResponse::Show(const std::optional<KeyValue>& kv, kvd_response* to) {
  if (kv) ShowKeys(&*kv, 1, to);
}

void CResponse::Show(const std::vector<KeyValue>& kvs, kvd_response* to) {
  ShowKeys(kvs.data(), kvs.size(), to);
}

void CResponse::Show(const Page& page, kvd_response* to) {
  Show(page.kvs, to);
  to->revision = page.revision;
  to->count = page.count;
  to->more = page.more;
}

void CResponse::Show(const Written& written, kvd_response* to) {
  Show(written.previous, to);
  to->revision = written.revision;
}

void CResponse::Show(const Erased& erased, kvd_response* to) {
  Show(erased.previous, to);
  to->revision = erased.revision;
  to->count = erased.count;
}

void CResponse::Show(const TxnResult& txn, kvd_response* to) {
  to->responses = Array(txn.results.data(), txn.results.size(), [this](const OpResult& result) {
    kvd_response* inner = Keep(kvd_response{});
    std::visit([&](const auto& response) { Show(response, inner); }, result.response);
    return static_cast<const kvd_response*>(inner);
  });
  to->response_count = txn.results.size();
  to->yes = txn.conditions_held;
  to->revision = txn.revision;
}

void CResponse::Show(const Changes& changes, kvd_response* to) {
  to->changes = Array(changes.events.data(), changes.events.size(), [this](const Change& change) {
    return kvd_change{change.is_delete, KeyToC(change.kv),
                      change.previous ? Keep(KeyToC(*change.previous)) : nullptr};
  });
  to->change_count = changes.events.size();
  to->revision = changes.revision;
}

void CResponse::Show(const LeaseInfo& lease, kvd_response* to) {
  to->leases = Keep(kvd_lease_info{lease.id, lease.ttl.count(), lease.remaining.count()});
  to->lease_count = 1;
  Show(lease.keys, to);
}

void CResponse::Show(const std::vector<int64_t>& lease_ids, kvd_response* to) {
  to->leases = Array(lease_ids.data(), lease_ids.size(), [](int64_t id) { return kvd_lease_info{id, 0, 0}; });
  to->lease_count = lease_ids.size();
}

void CResponse::Show(const std::vector<std::string>& names, kvd_response* to) {
  to->names = Texts(names);
  to->name_count = names.size();
}

void CResponse::Show(const MemberStatus& status, kvd_response* to) {
  to->status = Keep(kvd_member_status{status.member_id, status.cluster_id, status.leader_id, status.is_leader,
                                      status.is_learner, status.revision, status.raft_term, status.raft_index,
                                      status.applied_index, status.database_bytes, status.used_bytes,
                                      ToC(status.version)});
  Show(status.errors, to);
}

void CResponse::Show(const MemberInfo& member, kvd_response* to) {
  ShowMembers(&member, 1, to);
}

void CResponse::Show(const std::vector<MemberInfo>& members, kvd_response* to) {
  ShowMembers(members.data(), members.size(), to);
}

void CResponse::Show(const std::vector<Permission>& permissions, kvd_response* to) {
  to->permissions = Array(permissions.data(), permissions.size(), [](const Permission& permission) {
    return kvd_permission{RangeToC(permission.keys), static_cast<int>(permission.access)};
  });
  to->permission_count = permissions.size();
}

}  // namespace kvd::embed
