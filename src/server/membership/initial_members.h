// The members that --initial-cluster lists, for a member that runs with --initial-cluster-state=auto. If all of
// them lose their data, they found the cluster again. So they must be a majority of it (decision 27).
//
// Thread-safety: values and pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/membership/member_entry.h"

namespace kvd::server {

struct ClusterView;  // server/membership/cluster.h

// On the peer port of a founder without data: see server/node/cluster/initial_member_notices.h.
inline constexpr std::string_view kInitialMemberNoticePath = "/members/running";
// On the peer port of a member without data: what it waits for, as text.
inline constexpr std::string_view kObstaclePath = "/members/obstacle";

// The field of a request to join that has Founders::token.
inline constexpr char kJoinTokenField[] = "clusterToken";
// The login in such a request. These three are hexadecimal, because they need not be UTF-8.
inline constexpr char kJoinUserField[] = "user";
inline constexpr char kJoinPasswordField[] = "password";
// Present if the settings of the sender do not name the member that it asks.
inline constexpr char kJoinUnlistedField[] = "unlisted";

struct InitialMemberList {
  std::vector<Member> members =
      {};  // with the IDs that they have in a new cluster; empty without the setting

  bool is_open = false;  // any member may join
  // If set, a member that joins with another token is refused.
  std::string token = {};

  // Of the cluster that they found.
  uint64_t cluster_id() const;
  // Whether a founder has one of these peer URLs.
  bool Lists(const std::vector<std::string>& peer_urls) const;
  // The members of `view` that are neither founders nor read replicas.
  size_t CountUnlisted(const ClusterView& view) const;
  // Whether the founders are a majority beside so many other members.
  bool Outnumber(size_t unlisted) const { return members.size() > unlisted; }
};

// A member of `view` with one of these peer URLs; null if there is none.
const Member* FindByPeerUrls(const ClusterView& view, const std::vector<std::string>& peer_urls);

}  // namespace kvd::server
