#include "server/membership/renamed_data/renames.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "support/mem_file_system.h"

namespace kvd::server {
namespace {

using ::testing::ElementsAre;

void MakeMember(base::FileSystem& fs, const std::string& content) {
  ASSERT_TRUE(fs.CreateDirs("/data/member").ok());
  ASSERT_TRUE(fs.CreateDirs("/log").ok());
  for (const char* path : {"/data/member/version", "/log/0.wal", "/log/1.wal", "/log/synced"})
    ASSERT_TRUE(base::WriteFileAtomically(fs, path, content).ok());
}

TEST(RenameOldData, MemberThatLeavesTwice_KeepsBothCopies_AndItsLogDirectory) {
  base::MemFileSystem fs;
  for (const char* content : {"first", "second"}) {
    MakeMember(fs, content);
    ASSERT_TRUE(RenameRemoved(fs, "/data", "/log").ok());
  }
  EXPECT_EQ(*base::ReadFile(fs, "/data/member.removed/version"), "second");
  EXPECT_EQ(*base::ReadFile(fs, "/data/member.removed.1/version"), "first");
  EXPECT_THAT(*fs.List("/log"), ElementsAre("log.removed", "log.removed.1"));
  EXPECT_EQ(*base::ReadFile(fs, "/log/log.removed/1.wal"), "first");
}

TEST(RenameOldData, InterruptedAtEachStep_LeavesTheMemberWhole_OrItsStartFinishes) {
  bool has_failed = true;
  for (int failing = 0; has_failed; ++failing) {
    base::MemFileSystem fs;
    MakeMember(fs, "data");
    int steps = 0;
    fs.SetFaultHook([&](base::MemFileSystem::Op, const std::string&) {
      return steps++ >= failing ? absl::UnavailableError("the power fails") : absl::OkStatus();
    });
    RenameRemoved(fs, "/data", "/log").IgnoreError();
    fs.SetFaultHook(nullptr);
    has_failed = steps > failing;
    ASSERT_TRUE(FinishRenamingRemoved(fs, "/data", "/log").ok());
    const std::string log = *fs.Exists("/data/member") ? "/log" : "/log/log.removed";
    for (const char* name : {"/0.wal", "/1.wal", "/synced"})
      EXPECT_TRUE(*fs.Exists(log + name)) << failing << name;
  }
}

TEST(RenameOldData, NamesOfAllReleases_AreFound) {
  base::MemFileSystem fs;
  const std::vector<std::string> members = {"/d/kvd/member.broken",   "/d/kvd/member.broken.~1~",
                                            "/d/kvd/member.broken-2", "/d/kvd/member.removed",
                                            "/d/kvd.broken.1/member", "/d/kvd/before-salvage/member"};
  const std::vector<std::string> logs = {"/d/wal/log.broken", "/d/wal/log.broken.1", "/d/wal.broken",
                                         "/d/wal.removed"};
  for (const auto& paths : {members, logs, {"/d/kvd/member", "/d/kvd2/member", "/d/wal2"}}) {
    for (const std::string& path : paths) ASSERT_TRUE(fs.CreateDirs(path).ok());
  }
  EXPECT_THAT(RenamedMembers(fs, "/d/kvd/"), testing::UnorderedElementsAreArray(members));
  EXPECT_THAT(RenamedLogs(fs, "/d/wal"), testing::UnorderedElementsAreArray(logs));
  EXPECT_EQ(ReasonOfName("before-salvage"), RenameReason::kSalvage);
  EXPECT_EQ(ReasonOfName("member"), std::nullopt);
}

}  // namespace
}  // namespace kvd::server
