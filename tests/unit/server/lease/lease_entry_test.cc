#include "server/lease/lease_entry.h"

#include <gtest/gtest.h>

#include <limits>

#include "etcdserverpb/rpc.pb.h"
#include "server/membership/reserved_ids.h"

namespace kvd::server {
namespace {

using base::Nanos;

TEST(LeaseEntry, Decode_GivesWhatWasEncoded) {
  for (const LeaseEntry& entry : std::vector<LeaseEntry>{
           {},
           {.promises = true},
           {.wish = LeaseEntry::Wish::kTime},
           {.wish = LeaseEntry::Wish::kAllEnds},
           {.items = {{.id = 1}, {.id = -1}}, .promises = true},
           {.items = {{1, 0, Nanos(0)}, {2, 700, Nanos(-5)}}, .promises = true, .time = {3, Nanos(0)}},
       }) {
    EXPECT_EQ(DecodeLeaseEntry(EncodeLeaseEntry(entry)), entry);
  }
  EXPECT_EQ(DecodeLeaseEntry("\x0a\x05\x08"), std::nullopt);
}

// A member of etcd or of kvd 0.8 must clear its checkpoints of the real leases, and find no other lease.
TEST(LeaseEntry, ForEtcd_HasTheRealLeasesFirst) {
  etcdserverpb::LeaseCheckpointRequest request;
  ASSERT_TRUE(request.ParseFromString(EncodeLeaseEntry(
      {.items = {{1, 0, Nanos(9)}, {2, 0, Nanos(9)}}, .promises = true, .time = {3, Nanos(4)}})));
  ASSERT_GT(request.checkpoints_size(), 2);
  for (int i = 0; i < request.checkpoints_size(); ++i) {
    EXPECT_EQ(IsReservedLease(request.checkpoints(i).id()), i >= 2);
    EXPECT_TRUE(i >= 2 || request.checkpoints(i).remaining_ttl() == 0);
  }
}

TEST(LeaseEntry, WithAsManyItemsAsFit_LeavesRoomForTheHeader) {
  constexpr int64_t kLongest = std::numeric_limits<int64_t>::min();
  for (const uint64_t max_bytes : {256, 1024, 50'000, 1'500'000}) {
    LeaseEntry entry{.promises = true, .time = {UINT64_MAX, Nanos(kLongest)}};
    entry.items.assign(ItemsInLeaseEntry(max_bytes), {kLongest, 9'000'000'000, Nanos(kLongest)});
    EXPECT_LE(EncodeLeaseEntry(entry).size() + 64, max_bytes);
  }
}

}  // namespace
}  // namespace kvd::server
