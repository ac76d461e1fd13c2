// Requests of a starting member to other members, over real sockets.
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "net/front_door.h"
#include "net/http_call.h"
#include "net/io_threads.h"
#include "server/bootstrap/bootstrap.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;
using testing::Contains;
using testing::HasSubstr;

// A peer port with the answers that a test sets.
class Peer {
 public:
  Peer(const std::string& cluster_id, const std::string& members, const std::string& version,
       std::vector<std::string> read_errors = {})
      : door_(threads_), read_errors_(std::move(read_errors)) {
    door_.RegisterHttp("GET", "/downgrade/enabled", [this](const std::shared_ptr<net::HttpCall>& call) {
      if (reads_ >= read_errors_.size()) return call->Reply({200, {}, std::string("false")});
      call->Reply({500, {}, "failed linearized read: etcdserver: " + read_errors_[reads_++] + "\n"});
    });
    Serve("/members", members, cluster_id);
    Serve("/version", version, "");
    auto port = door_.Listen("127.0.0.1", 0);
    EXPECT_TRUE(port.ok()) << port.status();
    url_ = "http://127.0.0.1:" + std::to_string(*port);
    door_.Start();
  }
  ~Peer() { door_.Shutdown(seconds(0)); }
  const std::string& url() const { return url_; }

 private:
  void Serve(const std::string& path, const std::string& body, const std::string& cluster_id) {
    door_.RegisterHttp("GET", path, [body, cluster_id](const std::shared_ptr<net::HttpCall>& call) {
      net::HttpResponse response;
      if (!cluster_id.empty()) response.headers.emplace_back("X-Etcd-Cluster-ID", cluster_id);
      response.body = net::Message(body);
      call->Reply(std::move(response));
    });
  }

  net::IoThreads threads_{1};
  net::FrontDoor door_;
  std::string url_;
  const std::vector<std::string> read_errors_;  // of the first reads, as etcd 3.5 sends them
  size_t reads_ = 0;
};

constexpr char kMembers[] = R"([{"id":7,"peerURLs":["http://10.0.0.1:2380"],"name":"m1"}])";
constexpr char kVersion[] = R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0","storage":"3.7.0"})";
constexpr char kNobody[] = "http://127.0.0.1:1";

BootstrapEnvironment RealEnvironment() {
  static const Config config = DefaultConfig();
  auto environment = SystemBootstrapEnvironment(config);
  EXPECT_TRUE(environment.ok()) << environment.status();
  return *std::move(environment);
}

TEST(SystemBootstrapEnvironment, TheFirstThatAnswersTellsTheMembers) {
  Peer empty("4d", "[]", kVersion);
  Peer peer("4d", kMembers, kVersion);
  auto cluster = RealEnvironment().fetch_cluster({kNobody, empty.url(), peer.url()}, seconds(5));
  ASSERT_TRUE(cluster.ok()) << cluster.status();
  EXPECT_EQ(cluster->cluster_id, 0x4du);
  ASSERT_EQ(cluster->members.size(), 1u);
  EXPECT_EQ(cluster->members[0].name, "m1");
}

TEST(SystemBootstrapEnvironment, NoAnswerAndBadAnswersAreUnavailable) {
  Peer no_cluster("", kMembers, "");
  Peer rubbish("4d", "<html>", "<html>");
  BootstrapEnvironment environment = RealEnvironment();
  for (const std::string& url :
       {std::string(kNobody), no_cluster.url(), rubbish.url(), rubbish.url() + "x"}) {
    auto cluster = environment.fetch_cluster({url}, seconds(5));
    EXPECT_EQ(cluster.status().code(), absl::StatusCode::kUnavailable) << url << " " << cluster.status();
    EXPECT_THAT(std::string(cluster.status().message()), HasSubstr(url));
  }
  EXPECT_EQ(environment.fetch_cluster({}, seconds(1)).status().code(), absl::StatusCode::kUnavailable);
  EXPECT_FALSE(environment.fetch_version({rubbish.url()}, seconds(5)).ok());
}

// etcd ends the reads that wait when it elects a leader.
TEST(SystemBootstrapEnvironment, AnElectionDuringTheRead_IsNoLackOfAQuorum) {
  const auto has_quorum = [](std::vector<std::string> errors) {
    const Peer peer("4d", kMembers, kVersion, std::move(errors));
    return RealEnvironment().read_with_quorum({peer.url()}, seconds(5)).ok();
  };
  EXPECT_TRUE(has_quorum({}));
  EXPECT_TRUE(has_quorum({"leader changed"}));
  EXPECT_TRUE(has_quorum({"leader changed", "leader changed"}));
  EXPECT_TRUE(has_quorum(std::vector<std::string>(20, "leader changed")));
  EXPECT_FALSE(has_quorum({"request timed out"}));
  EXPECT_FALSE(has_quorum({"leader changed", "request timed out"}));
}

TEST(SystemBootstrapEnvironment, VersionsMayBeUndecided) {
  BootstrapEnvironment environment = RealEnvironment();
  Peer decided("4d", kMembers, kVersion);
  auto version = environment.fetch_version({kNobody, decided.url()}, seconds(5));
  ASSERT_TRUE(version.ok()) << version.status();
  EXPECT_EQ(*version, (Version{3, 7, 0}));
  Peer undecided("4d", kMembers, R"({"etcdserver":"3.7.1","etcdcluster":"not_decided"})");
  version = environment.fetch_version({undecided.url()}, seconds(5));
  ASSERT_TRUE(version.ok()) << version.status();
  EXPECT_FALSE(version->has_value());
  Peer old("4d", kMembers, R"({"etcdserver":"3.4.23","etcdcluster":"3.0.0"})");
  version = environment.fetch_version({old.url()}, seconds(5));
  ASSERT_TRUE(version.ok()) << version.status();
  EXPECT_EQ(*version, (Version{3, 4, 0}));
  const absl::StatusOr<Version> program = environment.fetch_server_version({kNobody, old.url()}, seconds(5));
  ASSERT_TRUE(program.ok()) << program.status();
  EXPECT_EQ(*program, (Version{3, 4, 23}));
}

TEST(SystemBootstrapEnvironment, HostsResolve) {
  BootstrapEnvironment environment = RealEnvironment();
  auto addresses = environment.resolve("localhost");
  ASSERT_TRUE(addresses.ok()) << addresses.status();
  EXPECT_THAT(*addresses, testing::AnyOf(Contains("127.0.0.1"), Contains("::1")));
  EXPECT_EQ(*environment.resolve("10.1.2.3"), std::vector<std::string>{"10.1.2.3"});
  EXPECT_FALSE(environment.resolve("no-such-host.invalid").ok());
}

TEST(SystemBootstrapEnvironment, DnsServersMustBeAddresses) {
  Config config = DefaultConfig();
  config.discovery_dns_servers = {"127.0.0.1:53", "not an address"};
  auto environment = SystemBootstrapEnvironment(config);
  EXPECT_EQ(environment.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(environment.status().message()), HasSubstr("--discovery-dns-servers: "));
}

}  // namespace
}  // namespace kvd::server
