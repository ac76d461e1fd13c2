// The members of the cluster. Every user may list them; only an administrator may change them.
//
// Thread-safety: thread-safe. Ownership: borrows the gate and the node.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/errors/error.h"
#include "server/auth/auth_store.h"
#include "server/membership/cluster.h"

namespace kvd::server {

class Gate;
class Node;

class ClusterGate {
 public:
  // `members` is the whole cluster after the change.
  using MembersCallback = absl::AnyInvocable<void(Error, std::vector<Member> members)>;

  ClusterGate(Gate& gate, Node& node) : gate_(gate), node_(node) {}

  // What this member has applied, for the member's own use.
  std::shared_ptr<const ClusterView> View() const;
  // The same for a client. Errors: those of Gate::CheckUser.
  ErrorOr<std::vector<Member>> List(const Caller& caller) const;
  // The body of GET /version.
  std::string VersionJson() const;

  // An ID for a new member with these URLs that no member has or had.
  uint64_t NewMemberId(const std::vector<std::string>& peer_urls) const;
  // Errors: those of etcd's membership rules, kUnhealthy, kNoLeader, kStopped, the kTimeout family, and those
  // of Gate::CheckAdmin.
  void AddMember(const Caller& caller, const Member& member, MembersCallback done);
  void RemoveMember(const Caller& caller, uint64_t id, MembersCallback done);
  void UpdateMember(const Caller& caller, uint64_t id, std::vector<std::string> peer_urls,
                    MembersCallback done);
  void PromoteMember(const Caller& caller, uint64_t id, MembersCallback done, std::string_view token = "");

 private:
  Gate& gate_;
  Node& node_;
};

}  // namespace kvd::server
