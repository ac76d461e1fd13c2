// A new data directory is complete or refused, whatever fails, crashes or runs at the same time.
#include "server/recovery/restore/staged_directory.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "support/mem_file_system.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using base::MemFileSystem;

struct Place {
  std::string data, wal;
  std::string log() const { return wal.empty() ? data + "/member/wal" : wal; }
};

// Writes `name` into the place of the database and into that of the log.
absl::Status Fill(const StagedDirectory& target, base::FileSystem& fs, const std::string& name) {
  wal::Options options;
  options.segment_bytes = 4096;
  absl::Status done = wal::Wal::Create(fs, target.wal_dir(), "", options).status();
  for (const std::string& dir : {target.member_dir(), target.wal_dir()}) {
    if (done.ok()) done = base::WriteFileAtomically(fs, dir + "/by", name);
  }
  return done;
}

absl::Status BeginAndPublish(StagedDirectory& target, base::FileSystem& fs, const std::string& name) {
  absl::Status done = target.Begin();
  if (done.ok()) done = Fill(target, fs, name);
  return done.ok() ? target.Publish() : done;
}

absl::Status Make(const Place& place, base::FileSystem& fs, const std::string& name) {
  StagedDirectory target(place.data, place.wal, fs);
  const absl::Status free = target.CheckFree();
  return free.ok() ? BeginAndPublish(target, fs, name) : free;
}

bool IsMadeBy(const Place& place, base::FileSystem& fs, const std::string& name) {
  return base::ReadFile(fs, place.data + "/member/by").value_or("") == name &&
         base::ReadFile(fs, place.log() + "/by").value_or("") == name;
}

// Calls `interfere` before the operation number `step`, whose result it gives.
void AtStep(MemFileSystem& fs, int step, std::function<absl::Status()> interfere) {
  fs.SetFaultHook(
      [step, run = std::move(interfere), count = std::make_shared<int>()](
          MemFileSystem::Op, const std::string&) { return (*count)++ == step ? run() : absl::OkStatus(); });
}

int StepsOf(const Place& place) {
  MemFileSystem fs;
  int steps = 0;
  fs.SetFaultHook([&steps](MemFileSystem::Op, const std::string&) {
    ++steps;
    return absl::OkStatus();
  });
  EXPECT_TRUE(Make(place, fs, "a").ok());
  return steps;
}

// What a crash leaves before that step of a run, if the run has so many.
std::unique_ptr<MemFileSystem> CrashAt(int step, const Place& place, MemFileSystem& fs, double kept) {
  base::Random random(static_cast<uint64_t>(step));
  std::unique_ptr<MemFileSystem> left;
  AtStep(fs, step, [&] {
    left = fs.CrashClone(random, {kept, 0, kept});
    return absl::OkStatus();
  });
  EXPECT_EQ(Make(place, fs, "a"), absl::OkStatus());
  fs.SetFaultHook(nullptr);
  return left;
}

class StagedPlaces : public ::testing::TestWithParam<Place> {};

INSTANTIATE_TEST_SUITE_P(Log, StagedPlaces,
                         ::testing::Values(Place{"/d", ""}, Place{"/d", "/disk/wal"}, Place{"/d", "/d/wal"},
                                           Place{"/d", "/d/logs/wal"}, Place{"/d", "/d/member/log"}));

void ExpectCompleteOrRepeatable(const Place& place, base::FileSystem& fs) {
  const bool may_start = StagedDirectory::CheckNotUnfinished(place.data, place.wal, fs).ok();
  if (IsMadeBy(place, fs, "a")) {
    EXPECT_TRUE(may_start);
    EXPECT_TRUE(absl::IsAlreadyExists(Make(place, fs, "b")));
    EXPECT_TRUE(IsMadeBy(place, fs, "a"));
    return;
  }
  EXPECT_FALSE(may_start && *fs.Exists(place.data + "/member"));
  EXPECT_EQ(Make(place, fs, "b"), absl::OkStatus());
  EXPECT_TRUE(IsMadeBy(place, fs, "b"));
}

absl::Status Replace(const Place& place, base::FileSystem& fs, const std::string& name) {
  StagedDirectory target(place.data, place.wal, fs, /*in_place=*/true);
  const absl::Status free = target.CheckFree();
  return free.ok() ? BeginAndPublish(target, fs, name) : free;
}

// Only the segment of a new log moves into a directory that exists.
bool IsReplacedBy(const Place& place, base::FileSystem& fs, const std::string& name) {
  return base::ReadFile(fs, place.data + "/member/by").value_or("") == name &&
         *wal::Wal::Exists(fs, place.log()) && base::ReadFile(fs, place.log() + "/by").value_or(name) == name;
}

TEST_P(StagedPlaces, InPlace_ErrorOrCrashAtAnyStep_KeepsTheOldDataAndIsRepeatable) {
  const Place& place = GetParam();
  const Place aside{"/d/before-restore-1", place.log().starts_with("/d/member/")
                                               ? "/d/before-restore-1" + place.log().substr(2)
                                               : place.wal + "/before-restore-1"};
  for (int step = 0; !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    MemFileSystem failed;
    ASSERT_TRUE(Make(place, failed, "old").ok());
    base::Random random(static_cast<uint64_t>(step));
    std::vector<std::unique_ptr<MemFileSystem>> outcomes;
    AtStep(failed, step, [&] {
      for (const double kept : {0.0, 1.0}) outcomes.push_back(failed.CrashClone(random, {kept, 0, kept}));
      return absl::InternalError("planted");
    });
    const bool succeeded = Replace(place, failed, "a").ok();
    failed.SetFaultHook(nullptr);
    EXPECT_TRUE(IsReplacedBy(place, failed, "a") || (!succeeded && IsMadeBy(place, failed, "old")));
    if (outcomes.empty()) break;
    for (base::FileSystem* fs : {outcomes[0].get(), outcomes[1].get(), &failed}) {
      const bool may_start = StagedDirectory::CheckNotUnfinished(place.data, place.wal, *fs).ok();
      EXPECT_EQ(may_start, IsMadeBy(place, *fs, "old") || IsReplacedBy(place, *fs, "a"));
      EXPECT_EQ(Replace(place, *fs, "b"), absl::OkStatus());
      EXPECT_TRUE(IsReplacedBy(place, *fs, "b"));
      EXPECT_TRUE(IsMadeBy(aside, *fs, "old") && *wal::Wal::Exists(*fs, aside.log()));
    }
  }
}

TEST_P(StagedPlaces, Crash_AtAnyStep_IsCompleteOrRepeatable) {
  for (int step = 0, steps = StepsOf(GetParam()); step < steps; ++step) {
    for (const double kept : {0.0, 0.5, 1.0}) {
      SCOPED_TRACE(testing::Message() << "step " << step << ", kept " << kept);
      MemFileSystem fs;
      ExpectCompleteOrRepeatable(GetParam(), *CrashAt(step, GetParam(), fs, kept));
    }
  }
}

TEST(StagedDirectory, Crash_AlsoOfTheRepetition_IsCompleteOrRepeatable) {
  const Place place{"/d", "/disk/wal"};
  int without_log = 0;
  for (int first = 0, steps = StepsOf(place); first < steps; ++first) {
    for (int second = 0; second < 2 * steps; ++second) {
      SCOPED_TRACE(testing::Message() << "steps " << first << " and " << second);
      MemFileSystem fs;
      const std::unique_ptr<MemFileSystem> once = CrashAt(first, place, fs, 1);
      if (!*once->Exists("/d/member") || *once->Exists(place.wal)) break;
      ++without_log;
      once->MakeDurable();
      if (const auto twice = CrashAt(second, place, *once, 0.5)) ExpectCompleteOrRepeatable(place, *twice);
    }
  }
  EXPECT_GT(without_log, 0);
}

TEST_P(StagedPlaces, Error_AtAnyStep_LeavesNoMember) {
  const Place& place = GetParam();
  for (int step = 0, steps = StepsOf(place); step < steps; ++step) {
    SCOPED_TRACE(step);
    MemFileSystem fs;
    AtStep(fs, step, [] { return absl::DataLossError("EIO"); });
    const bool made = Make(place, fs, "a").ok();
    EXPECT_EQ(*fs.Exists(place.data + "/member"), made);
    EXPECT_EQ(IsMadeBy(place, fs, "a"), made);
    ExpectCompleteOrRepeatable(place, fs);
  }
}

// The second run checks its place first, and goes on before each step of the first one in turn.
void ExpectOneSucceeds(const Place& first, const Place& second) {
  for (int step = 0, steps = StepsOf(first); step < steps; ++step) {
    SCOPED_TRACE(step);
    MemFileSystem fs;
    auto other = std::make_unique<StagedDirectory>(second.data, second.wal, fs);
    ASSERT_TRUE(other->CheckFree().ok());
    bool other_made = false;
    AtStep(fs, step, [&] {
      other_made = BeginAndPublish(*other, fs, "b").ok();
      other = nullptr;
      return absl::OkStatus();
    });
    const bool made = Make(first, fs, "a").ok();
    EXPECT_NE(made, other_made);
    EXPECT_TRUE(made ? IsMadeBy(first, fs, "a") : IsMadeBy(second, fs, "b"));
  }
}

TEST_P(StagedPlaces, TwoRuns_SamePlace_OneSucceeds) {
  ExpectOneSucceeds(GetParam(), GetParam());
}

TEST(StagedDirectory, TwoRuns_SameLog_OneSucceeds) {
  ExpectOneSucceeds({"/d", "/wal"}, {"/e", "/wal"});
}

class StagedPaths : public ::testing::Test {
 protected:
  StagedPaths() { std::filesystem::create_directories(dir_ + "/other"); }
  ~StagedPaths() override { std::filesystem::remove_all(dir_); }

  const std::string dir_ = ::testing::TempDir() + "staged_directory_test";
  base::FileSystem& fs_ = base::PosixFileSystem();
};

TEST_F(StagedPaths, Log_OtherSpellings_NoMemberBeforePublish) {
  std::filesystem::create_directory_symlink(dir_, dir_ + "/link");
  for (const char* wal : {"/./d/member/wal", "/link/d/member/wal/", "/other/../d/member/wal", "/d/wal/."}) {
    SCOPED_TRACE(wal);
    StagedDirectory target(dir_ + "/d", dir_ + wal, fs_);
    ASSERT_EQ(target.CheckFree(), absl::OkStatus());
    ASSERT_EQ(target.Begin(), absl::OkStatus());
    ASSERT_EQ(Fill(target, fs_, "a"), absl::OkStatus());
    EXPECT_FALSE(std::filesystem::exists(dir_ + "/d/member"));
    EXPECT_EQ(target.Publish(), absl::OkStatus());
    EXPECT_TRUE(IsMadeBy({dir_ + "/d", dir_ + wal}, fs_, "a"));
    std::filesystem::remove_all(dir_ + "/d");
  }
}

TEST_F(StagedPaths, Log_InTheWayOfTheData_IsRefusedFirst) {
  for (const char* wal : {"/w/d", "/w", "/w/d/member", "/w/d/member.unfinished/x", "/w/d/member/rocksdb"}) {
    const absl::Status free = StagedDirectory(dir_ + "/w/d", dir_ + wal, fs_).CheckFree();
    EXPECT_TRUE(absl::IsInvalidArgument(free)) << wal << ": " << free;
  }
  EXPECT_FALSE(StagedDirectory(dir_ + "/w.unfinished", dir_ + "/w", fs_).CheckFree().ok());
}

TEST_F(StagedPaths, SymbolicLinks_InThePlacesToBuild_AreNotFollowed) {
  ASSERT_TRUE(base::WriteFileAtomically(fs_, dir_ + "/other/file", "kept").ok());
  std::filesystem::create_directory(dir_ + "/d");
  for (const auto& [link, to] :
       {std::pair{"/d/member.unfinished", "/other"}, {"/wal.unfinished", "/other"}, {"/wal", "/nothing"}}) {
    std::filesystem::create_directory_symlink(dir_ + to, dir_ + link);
    EXPECT_TRUE(absl::IsAlreadyExists(Make({dir_ + "/d", dir_ + "/wal"}, fs_, "a"))) << link;
    EXPECT_EQ(*fs_.List(dir_ + "/other"), std::vector<std::string>{"file"});
    std::filesystem::remove(dir_ + link);
  }
}

}  // namespace
}  // namespace kvd::server
