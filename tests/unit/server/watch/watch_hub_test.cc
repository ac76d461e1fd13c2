// The rules of the Watch API, as a client sees them.
#include "server/watch/watch_hub.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/memory_budget.h"
#include "watch_fixture.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using testing::ElementsAre;
using testing::IsEmpty;

constexpr int64_t kMinute = 60'000;
const std::string kOpenEnd("\0", 1);

class WatchHubTest : public WatchTest {};

TEST_F(WatchHubTest, CreatedComesFirstThenEvents) {
  TestClient client(*hub_);
  client.Create({.key = "a"});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @1"));
  Put("a", "x");
  Put("b", "y");
  Settle();
  Delete("a");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("events 0 @3: put a=x/2", "events 0 @4: del a/4"));
}

TEST_F(WatchHubTest, IdsOfTheServerAscendAndSkipUsedOnes) {
  TestClient client(*hub_);
  client.Create({.key = "a"});
  client.Create({.key = "a", .id = 1});
  client.Create({.key = "a", .id = 7});
  client.Create({.key = "a"});
  client.Create({.key = "a", .id = 7});
  client.Cancel(1);
  client.Create({.key = "a"});
  client.Create({.key = "a", .id = 1});
  Settle();
  EXPECT_THAT(client.Take(),
              ElementsAre("created 0 @1", "created 1 @1", "created 7 @1", "created 2 @1",
                          "refused -1 @1: mvcc: duplicate watch ID provided on the WatchStream",
                          "canceled 1 @1", "created 3 @1", "created 1 @1"));
}

TEST_F(WatchHubTest, RangeEndMeansTheSameAsInRangeRequests) {
  TestClient client(*hub_);
  client.Create({.key = "b", .range_end = "d", .id = 1});
  client.Create({.key = "c", .range_end = kOpenEnd, .id = 2});
  client.Create({.key = "", .range_end = kOpenEnd, .id = 3});
  client.Create({.key = kOpenEnd, .range_end = kOpenEnd, .id = 4});
  client.Create({.key = "d", .range_end = "b", .id = 5});
  client.Create({.key = "d", .range_end = "d", .id = 6});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 1 @1", "created 2 @1", "created 3 @1", "created 4 @1",
                                         "refused -1 @1: mvcc: watcher range is empty",
                                         "refused -1 @1: mvcc: watcher range is empty"));
  for (const char* key : {"a", "b", "d"}) Put(key, "v");
  Settle();
  EXPECT_THAT(client.Take(), testing::UnorderedElementsAre("events 1 @4: put b=v/3", "events 2 @4: put d=v/4",
                                                           "events 3 @4: put a=v/2, put b=v/3, put d=v/4",
                                                           "events 4 @4: put a=v/2, put b=v/3, put d=v/4"));
}

TEST_F(WatchHubTest, RefusalsLeaveTheStreamOpen) {
  TestClient client(*hub_,
                    {.permission = [](const base::KeyInterval& interval) -> std::optional<std::string> {
                      if (interval.start() == "ok") return std::nullopt;
                      return "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
                    }});
  client.Create({.key = "secret"});
  client.Create({.key = "ok", .start = -3});
  client.Create({.key = "ok"});
  Settle();
  EXPECT_THAT(
      client.Take(),
      ElementsAre("refused -1 @1: rpc error: code = PermissionDenied desc = etcdserver: permission denied",
                  "refused -1 @1: etcdserver: mvcc: required revision has been compacted", "created 0 @1"));
  EXPECT_EQ(client.sink().finished, "");
}

TEST_F(WatchHubTest, InvalidBytesEndTheStream_EmptyRequestsAreIgnored) {
  TestClient client(*hub_);
  client.Send("");
  client.Create({.key = "a"});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @1"));
  client.Send("\xff\xff\xff");
  client.Create({.key = "a"});
  Settle();
  EXPECT_EQ(client.sink().finished, "13: grpc: failed to unmarshal the received message");
  EXPECT_THAT(client.Take(), IsEmpty());
  EXPECT_EQ(hub_->stats().streams, 0);
  EXPECT_EQ(hub_->stats().watchers, 0);
}

TEST_F(WatchHubTest, NothingFollowsACancel) {
  TestClient client(*hub_);
  client.Create({.key = "a"});
  Settle();
  client.Cancel(0);
  client.Cancel(0);
  client.Cancel(5);
  Settle();
  Put("a", "x");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @1", "canceled 0 @1"));
  EXPECT_EQ(hub_->stats().watchers, 0);
}

TEST_F(WatchHubTest, FilteredEventsSendNoResponse) {
  TestClient client(*hub_);
  client.Create({.key = "a", .id = 1, .no_put = true});
  client.Create({.key = "a", .id = 2, .no_delete = true});
  client.Create({.key = "a", .id = 3, .no_put = true, .no_delete = true});
  Settle();
  client.Take();
  Put("a", "x");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("events 2 @2: put a=x/2"));
  Delete("a");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("events 1 @3: del a/3"));
  client.Create({.key = "a", .start = 1, .id = 4, .no_put = true});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 4 @3", "events 4 @3: del a/3"));
}

TEST_F(WatchHubTest, HistoryIsSentBeforeNewEvents) {
  for (int i = 0; i < 10; ++i) Put("a", std::to_string(i));
  Settle();
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 9});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @11", "events 0 @11: put a=7/9, put a=8/10, put a=9/11"));
  Put("a", "later");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("events 0 @12: put a=later/12"));
}

TEST_F(WatchHubTest, EventsWithoutAStreamAreReadFromHistoryLater) {
  Put("a", "1");
  Put("a", "2");
  Settle();
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 2, .id = 1});
  client.Create({.key = "a", .id = 2});
  Settle();
  EXPECT_THAT(client.Take(),
              ElementsAre("created 1 @3", "created 2 @3", "events 1 @3: put a=1/2, put a=2/3"));
  client.Close();
  Settle();
  Put("a", "3");
  TestClient next(*hub_);
  next.Create({.key = "a", .start = 4});
  Put("a", "4");
  Settle();
  EXPECT_THAT(next.Take(), ElementsAre("created 0 @5", "events 0 @5: put a=3/4, put a=4/5"));
}

TEST_F(WatchHubTest, AWatchWithoutStartRevisionGetsNoEarlierWrites) {
  TestClient client(*hub_);
  Put("a", "before");  // published, but not delivered by the hub yet
  client.Create({.key = "a"});
  Settle();
  Put("a", "after");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @2", "events 0 @3: put a=after/3"));
}

TEST_F(WatchHubTest, PreviousValues) {
  Put("a", "1");
  Put("a", "2");
  Settle();
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 1, .id = 1, .prev_kv = true});
  client.Create({.key = "a", .start = 1, .id = 2});
  Settle();
  EXPECT_THAT(client.Take(),
              ElementsAre("created 1 @3", "created 2 @3", "events 1 @3: put a=1/2, put a=2/3 was 1",
                          "events 2 @3: put a=1/2, put a=2/3"));
  Put("a", "3");
  Delete("a");
  Put("a", "4");
  Settle();
  EXPECT_THAT(client.Take(),
              testing::UnorderedElementsAre("events 1 @6: put a=3/4 was 2, del a/5 was 3, put a=4/6",
                                            "events 2 @6: put a=3/4, del a/5, put a=4/6"));
}

TEST_F(WatchHubTest, CompactedPreviousValueIsLeftOut) {
  Put("a", "1");
  Put("a", "2");
  Put("a", "3");
  Settle();
  Compact(3);
  Settle();
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 3, .prev_kv = true});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @4", "events 0 @4: put a=2/3, put a=3/4 was 2"));
}

TEST_F(WatchHubTest, PreviousValueComesWithTheEvent_AlsoIfACompactionPassesIt) {
  Put("a", "1");
  TestClient client(*hub_);
  client.Create({.key = "a", .prev_kv = true});
  Settle();
  client.Take();
  Put("a", "2");
  Compact(3);
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("events 0 @3: put a=2/3 was 1"));
}

TEST_F(WatchHubTest, CompactedStartRevisionIsCanceledAfterCreated) {
  for (int i = 0; i < 5; ++i) Put("a", "v");
  Compact(4);
  Settle();
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 3});
  client.Create({.key = "a", .start = 4});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @6", "canceled 0 @0 compacted 4", "created 1 @6",
                                         "events 1 @6: put a=v/4, put a=v/5, put a=v/6"));
  EXPECT_EQ(hub_->stats().watchers, 1);
}

TEST_F(WatchHubTest, ACompactedWatchKeepsItsIdUntilItIsCanceled) {
  for (int i = 0; i < 5; ++i) Put("a", "v");
  Compact(4);
  Settle();
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 3, .id = 7});
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 7 @6", "canceled 7 @0 compacted 4"));
  client.Create({.key = "a", .id = 7});
  client.Cancel(7);
  client.Cancel(7);
  client.Create({.key = "a", .id = 7});
  Settle();
  EXPECT_THAT(client.Take(),
              ElementsAre("refused -1 @6: mvcc: duplicate watch ID provided on the WatchStream",
                          "canceled 7 @6", "created 7 @6"));
}

TEST_F(WatchHubTest, CompactionDoesNotAffectSyncedWatchers) {
  TestClient client(*hub_);
  client.Create({.key = "a", .start = 2});
  Settle();
  for (int i = 0; i < 5; ++i) Put("b", "v");
  Settle();
  Compact(6);
  Put("a", "x");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @1", "events 0 @7: put a=x/7"));
}

TEST_F(WatchHubTest, RequestedProgressCoversAllWatchesOfTheStream) {
  TestClient client(*hub_);
  client.Create({.key = "a"});
  Put("a", "x");
  client.Progress();
  Settle();
  // The client may know about the second write, so the progress response must not have a lower revision.
  Put("b", "y");
  client.Progress();
  Settle();
  const auto got = client.Take();
  ASSERT_FALSE(got.empty());
  EXPECT_EQ(got.back(), "progress -1 @3");
  TestClient idle(*hub_);
  idle.Progress();
  Settle();
  EXPECT_THAT(idle.Take(), ElementsAre("progress -1 @3"));
}

TEST_F(WatchHubTest, RequestedProgressWaitsForWatchesThatStartLater) {
  TestClient client(*hub_);
  client.Create({.key = "a", .id = 1});
  client.Create({.key = "a", .start = 3, .id = 2});
  client.Create({.key = "a", .start = 4, .id = 3});
  client.Progress();
  client.Cancel(3);
  Put("b", "x");
  Settle();
  client.Take();
  client.Progress();
  Settle();
  EXPECT_THAT(client.Take(), IsEmpty()) << "watch 2 starts after this revision";
  Put("b", "x");
  Settle();
  client.Progress();
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("progress -1 @3"));
}

// A watch that begins while the request waits for the hub must not get a revision before its start.
TEST_F(WatchHubTest, RequestedProgressIsNotBeforeTheStartOfANewWatch) {
  TestClient client(*hub_);
  client.Create({.key = "a"});
  Settle();
  client.Take();
  Put("b", "x");
  client.Progress();
  Put("b", "y");
  client.Create({.key = "a"});
  Settle();
  const auto got = client.Take();
  EXPECT_THAT(got, testing::Contains("created 1 @3"));
  EXPECT_THAT(got, testing::Contains("progress -1 @3"));
}

TEST_F(WatchHubTest, PeriodicProgressGoesToIdleWatchersOnly) {
  MakeHub({.progress_interval = minutes(10)});
  TestClient client(*hub_);
  client.Create({.key = "idle", .id = 1, .progress_notify = true});
  client.Create({.key = "busy", .id = 2, .progress_notify = true});
  client.Create({.key = "silent", .id = 3});
  Settle();
  client.Take();
  Put("busy", "x");
  scheduler_.RunFor(minutes(9));
  client.Take();
  scheduler_.RunFor(minutes(2));
  EXPECT_THAT(client.Take(), ElementsAre("progress 1 @2"));
  scheduler_.RunFor(milliseconds(11 * kMinute));
  EXPECT_THAT(client.Take(), ElementsAre("progress 1 @2", "progress 2 @2"));
  client.Close();
  scheduler_.RunFor(minutes(60));
  EXPECT_THAT(client.Take(), IsEmpty());
}

TEST_F(WatchHubTest, Compaction_TellsQuietWatchesThatAskForProgress) {
  TestClient client(*hub_);
  client.Create({.key = "quiet", .id = 1, .progress_notify = true});
  client.Create({.key = "busy", .id = 2, .progress_notify = true});
  client.Create({.key = "silent", .id = 3});
  client.Create({.key = "later", .start = 100, .id = 4, .progress_notify = true});
  Settle();
  for (const char* value : {"1", "2", "3"}) Put("busy", value);
  Settle();
  client.Take();
  const auto compact = [&](int64_t revision) {
    Compact(revision);
    hub_->NoteCompaction();
    scheduler_.RunFor(minutes(1));
    return client.Take();
  };
  EXPECT_THAT(compact(3), ElementsAre("progress 1 @4"));
  EXPECT_THAT(compact(4), IsEmpty()) << "all can resume";
}

TEST_F(WatchHubTest, Compaction_TellsAWatchThatWasBehindOnceItHasCaughtUp) {
  for (const char* value : {"1", "2", "3"}) Put("other", value);
  hub_->HoldHistory(true);
  TestClient client(*hub_);
  client.Create({.key = "quiet", .start = 3, .progress_notify = true});
  Settle();
  Compact(3);
  hub_->NoteCompaction();
  scheduler_.RunFor(minutes(1));
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @4"));
  hub_->HoldHistory(false);
  scheduler_.RunFor(minutes(1));
  EXPECT_THAT(client.Take(), ElementsAre("progress 0 @4"));
}

TEST_F(WatchHubTest, EndOfStreams_TellsQuietWatchesHowFarTheyHaveCome) {
  TestClient client(*hub_);
  client.Create({.key = "quiet", .id = 1, .progress_notify = true});
  client.Create({.key = "silent", .id = 2});
  Settle();
  Put("other", "1");
  Settle();
  client.Take();
  hub_->Shutdown(absl::StatusCode::kUnavailable, "stopped");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("progress 1 @2"));
}

TEST_F(WatchHubTest, HistoryHeld_WatcherThatIsBehindWaits) {
  Put("a", "1");
  Put("a", "2");
  Settle();
  hub_->HoldHistory(true);
  TestClient behind(*hub_), present(*hub_);
  behind.Create({.key = "a", .start = 2});
  present.Create({.key = "a"});
  Settle();
  Put("a", "3");
  Settle();
  EXPECT_THAT(behind.Take(), ElementsAre("created 0 @3"));
  EXPECT_THAT(present.Take(), testing::SizeIs(2));
  hub_->HoldHistory(false);
  Settle();
  EXPECT_THAT(behind.Take(), testing::Not(IsEmpty()));
  EXPECT_EQ(hub_->stats().unsynced_watchers, 0);
}

class WatchLimitTest : public WatchTest {
 protected:
  WatchLimitTest() : WatchTest({.max_watch_bytes = 2 * WatchHub::kWatchBytes}) {}
};

TEST_F(WatchLimitTest, TooManyWatches_RefusedUntilOneEnds) {
  TestClient client(*hub_), other(*hub_);
  client.Create({.key = "a"});
  client.Create({.key = "b"});
  other.Create({.key = "c"});
  Settle();
  EXPECT_EQ(hub_->stats().watchers, 2);
  ASSERT_EQ(other.Take().size(), 1u);
  client.Cancel(0);
  other.Create({.key = "c"});
  Settle();
  EXPECT_THAT(other.Take(), ElementsAre("created 0 @1"));
}

TEST_F(WatchLimitTest, LongKeysCountOnceForEachInterval) {
  const std::string reason = "etcdserver: this member has as many watches as its --memory-limit allows";
  MakeHub({.max_watch_bytes = 4 * WatchHub::kWatchBytes});
  TestClient client(*hub_);
  const std::string key(600, 'k');
  client.Create({.key = key});
  client.Create({.key = key});
  client.Create({.key = "a", .range_end = key});
  client.Create({.key = "b"});
  Settle();
  EXPECT_THAT(client.Take(),
              ElementsAre("created 0 @1", "created 1 @1", "created 2 @1", "refused -1 @1: " + reason));
  client.Cancel(0);
  client.Create({.key = "b"});
  client.Cancel(1);
  client.Create({.key = "b"});
  Settle();
  EXPECT_THAT(client.Take(),
              ElementsAre("canceled 0 @1", "refused -1 @1: " + reason, "canceled 1 @1", "created 3 @1"));
}

TEST_F(WatchLimitTest, IdsOfCompactedWatchesCountUntilTheyAreCanceled) {
  for (int i = 0; i < 3; ++i) Put("a", "v");
  Compact(4);
  Settle();
  TestClient client(*hub_), other(*hub_);
  constexpr int kIds = 9;  // more than one watch takes
  for (int i = 0; i < kIds; ++i) client.Create({.key = "a", .start = 2});
  Settle();
  EXPECT_EQ(hub_->stats().watchers, 0);
  other.Create({.key = "a"});
  other.Create({.key = "b"});
  Settle();
  EXPECT_EQ(hub_->stats().watchers, 0);
  client.Cancel(0);
  other.Create({.key = "b"});
  Settle();
  EXPECT_EQ(hub_->stats().watchers, 1);
  client.Close();
  other.Create({.key = "b"});
  Settle();
  EXPECT_EQ(hub_->stats().watchers, 2);
}

TEST_F(WatchHubTest, OneRevisionIsOneResponse) {
  TestClient client(*hub_);
  client.Create({.key = "a", .range_end = "z"});
  Settle();
  Txn({{false, "b", "1"}, {false, "c", "2"}, {false, "d", "3"}});
  Settle();
  Delete("b", "d");
  Settle();
  EXPECT_THAT(client.Take(), ElementsAre("created 0 @1", "events 0 @2: put b=1/2, put c=2/2, put d=3/2",
                                         "events 0 @3: del b/3, del c/3"));
}

TEST_F(WatchHubTest, LargeResponsesAreSplitIntoFragments) {
  MakeHub({.fragment_bytes = 60});
  TestClient client(*hub_);
  client.Create({.key = "a", .range_end = "z", .id = 1, .fragment = true});
  client.Create({.key = "a", .range_end = "z", .id = 2});
  Settle();
  client.Take();
  Txn({{false, "b", "1"}, {false, "c", std::string(80, 'x')}, {false, "d", "3"}, {false, "e", "4"}});
  Settle();
  const std::string big = "put c=" + std::string(80, 'x') + "/2";
  EXPECT_THAT(client.Take(),
              testing::UnorderedElementsAre("fragment 1 @2: put b=1/2", "fragment 1 @2: " + big,
                                            "events 1 @2: put d=3/2, put e=4/2",
                                            "events 2 @2: put b=1/2, " + big + ", put d=3/2, put e=4/2"));
}

// Small writes can replace or delete any number of large values.
TEST_F(WatchHubTest, ManyPreviousValuesAreReadInSlices) {
  constexpr int kKeys = 30;
  constexpr size_t kValueBytes = 1000;
  MakeHub({.slice_bytes = 2 * kValueBytes, .max_previous_bytes = 2 * kValueBytes});
  for (int i = 0; i < kKeys; ++i) Put("k" + std::to_string(i), std::string(kValueBytes, 'x'));
  TestClient client(*hub_);
  client.Create({.key = "k", .range_end = "l", .prev_kv = true});
  Settle();
  client.Take();
  for (int i = 0; i < kKeys; ++i) Put("k" + std::to_string(i), "y");
  Settle();
  int events = 0;
  for (const auto& response : client.sink().received) {
    EXPECT_LE(response.ByteSizeLong(), 4 * kValueBytes);
    for (const auto& event : response.events()) {
      EXPECT_EQ(event.kv().mod_revision(), kKeys + 2 + events++);
      EXPECT_EQ(event.prev_kv().value().size(), kValueBytes);
    }
  }
  EXPECT_EQ(events, kKeys);
  EXPECT_EQ(hub_->stats().unsynced_watchers, 0);
}

TEST_F(WatchHubTest, Response_ExceedsFourMebibytes_OnlyIfOneRevisionDoes) {
  constexpr size_t kLimit = size_t{4} << 20;
  // The sizes of the old values, with one deletion for each.
  for (const std::vector<size_t>& sizes :
       {std::vector<size_t>(9, 500'000), {600'000, 3'700'000, 10}, {10, 5'000'000, 10}}) {
    for (const bool from_history : {false, true}) {
      for (size_t i = 0; i < sizes.size(); ++i) Put("k" + std::to_string(i), std::string(sizes[i], 'x'));
      Settle();
      const int64_t first = store_->current_revision() + 1;
      TestClient client(*hub_);
      const auto watch = [&] {
        client.Create({.key = "k", .range_end = "l", .start = first, .prev_kv = true});
        Settle();
      };
      if (!from_history) watch();
      for (size_t i = 0; i < sizes.size(); ++i) Delete("k" + std::to_string(i));
      Settle();
      if (from_history) watch();
      int64_t next = first;
      for (const auto& response : client.sink().received) {
        if (response.events().empty()) continue;
        EXPECT_TRUE(response.ByteSizeLong() <= kLimit || response.events_size() == 1);
        for (const auto& event : response.events()) EXPECT_EQ(event.kv().mod_revision(), next++);
        EXPECT_EQ(response.header().revision(), next - 1);
      }
      EXPECT_EQ(next - first, static_cast<int64_t>(sizes.size()));
    }
  }
}

class WatchMemoryTest : public WatchTest {
 protected:
  // Four keys with values of 1000 bytes are deleted at once. There is memory for one of them.
  WatchMemoryTest() {
    memory_.SetLimit(2000);
    MakeHub({.max_previous_bytes = 2000, .memory = &memory_});
    Txn({{false, "a", value_}, {false, "b", value_}, {false, "c", value_}, {false, "d", value_}});
  }
  void DeleteAll() {
    client_ = std::make_unique<TestClient>(*hub_);
    client_->Create({.key = "a", .range_end = "e", .id = 1, .prev_kv = true});
    client_->Create({.key = "a", .range_end = "e", .id = 2});
    client_->Create({.key = "b", .id = 3, .prev_kv = true});
    Settle();
    client_->Take();
    Delete("a", "e");
    Put("a", "new");
    Settle();
  }
  const std::string value_ = std::string(1000, 'x');
  const std::string was_ = " was " + value_;
  base::MemoryBudget memory_{uint64_t{1} << 30};
  std::unique_ptr<TestClient> client_;
};

TEST_F(WatchMemoryTest, LargeRevisionWaitsForMemory) {
  DeleteAll();
  EXPECT_THAT(client_->Take(),
              testing::UnorderedElementsAre("events 2 @4: del a/3, del b/3, del c/3, del d/3, put a=new/4",
                                            "events 3 @4: del b/3" + was_));
  EXPECT_EQ(hub_->stats().unsynced_watchers, 1);
  memory_.SetLimit(1'000'000);
  scheduler_.RunFor(milliseconds(200));
  EXPECT_THAT(client_->Take(), ElementsAre("events 1 @3: del a/3" + was_ + ", del b/3" + was_ + ", del c/3" +
                                               was_ + ", del d/3" + was_,
                                           "events 1 @4: put a=new/4"));
  EXPECT_EQ(hub_->stats().unsynced_watchers, 0);
  EXPECT_EQ(memory_.refusals(), 0u);
}

TEST_F(WatchMemoryTest, LargeRevisionWithoutMemory_EndsTheWatch) {
  DeleteAll();
  client_->Take();
  scheduler_.RunFor(std::chrono::seconds(5));
  EXPECT_THAT(client_->Take(), IsEmpty());
  scheduler_.RunFor(std::chrono::seconds(10));
  EXPECT_THAT(client_->Take(),
              ElementsAre(testing::StartsWith("canceled 1 @4: etcdserver: not enough memory: ")));
  EXPECT_EQ(memory_.refusals(base::MemoryBudget::Refusal::kAnswer), 1u);
  Put("a", "newer");
  Settle();
  EXPECT_THAT(client_->Take(), ElementsAre("events 2 @5: put a=newer/5"));
}

TEST_F(WatchHubTest, SlowStreamDoesNotDelayOthers) {
  MakeHub({.max_queued_bytes = 2000});
  TestClient slow(*hub_);
  TestClient fast(*hub_);
  slow.Create({.key = "a"});
  fast.Create({.key = "a"});
  Settle();
  slow.Take();
  fast.Take();
  slow.Hold();
  for (int i = 0; i < 100; ++i) {
    Put("a", std::string(100, 'x'));
    Settle();
  }
  EXPECT_EQ(fast.Take().size(), 100u);
  EXPECT_LT(slow.sink().max_queued, 2400u);
  EXPECT_EQ(hub_->stats().unsynced_watchers, 1);
  slow.Release();
  Settle();
  int64_t revision = 1;
  for (const auto& response : slow.sink().received) {
    for (const auto& event : response.events()) EXPECT_EQ(event.kv().mod_revision(), ++revision);
  }
  EXPECT_EQ(revision, 101);
  EXPECT_EQ(hub_->stats().unsynced_watchers, 0);
  EXPECT_EQ(hub_->stats().events_sent, 200);
}

TEST_F(WatchHubTest, SlowStreamIsCanceledIfItsRevisionIsCompacted) {
  MakeHub({.max_queued_bytes = 300});
  TestClient client(*hub_);
  client.Create({.key = "a"});
  Settle();
  client.Take();
  client.Hold();
  for (int i = 0; i < 20; ++i) {
    Put("a", std::string(100, 'x'));
    Settle();
  }
  Compact(15);
  Settle();
  client.Release();
  Settle();
  const auto got = client.Take();
  EXPECT_EQ(got.back(), "canceled 0 @0 compacted 15");
}

TEST_F(WatchHubTest, ShutdownFinishesEveryStream) {
  TestClient one(*hub_);
  TestClient two(*hub_);
  one.Create({.key = "a"});
  Settle();
  hub_->Shutdown(absl::StatusCode::kUnavailable, "etcdserver: server stopped");
  TestClient late(*hub_);
  Put("a", "x");
  Settle();
  for (TestClient* client : {&one, &two, &late}) {
    EXPECT_EQ(client->sink().finished, "14: etcdserver: server stopped");
  }
  EXPECT_EQ(hub_->stats().watchers, 0);
}

// Keeps each batch of responses.
struct KeepBatches final : WatchSink {
  void Send(ResponseBatch responses) override {
    queued += responses.size();
    batches.push_back(std::move(responses));
  }
  size_t queued_bytes() override { return queued; }
  void Finish(absl::StatusCode, std::string_view) override {}

  // The watch IDs of one batch.
  std::vector<int64_t> IdsOf(size_t batch) const {
    std::vector<int64_t> ids;
    batches[batch].ForEach([&](std::string_view message) {
      etcdserverpb::WatchResponse response;
      EXPECT_TRUE(response.ParseFromString(std::string(message)));
      ids.push_back(response.watch_id());
    });
    return ids;
  }

  std::vector<ResponseBatch> batches;
  size_t queued = 0;
};

std::string WatchOf(const std::string& key) {
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(key);
  return request.SerializeAsString();
}

TEST_F(WatchHubTest, ManyWatchersShareTheBytesOfAnEvent) {
  std::vector<std::shared_ptr<KeepBatches>> sinks;
  std::vector<std::unique_ptr<WatchStream>> streams;
  for (int i = 0; i < 50; ++i) {
    sinks.push_back(std::make_shared<KeepBatches>());
    streams.push_back(hub_->Open(sinks.back()));
    for (int watches = 0; watches < 3; ++watches) streams.back()->OnRequest(WatchOf("a"));
  }
  Settle();
  Put("a", "x");
  Settle();
  std::set<const char*> bytes;
  for (const auto& sink : sinks) {
    const ResponseBatch& last = sink->batches.back();
    ASSERT_EQ(last.count(), 3u);
    for (size_t i = 0; i < last.count(); ++i) {
      last.ForEachPiece(i, [&](const base::SharedBytes& piece) { bytes.insert(piece.data()); });
    }
  }
  EXPECT_EQ(bytes.size(), 1u);
}

TEST_F(WatchHubTest, ResponsesOfOneTaskAreSentInOneCall) {
  auto sink = std::make_shared<KeepBatches>();
  auto other = std::make_shared<KeepBatches>();
  const auto stream = hub_->Open(sink);
  const auto other_stream = hub_->Open(other);
  for (int i = 0; i < 3; ++i) stream->OnRequest(WatchOf("a"));
  other_stream->OnRequest(WatchOf("b"));
  stream->OnRequest(WatchOf("b"));
  Settle();
  sink->batches.clear();
  other->batches.clear();
  Txn({{false, "a", "x"}, {false, "b", "y"}});
  Settle();
  ASSERT_EQ(sink->batches.size(), 1u);
  EXPECT_THAT(sink->IdsOf(0), testing::UnorderedElementsAre(0, 1, 2, 3));
  ASSERT_EQ(other->batches.size(), 1u);
  EXPECT_THAT(other->IdsOf(0), testing::ElementsAre(0));
}

// If many watchers get many events, they are not collected in one batch.
TEST_F(WatchHubTest, ManyDueEventsAreSentInSeveralBatches) {
  constexpr int kWatchers = 70;
  constexpr int kWrites = 1000;
  MakeHub({.max_queued_bytes = size_t{64} << 20});
  auto sink = std::make_shared<KeepBatches>();
  const auto stream = hub_->Open(sink);
  for (int i = 0; i < kWatchers; ++i) stream->OnRequest(WatchOf("a"));
  Settle();
  sink->batches.clear();
  for (int i = 0; i < kWrites; ++i) Put("a", "x");
  Settle();
  std::map<int64_t, std::vector<int64_t>> revisions;
  size_t most = 0;
  for (const ResponseBatch& batch : sink->batches) {
    batch.ForEach([&](std::string_view message) {
      etcdserverpb::WatchResponse response;
      ASSERT_TRUE(response.ParseFromString(std::string(message)));
      most = std::max(most, static_cast<size_t>(response.events_size()));
      for (const auto& event : response.events()) {
        revisions[response.watch_id()].push_back(event.kv().mod_revision());
      }
    });
  }
  EXPECT_LT(most, static_cast<size_t>(kWrites));
  ASSERT_EQ(revisions.size(), static_cast<size_t>(kWatchers));
  for (const auto& [id, seen] : revisions) {
    ASSERT_EQ(seen.size(), static_cast<size_t>(kWrites));
    EXPECT_TRUE(std::is_sorted(seen.begin(), seen.end()));
    EXPECT_EQ(seen.back() - seen.front(), kWrites - 1);
  }
}

// The transport can start sending before all responses are encoded. Queued bytes count while the rest is
// sent.
TEST_F(WatchHubTest, LargeResponsesAreSentInSeveralCalls) {
  constexpr size_t kLimit = size_t{1} << 20;
  MakeHub({.max_queued_bytes = kLimit});
  auto sink = std::make_shared<KeepBatches>();
  const auto stream = hub_->Open(sink);
  constexpr int kWatchers = 100;
  for (int i = 0; i < kWatchers; ++i) stream->OnRequest(WatchOf("a"));
  Settle();
  sink->batches.clear();
  Put("a", std::string(10'000, 'x'));
  Settle();
  ASSERT_GT(sink->batches.size(), 2u);
  EXPECT_LT(sink->batches[0].size(), size_t{300} << 10);
  size_t responses = 0;
  for (size_t i = 0; i < sink->batches.size(); ++i) {
    responses += sink->IdsOf(i).size();
  }
  EXPECT_EQ(responses, static_cast<size_t>(kWatchers));

  sink->batches.clear();
  sink->queued = kLimit - 600'000;
  Put("a", std::string(10'000, 'y'));
  Settle();
  EXPECT_GT(sink->queued, kLimit);
  EXPECT_LT(sink->queued, kLimit + (size_t{300} << 10));
  EXPECT_GT(hub_->stats().unsynced_watchers, 0);
}

}  // namespace
}  // namespace kvd::server
