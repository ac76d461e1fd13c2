// A closed log changes no file: the directory may have a new owner.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "base/executor.h"
#include "base/notification.h"
#include "wal/wal.h"
#include "wal_fixture.h"

namespace kvd::wal {
namespace {

using FileOp = base::MemFileSystem::Op;

class WalCloseTest : public WalFixture {
 protected:
  WalCloseTest() {
    options_.background = &background_;
    options_.max_segments = 1;
  }
  ~WalCloseTest() override { background_.Stop(); }

  // Holds up the first operation of this kind on the background thread: until the log is closed, or for so long that a
  // destructor that does not wait has returned.
  void HoldUp(FileOp held) {
    fs_->SetFaultHook([this, held](FileOp op, const std::string& /*path*/) {
      if (!background_.IsCurrent()) return absl::OkStatus();
      if (op == held && !begun_.HasBeenNotified()) {
        begun_.Notify();
        closed_.WaitForNotificationWithTimeout(std::chrono::milliseconds(200));
      }
      if (closed_.HasBeenNotified()) ++late_operations_;
      return absl::OkStatus();
    });
  }
  // Returns the operations of the background thread after the close.
  int CloseDuringTheOperation(std::unique_ptr<Wal> wal) {
    EXPECT_TRUE(begun_.WaitForNotificationWithTimeout(std::chrono::seconds(60)));
    wal.reset();
    closed_.Notify();
    base::Notification idle;
    background_.Post([&idle] { idle.Notify(); });
    idle.WaitForNotification();
    return late_operations_;
  }

 private:
  base::Notification begun_;
  base::Notification closed_;
  std::atomic<int> late_operations_{0};
  base::ThreadExecutor background_{"background"};
};

TEST_F(WalCloseTest, WhileASegmentIsRemoved_ChangesNothingAfterwards) {
  std::unique_ptr<Wal> wal = MustCreate();
  for (Index i = 1; i <= 100; ++i) MustSave(*wal, {1, 1, i}, {MakeEntry(i, 1, 500)});
  ASSERT_TRUE(wal->SaveSnapshot({90, 1, ""}).ok());
  HoldUp(FileOp::kRemove);
  wal->ReleaseTo(90);
  EXPECT_EQ(CloseDuringTheOperation(std::move(wal)), 0);
  EXPECT_EQ(MustOpen({90, 1, ""}).contents.entries, MakeEntries(91, 100, 1, 500));
}

TEST_F(WalCloseTest, WhileASegmentIsPrepared_ChangesNothingAfterwards) {
  std::unique_ptr<Wal> wal = MustCreate();
  HoldUp(FileOp::kPreallocate);
  for (Index i = 1; i <= 12; ++i) MustSave(*wal, {1, 1, i}, {MakeEntry(i, 1, 500)});
  EXPECT_EQ(CloseDuringTheOperation(std::move(wal)), 0);
  EXPECT_FALSE(fs_->Exists(PathOf("next.tmp")).value());
}

}  // namespace
}  // namespace kvd::wal
