// The hashes of members' data: how members ask one another for them, and which members they show to have
// other data than the rest.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/requests.h"

namespace kvd::server {

// A member's answer to GET /members/hashkv, for which it gets the revision to hash as JSON.
struct MemberHash {
  uint32_t hash = 0;
  // The revision to which the member had compacted when it calculated the hash. Hashes at one revision are equal
  // only if this is equal as well. For the hash of a compaction (storage/compaction/compaction_hash.h): the compaction before.
  int64_t compact_revision = 0;
  int64_t hash_revision = 0;     // the last revision that the hash covers; 0: etcd 3.5, which does not say it
  int64_t current_revision = 0;  // of the member
  bool can_fence = false;        // the member stops by itself once it is fenced (replica/fence.h)
  std::optional<bool> of_compaction;  // see storage::HashResult; members of etcd do not say it
};
MemberHash ToMemberHash(const storage::HashResult& hash);
// False if one is the hash of a compaction and the other is not: equal data may have different hashes then.
// True if a member does not say it.
bool AreOfOneKind(const MemberHash& a, const MemberHash& b);
std::string HashRequest(int64_t revision);
// Errors: kInvalidArgument.
absl::StatusOr<MemberHash> ReadMemberHash(std::string_view json);

struct HashedMember {
  uint64_t id = 0;
  bool votes = true;
  std::optional<MemberHash> hash;  // all at the same revision; nothing: the member could not say it
};

// What the leader had applied after all members had answered. A member that was ahead of this had something that
// the cluster does not have.
struct HashLimits {
  int64_t current_revision = std::numeric_limits<int64_t>::max();
  int64_t compact_revision = std::numeric_limits<int64_t>::max();
};

struct HashVerdict {
  // Members that have other data than a majority of the voters, which agree. In the order of the arguments.
  std::vector<uint64_t> different;
  // The data of members differ, and no majority of the voters is known to agree.
  bool unclear = false;
  size_t compared = 0;    // members that the leader's hash could be compared with
  bool complete = false;  // these were all others

  bool AnyDifferent() const { return unclear || !different.empty(); }
};
// REQUIRES: `leader` is one of the members, and has a hash.
HashVerdict CompareHashes(std::vector<HashedMember> members, uint64_t leader, const HashLimits& limits);

}  // namespace kvd::server
