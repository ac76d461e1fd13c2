// Whole members in this process, on loopback and on the real disk.
#include "server/member/member_server.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/synchronization/notification.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/startup/blocking_loop.h"
#include "net/startup/grpc_connection.h"
#include "server/archive/format.h"
#include "server/recovery/failover/rejoin.h"
#include "support/free_port.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;

constexpr absl::Duration kLong = absl::Seconds(60);

// One call to a member, over a connection of its own.
template <typename Response>
absl::StatusOr<Response> Call(const Config& member, const char* method,
                              const google::protobuf::MessageLite& request) {
  net::BlockingLoop loop;
  auto connection = net::GrpcConnection::Connect(loop, member.advertise_client_urls.at(0).ToString(), {});
  if (!connection.ok()) return connection.status();
  auto answer = (*connection)->Unary(method, {}, request.SerializeAsString(), seconds(30));
  if (!answer.ok()) return answer.status();
  Response response;
  EXPECT_TRUE(response.ParseFromString(*answer));
  return response;
}

absl::Status Put(const Config& member, const std::string& key, const std::string& value) {
  etcdserverpb::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  return Call<etcdserverpb::PutResponse>(member, "/etcdserverpb.KV/Put", request).status();
}

std::string Get(const Config& member, const std::string& key) {
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  auto response = Call<etcdserverpb::RangeResponse>(member, "/etcdserverpb.KV/Range", request);
  if (!response.ok()) return std::string(response.status().message());
  return response->kvs().empty() ? "no such key" : response->kvs(0).value();
}

// A request of HTTP/1.1 to a member, on a connection of its own. `line` is the method and the path.
class HttpRequest {
 public:
  HttpRequest(const Config& member, std::string_view line, std::string_view body)
      : socket_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(static_cast<uint16_t>(member.listen_client_urls.at(0).Port()));
    EXPECT_EQ(connect(socket_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    const timeval patience{.tv_sec = 20, .tv_usec = 0};
    EXPECT_EQ(setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience), 0);
    const std::string request =
        base::StrCat(line, " HTTP/1.1\r\nHost: member\r\nContent-Length: ", body.size(), "\r\n\r\n", body);
    EXPECT_EQ(send(socket_, request.data(), request.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(request.size()));
  }
  ~HttpRequest() { close(socket_); }
  HttpRequest(const HttpRequest&) = delete;
  HttpRequest& operator=(const HttpRequest&) = delete;

  // Whether the answer comes to this text.
  bool Reads(std::string_view text) {
    char bytes[4096];
    while (answer_.find(text) == std::string::npos) {
      const ssize_t size = recv(socket_, bytes, sizeof bytes, 0);
      if (size <= 0) return false;
      answer_.append(bytes, static_cast<size_t>(size));
    }
    return true;
  }
  const std::string& answer() const { return answer_; }

 private:
  const int socket_;
  std::string answer_;
};

class MemberServerTest : public testing::Test {
 protected:
  struct Running {
    absl::Notification ready, ended;
    absl::Status why;  // of the end
    std::unique_ptr<MemberServer> member;
  };

  MemberServerTest() : dir_(testing::TempDir() + "/member-server-XXXXXX") {
    EXPECT_NE(mkdtemp(dir_.data()), nullptr);
    std::string cluster;
    for (size_t i = 0; i < 2; ++i) {
      Config config = DefaultConfig();
      config.name = base::StrCat("m", i);
      config.data_dir = base::StrCat(dir_, "/", config.name);
      const std::string peers = base::StrCat("http://127.0.0.1:", support::FreePort());
      const std::string clients = base::StrCat("http://127.0.0.1:", support::FreePort());
      config.listen_peer_urls = config.advertise_peer_urls = *ParseUrlList(peers);
      config.listen_client_urls = config.advertise_client_urls = *ParseUrlList(clients);
      base::StrAppend(&cluster, i == 0 ? "" : ",", config.name, "=", peers);
      configs_.push_back(std::move(config));
    }
    for (Config& config : configs_) config.initial_cluster = cluster;
  }
  ~MemberServerTest() override { std::filesystem::remove_all(dir_); }

  static std::unique_ptr<Running> Start(const Config& config) {
    auto running = std::make_unique<Running>();
    MemberServer::Options options;
    options.on_ready = [running = running.get()] { running->ready.Notify(); };
    options.on_end = [running = running.get()](const absl::Status& why) {
      running->why = why;
      running->ended.Notify();
    };
    auto member = MemberServer::Start(config, std::move(options));
    EXPECT_TRUE(member.ok()) << member.status();
    if (member.ok()) running->member = *std::move(member);
    return running;
  }

  std::string dir_;
  std::vector<Config> configs_;
};

TEST_F(MemberServerTest, TwoInOneProcess_FormAClusterAndRestart) {
  {
    std::unique_ptr<Running> first = Start(configs_[0]);
    std::unique_ptr<Running> second = Start(configs_[1]);
    ASSERT_TRUE(first->ready.WaitForNotificationWithTimeout(kLong));
    ASSERT_TRUE(second->ready.WaitForNotificationWithTimeout(kLong));
    ASSERT_TRUE(Put(configs_[0], "key", "value").ok());
    EXPECT_EQ(Get(configs_[1], "key"), "value");
    first->member->Stop();
    second->member->Stop();
    EXPECT_FALSE(first->ended.HasBeenNotified());  // it was stopped, and did not end by itself
    EXPECT_FALSE(Put(configs_[0], "key", "other").ok());
  }
  std::unique_ptr<Running> first = Start(configs_[0]);
  std::unique_ptr<Running> second = Start(configs_[1]);
  ASSERT_TRUE(first->ready.WaitForNotificationWithTimeout(kLong));
  ASSERT_TRUE(second->ready.WaitForNotificationWithTimeout(kLong));
  EXPECT_EQ(Get(configs_[0], "key"), "value");
}

// The record may say that another member has taken over.
TEST_F(MemberServerTest, FailoverRecordThatCannotBeRead_PreventsTheStart) {
  Config config = configs_[0];
  config.initial_cluster.resize(config.initial_cluster.find(','));
  ASSERT_TRUE(Start(config)->ready.WaitForNotificationWithTimeout(kLong));
  const std::string path = config.MemberDir() + "/failover";
  for (const bool is_readable : {true, false}) {
    if (is_readable) {
      std::ofstream(path) << "\x08\x03\x12\x7f";  // truncated
    } else {
      std::filesystem::create_directory(path);
    }
    EXPECT_THAT(MemberServer::Start(config, {}).status().ToString(), testing::HasSubstr(path));
    std::filesystem::remove(path);
  }
  EXPECT_TRUE(Start(config)->ready.WaitForNotificationWithTimeout(kLong));
}

TEST_F(MemberServerTest, SupersededAndCalledRemoved_KeepsItsDataInPlace) {
  Config config = configs_[0];
  config.initial_cluster_state = ClusterState::kAuto;
  std::filesystem::create_directories(config.MemberDir());
  FailoverRecord record;
  record.set_state(FailoverRecord::SUPERSEDED);
  ASSERT_TRUE(WriteFailover(base::PosixFileSystem(), config.MemberDir(), record).ok());
  EXPECT_TRUE(RenameDataToRejoin(config, base::PosixFileSystem(), /*was_removed=*/true, {}).ok());
  EXPECT_TRUE(std::filesystem::exists(config.MemberDir()));
}

TEST_F(MemberServerTest, RemovedFromItsCluster_EndsWithoutAnError) {
  configs_[0].strict_reconfig_check = false;  // or the members must have been connected for 5 seconds
  std::unique_ptr<Running> first = Start(configs_[0]);
  std::unique_ptr<Running> second = Start(configs_[1]);
  ASSERT_TRUE(first->ready.WaitForNotificationWithTimeout(kLong));
  ASSERT_TRUE(second->ready.WaitForNotificationWithTimeout(kLong));
  etcdserverpb::MemberListRequest list;
  list.set_linearizable(true);  // the first member may not have applied the name of the second yet
  auto members =
      Call<etcdserverpb::MemberListResponse>(configs_[0], "/etcdserverpb.Cluster/MemberList", list);
  ASSERT_TRUE(members.ok()) << members.status();
  etcdserverpb::MemberRemoveRequest request;
  for (const auto& member : members->members()) {
    if (member.name() == "m1") request.set_id(member.id());
  }
  auto removed =
      Call<etcdserverpb::MemberRemoveResponse>(configs_[0], "/etcdserverpb.Cluster/MemberRemove", request);
  ASSERT_TRUE(removed.ok()) << removed.status();
  ASSERT_TRUE(second->ended.WaitForNotificationWithTimeout(kLong));
  EXPECT_TRUE(second->why.ok()) << second->why;
  second->member->Stop();
  EXPECT_TRUE(Put(configs_[0], "key", "value").ok());  // the other member goes on alone
  EXPECT_FALSE(first->ended.HasBeenNotified());
}

TEST_F(MemberServerTest, StartThatWaitsForADiscoveryService_CanBeCancelled) {
  Config config = configs_[0];
  config.initial_cluster.clear();
  config.discovery_url =
      base::StrCat("http://127.0.0.1:", support::FreePort(), "/token");  // no service there
  const int cancel = eventfd(0, EFD_CLOEXEC);
  std::thread canceller([cancel] {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    eventfd_write(cancel, 1);
  });
  MemberServer::Options options;
  options.cancel_fd = cancel;
  auto member = MemberServer::Start(config, std::move(options));
  canceller.join();
  close(cancel);
  EXPECT_TRUE(absl::IsCancelled(member.status())) << member.status();
  EXPECT_FALSE(std::filesystem::exists(config.data_dir));
}

TEST_F(MemberServerTest, PortInUse_IsAnErrorAndLeavesTheOtherMemberAlone) {
  std::unique_ptr<Running> first = Start(configs_[0]);
  Config config = configs_[1];
  config.listen_client_urls = configs_[0].listen_client_urls;
  auto member = MemberServer::Start(config, {});
  EXPECT_TRUE(absl::IsAlreadyExists(member.status())) << member.status();
  std::unique_ptr<Running> second = Start(configs_[1]);
  ASSERT_TRUE(first->ready.WaitForNotificationWithTimeout(kLong));
  EXPECT_TRUE(Put(configs_[0], "key", "value").ok());
}

TEST_F(MemberServerTest, WatchesOfOneClientOverJson_LeaveRoomForOthers) {
  Config config = configs_[0];
  config.initial_cluster = base::StrCat("m0=", ToStrings(config.advertise_peer_urls).front());
  config.max_concurrent_streams = 1;
  std::unique_ptr<Running> member = Start(config);
  ASSERT_TRUE(member->ready.WaitForNotificationWithTimeout(kLong));
  HttpRequest first(config, "POST /v3/watch", R"({"create_request":{"key":"YQ=="}})");
  EXPECT_TRUE(first.Reads(R"("created":true)"));
  HttpRequest second(config, "POST /v3/watch", R"({"create_request":{"key":"YQ=="}})");
  EXPECT_TRUE(second.Reads(R"("created":true)"));
  EXPECT_TRUE(HttpRequest(config, "POST /v3/kv/put", R"({"key":"YQ=="})").Reads(R"("revision":"2")"));
  EXPECT_TRUE(first.Reads(R"("mod_revision":"2")"));
}

TEST_F(MemberServerTest, DiscoveryService_ListsTheClusterAndLimitsRegistrations) {
  Config config = configs_[0];
  config.initial_cluster = base::StrCat("m0=", ToStrings(config.advertise_peer_urls).front());
  config.enable_discovery_service = true;
  std::unique_ptr<Running> member = Start(config);
  ASSERT_TRUE(member->ready.WaitForNotificationWithTimeout(kLong));
  const std::string token = "/v2/keys/_etcd/registry/token";
  const auto put = [&](std::string_view key, const std::string& value) {
    return HttpRequest(config, base::StrCat("PUT ", token, "/", key, "?prevExist=false"), "value=" + value);
  };
  ASSERT_TRUE(put("_config/size", "2").Reads("201 Created"));
  EXPECT_TRUE(put("900", "m=http://m").Reads("201 Created"));
  EXPECT_TRUE(put("899", "m=http://m").Reads("201 Created"));
  etcdserverpb::TxnRequest more;
  for (int i = 100; i < 200; ++i) {
    etcdserverpb::PutRequest& member_key = *more.add_success()->mutable_request_put();
    member_key.set_key(base::StrCat("/_etcd/registry/token/members/", i));
  }
  ASSERT_TRUE(Call<etcdserverpb::TxnResponse>(config, "/etcdserverpb.KV/Txn", more).ok());
  EXPECT_TRUE(put("1", "m=http://m").Reads("\"errorCode\":103"));
  EXPECT_TRUE(put("900", "m=http://m").Reads("\"errorCode\":105")) << "it has registered before";
  EXPECT_TRUE(put("1", std::string(2000, 'm')).Reads("\"errorCode\":209"));
  HttpRequest list(config, "GET " + token, "");
  ASSERT_TRUE(list.Reads("],\"modifiedIndex\""));
  EXPECT_TRUE(list.Reads("token/900\""));
  EXPECT_TRUE(list.Reads("token/899\""));
  EXPECT_EQ(list.answer().find("token/100\""), std::string::npos);
}

// A FIFO without a writer blocks the thread that opens it, as a file on a mount that hangs does.
TEST_F(MemberServerTest, ArchiveThatHangs_DoesNotKeepTheMemberFromStopping) {
  Config config = configs_[0];
  config.initial_cluster = base::StrCat(config.name, "=", config.advertise_peer_urls[0].ToString());
  uint64_t cluster_id = 0;
  {
    std::unique_ptr<Running> before = Start(config);
    ASSERT_TRUE(before->ready.WaitForNotificationWithTimeout(kLong));
    auto status = Call<etcdserverpb::StatusResponse>(config, "/etcdserverpb.Maintenance/Status",
                                                     etcdserverpb::StatusRequest());
    ASSERT_TRUE(status.ok()) << status.status();
    cluster_id = status->header().cluster_id();
  }
  const std::string archive = dir_ + "/archive";
  const std::string timeline = base::StrCat(archive, "/", archive::TimelineName{1, cluster_id, 1}.ToString());
  const std::string fifo = base::StrCat(timeline, "/", archive::kNewestName);
  std::filesystem::create_directories(timeline);
  ASSERT_EQ(mkfifo(fifo.c_str(), 0600), 0);
  config.backup_to = "file://" + archive;
  std::unique_ptr<Running> running = Start(config);
  ASSERT_TRUE(running->ready.WaitForNotificationWithTimeout(kLong));
  ASSERT_TRUE(Put(config, "key", "value").ok());

  EXPECT_FALSE(running->member->Stop());
  EXPECT_FALSE(Put(config, "key", "other").ok()) << "all other parts have stopped";
  const int writer = open(fifo.c_str(), O_WRONLY | O_CLOEXEC);  // the mount works again
  std::filesystem::remove(fifo);                                // also for later reads
  close(writer);
  EXPECT_TRUE(running->member->Stop());
  config.backup_to.clear();
  std::unique_ptr<Running> after = Start(config);
  ASSERT_TRUE(after->ready.WaitForNotificationWithTimeout(kLong));
  EXPECT_EQ(Get(config, "key"), "value");
}

}  // namespace
}  // namespace kvd::server
