#include "server/gate/cluster_gate.h"

#include <utility>

#include "server/gate/gate.h"
#include "server/node/node.h"

namespace kvd::server {

std::shared_ptr<const ClusterView> ClusterGate::View() const {
  return node_.cluster().View();
}

ErrorOr<std::vector<Member>> ClusterGate::List(const Caller& caller) const {
  if (Error refused = gate_.CheckUser(caller); refused != Error::kOk) return refused;
  return View()->Members();
}

std::string ClusterGate::VersionJson() const {
  return server::VersionJson(*View());
}

uint64_t ClusterGate::NewMemberId(const std::vector<std::string>& peer_urls) const {
  return node_.members().NewMemberId(peer_urls);
}

void ClusterGate::AddMember(const Caller& caller, const Member& member, MembersCallback done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return done(refused, {});
  node_.members().Add(member, std::move(done));
}

void ClusterGate::RemoveMember(const Caller& caller, uint64_t id, MembersCallback done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return done(refused, {});
  node_.members().Remove(id, std::move(done));
}

void ClusterGate::UpdateMember(const Caller& caller, uint64_t id, std::vector<std::string> peer_urls,
                               MembersCallback done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return done(refused, {});
  node_.members().Update(id, std::move(peer_urls), std::move(done));
}

void ClusterGate::PromoteMember(const Caller& caller, uint64_t id, MembersCallback done,
                                std::string_view token) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return done(refused, {});
  node_.members().Promote(id, std::move(done), token);
}

}  // namespace kvd::server
