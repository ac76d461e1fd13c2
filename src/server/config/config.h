// The settings of a member. They come from etcd's command line, its ETCD_* variables (KVD_* is an alias), or
// its YAML or JSON configuration file. All flags of etcd 3.3 to 3.7 are accepted, with etcd's defaults. A setting
// without an effect gets a warning.
//
//   ParseResult parsed = ParseCommandLine(args, env);
//   if (parsed.action == ParseResult::Action::kExit) {
//     print parsed.out and parsed.err;
//     return parsed.exit_code;
//   }
//   for (auto& warning : parsed.warnings) KVD_LOG(kWarn, ...);
//   Run(parsed.config);
//
// Thread-safety: functions of their arguments; Config is a value.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/tls/issuer.h"
#include "server/config/settings.h"
#include "server/config/url.h"

namespace kvd::server {

// TLS settings of the client URLs, or of the peer URLs.
struct TlsConfig {
  std::string cert_file, key_file;
  std::string client_cert_file, client_key_file;
  std::string trusted_ca_file, crl_file;
  bool client_cert_auth = false;
  bool auto_tls = false;
  bool skip_client_san_verification = false;
  std::vector<std::string> allowed_cns;
  std::vector<std::string> allowed_hostnames;
  std::optional<net::Issuer> issuer;  // from the cluster file

  bool Empty() const;  // no setting is set
};

struct LogRotation {
  int64_t max_size_mb = 100;
  int64_t max_age_days = 0;  // 0: keep all
  int64_t max_backups = 0;   // 0: keep all
  bool local_time = false;
  bool compress = false;
};

enum class ClusterState {
  kNew,
  kExisting,
  kAuto,  // join the cluster if it runs; otherwise form it together with all members of --initial-cluster
};

// What only libkvd sets. There are no flags for it.
struct LibrarySettings {
  bool is_embedded = false;
  // The member has no list of initial members. It admits whoever asks on its peer port.
  bool is_open = false;
  Urls join;              // without data the member joins there, and founds no cluster
  std::string token;      // with is_open: a member and the store that it joins must have the same
  bool has_ports = true;  // false: no client outlives the member, so leases also expire while it is stopped
  uint64_t volume_bytes = UINT64_MAX;  // the size of the data directory's file system
};

// How an object store is reached: the environment variables of Amazon's tools. Empty: not set.
struct S3Access {
  std::string access_key_id;            // AWS_ACCESS_KEY_ID
  std::string secret_access_key;        // AWS_SECRET_ACCESS_KEY
  std::string session_token;            // AWS_SESSION_TOKEN
  std::string region;                   // AWS_REGION or AWS_DEFAULT_REGION
  std::string endpoint;                 // AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL
  std::string sts_endpoint;             // AWS_ENDPOINT_URL_STS or AWS_ENDPOINT_URL
  std::string ca_bundle;                // AWS_CA_BUNDLE
  std::string max_attempts;             // AWS_MAX_ATTEMPTS
  std::string profile;                  // AWS_PROFILE or AWS_DEFAULT_PROFILE
  std::string credentials_file;         // AWS_SHARED_CREDENTIALS_FILE
  std::string config_file;              // AWS_CONFIG_FILE
  std::string home;                     // HOME
  std::string web_identity_token_file;  // AWS_WEB_IDENTITY_TOKEN_FILE
  std::string role_arn;                 // AWS_ROLE_ARN
  std::string role_session_name;        // AWS_ROLE_SESSION_NAME
  std::string container_relative_uri;   // AWS_CONTAINER_CREDENTIALS_RELATIVE_URI
  std::string container_full_uri;       // AWS_CONTAINER_CREDENTIALS_FULL_URI
  std::string container_token;          // AWS_CONTAINER_AUTHORIZATION_TOKEN
  std::string container_token_file;     // AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE
  std::string http_proxy;               // HTTP_PROXY or http_proxy
  std::string https_proxy;              // HTTPS_PROXY or https_proxy
  std::string no_proxy;                 // NO_PROXY or no_proxy
};
// `variable` returns the value of an environment variable, or an empty string.
S3Access S3AccessFrom(const std::function<std::string(const char* variable)>& variable);

// The settings, and what is parsed or derived in another way.
struct Config : Settings {
  LibrarySettings library;

  std::optional<uint64_t> memory_limit;  // bytes; 0: no limit; nothing: a part of the machine's memory
  ClusterState initial_cluster_state = ClusterState::kNew;
  std::vector<std::string> listed_peers;  // the peer URLs of the members in the cluster file
  std::string cas_of_file;                // ClusterFile::NameOfCas(); empty without that file
  DiscoveryConfig discovery;
  Duration auto_compaction_period{0};     // periodic mode; 0: off
  int64_t auto_compaction_revisions = 0;  // revision mode; 0: off
  TlsConfig client_tls, peer_tls;
  S3Access s3_access;  // for an archive in an object store
  LogRotation log_rotation;
  uint64_t scrub_rate = uint64_t{8} << 20;  // bytes per second

  bool HasClusterFile() const { return !listed_peers.empty(); }
  // Whether --v2-deprecation lets the member go on without the data of etcd's v2 API.
  bool MayDropV2Data() const;
  // Whether the members of a new cluster find each other through a discovery service.
  bool ShouldDiscover() const { return !discovery_url.empty() || !discovery.endpoints.empty(); }

  std::string WalDir() const;      // --wal-dir or <data_dir>/member/wal
  std::string SnapDir() const;     // <data_dir>/member/snap
  std::string BackendDir() const;  // <data_dir>/member/rocksdb
  // listen-client-urls, -client-http-urls and -metrics-urls: the URLs that use the certificate for clients.
  std::array<const Urls*, 3> ListenClientLists() const {
    return {&listen_client_urls, &listen_client_http_urls, &listen_metrics_urls};
  }
  bool ServesClientsWithTls() const;
  std::string MemberDir() const;  // <data_dir>/member
  // The election timeout in ticks of the consensus core. A tick is one heartbeat interval.
  int ElectionTicks() const;
  // The largest gRPC message: max_request_bytes, and 512 KiB for everything around the request, as in etcd.
  uint64_t MaxReceiveBytes() const { return max_request_bytes + uint64_t{512} * 1024; }
};

// What --auth-token says: the kind of token, and for a JSON Web Token its keys.
struct AuthTokenSettings {
  enum class Kind { kNone, kSimple, kJwt } kind = Kind::kSimple;
  std::string sign_method;
  std::string private_key_file;
  std::string public_key_file;
  Duration ttl = std::chrono::minutes(5);
  std::vector<std::string> unknown_options;  // have no effect
};
// Errors: kInvalidArgument. The key files are not read.
absl::StatusOr<AuthTokenSettings> ParseAuthToken(const std::string& text);

// A line for the log, with its fields.
struct Notice {
  std::string message;
  std::vector<std::pair<std::string, std::string>> fields;
  // kDefault: of the name or the data directory. kAdvice: etcd gives it too, or it depends on the machine.
  enum class Kind { kOther, kDefault, kAdvice } kind = Kind::kOther;

  std::string ToString() const;  // "message (name: value, name: value)"
};

// A reason to refuse the start.
struct Problem {
  std::string message;
};

struct EffectiveSetting {
  std::string flag;    // without dashes
  std::string value;   // as the flag takes it; passwords are hidden
  std::string source;  // "command line", a variable, "FILE:LINE", "default", or "derived" from other settings
};

struct ParseResult {
  enum class Action {
    kRun,    // start the member with `config`
    kExit,   // print `out` and `err` and exit with `exit_code`
    kCheck,  // --check-config: show `settings`, `warnings` and `problems`, and start nothing
  };
  Action action = Action::kRun;
  int exit_code = 0;
  std::string out;  // for stdout
  std::string err;  // for stderr; its last lines are the problems
  Config config;
  std::vector<Problem> problems;
  std::vector<EffectiveSetting> settings;  // with kCheck; empty if the configuration file cannot be read
  std::vector<Notice> warnings;
  std::vector<Notice> infos;
  // The flags that were given and their values as text, for the first log line. Passwords are hidden.
  std::vector<std::string> arguments;
  // Where each setting that was given comes from, by today's name of its flag, without dashes.
  std::map<std::string, std::string, std::less<>> sources;

  // Whether a flag, a variable or the configuration file has set this, also if to its default: "data-dir". Flags
  // and variables beside a configuration file do not count.
  bool Given(std::string_view flag) const { return sources.contains(flag); }
};

// What parsing reads from this machine. Tests replace it.
struct HostAccess {
  std::function<absl::StatusOr<std::string>(const std::string& path)> read_file;
  // The address of the interface that has the default route; empty if there is none.
  std::function<std::string()> default_host;
  std::function<bool(const std::string& path)> exists = {};  // null: no file does
};
HostAccess SystemHostAccess();

// Parses, applies the defaults that depend on other settings, and validates. `args`: without the program's
// name; `env`: "NAME=value". Errors are in the result.
ParseResult ParseCommandLine(const std::vector<std::string>& args, const std::vector<std::string>& env,
                             const HostAccess& host_access = SystemHostAccess());

// The settings of an empty command line.
Config DefaultConfig();

// Checks settings. ParseCommandLine calls it; a program that fills a Config itself must call it. Errors:
// kInvalidArgument, with etcd's text if etcd has one.
absl::Status Validate(const Config& config);

struct YamlNode;
// Whether a map has a key of the configuration file.
bool HasSettingKeys(const YamlNode& map);

std::string VersionText();  // what --version prints
std::string HelpText();     // what --help prints

}  // namespace kvd::server
