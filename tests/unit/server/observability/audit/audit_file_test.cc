#include "server/observability/audit/audit_file.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

namespace kvd::server {
namespace {

class AuditFileTest : public ::testing::Test {
 protected:
  AuditFileTest() { std::filesystem::create_directories(dir_); }
  ~AuditFileTest() override { std::filesystem::remove_all(dir_); }

  std::string Path(const std::string& name) const { return dir_ / name; }
  std::string Read(const std::string& name) const {
    std::ifstream file(Path(name));
    return {std::istreambuf_iterator<char>(file), {}};
  }

  const std::filesystem::path dir_ =
      std::filesystem::temp_directory_path() / ("kvd-audit-" + std::to_string(getpid()));
};

TEST_F(AuditFileTest, Lines_AreAppended_ForTheOwnerOnly) {
  for (const char* line : {"a\n", "b\n"}) {
    AuditFile file(Path("log"));
    ASSERT_TRUE(file.Open().ok());
    file.Append(line);
    EXPECT_TRUE(file.Write().ok());
    EXPECT_TRUE(file.empty());
  }
  EXPECT_EQ(Read("log"), "a\nb\n");
  struct stat facts = {};
  ASSERT_EQ(stat(Path("log").c_str(), &facts), 0);
  EXPECT_EQ(facts.st_mode & 0777, 0600u);
}

TEST_F(AuditFileTest, FileEndsInsideALine_TheNextLineIsWhole) {
  std::ofstream(Path("log")) << "whole\npar";
  AuditFile file(Path("log"));
  ASSERT_TRUE(file.Open().ok());
  file.Append("next\n");
  EXPECT_TRUE(file.Write().ok());
  EXPECT_EQ(Read("log"), "whole\npar\nnext\n");
}

TEST_F(AuditFileTest, FileWasRenamedOrRemoved_NextLineGoesToANewOne) {
  AuditFile file(Path("log"));
  ASSERT_TRUE(file.Open().ok());
  file.Append("1\n");
  ASSERT_TRUE(file.Write().ok());
  std::filesystem::rename(Path("log"), Path("log.1"));
  file.Append("2\n");
  ASSERT_TRUE(file.Write().ok());
  EXPECT_EQ(Read("log.1"), "1\n");
  EXPECT_EQ(Read("log"), "2\n");
  std::filesystem::remove(Path("log"));
  file.Append("3\n");
  ASSERT_TRUE(file.Write().ok());
  EXPECT_EQ(Read("log"), "3\n");
}

TEST_F(AuditFileTest, DirectoryIsGone_LinesWait) {
  std::filesystem::create_directory(Path("sub"));
  AuditFile file(Path("sub/log"));
  ASSERT_TRUE(file.Open().ok());
  std::filesystem::remove_all(Path("sub"));
  file.Append("1\n");
  EXPECT_FALSE(file.Write().ok());
  EXPECT_FALSE(AuditFile(Path("sub/log")).Open().ok());
  std::filesystem::create_directory(Path("sub"));
  EXPECT_TRUE(file.Write().ok());
  EXPECT_EQ(Read("sub/log"), "1\n");
}

TEST_F(AuditFileTest, DiskIsFull_LinesWait) {
  std::filesystem::create_symlink("/dev/full", Path("log"));
  AuditFile file(Path("log"));
  ASSERT_TRUE(file.Open().ok());
  file.Append("1\n");
  EXPECT_EQ(file.Write().message(),
            "cannot write the audit log " + Path("log") + ": No space left on device");
  EXPECT_FALSE(file.Write().ok());
  std::filesystem::remove(Path("log"));
  EXPECT_TRUE(file.Write().ok());
  EXPECT_EQ(Read("log"), "1\n");
}

// Neither a FIFO without a reader nor one whose reader sleeps blocks the writer. A line that the reader has got in
// part comes whole in the next file.
TEST_F(AuditFileTest, Fifo_NoFunctionWaitsForItsReader) {
  ASSERT_EQ(mkfifo(Path("log").c_str(), 0600), 0);
  AuditFile file(Path("log"));
  ASSERT_TRUE(file.Open().ok());
  file.Append("first\n");
  EXPECT_FALSE(file.Write().ok());
  const int reader = open(Path("log").c_str(), O_RDONLY | O_NONBLOCK);
  ASSERT_GE(reader, 0);
  EXPECT_TRUE(file.Write().ok());
  char bytes[6];
  ASSERT_EQ(read(reader, bytes, sizeof bytes), 6);
  EXPECT_EQ(std::string(bytes, 6), "first\n");

  const std::string line = std::string(999, 'x') + "\n";
  while (file.HasRoom()) file.Append(line);
  EXPECT_FALSE(file.Write().ok());
  EXPECT_TRUE(file.HasRoom()) << "what the FIFO holds does not wait any more";
  std::filesystem::rename(Path("log"), Path("log.1"));
  EXPECT_TRUE(file.Write().ok());
  close(reader);
  const std::string rest = Read("log");
  EXPECT_EQ(rest.size() % line.size(), 0u);
  EXPECT_EQ(rest.substr(0, line.size()), line);
  EXPECT_GT(rest.size(), AuditFile::kMostWaitingBytes / 2);
}

}  // namespace
}  // namespace kvd::server
