#include "storage/engine/rocks_calls.h"

#include <gtest/gtest.h>

#include <cerrno>
#include <memory>
#include <string>

#include "storage_test_util.h"

namespace kvd::storage {
namespace {

// Fails three creations of files, with a text in another language.
class FailingCreation final : public rocksdb::FileSystemWrapper {
 public:
  explicit FailingCreation(int error) : FileSystemWrapper(rocksdb::FileSystem::Default()), error_(error) {}
  const char* Name() const override { return "FailingCreation"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    if (++calls > 3) return target()->NewWritableFile(path, options, file, debug);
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
  for (const int error : {EMFILE, EIO, EDQUOT, EROFS, ENOENT}) {
    SCOPED_TRACE(error);
    const auto files = std::make_shared<FailingCreation>(error);
    RocksCalls calls(base::PosixFileSystem(), files);
    std::unique_ptr<rocksdb::FSWritableFile> file;
    const rocksdb::IOStatus opened = calls.NewWritableFile(home.path() + "/new", {}, &file, nullptr);
    const bool waits = error == EMFILE || error == EIO;
    EXPECT_EQ(opened.ok(), waits);
    EXPECT_EQ(files->calls, waits ? 4 : 1);
    EXPECT_EQ(opened.IsNoSpace(), error == EDQUOT);
  }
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
