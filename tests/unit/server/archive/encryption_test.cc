#include "server/archive/encryption.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "archiver_fixture.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

class ArchiveKeyTest : public ArchiverTest {
 protected:
  using Ability = Archiver::Ability;

  // Lets a member with a key of this letter, or none, lead for a minute.
  Ability Lead(char letter, const LogSource::OtherWriters& others = {}, uint64_t epoch = 1) {
    Member& member = *members_.emplace_back(std::make_unique<Member>(
        *this, members_.size() + 1, std::chrono::seconds(1), std::string(letter == 0 ? 0 : 32, letter)));
    member.log.others = others;
    member.log.state.epoch = epoch;
    member.log.Write(static_cast<int>(10 * members_.size()));
    member.archiver.Start();
    scheduler_.RunFor(std::chrono::minutes(1));
    member.log.leads = false;
    scheduler_.RunFor(std::chrono::seconds(2));
    return member.archiver.ability();
  }
  std::map<std::string, std::string> Contents() {
    std::map<std::string, std::string> files;
    for (const std::string& directory : fs_.List("/backup").value_or(std::vector<std::string>())) {
      for (const std::string& name : fs_.List("/backup/" + directory).value_or(std::vector<std::string>())) {
        const std::string path = base::StrCat("/backup/", directory, "/", name);
        files[path] = base::ReadFile(fs_, path).value();
      }
    }
    return files;
  }

  std::vector<std::unique_ptr<Member>> members_;
};

TEST_F(ArchiveKeyTest, WithoutTheKey_NothingIsWritten) {
  ASSERT_EQ(Lead('a'), Ability::kAble);
  const auto before = Contents();
  for (const uint64_t epoch : {1U, 2U}) {
    EXPECT_EQ(Lead(0, {}, epoch), Ability::kWrongKey);
    EXPECT_EQ(Lead('b', {}, epoch), Ability::kWrongKey);
  }
  EXPECT_TRUE(Contents() == before);
  EXPECT_EQ(Lead('a'), Ability::kAble);
  EXPECT_EQ(Timelines().size(), 1U);
}

TEST_F(ArchiveKeyTest, DamagedFiles_AreNotTakenForAnotherKey) {
  ASSERT_EQ(Lead('a'), Ability::kAble);
  for (auto [path, bytes] : Contents()) {
    if (path.find("/base-") != std::string::npos) continue;
    bytes[path.ends_with(kNewestName) ? 0 : bytes.size() - 1] ^= 1;
    ASSERT_TRUE(base::WriteFileAtomically(fs_, path, bytes).ok());
  }
  EXPECT_EQ(Lead(0), Ability::kWrongKey);
  EXPECT_EQ(Lead('a'), Ability::kAble);
  EXPECT_EQ(Timelines().size(), 2U);
}

TEST_F(ArchiveKeyTest, EncryptionBegins_OnceAllVotersHaveAKey) {
  EXPECT_EQ(Lead(0, {.some_with_key = true}), Ability::kWrongKey);
  EXPECT_NE(Lead(0, {.incomplete = true}), Ability::kAble);
  EXPECT_TRUE(Contents().empty());
  ASSERT_EQ(Lead(0), Ability::kAble);
  EXPECT_EQ(Lead('a', {.some_without_key = true}), Ability::kWrongKey);
  EXPECT_EQ(Lead(0, {.some_with_key = true}), Ability::kAble);
  EXPECT_EQ(Timelines().size(), 1U);
  EXPECT_EQ(Lead('a', {.some_with_key = true}), Ability::kAble);
  EXPECT_EQ(Timelines().size(), 2U);
  EXPECT_EQ(Lead(0), Ability::kWrongKey);
}

TEST_F(ArchiveKeyTest, AnotherCluster_WritesNoPlainFilesBesideEncryptedOnes) {
  ASSERT_EQ(Lead('a'), Ability::kAble);
  const auto of_other_cluster = [this](const std::string& key) {
    return FindEncryption(*SealTarget(MakeFileTarget(fs_, "/backup", 0, 1), key), 8, 1).value();
  };
  EXPECT_EQ(of_other_cluster(""), Encryption::kOtherKey);
  EXPECT_EQ(of_other_cluster(std::string(32, 'b')), Encryption::kUndecided);
}

TEST_F(ArchiverTest, Retention_IsTheLongestOfTheVoters) {
  using std::chrono::hours;
  Member member(*this, 1, std::chrono::minutes(10));
  member.log.others.retentions = {hours(24 * 10)};
  member.archiver.Start();
  for (int day = 0; day < 13; ++day) {
    member.log.Write(1);
    scheduler_.RunFor(hours(24));
  }
  EXPECT_NEAR(static_cast<double>(Timelines().at(0).bases.size()), 11, 1);
}

}  // namespace
}  // namespace kvd::server::archive
