// An entry of the member list, its ID, and its JSON, which is etcd's. The JSON is used in the `members` table, in
// the context of a configuration change, and in the response to GET /members.
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace kvd::server {

// The prefix of the URLs of an embedded member that has no port. Such a member still needs a peer URL for its
// ID, and a client URL to show etcd that it has run. The API leaves these URLs out.
inline constexpr std::string_view kNoUrl = "unix:///embedded/";

struct Member {
  uint64_t id = 0;
  std::vector<std::string> peer_urls;
  bool is_learner = false;
  // Empty until the member has started and published them.
  std::string name;
  std::vector<std::string> client_urls;
  bool is_read_replica = false;  // only of a learner (read_replicas.h)

  bool IsStarted() const { return !name.empty(); }
  friend bool operator==(const Member&, const Member&) = default;
};

// The ID of a member of a new cluster: a hash of its peer URLs (any order) and the cluster's token.
uint64_t BootstrapMemberId(std::vector<std::string> peer_urls, std::string_view token);
// The ID of a member added to a running cluster: a hash of its peer URLs (any order) and the time.
uint64_t RuntimeMemberId(std::vector<std::string> peer_urls, int64_t unix_seconds);
// The ID of a cluster: a hash of its first members' IDs (any order).
uint64_t ClusterIdOf(std::vector<uint64_t> member_ids);

// {"id":<number>,"peerURLs":[…],"isLearner":true,"name":"…","clientURLs":[…]}; empty fields other than id and
// peerURLs are left out. A read replica also has "kvdReadReplica":true, which other programs skip.
std::string MemberToJson(const Member& member);
// Errors: kInvalidArgument for a text that is not JSON, or that has no usable id.
absl::StatusOr<Member> MemberFromJson(std::string_view json);
// [member,…], the body of GET /members.
std::string MembersToJson(absl::Span<const Member> members);
absl::StatusOr<std::vector<Member>> MembersFromJson(std::string_view json);

// The context of a configuration change: all but its type and node.
struct ConfChangeContext {
  Member member;
  bool is_promote = false;  // an "add" that turns a learner into a voter
  // For the addition of a learner: so many of the present learners do not count against --max-learners.
  int64_t uncounted_learners = 0;
};
// What a promotion or an update makes of a member. The name and the client URLs that it has published stay.
Member AfterChange(Member member, const ConfChangeContext& change);
std::string ConfChangeContextToJson(const ConfChangeContext& context);
absl::StatusOr<ConfChangeContext> ConfChangeContextFromJson(std::string_view json);

// Name and client URLs as older cluster versions replicate them: {"name":"…","clientURLs":[…]}.
struct MemberAttributes {
  std::string name;
  std::vector<std::string> client_urls;
  friend bool operator==(const MemberAttributes&, const MemberAttributes&) = default;
};
std::string MemberAttributesToJson(const MemberAttributes& attributes);
absl::StatusOr<MemberAttributes> MemberAttributesFromJson(std::string_view json);
// Returns the ID in the key under which etcd's v2 API stores a member's attributes,
// "/0/members/<hex id>/attributes". Errors: kInvalidArgument for any other key.
absl::StatusOr<uint64_t> MemberIdFromAttributesKey(std::string_view key);

// {"etcdserver":"3.7.1","etcdcluster":"3.7.0","storage":"3.7.0"}, the response to GET /version. On the peer
// port kvd adds "kvdapplylevel":1 and "kvdreadreplicas":true.
struct VersionReply {
  std::string server;
  std::string cluster;  // "not_decided" until the leader has chosen a cluster version
  std::string storage;  // empty from members older than 3.6
  int apply_level = 0;  // of kvd (server/replica/apply_level.h); 0 for other members
  bool supports_read_replicas = false;
};
std::string VersionReplyToJson(const VersionReply& reply);
absl::StatusOr<VersionReply> VersionReplyFromJson(std::string_view json);

// An ID in hexadecimal digits without padding, such as "8e9e05c52164694d". Errors: kInvalidArgument.
absl::StatusOr<uint64_t> ParseHexId(std::string_view text);

}  // namespace kvd::server
