#include "server/node/v2_guard.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "etcdserverpb/etcdserver.pb.h"
#include "server/requests/log_entry.h"
#include "support/mem_file_system.h"

namespace kvd::server {
namespace {

class V2GuardTest : public ::testing::Test {
 protected:
  void Start(bool is_new) {
    ASSERT_TRUE(fs_.CreateDirs("/member").ok());
    guard_.emplace(V2Guard::Options{.member_dir = "/member", .is_new = is_new, .joins = is_new}, fs_,
                   base::SystemClock());
    ASSERT_TRUE(guard_->Load().ok());
  }
  void Apply(const std::string& method, const std::string& path) {
    etcdserverpb::Request request;
    request.set_method(method);
    request.set_path(path);
    raft::Entry entry;
    entry.data = base::SharedBytes(EncodeLogEntry(1, RequestField::kV2Request, request.SerializeAsString()));
    guard_->OnEntry(entry);
  }
  absl::Status CaughtUp() { return guard_->CheckCaughtUp(ClusterView()); }

  base::MemFileSystem fs_;
  std::optional<V2Guard> guard_;
};

TEST_F(V2GuardTest, JoinInterruptedAfterTwoKeys_DeletionOfTheFirst_StillRefuses) {
  Start(/*is_new=*/true);
  Apply("PUT", "/1/a");
  Apply("PUT", "/1/b");
  Start(/*is_new=*/false);
  Apply("DELETE", "/1/a");
  EXPECT_THAT(std::string(CaughtUp().message()), ::testing::HasSubstr("the join was interrupted"));
}

TEST_F(V2GuardTest, Refused_ThenAllKeysDeleted_Serves) {
  Start(/*is_new=*/true);
  Apply("PUT", "/1/a");
  Apply("PUT", "/1/b");
  EXPECT_THAT(std::string(CaughtUp().message()), ::testing::HasSubstr("/a, /b."));
  Start(/*is_new=*/false);
  Apply("DELETE", "/1/a");
  Apply("DELETE", "/1/b");
  EXPECT_TRUE(CaughtUp().ok());
}

}  // namespace
}  // namespace kvd::server
