// The library as its users have it: only kvd/kvd.h. Each test runs with the client of an embedded member, and
// with one that is connected to a member by a socket.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "kvd/kvd.h"
#include "support.h"

namespace embed_test {
namespace {

using kvd::Code;
using kvd::Compare;
using kvd::Is;
using kvd::KeyRange;
using kvd::Op;
using std::chrono::milliseconds;
using std::chrono::seconds;

// The flags of a member with a port for clients.
std::vector<std::string> FlagsFor(const std::string& clients) {
  const std::string peers = "http://" + FreeAddress();
  return {"--name=m1",
          "--listen-peer-urls=" + peers,
          "--initial-advertise-peer-urls=" + peers,
          "--initial-cluster=m1=" + peers,
          "--listen-client-urls=http://" + clients,
          "--advertise-client-urls=http://" + clients,
          "--log-level=error"};
}

enum class Way { kEmbedded, kRemote };

class EmbedTest : public testing::TestWithParam<Way> {
 protected:
  void SetUp() override {
    const std::string clients = FreeAddress();
    auto member = kvd::Member::Start(
        {.flags = GetParam() == Way::kRemote ? FlagsFor(clients) : std::vector<std::string>()});
    ASSERT_TRUE(member.ok()) << member.status().message();
    member_ = *std::move(member);
    if (GetParam() == Way::kEmbedded) return;
    // The first endpoint cannot be reached.
    auto client = kvd::Client::Connect({.endpoints = {"127.0.0.1:1", clients}});
    ASSERT_TRUE(client.ok()) << client.status().message();
    remote_ = *std::move(client);
  }
  kvd::Client& client() { return remote_ ? *remote_ : member_->client(); }

  std::unique_ptr<kvd::Member> member_;
  std::unique_ptr<kvd::Client> remote_;
};

TEST_P(EmbedTest, Keys) {
  const auto first = client().Put("a/1", "one");
  ASSERT_TRUE(first.ok()) << first.status().message();
  ASSERT_TRUE(client().Put("a/1", "uno").ok());
  ASSERT_TRUE(client().Put("a/2", "two").ok());
  const auto now = client().Get("a/1");
  ASSERT_TRUE(now.ok() && *now);
  EXPECT_EQ((*now)->value, "uno");
  EXPECT_EQ((*now)->version, 2);
  EXPECT_EQ((**client().Get("a/1", *first)).value, "one") << "at an earlier revision";
  EXPECT_FALSE(*client().Get("none"));
  const auto listed = client().List("a/");
  ASSERT_EQ(listed->size(), 2);
  EXPECT_EQ((*listed)[1].key, "a/2");
  EXPECT_EQ(client().List("", 1)->size(), 1);
  EXPECT_EQ(*client().Delete("a/1"), 1);
  EXPECT_EQ(*client().DeletePrefix(""), 1);
  EXPECT_EQ(client().Get("a", 1000).status().code(), kvd::Code::kOutOfRange);
  EXPECT_EQ(client().Put("", "x").status().message(), "etcdserver: key is not provided");
}

TEST_P(EmbedTest, Transactions) {
  const kvd::Txn create{.conditions = {Compare::Version("k", Is::kEqual, 0)},
                        .then = {Op::Write("k", "v")},
                        .otherwise = {Op::Read("k"), Op::Read("none")}};
  EXPECT_TRUE(Must(client().Execute(create)).conditions_held);
  const kvd::TxnResult again = Must(client().Execute(create));
  EXPECT_FALSE(again.conditions_held);
  ASSERT_EQ(again.results.size(), 2);
  const kvd::KeyValue found = again.results[0].page()->kvs.at(0);
  EXPECT_EQ(found.value, "v");
  EXPECT_TRUE(again.results[1].page()->kvs.empty());
  const kvd::Txn change{
      .conditions = {Compare::ModRevision("k", Is::kEqual, found.mod_revision),
                     Compare::Value("k", Is::kEqual, "v"), Compare::Version("k", Is::kGreater, 0)},
      .then = {Op::Erase("k")}};
  EXPECT_TRUE(Must(client().Execute(change)).conditions_held);
  EXPECT_FALSE(Must(client().Execute(change)).conditions_held);
}

TEST_P(EmbedTest, Watches) {
  const int64_t first = *client().Put("w/1", "1");
  auto watch = client().WatchPrefix("w/");
  ASSERT_TRUE(watch.ok()) << watch.status().message();
  EXPECT_EQ((*watch)->Next(milliseconds(20)).status().code(), kvd::Code::kDeadlineExceeded);
  ASSERT_TRUE(client().Put("other", "1").ok());
  ASSERT_TRUE(client().Put("w/2", "2").ok());
  ASSERT_TRUE(client().Delete("w/1").ok());
  std::vector<kvd::Event> events;
  while (events.size() < 2) {
    auto next = (*watch)->Next(seconds(30));
    ASSERT_TRUE(next.ok()) << next.status().message();
    events.insert(events.end(), next->begin(), next->end());
  }
  EXPECT_EQ(events[0].kv.value, "2");
  EXPECT_TRUE(events[1].is_delete);
  EXPECT_EQ(events[1].kv.key, "w/1");

  auto old = client().WatchKey("w/1", first);
  EXPECT_EQ((*old)->Next(seconds(30))->front().kv.value, "1");
  std::thread canceller([&watch] {
    std::this_thread::sleep_for(milliseconds(50));
    (*watch)->Cancel();
  });
  EXPECT_EQ((*watch)->Next().status().code(), kvd::Code::kCancelled);
  canceller.join();
}

TEST_P(EmbedTest, LeasesLocksAndElections) {
  {
    auto lease = client().OpenSession(seconds(2));
    ASSERT_TRUE(lease.ok()) << lease.status().message();
    ASSERT_TRUE(client().Put("leased", "x", (*lease)->id()).ok());
    std::this_thread::sleep_for(seconds(3));
    EXPECT_TRUE((*lease)->is_alive()) << "it is renewed";
    EXPECT_TRUE(*client().Get("leased"));
  }
  EXPECT_FALSE(*client().Get("leased"));

  auto lock = client().Acquire("door");
  ASSERT_TRUE(lock.ok()) << lock.status().message();
  EXPECT_TRUE((*lock)->is_held());
  EXPECT_TRUE(*client().Get((*lock)->key()));
  EXPECT_EQ(client().Acquire("door", {}, {.timeout = milliseconds(100)}).status().code(),
            kvd::Code::kDeadlineExceeded);
  std::stop_source stop;
  std::thread stopper([&stop] {
    std::this_thread::sleep_for(milliseconds(50));
    stop.request_stop();
  });
  EXPECT_EQ(client().Acquire("door", {}, {.timeout = seconds(30), .stop = stop.get_token()}).status().code(),
            kvd::Code::kCancelled);
  stopper.join();
  lock->reset();
  EXPECT_TRUE(client().Acquire("door").ok());

  EXPECT_FALSE(*client().Leader("team"));
  auto leadership = client().Elect("team", "me");
  ASSERT_TRUE(leadership.ok()) << leadership.status().message();
  EXPECT_EQ(**client().Leader("team"), "me");
}

TEST_P(EmbedTest, Read_WithOptions_ReturnsTheRangeAndItsRevision) {
  const int64_t first = Must(client().Put("b", "3"));
  Must(client().Put("a", "2"));
  Must(client().Put("c", "1"));
  const kvd::Written changed = Must(client().Write("b", "4", {.previous = true}));
  EXPECT_EQ(changed.previous.value_or(kvd::KeyValue()).value, "3");
  const auto read = [this](const KeyRange& keys, const kvd::ReadOptions& options = {}) {
    return Text(Must(client().Read(keys, options)).kvs);
  };
  EXPECT_EQ(read(KeyRange::Between("a", "c")), "a=2 b=4");
  EXPECT_EQ(read(KeyRange::Between("", "b")), "a=2");
  EXPECT_EQ(read(KeyRange::Between("a", "")), "");
  EXPECT_EQ(read(KeyRange::From("b"), {.reverse = true}), "c=1 b=4");
  EXPECT_EQ(read(KeyRange::All(), {.keys_only = true, .serializable = true}), "a= b= c=");
  EXPECT_EQ(read(KeyRange::All(), {.sort_by = kvd::SortBy::kValue}), "c=1 a=2 b=4");
  EXPECT_EQ(read(KeyRange::All(), {.min_mod_revision = changed.revision}), "b=4");
  const kvd::Page part = Must(client().Read(KeyRange::All(), {.limit = 1}));
  EXPECT_TRUE(part.more);
  EXPECT_EQ(part.count, 3);
  EXPECT_EQ(part.revision, changed.revision);
  const kvd::Page old = Must(client().Read(KeyRange::All(), {.revision = first}));
  EXPECT_EQ(Text(old.kvs), "b=3");
  EXPECT_EQ(old.revision, first);
  EXPECT_EQ(Text(Must(client().Erase(KeyRange::From("b"), {.previous = true})).previous), "b=4 c=1");
  EXPECT_EQ(Must(client().Count(KeyRange::All())), 1);
  Must(client().admin().Compact(changed.revision));
  EXPECT_TRUE(client().Get("b", first).status().is_compacted());
  EXPECT_FALSE(client().Get("b", 1000).status().is_compacted());
}

TEST_P(EmbedTest, Scan_WhileKeysChange_StaysAtOneRevision) {
  for (const bool reverse : {false, true}) {
    for (const char* key : {"s/1", "s/2", "s/3", "s/4", "s/5", "t"}) Must(client().Put(key, ""));
    std::vector<kvd::KeyValue> seen;
    for (const auto& kv : client().Scan(KeyRange::Prefix("s/"), {.limit = 2, .reverse = reverse})) {
      seen.push_back(Must(kv));
      Must(client().DeletePrefix("s/"));
    }
    EXPECT_EQ(Text(seen), reverse ? "s/5= s/4= s/3= s/2= s/1=" : "s/1= s/2= s/3= s/4= s/5=");
  }
  Must(client().Put("u", ""));
  std::vector<Code> codes;
  for (const auto& kv : client().Scan(KeyRange::All(), {.limit = 1})) {
    codes.push_back(kv.status().code());
    Must(client().admin().Compact(Must(client().Put("v", ""))));
  }
  EXPECT_EQ(codes, (std::vector{Code::kOk, Code::kOutOfRange})) << "a scan that is cut short says so";
}

TEST_P(EmbedTest, Execute_ComparesAndNests) {
  const int64_t lease = Must(client().GrantLease(seconds(600))).id;
  const int64_t created = Must(client().Put("k", "l"));
  const int64_t changed = Must(client().Put("k", "m", lease));
  const auto holds = [this](const Compare& compare) {
    return Must(client().Execute({{compare}})).conditions_held;
  };
  EXPECT_TRUE(holds(Compare::Value("k", Is::kGreater, "l")));
  EXPECT_FALSE(holds(Compare::Value("k", Is::kLess, "l")));
  EXPECT_FALSE(holds(Compare::Value("k", Is::kNotEqual, "m")));
  EXPECT_TRUE(holds(Compare::Version("k", Is::kEqual, 2)));
  EXPECT_TRUE(holds(Compare::CreateRevision("k", Is::kEqual, created)));
  EXPECT_TRUE(holds(Compare::LeaseId("k", Is::kEqual, lease)));
  EXPECT_FALSE(holds(Compare::ModRevision(KeyRange::All(), Is::kLess, changed)));
  const kvd::TxnResult done = Must(client().Execute(
      {.then = {
           Op::Write("k", "", {.previous = true, .keep_value = true}),
           Op::Nested({{Compare::Version("k", Is::kEqual, 0)}, {}, {Op::Write("n", "1"), Op::Erase("none")}}),
           Op::Read(KeyRange::All())}}));
  ASSERT_EQ(done.results.size(), 3);
  EXPECT_EQ(done.results[0].written()->previous.value_or(kvd::KeyValue()).lease, lease);
  EXPECT_FALSE(done.results[1].nested()->conditions_held);
  EXPECT_EQ(done.results[1].nested()->revision, changed + 1);
  EXPECT_EQ(done.results[1].nested()->results.at(1).erased()->count, 0);
  EXPECT_EQ(Text(done.results[2].page()->kvs), "k=m n=1");
}

TEST_P(EmbedTest, Execute_NestedAsDeepAsAMemberAllows_HasItsResult) {
  kvd::Txn txn{.then = {Op::Write("k", "v")}};
  constexpr int kLevels = 120;  // each level counts as one of the 128 operations
  for (int level = 1; level < kLevels; ++level) txn = {.then = {Op::Nested(txn)}};
  const kvd::TxnResult done = Must(client().Execute(txn));
  const kvd::TxnResult* inner = &done;
  for (int level = 1; level < kLevels; ++level) inner = inner->results.at(0).nested();
  EXPECT_NE(inner->results.at(0).written(), nullptr);
}

TEST_P(EmbedTest, Transact_WithCompetitors_LosesNoUpdate) {
  const auto increment = [](kvd::Attempt& attempt) -> kvd::Status {
    const auto now = attempt.Get("n");
    if (!now.ok()) return now.status();
    attempt.Put("n", std::to_string(*now ? std::stoi((*now)->value) + 1 : 1));
    return {};
  };
  {
    std::vector<std::jthread> threads(4);
    for (std::jthread& thread : threads) {
      thread = std::jthread([&] {
        for (int i = 0; i < 10; ++i) EXPECT_TRUE(client().Transact(increment, kPatient).ok());
      });
    }
  }
  EXPECT_EQ(Text(Must(client().List("n"))), "n=40");
}

TEST_P(EmbedTest, Transact_AfterAnInsertionADeletionOrACompaction_RunsAgain) {
  Must(client().Put("p/1", "1"));
  int runs = 0;
  const auto sum = [&](kvd::Attempt& attempt) -> kvd::Status {
    attempt.Put("p/own", "x");
    const std::string all = Text(Must(attempt.List("p/")));
    if (++runs == 1) Must(client().Put("p/2", "2"));
    if (runs == 2) Must(client().Delete("p/1"));
    if (runs == 3) Must(client().admin().Compact(Must(client().Put("other", ""))));
    (void)attempt.Get("unread").ok();
    attempt.Put("sum", all);
    return {};
  };
  Must(client().Transact(sum, kPatient));
  EXPECT_EQ(runs, 4);
  EXPECT_EQ(Text(Must(client().List("sum"))), "sum=p/2=2 p/own=x");
  const auto refuse = [](kvd::Attempt& attempt) {
    attempt.Delete("sum");
    return kvd::Status(Code::kAborted, "no");
  };
  EXPECT_EQ(client().Transact(refuse).status().message(), "no");
  EXPECT_TRUE(Must(client().Get("sum")));
}

TEST_P(EmbedTest, WatchRange_ReportsPreviousValuesProgressAndCompaction) {
  const int64_t first = Must(client().Put("b", "1"));
  const auto watch =
      Must(client().WatchRange(KeyRange::Between("a", "c"), {.previous = true, .no_deletes = true}));
  std::stop_source stop;
  auto given_up = watch->NextAsync({.timeout = kvd::kForever, .stop = stop.get_token()});
  stop.request_stop();
  EXPECT_EQ(given_up.Get().status().code(), Code::kCancelled);
  Must(client().Put("b", "2"));
  const kvd::Changes changes = Must(watch->Next(kPatient));
  EXPECT_EQ(changes.revision, first + 1);
  EXPECT_EQ(changes.events.at(0).previous.value_or(kvd::KeyValue()).value, "1");
  Must(client().Delete("b"));
  const int64_t last = Must(client().Put("c", "outside"));
  EXPECT_TRUE(Eventually([&] {
    watch->RequestProgress();
    const kvd::Changes progress = Must(watch->Next(kPatient));
    EXPECT_TRUE(progress.events.empty());
    return progress.revision == last;
  }));
  Must(client().admin().Compact(last));
  EXPECT_EQ(
      Must(client().WatchRange("b", {.from_revision = first}))->Next(kPatient).status().compact_revision(),
      last);
}

TEST_P(EmbedTest, Watch_ThatIsNotRead_LosesNothing) {
  const auto watch = Must(client().WatchKey("big"));
  constexpr int kPuts = 40;  // more than the client and the member keep for a watch
  for (int i = 0; i < kPuts; ++i) Must(client().Put("big", std::string(500'000, 'v'), 0, kPatient));
  for (int64_t version = 0; version < kPuts;) {
    for (const kvd::Event& event : Must(watch->Next(kPatient.timeout)))
      ASSERT_EQ(event.kv.version, ++version);
  }
}

TEST_P(EmbedTest, Mirror_HasAllPagesAndReachesARevision) {
  for (int batch = 0; batch < 11; ++batch) {
    kvd::Txn txn;
    for (int i = 0; i < 100; ++i)
      txn.then.push_back(Op::Write("m/" + std::to_string(batch * 100 + i), "old"));
    Must(client().Execute(txn, kPatient));
  }
  std::atomic<size_t> events = 0;
  const auto count = [&events](const kvd::Changes& changes) { events += changes.events.size(); };
  const auto mirror = Must(client().OpenMirror(KeyRange::Prefix("m/"), {.on_change = count}, kPatient));
  EXPECT_EQ(mirror->List().count, 1100);
  Must(client().Put("m/1099", "new"));
  Must(client().Delete("m/0"));
  const int64_t last = Must(client().Put("outside", ""));
  Must(mirror->Reach(last, kPatient));
  EXPECT_EQ(Text(mirror->List("m/1099").kvs), "m/1099=new");
  EXPECT_FALSE(mirror->Get("m/0"));
  EXPECT_TRUE(Eventually([&] { return events == 1102; }));
  EXPECT_EQ(mirror->Reach(last + 1, {.timeout = milliseconds(20)}).code(), Code::kDeadlineExceeded);
  client().Close();
  EXPECT_EQ(mirror->status().code(), Code::kAborted);
}

TEST_P(EmbedTest, ResumeSession_FutureIsDropped_LeavesTheLease) {
  Must(client().GrantLease(seconds(600), 77));
  (void)client().async().ResumeSession(77);
  EXPECT_TRUE(client().async().ResumeSession(77).Wait(seconds(30)));
  // A new lease that nobody has got is of no use. Its revocation follows those that the calls above would make.
  EXPECT_TRUE(client().async().OpenSession(seconds(600)).Wait(seconds(30)));
  EXPECT_TRUE(Eventually([&] { return Must(client().ListLeases()).size() < 2; }));
  EXPECT_EQ(Must(client().ListLeases()), std::vector<int64_t>{77});
}

TEST_P(EmbedTest, Leases_ByIdAndAsSessions) {
  EXPECT_EQ(Must(client().GrantLease(seconds(600), 77)).id, 77);
  Must(client().Put("k", "v", 77));
  EXPECT_EQ(Must(client().RenewLease(77)).ttl, seconds(600));
  EXPECT_EQ(Must(client().DescribeLease(77)).keys, std::vector<std::string>{"k"});
  EXPECT_EQ(Must(client().ListLeases()), std::vector<int64_t>{77});
  Must(client().ResumeSession(77))->Detach();
  EXPECT_TRUE(Must(client().Get("k"))) << "a detached session leaves its lease";
  Must(client().ResumeSession(77));
  EXPECT_FALSE(Must(client().Get("k")));
  EXPECT_EQ(client().RenewLease(77).status().code(), Code::kNotFound);
  EXPECT_EQ(client().DescribeLease(77).status().code(), Code::kNotFound);
  EXPECT_EQ(client().ResumeSession(77).status().code(), Code::kNotFound);

  const auto session = Must(client().OpenSession(seconds(3)));
  auto ended = session->Ended();
  EXPECT_FALSE(ended.Wait(milliseconds(0)));
  Must(client().RevokeLease(session->id()));
  ASSERT_TRUE(ended.Wait(kPatient.timeout));
  EXPECT_EQ(ended.Get().code(), Code::kNotFound);
  EXPECT_FALSE(session->is_alive());
  Must(client().GrantLease(seconds(600), session->id()));
  Must(session->Revoke());
  EXPECT_TRUE(client().DescribeLease(session->id()).ok()) << "a new lease with the same ID stays";
}

TEST_P(EmbedTest, Elections_AreObservedAndPassOnInOrder) {
  const auto observer = Must(client().Observe("e"));
  const auto next_value = [&] {
    return Must(observer->Next(kPatient)).value_or(kvd::KeyValue{"", "nobody"}).value;
  };
  EXPECT_EQ(next_value(), "nobody");
  const auto first = Must(client().Elect("e", "a", {.ttl = seconds(90)}));
  EXPECT_EQ(Must(client().DescribeLease(first->lease())).ttl, seconds(90));
  EXPECT_EQ(client().Acquire("e", {.wait = false}).status().code(), Code::kAlreadyExists);
  std::vector<kvd::Future<kvd::Result<std::unique_ptr<kvd::Claim>>>> waiting;
  for (const char* value : {"b", "c"}) {
    waiting.push_back(client().async().Elect("e", value, {}, kPatient));
    ASSERT_TRUE(Eventually([&] { return Must(client().List("e/")).size() == waiting.size() + 1; }));
  }
  Must(first->Proclaim("a2"));
  Must(client().Delete(first->key()));
  EXPECT_EQ(first->Ended().Get().code(), Code::kNotFound);
  EXPECT_FALSE(first->is_held());
  EXPECT_EQ(first->Proclaim("late").code(), Code::kFailedPrecondition);
  const auto second = Must(std::move(waiting[0]));
  EXPECT_GT(second->revision(), first->revision());
  EXPECT_TRUE(Must(client().Execute({{second->Guard()}})).conditions_held);
  EXPECT_FALSE(waiting[1].Wait(milliseconds(50)));
  Must(second->Release());
  Must(std::move(waiting[1]));
  for (const char* value : {"a", "a2", "b", "c", "nobody"}) EXPECT_EQ(next_value(), value);
}

TEST_P(EmbedTest, Futures_NeedNoThreadsAndAllEnd) {
  const auto threads = [] {
    return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {});
  };
  const auto lock = Must(client().Acquire("door"));
  const auto before = threads();
  constexpr int kCalls = 50;
  std::atomic<int> written = 0, refused = 0;
  for (int i = 0; i < kCalls; ++i) {
    client().async().Acquire("door").Then(
        [&](auto claim) { refused += claim.status().code() == Code::kUnavailable; });
    client().async().Put("k", "v", 0, kPatient).Then([&](const kvd::Result<int64_t>& put) {
      written += put.ok() && client().Get("k", *put, kPatient).ok();  // a callback may block
    });
  }
  ASSERT_TRUE(Eventually(
      [&] { return written == kCalls && Must(client().Count(KeyRange::Prefix("door/"))) > kCalls; }));
  EXPECT_LT(threads() - before, kCalls / 2);
  client().Close();
  EXPECT_TRUE(Eventually([&] { return refused == kCalls; }));
  EXPECT_EQ(lock->Ended().Get().code(), Code::kAborted);
}

TEST_P(EmbedTest, DroppedFutureOfALock_ReleasesIt) {
  auto held = Must(client().Acquire("door"));
  (void)client().async().Acquire("door", {.ttl = seconds(600)});
  ASSERT_TRUE(Eventually([&] { return Must(client().List("door/")).size() == 2; }));
  held.reset();
  EXPECT_TRUE(Eventually([&] { return Must(client().List("door/")).empty(); }));
}

TEST_P(EmbedTest, Release_ThatFails_IsRepeatedByTheDestructor) {
  std::stop_source stop;
  stop.request_stop();
  auto held = Must(client().Acquire("door", {.ttl = seconds(600)}));
  EXPECT_EQ(held->Release({.stop = stop.get_token()}).code(), Code::kCancelled);
  EXPECT_EQ(Must(client().List("door/")).size(), 1);
  held.reset();
  EXPECT_TRUE(Eventually([&] { return Must(client().List("door/")).empty(); }));
}

TEST_P(EmbedTest, CancelledBeforeItsStart_AWriteHasNoEffect) {
  std::stop_source stop;
  stop.request_stop();
  const kvd::Status put = client().Put("k", "v", 0, {.stop = stop.get_token()}).status();
  EXPECT_EQ(put.code(), Code::kCancelled);
  EXPECT_FALSE(put.outcome_unknown());
  EXPECT_FALSE(Must(client().Get("k")));
}

TEST_P(EmbedTest, Snapshot_KeepsLinksAndPipes) {
  const Directory directory;
  std::filesystem::create_symlink("backup", directory / "link");
  for (int i = 0; i < 2; ++i) {
    const int64_t bytes = Must(client().admin().Snapshot(directory / "link")).bytes;
    EXPECT_TRUE(std::filesystem::is_symlink(directory / "link"));
    EXPECT_EQ(bytes, std::filesystem::file_size(directory / "backup"));
  }
  const std::string pipe = directory / "pipe";
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  EXPECT_EQ(client().admin().Snapshot(pipe).Get().status().code(), Code::kInvalidArgument);
  EXPECT_TRUE(std::filesystem::is_fifo(pipe));
}

TEST(EmbedSnapshot, StoreHasLostItsData_KeepsTheNewerBackup) {
  const Directory directory;
  const std::string file = directory / "backup", data = directory / "data";
  int64_t revision = 0;
  {
    const auto member = Must(kvd::Member::Start({.data_dir = data}));
    for (int i = 0; i < 10; ++i) revision = Must(member->client().Put("k", "v"));
    Must(member->client().admin().Snapshot(file));
  }
  std::filesystem::remove_all(data);
  Must(Must(kvd::Member::Start({.data_dir = data}))->client().admin().Snapshot(file));
  EXPECT_TRUE(std::filesystem::exists(file + ".revision-" + std::to_string(revision)));
}

TEST_P(EmbedTest, Snapshot_IsRestored) {
  const Directory directory;
  for (int i = 0; i < 12; ++i)
    Must(client().Put("big" + std::to_string(i), std::string(500'000, 'v'), 0, kPatient));
  const int64_t revision = Must(client().Put("k", "v"));
  const std::string file = directory / "backup";
  const int64_t bytes = Must(client().admin().Snapshot(file)).bytes;
  EXPECT_EQ(bytes, std::filesystem::file_size(file));
  EXPECT_EQ(client().admin().Snapshot(directory / "none/backup").Get().status().code(), Code::kNotFound);

  const kvd::Member::Options options{.data_dir = directory / "data"};
  EXPECT_GE(Must(kvd::Member::Restore(file, options)), revision + 1'000'000'000);
  EXPECT_EQ(kvd::Member::Restore(file, options).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(Text(Must(Must(kvd::Member::Start(options))->client().List("k"))), "k=v");
  std::fstream(file, std::ios::in | std::ios::out).seekp(bytes - 32) << "not the hash";
  EXPECT_EQ(kvd::Member::Restore(file, {.data_dir = directory / "other"}).status().code(), Code::kDataLoss);
  EXPECT_FALSE(std::filesystem::exists(directory / "other"));
}

TEST_P(EmbedTest, Objects_MayOutliveTheirClient) {
  const auto session = Must(client().OpenSession(seconds(60)));
  const auto watch = Must(client().WatchRange("k"));
  const auto mirror = Must(client().OpenMirror("k"));
  auto next = watch->NextAsync();
  const kvd::AsyncClient calls = client().async();
  remote_.reset();
  member_.reset();
  EXPECT_EQ(next.Get().status().code(), Code::kAborted);
  EXPECT_FALSE(session->is_alive());
  EXPECT_FALSE(mirror->Reach(1000).ok());
  EXPECT_EQ(calls.Get("k").Get().status().code(), Code::kUnavailable);
}

TEST_P(EmbedTest, Close_WhileThreadsMakeCalls_EndsThemAll) {
  const std::function<bool()> calls[] = {
      [this] { return client().Put("k", "v", 0, kPatient).ok(); },
      [this] { return client().Get("k", 0, kPatient).ok(); },
      [this] { return client().Acquire("door").ok(); },
      [this] { return client().Acquire("door").ok(); },
      [this] { return client().OpenMirror("k", {.on_change = [](const kvd::Changes&) {}}, kPatient).ok(); },
      [this] {
        const auto watch = client().WatchRange("k", {}, kPatient);
        return watch.ok() && (*watch)->Next().ok();
      }};
  std::atomic<size_t> busy = 0;
  std::vector<std::jthread> threads;
  for (const std::function<bool()>& call : calls) {
    threads.emplace_back([&busy, &call] {
      for (int done = 1; call(); ++done) busy += done == 3;
    });
  }
  EXPECT_TRUE(Eventually([&] { return busy == std::size(calls); }));
  if (remote_ != nullptr) remote_->Close();
  member_->Stop();
}

TEST_P(EmbedTest, Callback_MayOwnItsClient) {
  const auto gone = std::make_shared<std::promise<void>>();
  kvd::Client& store = client();
  // The last owner of the client and the member.
  std::shared_ptr<void> owner(nullptr, [this, gone](void*) {
    remote_.reset();
    member_.reset();
    gone->set_value();
  });
  std::unique_ptr<kvd::Mirror> mirror;
  mirror = Must(
      store.OpenMirror("k", {.on_change = [&mirror, held = std::move(owner)](const kvd::Changes& changes) {
                         if (!changes.events.empty()) mirror.reset();
                       }}));
  (void)store.async().Put("k", "v");
  EXPECT_EQ(gone->get_future().wait_for(kPatient.timeout), std::future_status::ready);
}

TEST_P(EmbedTest, AfterStop_CallsAndWatchesFail) {
  auto watch = client().WatchKey("k");
  ASSERT_TRUE(watch.ok());
  member_->Stop();
  EXPECT_EQ(client().Put("k", "v", 0, {.timeout = milliseconds(300)}).status().code(),
            kvd::Code::kUnavailable);
  EXPECT_FALSE((*watch)->Next(milliseconds(300)).ok());
  member_->Stop();
}

TEST(Member, Stop_EndsCallsAndWatchesThatWait) {
  auto member = kvd::Member::Start({});
  ASSERT_TRUE(member.ok()) << member.status().message();
  kvd::Client& client = (*member)->client();
  const auto lock = client.Acquire("door");
  const auto watch = client.WatchKey("k");
  std::thread waiter([&client] {
    EXPECT_EQ(client.Acquire("door", {}, {.timeout = seconds(600)}).status().code(), kvd::Code::kUnavailable);
  });
  std::thread watcher([&watch] { EXPECT_EQ((*watch)->Next().status().code(), kvd::Code::kAborted); });
  std::this_thread::sleep_for(milliseconds(200));
  (*member)->Stop();
  waiter.join();
  watcher.join();
}

INSTANTIATE_TEST_SUITE_P(Ways, EmbedTest, testing::Values(Way::kEmbedded, Way::kRemote),
                         [](const auto& test) { return test.param == Way::kRemote ? "Remote" : "Embedded"; });

TEST(Member, KeepsItsDataInItsDirectory) {
  const std::string directory = testing::TempDir() + "/embedded-" + std::to_string(getpid());
  for (const bool again : {false, true}) {
    auto member = kvd::Member::Start({.data_dir = directory});
    ASSERT_TRUE(member.ok()) << member.status().message();
    EXPECT_EQ((*member)->client().Get("k")->has_value(), again);
    ASSERT_TRUE((*member)->client().Put("k", "v").ok());
    const auto second = kvd::Member::Start({.data_dir = directory});
    EXPECT_FALSE(second.ok()) << "the directory is in use";
  }
  std::filesystem::remove_all(directory);
}

TEST(Client, FirstEndpointHasNoLeader_WriteGoesToTheNext) {
  const std::string peers[] = {"http://" + FreeAddress(), "http://" + FreeAddress()};
  const std::string clients[] = {FreeAddress(), FreeAddress(), FreeAddress()};
  const auto start_one_of_two = [&](int i) {
    std::vector<std::string> flags = FlagsFor(clients[i]);
    flags.insert(flags.end(), {"--name=m" + std::to_string(i), "--listen-peer-urls=" + peers[i],
                               "--initial-advertise-peer-urls=" + peers[i],
                               "--initial-cluster=m0=" + peers[0] + ",m1=" + peers[1],
                               "--heartbeat-interval=50", "--election-timeout=500"});
    return kvd::Member::Start({.flags = flags});
  };
  auto starting = std::async(std::launch::async, start_one_of_two, 1);
  const auto survivor = start_one_of_two(0);
  const auto lost = starting.get();
  const auto healthy = kvd::Member::Start({.flags = FlagsFor(clients[2])});
  for (const auto* member : {&survivor, &lost, &healthy})
    ASSERT_TRUE(member->ok()) << member->status().message();
  (*lost)->Stop();

  const auto alone = kvd::Client::Connect({.endpoints = {clients[0]}});
  ASSERT_TRUE(alone.ok());
  const std::string no_leader = "etcdserver: no leader";
  for (int i = 0; i < 200; ++i) {
    if ((*alone)->Get("k", 0, {.timeout = milliseconds(300)}).status().message() == no_leader) break;
  }
  ASSERT_EQ((*alone)->Put("k", "v").status().message(), no_leader);

  const auto both = kvd::Client::Connect({.endpoints = {clients[0], clients[2]}});
  ASSERT_TRUE(both.ok());
  const auto put = (*both)->Put("k", "v");
  ASSERT_TRUE(put.ok()) << put.status().message();
  EXPECT_EQ((**(*healthy)->client().Get("k")).version, 1);
}

TEST(Client, OutageLongerThanTheTtl_OnlyAClaimWithKeepRenewingIsHeldAgain) {
  const Directory directory;
  const std::string address = FreeAddress();
  const kvd::Member::Options options{.data_dir = directory / "data", .flags = FlagsFor(address)};
  auto member = Must(kvd::Member::Start(options));
  const auto client = Must(kvd::Client::Connect({.endpoints = {address}}));
  const auto lock = Must(client->Acquire("lock", {.ttl = seconds(4), .keep_renewing = true}, kPatient));
  const auto lead = Must(client->Elect("lead", "me", {.ttl = seconds(4), .keep_renewing = true}, kPatient));
  const auto plain = Must(client->Acquire("plain", {.ttl = seconds(4)}, kPatient));
  member = nullptr;
  EXPECT_EQ(plain->Ended().Get().code(), Code::kDeadlineExceeded);
  ASSERT_TRUE(Eventually([&] { return !lock->is_held() && !lead->is_held(); }));

  member = Must(kvd::Member::Start(options));
  EXPECT_TRUE(Eventually([&] { return lock->is_held() && lead->is_held(); }));
  EXPECT_TRUE(Must(client->Execute({{lock->Guard(), lead->Guard()}}, kPatient)).conditions_held);
  EXPECT_FALSE(plain->is_held());
  Must(client->RevokeLease(lock->lease(), kPatient));
  EXPECT_EQ(lock->Ended().Get().code(), Code::kNotFound);
}

TEST(Member, InvalidSettings_AreAnError) {
  const auto member = kvd::Member::Start({.flags = {"--no-such-flag"}});
  ASSERT_FALSE(member.ok());
  EXPECT_NE(member.status().message().find("no-such-flag"), std::string::npos) << member.status().message();
}

// A program's test double.
class Double final : public kvd::Client {
 public:
  using Options = const kvd::CallOptions&;
  using View = std::string_view;
  template <typename T>
  using Made = kvd::Result<std::unique_ptr<T>>;

  kvd::Result<int64_t> Put(View, View, int64_t, Options) override { return 7; }
  kvd::Result<std::optional<kvd::KeyValue>> Get(View, int64_t, Options) override { return no_; }
  kvd::Result<std::vector<kvd::KeyValue>> List(View, int64_t, Options) override { return no_; }
  kvd::Result<int64_t> Delete(View, Options) override { return no_; }
  kvd::Result<int64_t> DeletePrefix(View, Options) override { return no_; }
  Made<kvd::Watch> WatchKey(View, int64_t) override { return no_; }
  Made<kvd::Watch> WatchPrefix(View, int64_t) override { return no_; }
  kvd::Result<std::optional<std::string>> Leader(View, Options) override { return no_; }

 private:
  const kvd::Status no_{Code::kInternal, "no"};
};

TEST(Client, DerivedByAProgram_HasOnlyTheShortForms) {
  Double fake;
  kvd::Client& client = fake;
  EXPECT_EQ(*client.Put("k", "v", {}, {}), 7);
  EXPECT_EQ(client.Read("k").status().code(), Code::kUnimplemented);
  EXPECT_EQ(client.Acquire("k").status().code(), Code::kUnimplemented);
  EXPECT_EQ(client.admin().Snapshot("unused").Get().status().code(), Code::kUnimplemented);
}

TEST(Version, IsThatOfTheProject) {
  EXPECT_STREQ(KVD_VERSION_STRING, PROJECT_VERSION);
  EXPECT_EQ(std::to_string(KVD_VERSION_MAJOR) + "." + std::to_string(KVD_VERSION_MINOR) + "." +
                std::to_string(KVD_VERSION_PATCH),
            PROJECT_VERSION);
}

}  // namespace
}  // namespace embed_test
