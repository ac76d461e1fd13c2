#include "server/node/integrity/member_hash.h"

#include <gtest/gtest.h>

namespace kvd::server {
namespace {

constexpr uint64_t kLeader = 1;

HashedMember With(uint64_t id, uint32_t hash, int64_t compacted = 50, int64_t current = 100) {
  return {id, true, MemberHash{hash, compacted, 100, current, true, std::nullopt}};
}
HashedMember Silent(uint64_t id) {
  return {id, true, std::nullopt};
}
HashedMember Learner(HashedMember member) {
  member.votes = false;
  return member;
}
HashVerdict Compare(const std::vector<HashedMember>& members) {
  return CompareHashes(members, kLeader, {.current_revision = 100, .compact_revision = 50});
}

using Ids = std::vector<uint64_t>;

TEST(CompareHashes, EqualHashes_AreNoFinding) {
  const HashVerdict verdict = Compare({With(1, 7), With(2, 7), Learner(With(3, 7))});
  EXPECT_FALSE(verdict.AnyDifferent());
  EXPECT_EQ(verdict.compared, 2u);
  EXPECT_TRUE(verdict.complete);
}

TEST(CompareHashes, OneOfThreeDiffers_IsNamed) {
  EXPECT_EQ(Compare({With(1, 7), With(2, 8), With(3, 7)}).different, Ids{2});
  EXPECT_EQ(Compare({With(1, 8), With(2, 7), With(3, 7)}).different, Ids{kLeader});
}

TEST(CompareHashes, NoMajority_IsUnclear) {
  for (const auto& members :
       {std::vector{With(1, 7), With(2, 8)}, std::vector{With(1, 7), With(2, 8), Silent(3)},
        std::vector{With(1, 7), With(2, 8), With(3, 9)}}) {
    const HashVerdict verdict = Compare(members);
    EXPECT_TRUE(verdict.unclear);
    EXPECT_EQ(verdict.different, Ids());
  }
}

// Three of five members agree, but with both others fenced one voter of three would be left.
TEST(CompareHashes, Learners_DoNotVote) {
  const HashVerdict verdict =
      Compare({With(1, 7), With(2, 8), With(3, 8), Learner(With(4, 7)), Learner(With(5, 7))});
  EXPECT_EQ(verdict.different, (Ids{1, 4, 5}));
  EXPECT_EQ(Compare({With(1, 7), Learner(With(2, 8))}).different, Ids{2});
}

TEST(CompareHashes, OtherCompactRevision_CannotBeCompared) {
  const HashVerdict verdict = Compare({With(1, 7), With(2, 8, 40), With(3, 7)});
  EXPECT_FALSE(verdict.AnyDifferent());
  EXPECT_EQ(verdict.compared, 1u);
  EXPECT_FALSE(verdict.complete);
  EXPECT_FALSE(Compare({With(1, 7), With(2, 8, 40), Silent(3)}).AnyDifferent());
}

// While no key lives, the hash of a compaction differs from the hash of the same data before the compaction.
TEST(CompareHashes, HashFromBeforeACompaction_CannotBeCompared) {
  HashedMember late = With(2, 8);
  late.hash->of_compaction = false;
  HashedMember compacted = With(1, 7);
  compacted.hash->of_compaction = true;
  HashVerdict verdict = Compare({compacted, late, Silent(3)});
  EXPECT_FALSE(verdict.AnyDifferent());
  EXPECT_FALSE(verdict.complete);

  late.hash->hash = 7;
  EXPECT_EQ(Compare({compacted, late, Silent(3)}).compared, 1u);

  const HashedMember etcd = With(2, 8);  // does not say which hash it is
  EXPECT_TRUE(Compare({compacted, etcd, Silent(3)}).unclear);
}

TEST(CompareHashes, MoreThanTheLeaderHas_IsDifferent) {
  EXPECT_EQ(Compare({With(1, 7), With(2, 7, 50, 101), With(3, 7)}).different, Ids{2});
  EXPECT_EQ(Compare({With(1, 7), With(2, 8, 60), With(3, 7)}).different, Ids{2});
  EXPECT_TRUE(Compare({With(1, 7), With(2, 7, 50, 101), Silent(3)}).unclear);
}

// The fourth member has not applied yet what the second, third and fifth have.
TEST(CompareHashes, LeaderLacksWhatTheMajorityHas_IsDifferent) {
  EXPECT_EQ(Compare({With(1, 7), With(2, 7, 50, 101), With(3, 7, 50, 101), With(4, 7), With(5, 7, 50, 101)})
                .different,
            Ids{kLeader});
}

TEST(ReadMemberHash, AnswersOfMembers) {
  const auto hash = ReadMemberHash(
      R"({"header":{"cluster_id":14841639068965178418,"revision":5},"hash":4201418841,"compact_revision":3})");
  ASSERT_TRUE(hash.ok()) << hash.status();
  EXPECT_EQ(hash->hash, 4201418841u);
  EXPECT_EQ(hash->compact_revision, 3);
  EXPECT_EQ(hash->current_revision, 5);
  EXPECT_FALSE(hash->can_fence);
}

TEST(ReadMemberHash, FieldsThatAreMissing_AreZero) {
  const auto hash = ReadMemberHash(R"({"header":{"hash":7}})");
  ASSERT_TRUE(hash.ok()) << hash.status();
  EXPECT_EQ(hash->hash, 0u);
  EXPECT_EQ(hash->compact_revision, 0);
}

TEST(ReadMemberHash, OtherTexts_AreRefused) {
  for (const char* text : {"", "null", "[]", "{", R"({"hash":"1"})", R"({"hash":-1})",
                           R"({"hash":4294967296})", R"({"header":1})"}) {
    EXPECT_FALSE(ReadMemberHash(text).ok()) << text;
  }
}

}  // namespace
}  // namespace kvd::server
