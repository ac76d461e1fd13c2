// A founder is killed, or loses power, at any disk operation while it creates its data directory.
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>

#include "crash_machine.h"
#include "server/disk/member_disk.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

TEST(CreationCrash, FailureAtAnyOperation_LeavesNoLogOrOneWithAllFounders) {
  size_t with_log = 0;
  for (const Failure& failure : {Failure{.keeps = {0, 0, 0}}, Failure{.power_loss = false}}) {
    for (uint64_t operation = 1; operation < 1000; ++operation) {
      Machine machine(operation);
      machine.FailAt(operation, failure);
      machine.Disk()
          .Create(0xa, 0xc, {{0xa, {"http://a:1"}, false, "m1", {}}, {0xb, {"http://b:1"}, false, "m2", {}}})
          .IgnoreError();
      if (!machine.Recover()) break;
      MemberDisk disk = machine.Disk();
      if (!disk.HasLog().value_or(true)) continue;
      ++with_log;
      const absl::StatusOr<MemberDisk::State> state = disk.Open();
      ASSERT_TRUE(state.ok()) << operation << ": " << state.status();
      EXPECT_EQ(state->log->LastIndex(), 2U) << operation;
      EXPECT_EQ(state->hard.commit, 2U) << operation;
    }
  }
  EXPECT_GT(with_log, 0U);
}

}  // namespace
}  // namespace kvd::server
