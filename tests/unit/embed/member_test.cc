// The options of embedded members, and clusters of them. With --member this program is one member, which a
// test can kill or pause. With --global it leaves a member to the destructor of a global.
#include <gtest/gtest.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <iterator>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

#include "kvd/kvd.h"
#include "support.h"

namespace embed_test {
namespace {

namespace fs = std::filesystem;
using kvd::Code;
using kvd::KeyRange;
using kvd::Member;
using std::chrono::milliseconds;
using std::chrono::seconds;
using Strings = std::vector<std::string>;

bool Says(const kvd::Status& status, const std::string& text) {
  return status.message().find(text) != std::string::npos;
}

// How many TCP ports this process listens on.
int OpenPorts() {
  std::set<std::string> own;
  std::error_code ignored;
  for (const fs::directory_entry& fd : fs::directory_iterator("/proc/self/fd"))
    own.insert(fs::read_symlink(fd, ignored));
  int ports = 0;
  for (const char* table : {"/proc/self/net/tcp", "/proc/self/net/tcp6"}) {
    std::ifstream rows(table);
    for (std::string row; std::getline(rows, row);) {
      std::istringstream words(row);
      const Strings fields{std::istream_iterator<std::string>(words), {}};
      if (fields.at(3) == "0A" && own.erase("socket:[" + fields.at(9) + "]") != 0) ++ports;
    }
  }
  return ports;
}

class Process {
 public:
  explicit Process(Strings arguments) {
    std::vector<char*> pointers;
    for (std::string& argument : arguments) pointers.push_back(argument.data());
    pointers.push_back(nullptr);
    if (posix_spawnp(&pid_, pointers[0], nullptr, nullptr, pointers.data(), environ) != 0)
      throw std::runtime_error("cannot run " + arguments[0]);
  }
  ~Process() {
    Signal(SIGKILL);
    Wait();
  }
  void Signal(int number) const {
    if (pid_ != 0) kill(pid_, number);
  }
  void Pause() const {
    Signal(SIGSTOP);
    waitpid(pid_, nullptr, WUNTRACED);
  }
  int Wait() {
    int status = 0;
    if (pid_ != 0) waitpid(std::exchange(pid_, 0), &status, 0);
    return status;
  }

 private:
  pid_t pid_ = 0;
};

// --- Options. ---

TEST(Options, OpenOnlyThePortsThatTheyName) {
  const auto ports_with = [](const Member::Options& options) {
    const auto member = Must(Member::Start(options));
    Must(member->client().Put("k", "v"));
    return OpenPorts();
  };
  EXPECT_EQ(ports_with({.flags = {"--max-txn-ops=200", "--unsafe-no-fsync"}}), 0);
  EXPECT_EQ(ports_with({.name = "a", .history = {.time = seconds(60)}, .sync = false}), 0);
  EXPECT_EQ(ports_with({.client_url = FreeAddress()}), 1);
  EXPECT_EQ(ports_with({.peer_url = FreeAddress()}), 1);
  EXPECT_EQ(ports_with({.peer_url = FreeAddress(), .client_url = "http://" + FreeAddress()}), 2);
}

TEST(Options, ThatContradictEachOther_AreRefused) {
  const Member::Options wrong[] = {
      {.history = {10, seconds(10)}},
      {.history = {-1}},
      {.name = "c", .cluster = {{"a", FreeAddress()}}},
      {.join = Member::Join::kExisting},
      {.client_url = "http://" + FreeAddress(), .client_tls = {"c.pem", "k.pem"}}};
  for (const Member::Options& options : wrong)
    EXPECT_EQ(Member::Start(options).status().code(), Code::kInvalidArgument) << &options - wrong;
}

TEST(Options, EmptyPath_IsRefused) {
  Member::Options options{.data_dir = std::filesystem::path()};
  EXPECT_TRUE(Says(Member::Start(options).status(), "data directory is empty"));
  EXPECT_TRUE(Says(Member::Start({.data_dir = ""}).status(), "data directory is empty"));
  options.data_dir = {"data/more", 4};
  EXPECT_EQ(options.data_dir, "data");
  options.data_dir = std::string();
  EXPECT_TRUE(options.data_dir.empty());
  EXPECT_TRUE(Says(Member::FailOver(options).status(), "data directory is empty"));
  EXPECT_EQ(options.data_dir, "");
  EXPECT_EQ(options.data_dir += "data", "data");
  options.data_dir = {};
  const Member::Options copy{.data_dir = options.data_dir};
  Must(Member::Start(copy));
}

TEST(Options, History_IsCompacted) {
  const auto member = Must(Member::Start({.history = {.time = seconds(1)}}));
  const int64_t first = Must(member->client().Put("k", "1"));
  Must(member->client().Put("k", "2"));
  EXPECT_TRUE(Eventually([&] { return member->client().Get("k", first).status().is_compacted(); }));
}

TEST(Options, HistoryOfRevisions_IsCompactedAtEachStart) {
  const Directory directory;
  const Member::Options options{.data_dir = directory / "data", .history = {.revisions = 3}, .sync = false};
  auto member = Must(Member::Start(options));
  int64_t last = 0;
  for (int i = 0; i < 10; ++i) last = Must(member->client().Put("k", "v"));
  for (int start = 0; start < 2; ++start) {
    member->Stop();
    member = Must(Member::Start(options));
    EXPECT_TRUE(member->client().Get("k", last - 3).ok());
    EXPECT_TRUE(member->client().Get("k", last - 4).status().is_compacted());
  }
}

TEST(Options, RelativePaths_KeepTheirMeaningInAnotherWorkingDirectory) {
  const Directory first, second;
  const fs::path before = fs::current_path();
  fs::current_path(second / "");
  Must(Must(Member::Start({.data_dir = "data"}))->client().Put("k", "second"));
  fs::current_path(first / "");
  const auto member = Must(Member::Start({.data_dir = "data", .client_url = "unix://kv.sock:0"}));
  EXPECT_TRUE(fs::exists(first / "kv.sock:0"));
  Must(member->client().Put("k", "first"));
  auto saving = member->client().admin().Snapshot("backup");
  fs::current_path(second / "");
  EXPECT_TRUE(saving.Get().ok() && fs::exists(first / "backup"));
  EXPECT_TRUE(member->client().admin().Defragment().Get().ok());
  member->Stop();
  fs::current_path(before);
  EXPECT_FALSE(fs::exists(first / "kv.sock:0"));
  EXPECT_EQ(Must(Must(Member::Start({.data_dir = first / "data"}))->client().Get("k"))->value, "first");
  EXPECT_EQ(Must(Must(Member::Start({.data_dir = second / "data"}))->client().Get("k"))->value, "second");
}

std::unique_ptr<Member> global_member;

int RunAsGlobal(const std::string& data_dir) {
  global_member = Must(Member::Start({.data_dir = data_dir}));
  return global_member->client().Put("k", "v", 0, kPatient).ok() ? 0 : 1;
}

// The serving member stops just before `exit`, which is slow.
int ExitBeforeTakeover(const std::string& data_dir) {
  std::atexit([] { std::this_thread::sleep_for(seconds(1)); });
  const auto serving = Must(Member::Start({.data_dir = data_dir, .shared = true}));
  global_member = Must(Member::Start({.data_dir = data_dir, .shared = true}));
  return 0;
}

TEST(Exit, WhileATakeoverIsDue_DoesNotCrash) {
  const Directory directory;
  EXPECT_EQ(Process({"/proc/self/exe", "--takeover", directory / "data"}).Wait(), 0);
}

bool HasThreadOfDatabase() {
  return std::ranges::any_of(fs::directory_iterator("/proc/self/task"), [](const fs::directory_entry& task) {
    std::string name;
    std::ifstream(task.path() / "comm") >> name;
    return name == "background" || name == "apply";
  });
}

// `exit` flushes the streams after it has destroyed the static objects of RocksDB. A thread that uses them then crashes
// only in some states of the heap, so the check is for the thread.
int ExitWithMember(const std::string& data_dir, const std::string& how) {
  const auto check = [](void*, const char*, size_t size) {
    if (!Eventually([] { return !HasThreadOfDatabase(); })) _exit(3);
    return static_cast<ssize_t>(size);
  };
  std::fputc('x', fopencookie(nullptr, "w", {nullptr, check, nullptr, nullptr}));
  if (RunAsGlobal(data_dir) != 0 || !HasThreadOfDatabase()) return 1;
  if (how == "global") return 0;
  const std::unique_ptr<Member> local = std::move(global_member);
  std::exit(0);
}

TEST(Exit, WithAMemberThatRuns_EndsItsThreadsAndKeepsTheData) {
  for (const char* how : {"global", "local"}) {
    const Directory directory;
    EXPECT_EQ(Process({"/proc/self/exe", "--exit", directory / "data", how}).Wait(), 0) << how;
    EXPECT_EQ(Must(Must(Member::Start({.data_dir = directory / "data"}))->client().Get("k"))->value, "v");
  }
}

// The handler stands for a global of the program that is slow to destroy.
int ExitDuringDefragmentations(const std::string& data_dir) {
  std::atexit([] { std::this_thread::sleep_for(seconds(1)); });
  Member* const member = Must(Member::Start({.data_dir = data_dir})).release();
  std::thread([member] {
    for (int i = 0; i < 10'000; ++i) {
      if (member->client().Put("k", "v").ok()) (void)member->client().admin().Defragment().Get();
    }
  }).detach();
  return Eventually([&] { return Must(member->client().Get("k")).has_value(); }) ? 0 : 1;
}

TEST(Exit, DuringADefragmentation_KeepsTheExitCodeAndTheData) {
  const Directory directory;
  EXPECT_EQ(Process({"/proc/self/exe", "--exit-in-defragmentation", directory / "data"}).Wait(), 0);
  EXPECT_EQ(Must(Must(Member::Start({.data_dir = directory / "data"}))->client().Get("k"))->value, "v");
}

// The exit handler is registered before the first use of OpenSSL, so it would run after OpenSSL's cleanup.
// The handler saves a snapshot, which uses OpenSSL for SHA-256.
int ExitWithSnapshot(const std::string& directory) {
  static Member* member = nullptr;
  static const std::string* const path = new std::string(directory + "/last.db");
  std::atexit([] {
    if (!member->client().admin().Snapshot(*path).Get().ok()) _exit(3);
  });
  member = Must(Member::Start({.data_dir = directory + "/data"})).release();
  return member->client().admin().Snapshot(directory + "/first.db").Get().ok() ? 0 : 1;
}

TEST(Exit, LeavesOpenSslToTheThreadsThatStillRun) {
  const Directory directory;
  EXPECT_EQ(Process({"/proc/self/exe", "--exit-with-snapshot", directory / "."}).Wait(), 0);
  EXPECT_TRUE(fs::exists(directory / "last.db"));
}

// The callback runs on a thread of the member, which therefore never ends.
int ExitWhenRemoved() {
  const auto first = Must(Member::Start({.peer_url = "127.0.0.1:0"}));
  const auto second = Must(Member::Start({.on_end = [](const kvd::Status&) { std::exit(7); },
                                          .peer_url = "127.0.0.1:0",
                                          .join_urls = {first->peer_url()}}));
  const uint64_t id = Must(second->client().admin().GetStatus()).member_id;
  Eventually([&] { return first->client().admin().RemoveMember(id).Get().ok(); });
  std::this_thread::sleep_for(seconds(60));
  _exit(1);
}

TEST(Exit, InTheCallbackOfAMember_KeepsTheExitCode) {
  EXPECT_EQ(Process({"/proc/self/exe", "--exit-when-removed"}).Wait(), W_EXITCODE(7, 0));
}

TEST(Stop, ByTheDestructorOfAGlobal_KeepsTheExitCodeAndTheData) {
  const Directory directory;
  ASSERT_EQ(Process({"/proc/self/exe", "--global", directory / "data"}).Wait(), 0);
  EXPECT_EQ(Must(Must(Member::Start({.data_dir = directory / "data"}))->client().Get("k"))->value, "v");
}

// What the calling thread has written to files.
int64_t BytesWrittenByThisThread() {
  std::ifstream counts("/proc/thread-self/io");
  std::string name;
  for (int64_t bytes = 0; counts >> name >> bytes;) {
    if (name == "wchar:") return bytes;
  }
  return -1;
}

TEST(Write, UsesTheCallersThread_OnlyIfNoLimitOfTheCallIsAtStake) {
  if (BytesWrittenByThisThread() < 0) GTEST_SKIP() << "the kernel does not count the I/O of a thread";
  const std::string value(1000, 'v');
  const auto is_written_here = [&](const std::function<void()>& put) {
    const int64_t before = BytesWrittenByThisThread();
    put();
    return BytesWrittenByThisThread() - before >= static_cast<int64_t>(value.size());
  };
  for (const bool sync : {true, false}) {
    SCOPED_TRACE(sync ? "with sync" : "without sync");
    const Directory directory;
    const auto member = Must(Member::Start({.data_dir = directory / "data", .sync = sync}));
    kvd::Client& client = member->client();
    const kvd::CallOptions lends{.timeout = sync ? kvd::kForever : kPatient.timeout};
    const kvd::CallOptions too_short{.timeout = sync ? kPatient.timeout : seconds(4)};
    const std::stop_source stop;
    EXPECT_TRUE(Eventually([&] { return is_written_here([&] { Must(client.Put("k", value, 0, lends)); }); }));
    for (int i = 0; i < 20; ++i) {
      EXPECT_FALSE(is_written_here([&] { Must(client.async().Put("k", value, 0, lends)); }));
      EXPECT_FALSE(is_written_here([&] {
        Must(client.Put("k", value, 0, {lends.timeout, stop.get_token()}));
      }));
      EXPECT_FALSE(is_written_here([&] { (void)client.Put("k", value, 0, too_short); }));
    }
  }
}

TEST(Options, ConfigFile_DoesNotOverrideTheDirectory) {
  const Directory directory;
  const Strings flags = {"--config-file=" + directory / "c.yml"};
  std::ofstream(directory / "c.yml") << "max-txn-ops: 200\n";
  for (const bool again : {false, true}) {
    const auto in_memory = Must(Member::Start({.flags = flags}));
    const auto named = Must(Member::Start({.data_dir = directory / "wanted", .flags = flags}));
    EXPECT_EQ(OpenPorts(), 0);
    EXPECT_FALSE(Must(in_memory->client().Get("k")));
    EXPECT_EQ(Must(named->client().Get("k")).has_value(), again);
    Must(in_memory->client().Put("k", "v"));
    Must(named->client().Put("k", "v"));
  }
  EXPECT_TRUE(
      Says(Member::Start({.flags = flags, .sync = false}).status(), "put --unsafe-no-fsync into the file"));
  std::ofstream(directory / "c.yml") << "data-dir: " << directory / "wanted/\n";
  EXPECT_TRUE(Says(Member::Start({.data_dir = directory / "other", .flags = flags}).status(), "file names"));
  EXPECT_TRUE(
      Must(Must(Member::Start({.data_dir = directory / "wanted", .flags = flags}))->client().Get("k")));
  EXPECT_TRUE(Must(Must(Member::Start({.flags = flags}))->client().Get("k")));
}

TEST(Options, WithoutTheFormerAddress_KeepTheDataOfALoneMember) {
  const Directory directory;
  Must(Must(Member::Start({.data_dir = directory / "d", .peer_url = FreeAddress()}))->client().Put("k", "v"));
  const auto member = Must(Member::Start({.data_dir = directory / "d"}));
  EXPECT_TRUE(Must(member->client().Get("k")));
  EXPECT_TRUE(Says(Member::Start({.data_dir = directory / "d"}).status(), "a member runs on"));
}

TEST(Start, WithoutAMajority_EndsByTimeoutOrStop) {
  Member::Options options{.name = "a",
                          .cluster = {{"a", FreeAddress()}, {"b", FreeAddress()}},
                          .start_timeout = milliseconds(300)};
  EXPECT_EQ(Member::Start(options).status().code(), Code::kDeadlineExceeded);
  std::stop_source stop;
  options.join = Member::Join::kAuto;  // waits within the start of the server
  options.start_timeout = kvd::kForever;
  options.stop = stop.get_token();
  auto starting = Member::StartAsync(options);
  EXPECT_FALSE(starting.Wait(milliseconds(200)));
  stop.request_stop();
  EXPECT_EQ(starting.Get().status().code(), Code::kCancelled);
  EXPECT_EQ(OpenPorts(), 0);
}

TEST(Log, GoesToTheHandler_AndALaterMemberKeepsTheLevel) {
  std::string lines;
  kvd::SetLogLevel(kvd::LogLevel::kInfo);
  kvd::SetLogHandler([&lines](const kvd::LogRecord& record) {
    if (record.level == kvd::LogLevel::kInfo && record.message == "starting kvd server") lines += record.json;
  });
  const bool started = Member::Start({.name = "logged"}).ok();
  kvd::SetLogHandler(nullptr);
  kvd::SetLogLevel(kvd::LogLevel::kError);
  EXPECT_TRUE(started);
  EXPECT_NE(lines.find(R"("name":"logged")"), std::string::npos) << lines;
}

TEST(Log, CompactionThatFailsAtTheStart_IsAWarning) {
  const Directory directory;
  const Member::Options options{.data_dir = directory / "data", .history = {.revisions = 1}, .sync = false};
  auto member = Must(Member::Start(options));
  for (int i = 0; i < 3; ++i) Must(member->client().Put("k", "v"));
  const kvd::Admin admin = member->client().admin();
  Must(admin.AddUser("root", "r"));
  Must(admin.GrantRole("root", "root"));
  Must(admin.EnableAuth());
  member->Stop();
  std::atomic<bool> warned{false};
  kvd::SetLogLevel(kvd::LogLevel::kWarning);
  kvd::SetLogHandler([&warned](const kvd::LogRecord& record) {
    if (record.message == "the history was not compacted at the start") warned = true;
  });
  EXPECT_TRUE(Member::Start(options).ok());
  kvd::SetLogHandler(nullptr);
  kvd::SetLogLevel(kvd::LogLevel::kError);
  EXPECT_TRUE(warned);
}

TEST(Log, GoesToTheOutputsOfAMember) {
  const Directory directory;
  EXPECT_TRUE(Says(Member::Start({.flags = {"--log-outputs=/dev/null/log"}}).status(), "/dev/null/log"));
  Must(Member::Start({.flags = {"--log-outputs=" + directory / "log", "--log-level=info"}}));
  EXPECT_TRUE(Eventually([&] { return fs::file_size(directory / "log") > 0; }));
  Must(Member::Start({.flags = {"--log-outputs=stderr", "--log-level=error"}}));
}

// --- Connections. ---

TEST(Connect, NamesTheEndpointAndTheCause) {
  EXPECT_TRUE(Says(kvd::Client::Connect({.endpoints = {"ftp://127.0.0.1:1"}}).status(), "ftp://127.0.0.1:1"));
  EXPECT_TRUE(
      Says(kvd::Client::Connect({.endpoints = {"127.0.0.1:1"}, .ca_file = "/no/such"}).status(), "/no/such"));
  const std::string nobody = "http://" + FreeAddress();
  const auto client = Must(kvd::Client::Connect({.endpoints = {nobody}}));
  EXPECT_TRUE(Eventually([&] {
    const kvd::Status put = client->Put("k", "v", 0, {.timeout = milliseconds(200)}).status();
    return put.code() == Code::kUnavailable && !put.outcome_unknown() &&
           Says(put, nobody + ": Connection refused");
  }));
}

TEST(Connect, WithTls_NeedsACertificate) {
  const Directory directory;
  const std::string pem = directory / "c.pem", key = directory / "k.pem", address = FreeAddress();
  ASSERT_EQ(
      Process({"openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
               "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", pem})
          .Wait(),
      0);
  const auto member = Must(Member::Start({.client_url = address, .client_tls = {pem, key, pem}}));
  const Strings urls = Must(member->client().admin().ListMembers()).at(0).client_urls;
  EXPECT_EQ(urls, Strings{"https://" + address});
  Must(Must(kvd::Client::Connect(
                {.endpoints = urls, .ca_file = pem, .certificate_file = pem, .key_file = key}))
           ->Put("k", "v", 0, kPatient));
  const auto anonymous = Must(kvd::Client::Connect({.endpoints = urls, .ca_file = pem}));
  EXPECT_TRUE(Eventually([&] {
    return Says(anonymous->Get("k", 0, {.timeout = milliseconds(300)}).status(), "client certificate");
  }));
}

TEST(Users, ClientsLogInOnceAuthenticationIsOn) {
  const std::string address = FreeAddress();
  const auto member = Must(
      Member::Start({.flags = {"--bcrypt-cost=4"}, .user = "root", .password = "r", .client_url = address}));
  const auto connect = [&](const char* password) {
    return Must(kvd::Client::Connect({.endpoints = {address}, .user = "app", .password = password}));
  };
  const auto app = connect("a"), watching = connect("a");
  Must(app->Put("secret", "open as yet"));
  Must(watching->Get("secret"));
  const kvd::Admin admin = member->client().admin();
  Must(admin.AddUser("root", "r"));
  Must(admin.GrantRole("root", "root"));
  Must(admin.AddUser("app", "old"));
  Must(admin.ChangePassword("app", "a"));
  Must(admin.AddRole("apps"));
  Must(admin.GrantPermission("apps", {KeyRange::Prefix("app/"), kvd::Permission::Access::kReadWrite}));
  Must(admin.GrantRole("app", "apps"));
  Must(admin.EnableAuth());

  EXPECT_TRUE(Must(admin.IsAuthEnabled()));
  EXPECT_EQ(Must(admin.ListUsers()), (Strings{"app", "root"}));
  EXPECT_EQ(Must(admin.RolesOf("app")), Strings{"apps"});
  EXPECT_EQ(Must(admin.PermissionsOf("apps")).at(0).keys.range_end(), "app0");
  const auto watch = Must(watching->WatchRange("app/k"));
  Must(app->Put("app/k", "v"));
  EXPECT_EQ(Must(watch->Next(kPatient)).events.at(0).kv.value, "v");
  Must(app->Acquire("app/lock", {}, kPatient));
  EXPECT_EQ(app->Get("secret").status().code(), Code::kPermissionDenied);
  EXPECT_EQ(app->WatchRange("secret").status().code(), Code::kPermissionDenied);
  EXPECT_EQ(app->OpenMirror("secret").status().code(), Code::kPermissionDenied);
  EXPECT_TRUE(Says(connect("old")->Get("app/k").status(), "authentication failed"));

  Must(admin.RevokePermission("apps", KeyRange::Prefix("app/")));
  EXPECT_EQ(app->Get("app/k").status().code(), Code::kPermissionDenied);
  Must(admin.RevokeRole("app", "apps"));
  Must(admin.RemoveRole("apps"));
  Must(admin.RemoveUser("app"));
  EXPECT_EQ(Must(admin.ListRoles()), Strings{});
  Must(admin.DisableAuth());
  Must(app->Get("secret"));
}

// --- Clusters. ---

TEST(Mirror, AfterMissedChangesAreCompactedOrUndone_CatchesUp) {
  const Directory directory;
  Member::Options reachable{.data_dir = directory / "d", .client_url = FreeAddress()};
  auto member = Must(Member::Start(reachable));
  for (const char* key : {"gone", "same", "value"}) Must(member->client().Put(key, "1"));
  Must(member->client().admin().Snapshot(directory / "backup"));
  const auto client = Must(kvd::Client::Connect({.endpoints = {reachable.client_url}}));
  std::mutex mutex;
  std::string seen;
  const auto note = [&](const kvd::Changes& changes) {
    const std::lock_guard lock(mutex);
    for (const kvd::Change& change : changes.events)
      seen.append(change.is_delete ? "-" : "+").append(change.kv.key);
    seen += ";";
  };
  const auto mirror = Must(client->OpenMirror(KeyRange::All(), {.on_change = note}, kPatient));

  member.reset();
  EXPECT_TRUE(Eventually([&] { return mirror->status().code() == Code::kUnavailable; }));
  member = Must(Member::Start({.data_dir = reachable.data_dir}));
  Must(member->client().Delete("gone"));
  Must(member->client().Put("new", "2"));
  const int64_t last = Must(member->client().Put("value", "2"));
  Must(member->client().admin().Compact(last));
  member.reset();
  member = Must(Member::Start(reachable));
  Must(mirror->Reach(last, kPatient));
  EXPECT_EQ(Text(mirror->List().kvs), "new=2 same=1 value=2");
  const auto watch = Must(client->WatchRange("value", {}, kPatient));

  member.reset();
  reachable.data_dir = directory / "restored";
  Must(Member::Restore(directory / "backup", reachable, {.bump_revision = 0}));
  member = Must(Member::Start(reachable));
  EXPECT_TRUE(Eventually([&] {
    const std::lock_guard lock(mutex);
    return seen == "+gone+same+value;-gone+new+value;+gone-new+value;";
  })) << seen;
  EXPECT_EQ(Text(mirror->List().kvs), "gone=1 same=1 value=1");
  EXPECT_TRUE(mirror->status().ok());
  EXPECT_EQ(watch->Next(kPatient).status().code(), Code::kOutOfRange) << "it would skip the next changes";
}

TEST(Mirror, OfAStoreInMemoryThatStartsAgain_IsReadAgain) {
  const Member::Options options{.client_url = FreeAddress()};
  auto member = Must(Member::Start(options));
  Must(member->client().Put("old", "1"));
  const auto client = Must(kvd::Client::Connect({.endpoints = {options.client_url}}));
  const auto mirror = Must(client->OpenMirror(KeyRange::All(), {}, kPatient));
  const auto watch = Must(client->WatchRange(KeyRange::All(), {}, kPatient));
  const uint64_t cluster = Must(member->client().admin().GetStatus()).cluster_id;

  member.reset();
  member = Must(Member::Start(options));
  EXPECT_NE(Must(member->client().admin().GetStatus()).cluster_id, cluster);
  for (const char* key : {"a", "b"}) Must(member->client().Put(key, "2"));
  EXPECT_TRUE(Eventually([&] { return Text(mirror->List().kvs) == "a=2 b=2"; })) << Text(mirror->List().kvs);
  EXPECT_EQ(watch->Next(kPatient).status().code(), Code::kOutOfRange);
}

TEST(Claim, BehindAnOwnerThatARestoreBringsBack_Ends) {
  const Directory directory;
  Member::Options options{.data_dir = directory / "data", .client_url = FreeAddress()};
  auto member = Must(Member::Start(options));
  const auto client = Must(kvd::Client::Connect({.endpoints = {options.client_url}}));
  const auto first = Must(client->Acquire("l", {.ttl = seconds(200)}, kPatient));
  auto waiting = client->async().Acquire("l", {.ttl = seconds(200)}, kPatient);
  ASSERT_TRUE(Eventually([&] { return Must(client->Count(KeyRange::Prefix("l/"))) == 2; }));
  Must(client->admin().Snapshot(directory / "backup"));
  Must(first->Release(kPatient));
  const auto second = Must(waiting.Get());
  member.reset();
  options.data_dir = directory / "restored";
  Must(Member::Restore(directory / "backup", options));
  member = Must(Member::Start(options));
  ASSERT_TRUE(Eventually([&] { return !second->is_held(); }));
  EXPECT_TRUE(
      Eventually([&] { return !Must(member->client().Execute({{second->Guard()}})).conditions_held; }));
}

TEST(Session, ThatCannotBeRenewed_Ends) {
  const std::string address = FreeAddress();
  const auto member = Must(Member::Start({.client_url = address}));
  const auto client = Must(kvd::Client::Connect({.endpoints = {address}}));
  Must(client->Get("k", 0, kPatient));
  const auto session = Must(client->OpenSession(seconds(1)));
  member->Stop();
  EXPECT_EQ(session->Ended().Get().code(), Code::kDeadlineExceeded);
  EXPECT_FALSE(session->is_alive());
  session->Detach();
}

TEST(Close, AWriteThatItRefuses_HasNoEffect) {
  const std::string address = FreeAddress();
  const auto member = Must(Member::Start({.client_url = address}));
  std::atomic<int> written = 0;
  Strings refused(8);
  {
    std::vector<std::jthread> writers;
    for (size_t writer = 0; writer < refused.size(); ++writer) {
      writers.emplace_back([&, writer] {
        for (int i = 0; i < 100'000; ++i, ++written) {
          const std::string key = std::to_string(writer) + "/" + std::to_string(i);
          const kvd::Status put = member->client().Put(key, "", 0, kPatient).status();
          if (put.ok() || put.outcome_unknown()) continue;
          refused[writer] = key;
          return;
        }
      });
    }
    EXPECT_TRUE(Eventually([&] { return written > 200; }));
    member->client().Close();
  }
  const auto other = Must(kvd::Client::Connect({.endpoints = {address}}));
  Must(other->Put("after all others", "", 0, kPatient));
  for (const std::string& key : refused) EXPECT_FALSE(Must(other->Get(key, 0, kPatient))) << key;
}

TEST(Members, AreAddedPromotedAndRemoved) {
  const std::string a = "http://" + FreeAddress(), b = "http://" + FreeAddress();
  const Directory directory;
  Must(Must(Member::Start({.data_dir = directory / "a"}))->client().Put("k", "v"));  // begins without a port
  const auto first = Must(Member::Start({.data_dir = directory / "a",
                                         .flags = {"--strict-reconfig-check=false"},
                                         .name = "a",
                                         .peer_url = a,
                                         .election_timeout = milliseconds(500)}));
  const kvd::Admin admin = first->client().admin();
  Must(admin.UpdateMember(Must(admin.GetStatus()).member_id, {a}));
  const uint64_t id = Must(admin.AddMember({b}, /*as_learner=*/true)).id;
  std::atomic<bool> removed = false;
  const auto second =
      Must(Member::Start({.on_end = [&removed](const kvd::Status& why) { removed = why.ok(); },
                          .name = "b",
                          .cluster = {{"a", a}, {"b", b}},
                          .join = Member::Join::kExisting,
                          .election_timeout = milliseconds(500),
                          .start_timeout = kPatient.timeout}));
  EXPECT_TRUE(Must(second->client().admin().GetStatus()).is_learner);
  ASSERT_TRUE(Eventually([&] { return admin.PromoteMember(id).Get().ok(); }));
  EXPECT_TRUE(Eventually([&] { return second->client().Get("k").ok(); }));
  EXPECT_EQ(Must(admin.ListMembers()).size(), 2);
  const auto watch = Must(second->client().WatchRange("k", {}, kPatient));
  const auto mirror = Must(second->client().OpenMirror(KeyRange::All(), {}, kPatient));
  ASSERT_TRUE(Eventually([&] { return admin.RemoveMember(id).Get().ok(); }));
  EXPECT_TRUE(Eventually([&] { return removed.load(); }));
  EXPECT_TRUE(Says(watch->Next(kPatient).status(), "removed"));
  EXPECT_TRUE(Eventually([&] { return Says(mirror->status(), "removed"); }));
  EXPECT_TRUE(Says(second->client().Get("k").status(), "removed"));
}

// `addresses`: for peers and for clients, of each of the three members.
Member::Options OneOfThree(const std::string& data_dir, size_t number, const Strings& addresses) {
  return {.data_dir = data_dir,
          .flags = {"--log-level=fatal"},
          .name = "m" + std::to_string(number),
          .client_url = addresses.at(3 + number),
          .cluster = {{"m0", addresses[0]}, {"m1", addresses[1]}, {"m2", addresses[2]}},
          .sync = false,
          .election_timeout = milliseconds(500),
          .start_timeout = kPatient.timeout};
}

TEST(Restore, OfThreeMembers_MakesOneCluster_WhichRepairsADamagedMember) {
  const Directory directory;
  const auto alone = Must(Member::Start({}));
  Must(alone->client().Put("k", "v"));
  Must(alone->client().admin().Snapshot(directory / "backup"));
  Strings addresses(6);
  std::generate(addresses.begin(), addresses.end(), FreeAddress);
  std::vector<kvd::Future<kvd::Result<std::unique_ptr<Member>>>> starting;
  for (size_t i = 0; i < 3; ++i) {
    const Member::Options options = OneOfThree(directory / std::to_string(i), i, addresses);
    Must(Member::Restore(directory / "backup", options));
    starting.push_back(Member::StartAsync(options));
  }
  std::vector<std::unique_ptr<Member>> members(3);
  for (size_t i = 0; i < 3; ++i) members[i] = Must(std::move(starting[i]));
  EXPECT_EQ(Must(members[0]->client().admin().ListMembers(false, kPatient)).size(), 3);
  EXPECT_EQ(Text(Must(members[2]->client().List("", 0, kPatient))), "k=v");

  // The log lacks the key, so the repair needs a copy.
  ASSERT_TRUE(Eventually([&] { return std::filesystem::exists(directory / "2/member/peers"); }));
  members[2].reset();
  std::filesystem::resize_file(directory / "2/member/rocksdb/1/CURRENT", 3);
  members[2] = Must(Member::Start(OneOfThree(directory / "2", 2, addresses)));
  EXPECT_EQ(Text(Must(members[2]->client().List("", 0, kPatient))), "k=v");

  members.resize(1);
  EXPECT_FALSE(
      members[0]->client().admin().Snapshot(directory / "old", {.timeout = milliseconds(300)}).Get().ok());
  EXPECT_EQ(Text(Must(members[0]->client().Read("k", {.serializable = true})).kvs), "k=v");
}

// The first one founds the store, and has no addresses to join.
std::vector<Member::Options> ThreeThatJoin(const Directory& directory) {
  const Strings all = {FreeAddress(), FreeAddress(), FreeAddress()};
  std::vector<Member::Options> options;
  for (const std::string& address : all) {
    options.push_back({.data_dir = directory / std::to_string(options.size()),
                       .peer_url = address,
                       .start_timeout = kPatient.timeout,
                       .join_urls = options.empty() ? Strings() : all});
  }
  return options;
}

TEST(Restore, OfAllMembersThatJoin_StartsOneOfThem) {
  const Directory directory;
  Must(Must(Member::Start({}))->client().admin().Snapshot(directory / "backup"));
  const std::vector<Member::Options> all = ThreeThatJoin(directory);
  for (const Member::Options& options : all) Must(Member::Restore(directory / "backup", options));
  const auto first = Must(Member::Start(all[0]));
  EXPECT_EQ(Member::Start(all[1]).status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(Member::Recover(directory / "backup", all[1]).status().code(), Code::kFailedPrecondition);
  first->Stop();
  Must(Member::Recover(directory / "backup", all[1]));
  auto starting = Member::StartAsync(all[1]);
  const auto third = Member::Start(all[2]);
  EXPECT_NE(starting.Get().ok(), third.ok());
}

TEST(Restore, OfTwoMembersOfWhichOneKnowsTheOther_LeavesOne) {
  const Directory directory;
  Must(Must(Member::Start({}))->client().admin().Snapshot(directory / "backup"));
  const std::vector<Member::Options> all = ThreeThatJoin(directory);
  for (size_t i = 0; i < 2; ++i) Must(Member::Restore(directory / "backup", all[i]));
  const auto later = Must(Member::Start(all[1]));
  const auto earlier = Member::Start(all[0]);
  EXPECT_TRUE(Eventually([&] { return !earlier.ok() || !(*earlier)->client().Put("k", "v").ok(); }));
  Must(later->client().Put("k", "v"));
}

TEST(FailOver, IsCancelledByAMajority_AndOtherwiseEndsIt) {
  const Directory directory;
  std::vector<Member::Options> all = ThreeThatJoin(directory);
  std::vector<std::unique_ptr<Member>> members(3);
  for (size_t i = 0; i < 3; ++i) members[i] = Must(Member::Start(all[i]));
  Must(members[0]->client().Put("k", "v"));
  EXPECT_EQ(Member::FailOver(all[0]).status().code(), Code::kUnavailable);
  members[0]->Stop();
  EXPECT_EQ(Member::FailOver(all[0]).status().code(), Code::kFailedPrecondition);

  for (const auto& member : members) member->Stop();
  for (int twice = 0; twice < 2; ++twice) EXPECT_EQ(Must(Member::FailOver(all[0])), 2);
  auto starting = Member::StartAsync(all[1]);
  members[2] = Must(Member::Start(all[2]));
  members[1] = Must(std::move(starting));
  EXPECT_EQ(Member::Start(all[0]).status().code(), Code::kFailedPrecondition);
  members[0] = Must(Member::Start(all[0]));
  EXPECT_EQ(Must(members[0]->client().admin().ListMembers(false, kPatient)).size(), 3);

  for (const auto& member : members) member->Stop();
  Must(Member::FailOver(all[0]));
  members[0] = Must(Member::Start(all[0]));
  EXPECT_EQ(Member::Start(all[1]).status().code(), Code::kFailedPrecondition);
  members[0]->Stop();
  EXPECT_EQ(Member::FailOver(all[1]).status().code(), Code::kFailedPrecondition)
      << "it lacks the later writes";
  members[0] = Must(Member::Start(all[0]));
  std::filesystem::rename(all[1].data_dir, directory / "aside");
  EXPECT_EQ(Text(Must(Must(Member::Start(all[1]))->client().List("", 0, kPatient))), "k=v");
}

// Runs until SIGTERM.
int RunFirstOfThree(const std::string& data_dir, const Strings& addresses) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  sigset_t stop;
  sigemptyset(&stop);
  sigaddset(&stop, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &stop, nullptr);
  const auto member = Member::Start(OneOfThree(data_dir, 0, addresses));
  int signal = 0;
  return member.ok() ? sigwait(&stop, &signal) : 1;
}

// What a service registry holds on one client.
struct Registry {
  Registry(kvd::Client& store, const std::string& name)
      : watch(Must(store.WatchRange("count", {}, kPatient))),
        mirror(Must(store.OpenMirror(KeyRange::All(), {}, kPatient))),
        session(Must(store.OpenSession(seconds(6), kPatient))),
        lock(Must(store.Acquire(name, {}, kPatient))),
        waiter(store.async().Acquire(name, {}, kPatient)) {
    Must(store.Put("service/" + name, "up", session->id(), kPatient));
  }

  std::unique_ptr<kvd::Watcher> watch;
  std::unique_ptr<kvd::Mirror> mirror;
  std::unique_ptr<kvd::Session> session;
  std::unique_ptr<kvd::Claim> lock;
  kvd::Future<kvd::Result<std::unique_ptr<kvd::Claim>>> waiter;
};

// The parameter is the signal for the leader.
class LostLeader : public testing::TestWithParam<int> {
 protected:
  void SetUp() override {
    Strings addresses(6), arguments = {"/proc/self/exe", "--member", directory_ / "m0"};
    std::generate(addresses.begin(), addresses.end(), FreeAddress);
    arguments.insert(arguments.end(), addresses.begin(), addresses.end());
    leader_ = std::make_unique<Process>(arguments);
    auto starting = Member::StartAsync(OneOfThree(directory_ / "m1", 1, addresses));
    members_.push_back(Must(Member::Start(OneOfThree(directory_ / "m2", 2, addresses))));
    members_.push_back(Must(std::move(starting)));
    const Strings endpoints(addresses.begin() + 3, addresses.end());
    const auto first = Must(kvd::Client::Connect({.endpoints = {endpoints[0]}}));
    const auto any = Must(kvd::Client::Connect({.endpoints = endpoints}));
    ASSERT_TRUE(Eventually([&] {
      const kvd::MemberStatus status = Must(first->admin().GetStatus(kPatient));
      if (!status.is_leader) (void)any->admin().MoveLeader(status.member_id).Get().ok();
      return status.is_leader;
    }));
    remote_ = Must(kvd::Client::Connect({.endpoints = endpoints}));
  }
  kvd::Client& embedded() { return members_[0]->client(); }
  void KillDuringAWrite() {
    leader_->Pause();
    auto put = remote_->async().Put("never", "", 0, kPatient);
    // Requests are sent in their order, so the put has left when this one has timed out.
    EXPECT_EQ(remote_->Get("never", 0, {.timeout = milliseconds(200)}).status().code(),
              Code::kDeadlineExceeded);
    leader_->Signal(SIGKILL);
    const kvd::Status lost = put.Get().status();
    EXPECT_TRUE(lost.outcome_unknown()) << lost.message();
    EXPECT_FALSE(Says(lost, "etcdserver")) << "the write has gone to another member";
  }

  const Directory directory_;
  std::unique_ptr<Process> leader_;
  std::vector<std::unique_ptr<Member>> members_;
  std::unique_ptr<kvd::Client> remote_;  // uses the leader
};

TEST_P(LostLeader, WatchesLeasesLocksAndMirrorsGoOn) {
  Registry registries[] = {{*remote_, "remote"}, {embedded(), "embedded"}};
  const auto opened = std::chrono::steady_clock::now();
  int64_t acknowledged = 0, unknown = 0;
  for (int i = 0; acknowledged < 20; ++i) {
    ASSERT_LT(i, 2000);
    if (i == 10 && GetParam() == SIGKILL) KillDuringAWrite();
    auto put = remote_->async().Put("count", "", 0, {.timeout = seconds(1)});
    if (i == 10) leader_->Signal(GetParam());
    const kvd::Status status = put.Get().status();
    acknowledged += status.ok();
    unknown += status.outcome_unknown();
    if (!status.ok()) std::this_thread::sleep_for(milliseconds(20));
  }
  const kvd::KeyValue count = Must(embedded().List("count", 0, kPatient)).at(0);
  EXPECT_GE(count.version, acknowledged);
  EXPECT_LE(count.version, acknowledged + unknown)
      << "no write is repeated, and a plain failure has no effect";

  for (Registry& registry : registries) {
    for (int64_t version = 0; version < count.version;) {
      for (const kvd::Change& change : Must(registry.watch->Next(kPatient)).events)
        ASSERT_EQ(change.kv.version, ++version);
    }
    Must(registry.mirror->Reach(count.mod_revision, kPatient));
    EXPECT_EQ(Text(registry.mirror->List("service/").kvs), "service/embedded=up service/remote=up");
    EXPECT_GE(registry.mirror->Get("count").value_or(kvd::KeyValue()).version, count.version);
    EXPECT_TRUE(registry.lock->is_held());
    EXPECT_FALSE(registry.waiter.Wait(milliseconds(0)));
    Must(registry.lock->Release(kPatient));
    EXPECT_TRUE(Must(std::move(registry.waiter))->is_held());
  }
  // Only a renewal at another member keeps a session beyond its TTL.
  std::this_thread::sleep_until(opened + registries[0].session->ttl());
  for (Registry& registry : registries) EXPECT_TRUE(registry.session->is_alive());

  for (Registry& registry : registries) registry.session->Detach();
  members_.pop_back();
  EXPECT_TRUE(Says(Member::Start({.data_dir = directory_ / "m1"}).status(), "the options name no address"));
}

INSTANTIATE_TEST_SUITE_P(Killed, LostLeader, testing::Values(SIGKILL));
// A client notices a member that hangs only after 15 seconds.
INSTANTIATE_TEST_SUITE_P(LongStoppedOrPaused, LostLeader, testing::Values(SIGTERM, SIGSTOP));

}  // namespace
}  // namespace embed_test

int main(int argc, char** argv) {
  if (argc > 2 && std::string(argv[1]) == "--member")
    return embed_test::RunFirstOfThree(argv[2], {argv + 3, argv + argc});
  if (argc > 2 && std::string(argv[1]) == "--global") return embed_test::RunAsGlobal(argv[2]);
  if (argc > 2 && std::string(argv[1]) == "--takeover") return embed_test::ExitBeforeTakeover(argv[2]);
  if (argc > 3 && std::string(argv[1]) == "--exit") return embed_test::ExitWithMember(argv[2], argv[3]);
  if (argc > 2 && std::string(argv[1]) == "--exit-in-defragmentation")
    return embed_test::ExitDuringDefragmentations(argv[2]);
  if (argc > 2 && std::string(argv[1]) == "--exit-with-snapshot")
    return embed_test::ExitWithSnapshot(argv[2]);
  if (argc > 1 && std::string(argv[1]) == "--exit-when-removed") return embed_test::ExitWhenRemoved();
  GTEST_FLAG_SET(filter, "-Long*");
  testing::InitGoogleTest(&argc, argv);
  return RUN_ALL_TESTS();
}
