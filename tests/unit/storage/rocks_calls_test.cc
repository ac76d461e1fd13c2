#include "storage/engine/rocks_calls.h"

#include <gtest/gtest.h>

#include <cerrno>
#include <memory>
#include <string>

#include "storage_test_util.h"

namespace kvd::storage {
namespace {

// Fails three opens, with a text in another language.
class FailingOpen final : public rocksdb::FileSystemWrapper {
 public:
  explicit FailingOpen(int error) : FileSystemWrapper(rocksdb::FileSystem::Default()), error_(error) {}
  const char* Name() const override { return "FailingOpen"; }
  rocksdb::IOStatus NewSequentialFile(const std::string& path, const rocksdb::FileOptions& options,
                                      std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                      rocksdb::IODebugContext* debug) override {
    if (++calls > 3) return target()->NewSequentialFile(path, options, file, debug);
    errno = error_;
    return rocksdb::IOStatus::IOError(path, "Fehler");
  }

  int calls = 0;

 private:
  const int error_;
};

TEST(RocksCalls, Open_IsRepeatedByTheNumberOfItsError) {
  EngineHome home(EngineKind::kRocks);
  home.Open();
  for (const int error : {EMFILE, EIO, EACCES, ENOENT}) {
    SCOPED_TRACE(error);
    const auto files = std::make_shared<FailingOpen>(error);
    RocksCalls calls(base::PosixFileSystem(), files);
    std::unique_ptr<rocksdb::FSSequentialFile> file;
    const rocksdb::IOStatus opened = calls.NewSequentialFile(home.path() + "/CURRENT", {}, &file, nullptr);
    const bool waits = error == EMFILE || error == EIO;
    EXPECT_EQ(opened.ok(), waits);
    EXPECT_EQ(files->calls, waits ? 4 : 1);
  }
}

TEST(RocksCalls, Append_ToAFullDevice_IsAFullDiskForRocksDb) {
  RocksCalls calls(base::PosixFileSystem());
  std::unique_ptr<rocksdb::FSWritableFile> file;
  ASSERT_TRUE(calls.NewWritableFile("/dev/full", {}, &file, nullptr).ok());  // it refuses sync_file_range too
  const rocksdb::IOStatus written = file->Append("bytes", {}, nullptr);
  EXPECT_TRUE(written.IsNoSpace() && written.GetRetryable()) << written.ToString();
}

TEST(UnreadableFiles, AnotherReadFailsDuringTheVerification_StayDamaged) {
  Damage damage;
  damage.NoteUnreadable("a", EIO, "first");
  const Damage::Unreadable verified = damage.unreadable();
  damage.NoteUnreadable("a", EIO, "second");
  EXPECT_FALSE(damage.ForgetUnreadable(verified));
  EXPECT_EQ(damage.error(), "first");
  EXPECT_TRUE(damage.ForgetUnreadable(damage.unreadable()));
  EXPECT_EQ(damage.error(), "");
}

TEST(UnreadableFiles, BesideAWrongChecksum_StayDamaged) {
  for (const bool checksum_first : {true, false}) {
    Damage damage;
    damage.NoteUnreadable("a", checksum_first ? 0 : EIO, "first");
    damage.NoteUnreadable("b", checksum_first ? EIO : 0, "second");
    EXPECT_FALSE(damage.ForgetUnreadable(damage.unreadable()));
    EXPECT_EQ(damage.error(), "first");
  }
}

}  // namespace
}  // namespace kvd::storage
