#include "server/node/integrity/member_hash.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/json.h"

namespace kvd::server {
namespace {

// Members with an equal value have equal data.
struct DataKey {
  // The member had something that the leader did not have later.
  bool ahead = false;
  int64_t compact_revision = 0;
  uint32_t hash = 0;
  // NOLINTNEXTLINE(modernize-use-nullptr): the check mistakes the operator's result for a pointer
  friend auto operator<=>(const DataKey&, const DataKey&) = default;
};

// Members that have compacted to different revisions may have equal data all the same.
bool HashesDiffer(const DataKey& a, const DataKey& b) {
  return a.compact_revision == b.compact_revision && a.hash != b.hash;
}

}  // namespace

MemberHash ToMemberHash(const storage::HashResult& hash) {
  return {.hash = hash.hash,
          .compact_revision = hash.compact_revision,
          .hash_revision = hash.hash_revision,
          .current_revision = hash.current_revision,
          .can_fence = true,
          .of_compaction = hash.of_compaction};
}

bool AreOfOneKind(const MemberHash& a, const MemberHash& b) {
  return !a.of_compaction || !b.of_compaction || *a.of_compaction == *b.of_compaction;
}

std::string HashRequest(int64_t revision) {
  return absl::StrCat("{\"revision\":", revision, "}");
}

absl::StatusOr<MemberHash> ReadMemberHash(std::string_view json) {
  const absl::StatusOr<base::Json> answer = base::ParseJson(json);
  int64_t hash = 0;  // Go leaves out what is 0
  int64_t can_fence = 0;
  int64_t of_compaction = -1;
  MemberHash out;
  bool valid = answer.ok() && answer->is_object() && base::ReadInteger(*answer, "hash", &hash) && hash >= 0 &&
               hash <= std::numeric_limits<uint32_t>::max() &&
               base::ReadInteger(*answer, "compact_revision", &out.compact_revision) &&
               base::ReadInteger(*answer, "hash_revision", &out.hash_revision) &&
               base::ReadInteger(*answer, "kvdcanfence", &can_fence) &&
               base::ReadInteger(*answer, "kvdofcompaction", &of_compaction);
  if (valid) {
    const auto header = answer->find("header");
    valid = header == answer->end() ||
            (header->is_object() && base::ReadInteger(*header, "revision", &out.current_revision));
  }
  if (!valid) return absl::InvalidArgumentError("not a response about a hash");
  out.hash = static_cast<uint32_t>(hash);
  out.can_fence = can_fence != 0;
  if (of_compaction >= 0) out.of_compaction = of_compaction != 0;
  return out;
}

HashVerdict CompareHashes(std::vector<HashedMember> members, uint64_t leader, const HashLimits& limits) {
  const auto own = std::find_if(members.begin(), members.end(),
                                [leader](const HashedMember& member) { return member.id == leader; });
  KVD_CHECK(own != members.end() && own->hash.has_value(), "the leader has hashed its data");
  const MemberHash leaders_hash = *own->hash;
  for (HashedMember& member : members) {
    if (member.hash && member.hash->hash != leaders_hash.hash && !AreOfOneKind(*member.hash, leaders_hash))
      member.hash.reset();
  }
  auto key_of = [&limits](const MemberHash& hash) {
    const bool ahead =
        hash.current_revision > limits.current_revision || hash.compact_revision > limits.compact_revision;
    return DataKey{ahead, hash.compact_revision, hash.hash};
  };
  const DataKey leaders = key_of(leaders_hash);
  std::map<DataKey, size_t> voters_with;
  size_t voters = 0;
  for (const HashedMember& member : members) {
    if (member.votes) ++voters;
    if (!member.hash) continue;
    voters_with[key_of(*member.hash)] += member.votes ? 1 : 0;
  }

  const auto [most, most_voters] =
      *std::max_element(voters_with.begin(), voters_with.end(),
                        [](const auto& a, const auto& b) { return a.second < b.second; });
  const bool majority = most_voters > voters / 2;
  HashVerdict verdict;
  for (const HashedMember& member : members) {
    if (!member.hash) continue;
    const DataKey key = key_of(*member.hash);
    const bool is_leader = member.id == leader;
    if (!is_leader && (key.ahead || key.compact_revision == leaders.compact_revision)) ++verdict.compared;
    if (majority) {
      // A member that is neither the leader nor ahead of it may only be slow.
      const bool lacks_or_adds = is_leader ? most.ahead : key.ahead && most == leaders;
      if (HashesDiffer(key, most) || lacks_or_adds) verdict.different.push_back(member.id);
    } else {
      verdict.unclear = verdict.unclear || key.ahead ||
                        std::any_of(voters_with.begin(), voters_with.end(),
                                    [&key](const auto& other) { return HashesDiffer(key, other.first); });
    }
  }
  verdict.complete = verdict.compared + 1 == members.size();
  return verdict;
}

}  // namespace kvd::server
