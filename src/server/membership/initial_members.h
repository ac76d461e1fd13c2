// The initial members: those that --initial-cluster lists. With --initial-cluster-state=auto, they create the
// cluster again if all of them lose their data. They must therefore remain a majority of the cluster, or the
// other members could go on as a second cluster (decision 27).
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

// An initial member without data learns at this path of its peer port that the cluster already exists.
inline constexpr std::string_view kInitialMemberNoticePath = "/members/running";
// A member without data says at this path of its peer port what it is waiting for, as text.
inline constexpr std::string_view kObstaclePath = "/members/obstacle";

// The field of a request to join that has InitialMemberList::token.
inline constexpr char kJoinTokenField[] = "clusterToken";
// The login in such a request. These three are hexadecimal, because they need not be UTF-8.
inline constexpr char kJoinUserField[] = "user";
inline constexpr char kJoinPasswordField[] = "password";
// Present if the settings of the sender do not name the member that it asks.
inline constexpr char kJoinUnlistedField[] = "unlisted";

struct InitialMemberList {
  // They have the IDs that they get in a new cluster. Empty without --initial-cluster-state=auto.
  std::vector<Member> members = {};

  bool is_open = false;  // any member may join
  // If set, a member that joins with another token is refused.
  std::string token = {};

  // The ID of the cluster that these members create.
  uint64_t cluster_id() const;
  // Whether an initial member has one of these peer URLs.
  bool Lists(const std::vector<std::string>& peer_urls) const;
  // Counts the members of `view` that are neither initial members nor read replicas.
  size_t CountUnlisted(const ClusterView& view) const;
  // Whether the initial members are a majority beside so many other members.
  bool Outnumber(size_t unlisted) const { return members.size() > unlisted; }
};

// A member of `view` with one of these peer URLs; null if there is none.
const Member* FindByPeerUrls(const ClusterView& view, const std::vector<std::string>& peer_urls);

}  // namespace kvd::server
