#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/config/config.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;
using testing::ElementsAre;
using testing::HasSubstr;
using Action = ParseResult::Action;

ParseResult Load(const std::string& text, std::vector<std::string> args = {},
                 const std::vector<std::string>& env = {}) {
  HostAccess host_access;
  host_access.read_file = [&text](const std::string& path) -> absl::StatusOr<std::string> {
    if (path != "kvd.yml") return absl::NotFoundError("open " + path);
    return text;
  };
  host_access.default_host = [] { return std::string(); };
  args.insert(args.begin(), "--config-file=kvd.yml");
  return ParseCommandLine(args, env, host_access);
}

std::string WarningsOf(const ParseResult& result) {
  std::string text;
  for (const Notice& notice : result.warnings) {
    text += notice.message;
    for (const auto& [name, value] : notice.fields) text.append(" ").append(value);
    text += "\n";
  }
  return text;
}

TEST(ConfigFile, DurationOfTheArchiveWithoutUnit_IsRefused) {
  for (const std::string key : {"backup-retention", "backup-base-interval", "backup-sync-interval"}) {
    for (const char* value : {"168", "'168'", "+168", "-1", "604800", "604800000", "1.5", "7d"}) {
      const ParseResult result = Load(key + ": " + value);
      EXPECT_EQ(result.exit_code, 1) << key << ": " << value;
      EXPECT_THAT(result.err, testing::AllOf(HasSubstr(key), HasSubstr("needs the unit")));
    }
  }
  EXPECT_EQ(Load("backup-retention: 1209600000").exit_code, 1) << "two weeks in milliseconds";
  EXPECT_THAT(ParseCommandLine({"--backup-retention=168"}, {}).err, HasSubstr("needs the unit"));
  EXPECT_THAT(ParseCommandLine({}, {"KVD_BACKUP_RETENTION=168"}).err, HasSubstr("needs the unit"));
}

TEST(ConfigFile, DurationOfTheArchive_KeepsItsClearForms) {
  EXPECT_EQ(Load("backup-retention: 48h").config.backup_retention, std::chrono::hours(48));
  EXPECT_EQ(Load("backup-retention: 0").config.backup_retention, Duration::zero());
  const ParseResult result = Load("backup-retention: 172800000000000\nbackup-sync-interval: 2000000000");
  EXPECT_EQ(result.config.backup_retention, std::chrono::hours(48));
  EXPECT_EQ(result.config.backup_sync_interval, seconds(2));
  EXPECT_THAT(WarningsOf(result), HasSubstr("with a unit backup-retention 48h"));
  EXPECT_EQ(Load("compaction-sleep-interval: 168").config.compaction_sleep_interval, Duration(168))
      << "etcd's";
}

TEST(ConfigFile, IntervalThatWouldOverflow_IsRefused) {
  EXPECT_THAT(Load("backup-base-interval: 2562047h").err, HasSubstr("at most"));
  EXPECT_THAT(Load("backup-sync-interval: 999999h").err, HasSubstr("at most"));
  EXPECT_EQ(Load("backup-base-interval: 999999h").action, Action::kRun);
}

TEST(ConfigFile, SettingWithoutEffect_IsReported) {
  EXPECT_THAT(WarningsOf(Load("backup-retention: 1h")), HasSubstr("--backup-retention has no effect"));
  EXPECT_THAT(WarningsOf(Load("audit-log-requests: writes")),
              HasSubstr("--audit-log-requests has no effect"));
  EXPECT_THAT(WarningsOf(Load("initial-cluster-state: auto\nauto-promote-learners: false")),
              HasSubstr("--auto-promote-learners=false has no effect"));
  EXPECT_THAT(WarningsOf(Load("name: a", {}, {"KVD_MAX_WALS=3"})), HasSubstr("KVD_MAX_WALS"));
  EXPECT_EQ(WarningsOf(Load("{name: a, data-dir: d, backup-to: 'file:///a', backup-retention: 1h}")), "");
}

TEST(ConfigFile, IgnoredProtectionThatEtcdLacks_IsRefused) {
  EXPECT_THAT(Load("name: a", {"--client-cert-allowed-cn=app"}).err,
              HasSubstr("put client-transport-security.allowed-cn into the file"));
  EXPECT_THAT(Load("name: a", {}, {"KVD_AUDIT_LOG=/audit"}).err, HasSubstr("put audit-log into the file"));
  EXPECT_EQ(Load("audit-log: /audit", {"--audit-log=/audit"}).action, Action::kRun);
  EXPECT_EQ(Load("name: a", {}, {"KVD_AUDIT_LOG="}).action, Action::kRun);
}

TEST(ConfigFile, IgnoredSettingOfTheArchive_IsRefused) {
  const std::string archive = "backup-to: file:///a\n";
  EXPECT_THAT(Load("name: a", {"--backup-to=file:///a"}).err, HasSubstr("put backup-to into the file"));
  EXPECT_EQ(Load(archive, {}, {"KVD_BACKUP_ENCRYPTION_KEY_FILE=/k"}).exit_code, 1);
  EXPECT_EQ(Load(archive, {"--backup-to=file:///a"}).action, Action::kRun);
  EXPECT_THAT(Load(archive + "encryption-key-file: /k").err, HasSubstr("would not be encrypted"));
  EXPECT_THAT(Load(archive + "backup-retension: 720h").err, HasSubstr("backup-retension is unknown"));
  EXPECT_THAT(Load("backup_to: file:///a").err, HasSubstr("did you mean backup-to?"));
  EXPECT_EQ(Load("backups: &a {backup-to: 'file:///a'}\n<<: *a").action, Action::kRun);
  EXPECT_EQ(ParseCommandLine({}, {"ETCD_BACKUP_DIR=/of/a/script"}).action, Action::kRun);
  EXPECT_THAT(ParseCommandLine({"--backup-to=file:///a"}, {"ETCD_BACKUP_ENCRYPTION_KEY=/k"}).err,
              HasSubstr("would not be encrypted"));
  EXPECT_EQ(ParseCommandLine({}, {"ETCD_BACKUP_ENCRYPTION_KEY=/k"}).action, Action::kRun);
}

TEST(ConfigFile, V2Deprecation_AllowsTheLossOnlyIfItSaysSo) {
  EXPECT_TRUE(Load("v2-deprecation: write-only-drop-data").config.MayDropV2Data());
  for (const std::string value : {"", "not-yet", "write-only", "drop"}) {
    const ParseResult result = Load("v2-deprecation: " + value);
    EXPECT_EQ(result.action, Action::kRun) << result.err;
    EXPECT_FALSE(result.config.MayDropV2Data()) << value;
  }
}

TEST(ConfigFile, KeysAreFlagNames) {
  ParseResult result = Load(R"(
# a comment
name: 'n1'
data-dir: /data
snapshot-count: 17
heartbeat-interval: 50
election-timeout: 500
listen-peer-urls: http://127.0.0.1:1380
listen-client-urls: http://127.0.0.1:1379,http://127.0.0.1:1378
advertise-client-urls: http://127.0.0.1:1379
initial-advertise-peer-urls: http://127.0.0.1:1380
initial-cluster: n1=http://127.0.0.1:1380
initial-cluster-state: 'existing'
grpc-keepalive-timeout: 3000000000
watch-progress-notify-interval: 5s
strict-reconfig-check: false
log-outputs: [stderr]
log-level: debug
feature-gates: InitialCorruptCheck=true,CompactHashCheck=true
experimental-max-learners: 3
wal-dir:
socket-options:
  reuse-port: true
)");
  ASSERT_EQ(result.action, Action::kRun) << result.err;
  const Config& c = result.config;
  EXPECT_EQ(c.name, "n1");
  EXPECT_EQ(c.data_dir, "/data");
  EXPECT_EQ(c.snapshot_count, 17u);
  EXPECT_EQ(c.ElectionTicks(), 10);
  EXPECT_THAT(ToStrings(c.listen_client_urls), ElementsAre("http://127.0.0.1:1378", "http://127.0.0.1:1379"));
  EXPECT_EQ(c.initial_cluster_state, ClusterState::kExisting);
  EXPECT_EQ(c.grpc_keepalive_timeout, seconds(3));
  EXPECT_EQ(c.watch_progress_notify_interval, seconds(5));
  EXPECT_FALSE(c.strict_reconfig_check);
  EXPECT_THAT(c.log_outputs, ElementsAre("stderr"));
  EXPECT_EQ(c.log_level, "debug");
  EXPECT_TRUE(c.features.compact_hash_check);
  EXPECT_EQ(c.max_learners, 3);
  EXPECT_TRUE(c.socket_reuse_port);
  EXPECT_EQ(c.wal_dir, "");
}

TEST(ConfigFile, JsonIsTakenToo) {
  ParseResult result = Load(R"({"name": "j", "max-txn-ops": 7, "pre-vote": false})");
  ASSERT_EQ(result.action, Action::kRun) << result.err;
  EXPECT_EQ(result.config.name, "j");
  EXPECT_EQ(result.config.max_txn_ops, 7u);
  EXPECT_FALSE(result.config.pre_vote);
}

TEST(ConfigFile, VariablesAreIgnored) {
  ParseResult result =
      Load("name: file", {}, {"ETCD_NAME=env", "ETCD_SNAPSHOT_COUNT=3", "ETCD_MAX_TXN_OPS=bad"});
  ASSERT_EQ(result.action, Action::kRun) << result.err;
  EXPECT_EQ(result.config.name, "file");
  EXPECT_EQ(result.config.snapshot_count, 10000u);
}

TEST(ConfigFile, TheVariableNamesTheFile) {
  HostAccess host_access{
      [](const std::string&) -> absl::StatusOr<std::string> { return std::string("name: v"); },
      [] { return std::string(); }};
  EXPECT_EQ(ParseCommandLine({}, {"ETCD_CONFIG_FILE=x.yml"}, host_access).config.name, "v");
}

TEST(ConfigFile, EmptyFileIsTheDefaults) {
  ParseResult result = Load("# nothing\n");
  ASSERT_EQ(result.action, Action::kRun) << result.err;
  EXPECT_EQ(result.config.name, "default");
  EXPECT_EQ(result.config.initial_cluster, "default=http://localhost:2380");
}

TEST(ConfigFile, NameAloneNamesTheCluster) {
  EXPECT_EQ(Load("name: solo").config.initial_cluster, "solo=http://localhost:2380");
}

TEST(ConfigFile, ErrorsNameTheKey) {
  struct Case {
    const char* text;
    const char* message;
  };
  for (const Case& c : {
           Case{"snapshot-count: many", "invalid value for snapshot-count: parse error"},
           Case{"listen-peer-urls: 127.0.0.1:1", "invalid value for listen-peer-urls: URL scheme must be"},
           Case{"name: [a, b]", "invalid value for name: a list is not expected"},
           Case{"name: {a: b}", "invalid value for name: a map is not expected"},
           Case{"peer-transport-security: 3", "invalid peer-transport-security"},
           Case{"- a\n- b", "the file must be a map of settings"},
           Case{"name: 'open", "not YAML"},
           Case{"a: 1\nsocket-options:\n\treuse-port: true", "not YAML: line 3: "},
           Case{"socket-options:\n\treuse-port: true", "indent with spaces, not with tabs"},
           Case{"name:\u00a0a\ndata-dir: d", "line 1 has a no-break space"},
           Case{"a: 1\nname: M\xfcller", "line 2: invalid leading UTF-8 octet; save the file as UTF-8"},
           Case{"\n\npre-vote: maybe", "kvd.yml:3: invalid value for pre-vote"},
           Case{"election-timeout: 100", "--election-timeout[100ms] should be at least as 5 times"},
           Case{"listen-client-urls: https://127.0.0.1:1\nadvertise-client-urls: https://127.0.0.1:1\n"
                "client-transport-security: {cert-file: c.pem}",
                "KeyFile and CertFile must both be present[key: , cert: c.pem]"},
           Case{"peer-transport-security: {key-file: k.pem}",
                "--peer-cert-file, --peer-key-file: KeyFile and"},
       }) {
    ParseResult result = Load(c.text);
    EXPECT_EQ(result.exit_code, 1) << c.text;
    EXPECT_THAT(result.err, HasSubstr(c.message));
  }
}

TEST(ConfigFile, WhatEtcdReadsSilently_GetsAWarning) {
  for (const auto& [text, warning] : {
           std::pair("data_dir: d", "did you mean data-dir?"),
           std::pair("client-transport-security: {cert_file: ''}", "did you mean cert-file?"),
           std::pair("peer-transport-securty: {cert-file: ''}", "did you mean peer-transport-security?"),
           std::pair("peer-transport-security: {log-level: debug}", "belongs at the top level"),
           std::pair("etcd: {name: a}", "belong at the top level"),
           std::pair("client-cert-auth: false", "client-transport-security.client-cert-auth"),
           std::pair("name: a\nname: b", "line 2: the key \"name\" is also in line 1"),
           std::pair("name: a\nName: b", "in different letter case"),
           std::pair("name: a\n<<: {name: b}", "put << first"),
           std::pair("name: a\n---\nname: b", "the rest is ignored kvd.yml:3"),
           std::pair("  name: a\ndata-dir: d", "the rest is ignored kvd.yml:2"),
           std::pair("name: |\n  a\n", "line end"),
           std::pair("corrupt-check-time: 300", "read as nanoseconds"),
           std::pair("# name: a", "has no settings"),
       }) {
    const ParseResult result = Load(text);
    EXPECT_EQ(result.action, Action::kRun) << text << result.err;
    EXPECT_THAT(WarningsOf(result), HasSubstr(warning));
  }
  EXPECT_EQ(WarningsOf(Load("x-base: &base {name: a}\n<<: *base\ndata-dir: d\n---\n")), "");
}

TEST(ConfigFile, CommonNameWithAComma_IsOneName) {
  EXPECT_THAT(Load("peer-transport-security: {allowed-cn: ['a, b', c]}").config.peer_tls.allowed_cns,
              ElementsAre("a, b", "c"));
}

TEST(ConfigFile, HugeTrees_AreRefused) {
  EXPECT_THAT(Load(std::string(1000, '[')).err, HasSubstr("nested too deeply"));
  std::string doubling = "a: &a [x]\n";
  std::string deepening = doubling;
  for (int i = 0; i < 200; ++i) {
    doubling += "a: &b [*a, *a]\na: &a [*b, *b]\n";
    deepening += "a: &b [*a]\na: &a [*b]\n";
  }
  EXPECT_THAT(Load(doubling).err, HasSubstr("too large with its aliases"));
  EXPECT_THAT(Load(deepening).err, HasSubstr("nested too deeply"));
}

TEST(ConfigFile, UnknownKeysWarn) {
  ParseResult result =
      Load("name: a\nno-such-key: 1\nclient-transport-security: {odd: 0, auto-tls: false}\n");
  ASSERT_EQ(result.action, Action::kRun) << result.err;
  int unknown = 0;
  for (const Notice& notice : result.warnings) {
    if (notice.message == "unknown key in the configuration file is ignored") ++unknown;
  }
  EXPECT_EQ(unknown, 2);
}

// The keys of the sample file that comes with etcd, most of them without a value, and some from the former v2
// proxy.
TEST(ConfigFile, ASampleWithEmptyValuesLoads) {
  ParseResult result = Load(R"(
name: 'default'
data-dir:
wal-dir:
snapshot-count: 10000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://localhost:2380
advertise-client-urls: http://localhost:2379
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
  allowed-cn:
  allowed-hostname:
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
)");
  ASSERT_EQ(result.action, Action::kRun) << result.err;
  EXPECT_EQ(result.config.initial_cluster, "default=http://localhost:2380");
  EXPECT_EQ(result.config.data_dir, "default.etcd");
  EXPECT_EQ(result.config.auto_compaction_period, std::chrono::hours(1));
}

}  // namespace
}  // namespace kvd::server
