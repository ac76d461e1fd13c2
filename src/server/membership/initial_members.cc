#include "server/membership/initial_members.h"

#include <algorithm>
#include <utility>

#include "server/membership/cluster.h"

namespace kvd::server {
namespace {

bool HasOneOf(const Member& member, const std::vector<std::string>& peer_urls) {
  return std::find_first_of(member.peer_urls.begin(), member.peer_urls.end(), peer_urls.begin(),
                            peer_urls.end()) != member.peer_urls.end();
}

}  // namespace

uint64_t InitialMemberList::cluster_id() const {
  std::vector<uint64_t> ids;
  ids.reserve(members.size());
  for (const Member& member : members) ids.push_back(member.id);
  return ClusterIdOf(std::move(ids));
}

bool InitialMemberList::Lists(const std::vector<std::string>& peer_urls) const {
  return std::any_of(members.begin(), members.end(),
                     [&](const Member& initial_member) { return HasOneOf(initial_member, peer_urls); });
}

size_t InitialMemberList::CountUnlisted(const ClusterView& view) const {
  return static_cast<size_t>(std::count_if(
      view.members.begin(), view.members.end(),
      [this](const auto& entry) { return !entry.second.is_read_replica && !Lists(entry.second.peer_urls); }));
}

const Member* FindByPeerUrls(const ClusterView& view, const std::vector<std::string>& peer_urls) {
  for (const auto& [id, member] : view.members) {
    if (HasOneOf(member, peer_urls)) return &member;
  }
  return nullptr;
}

}  // namespace kvd::server
