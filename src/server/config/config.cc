#include "server/config/config.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netinet/in.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/json.h"
#include "base/log.h"
#include "base/spelling.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "server/config/flag.h"
#include "server/config/input_text.h"
#include "server/membership/member_files.h"
#include "server/membership/v2_store.h"

namespace kvd::server {
namespace {

constexpr int64_t kHighQuotaBytes = int64_t{8} << 30;
constexpr uint64_t kRecommendedRequestBytes = 10 << 20;
constexpr std::string_view kDefaultPeerUrl = "http://localhost:2380";
constexpr std::string_view kDefaultClientUrl = "http://localhost:2379";
constexpr std::string_view kDefaultName = "default";
constexpr std::string_view kDefaultCluster = "default=http://localhost:2380";
constexpr Duration kMinRaftTimeout = std::chrono::seconds(5);
constexpr std::string_view kDefaultRotation =
    R"({"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false})";
constexpr Duration kMinProgressInterval = std::chrono::milliseconds(100);

using config_internal::Draft;
using config_internal::Invalid;

std::string ClusterFromName(const Config& config) {
  std::string name = config.name.empty() ? std::string(kDefaultName) : config.name;
  std::string text;
  for (const Url& url : config.advertise_peer_urls) {
    base::StrAppend(&text, text.empty() ? "" : ",", name, "=", url.ToString());
  }
  return text;
}

// If the member listens on all addresses and advertises localhost, it advertises the machine's address
// instead.
void AdvertiseDefaultHost(Config& config, const HostAccess& host_access, std::vector<Notice>& warnings) {
  auto wants = [](const Urls& advertised, std::string_view standard, const Urls& listen) {
    return advertised.size() == 1 && advertised[0].ToString() == standard && !listen.empty() &&
           !listen[0].IsUnix() && listen[0].Hostname() == "0.0.0.0";
  };
  const bool peer = wants(config.advertise_peer_urls, kDefaultPeerUrl, config.listen_peer_urls);
  const bool client = wants(config.advertise_client_urls, kDefaultClientUrl, config.listen_client_urls);
  if (!peer && !client) return;
  std::string host = host_access.default_host();
  if (host.empty()) {
    warnings.push_back({"failed to detect default host", {}, Notice::Kind::kAdvice});
    return;
  }
  if (absl::StrContains(host, ":")) host = base::StrCat("[", host, "]");
  auto use = [&host](Url& advertised, const Url& listen) {
    advertised = {listen.scheme, base::StrCat(host, ":", listen.Port()), ""};
  };
  if (peer) use(config.advertise_peer_urls[0], config.listen_peer_urls[0]);
  if (client) use(config.advertise_client_urls[0], config.listen_client_urls[0]);
  warnings.push_back({"detected default host for advertise", {{"host", host}}, Notice::Kind::kAdvice});
}

// A folded YAML string, or a list with blanks after its commas, has blanks before the names.
void TrimMemberNames(Config& config, std::vector<Notice>& warnings) {
  std::vector<std::string> entries = absl::StrSplit(config.initial_cluster, ',');
  bool renamed = false;
  for (std::string& entry : entries) {
    if (entry.starts_with(config.name + "=")) continue;
    const std::string trimmed(WithoutBlanks(entry));
    renamed = renamed || !entry.starts_with(trimmed);
    entry = trimmed;
  }
  config.initial_cluster = absl::StrJoin(entries, ",");
  if (renamed) warnings.push_back({"--initial-cluster is used without the blanks before its names", {}});
}

// Values that etcd takes for its default.
void ReplaceByDefaults(Config& config) {
  const Settings& defaults = DefaultSettings();
  for (const auto count :
       {&Settings::snapshot_count, &Settings::snapshot_catchup_entries, &Settings::auth_token_ttl_seconds}) {
    if (config.*count == 0) config.*count = defaults.*count;
  }
  for (const auto text :
       {&Settings::log_level, &Settings::log_format, &Settings::auto_compaction_retention}) {
    if ((config.*text).empty()) config.*text = defaults.*text;
  }
  for (const auto time : {&Settings::warning_unary_request_duration, &Settings::compaction_sleep_interval}) {
    if (config.*time == Duration::zero()) config.*time = defaults.*time;
  }
  if (config.watch_progress_notify_interval <= Duration::zero()) {
    config.watch_progress_notify_interval = defaults.watch_progress_notify_interval;
  }
  if (config.compaction_batch_limit == 0) config.compaction_batch_limit = defaults.compaction_batch_limit;
  if (config.log_outputs.empty()) config.log_outputs = defaults.log_outputs;
}

// Values outside of their range, with which etcd starts.
void MoveIntoRange(Config& config, std::vector<Notice>& warnings) {
  const auto warn = [&warnings](std::string_view flag, const std::string& used) {
    warnings.push_back({base::StrCat("--", flag, " is out of range; using ", used), {}});
  };
  if (!config_internal::IsBcryptCost(config.bcrypt_cost)) {
    config.bcrypt_cost = DefaultSettings().bcrypt_cost;
    warn("bcrypt-cost", base::StrCat(config.bcrypt_cost));
  }
  if (config.max_request_bytes > config_internal::kMaxRequestBytes) {
    config.max_request_bytes = config_internal::kMaxRequestBytes;
    warn("max-request-bytes", base::StrCat(config.max_request_bytes));
  }
  if (config.watch_progress_notify_interval < kMinProgressInterval) {
    config.watch_progress_notify_interval = kMinProgressInterval;
    warn("watch-progress-notify-interval", config_internal::FormatDuration(kMinProgressInterval));
  }
  if (config.max_concurrent_streams == 0) config.max_concurrent_streams = UINT32_MAX;
  // Their readers take 64 bits with a sign, and 32 bits.
  config.max_txn_ops = std::min<uint64_t>(config.max_txn_ops, INT64_MAX);
  config.max_wals = std::min<uint64_t>(config.max_wals, UINT32_MAX);
  for (Duration* timeout : {&config.raft_read_timeout, &config.raft_write_timeout}) {
    *timeout = std::max(*timeout, kMinRaftTimeout);
  }
}

// etcd's logger takes the level in any letter case, and a file as a URL.
void NormalizeLogging(Config& config, std::vector<Notice>& warnings) {
  absl::AsciiStrToLower(&config.log_level);
  if (config.log_level == "warning") config.log_level = "warn";
  for (std::string& output : config.log_outputs) {
    for (const std::string_view url : {"file:///", "file://localhost/"}) {
      if (output.starts_with(url)) output.erase(0, url.size() - 1);
    }
    static constexpr std::string_view kStreams[] = {"stderr", "stdout", "systemd/journal"};
    const std::string closest = base::ClosestName(output, kStreams);
    if (closest.empty() || closest == output || output.starts_with('/') || output.ends_with(".log")) continue;
    warnings.push_back(
        {base::StrCat("--log-outputs: ", Quoted(output), " is a file; did you mean ", closest, "?"), {}});
  }
}

absl::Status ResolveCompaction(Config& config, std::vector<Notice>& warnings) {
  const std::string& mode = config.auto_compaction_mode;
  const std::string& text = config.auto_compaction_retention;
  if (mode.empty()) return Invalid("--auto-compaction-mode: undefined auto-compaction-mode");
  if (mode != "periodic" && mode != "revision") {
    return Invalid(base::StrCat("unknown auto-compaction-mode ", Quoted(mode), "; use periodic or revision"));
  }
  if (int64_t number = 0; absl::SimpleAtoi(text, &number) && number >= 0) {
    if (mode == "revision") {
      config.auto_compaction_revisions = number;
      return absl::OkStatus();
    }
    if (number > 2'000'000) return Invalid("--auto-compaction-retention: too many hours");
    config.auto_compaction_period = std::chrono::hours(number);
    return absl::OkStatus();
  }
  const absl::StatusOr<Duration> period = config_internal::ParseDuration(text);
  if (!period.ok() || *period < Duration::zero()) {
    return Invalid(base::StrCat("--auto-compaction-retention: error parsing ", Quoted(text),
                                ": a whole number, or a duration such as 30m, is expected"));
  }
  if (mode == "periodic") {
    config.auto_compaction_period = *period;
    return absl::OkStatus();
  }
  config.auto_compaction_revisions = period->count();
  warnings.push_back(
      {"--auto-compaction-retention is a duration, but the mode is revision: as in etcd, each "
       "nanosecond counts as a revision; use --auto-compaction-mode=periodic",
       {{"revisions", base::StrCat(period->count())}}});
  return absl::OkStatus();
}

struct Gate {
  const char* name;
  bool FeatureGates::*value;
  bool beta;
  std::string_view why_no_effect;  // empty: it has one
};

constexpr Gate kGates[] = {
    {"StopGRPCServiceOnDefrag", &FeatureGates::stop_grpc_service_on_defrag, false,
     "kvd serves during a defragmentation."},
    {"InitialCorruptCheck", &FeatureGates::initial_corrupt_check, false, ""},
    {"CompactHashCheck", &FeatureGates::compact_hash_check, false, ""},
    {"TxnModeWriteWithSharedBuffer", &FeatureGates::txn_mode_write_with_shared_buffer, true,
     "Of etcd's bbolt; kvd has no such buffer."},
    {"LeaseCheckpoint", &FeatureGates::lease_checkpoint, false, ""},
    {"LeaseCheckpointPersist", &FeatureGates::lease_checkpoint_persist, false, ""},  // kvd always does
    {"SetMemberLocalAddr", &FeatureGates::set_member_local_addr, false, ""},
    {"FastLeaseKeepAlive", &FeatureGates::fast_lease_keep_alive, true,
     "kvd always applies the committed entries before it renews a lease."},
    {"PriorityRequest", &FeatureGates::priority_request, false, ""},
};

void ResolveGates(const std::map<std::string, bool>& given, FeatureGates* features) {
  for (const Gate& gate : kGates) {
    bool& value = features->*gate.value;
    if (auto all = given.find(gate.beta ? "AllBeta" : "AllAlpha"); all != given.end()) value = all->second;
    if (auto one = given.find(gate.name); one != given.end()) value = one->second;
  }
}

// False if the member `name` of an object is there and is not a boolean.
bool ReadBool(const base::Json& object, const char* name, bool* value) {
  const auto member = object.find(name);
  if (member == object.end() || member->is_null()) return true;
  if (!member->is_boolean()) return false;
  *value = member->get<bool>();
  return true;
}

absl::Status ResolveRotation(Config& config, std::vector<Notice>& warnings) {
  if (!config.enable_log_rotation) return absl::OkStatus();
  const absl::StatusOr<base::Json> given = base::ParseJson(config.log_rotation_json);
  if (!given.ok() || !given->is_object()) {
    return Invalid("--log-rotation-config-json: improperly formatted JSON for log rotation");
  }
  // Go matches the keys in any letter case.
  static constexpr std::string_view kKeys[] = {"maxsize", "maxage", "maxbackups", "localtime", "compress"};
  base::Json json = base::Json::object();
  for (const auto& item : given->items()) {
    const std::string key = absl::AsciiStrToLower(item.key());
    json[key] = item.value();
    const std::string closest = base::ClosestName(key, kKeys);
    if (closest == key) continue;
    warnings.push_back(
        {base::StrCat("--log-rotation-config-json: the key ", Quoted(item.key()), " is ignored",
                      closest.empty() ? "" : base::StrCat("; did you mean ", closest, "?")),
         {}});
  }
  LogRotation& rotation = config.log_rotation;
  if (!base::ReadInteger(json, "maxsize", &rotation.max_size_mb) ||
      !base::ReadInteger(json, "maxage", &rotation.max_age_days) ||
      !base::ReadInteger(json, "maxbackups", &rotation.max_backups) ||
      !ReadBool(json, "localtime", &rotation.local_time) || !ReadBool(json, "compress", &rotation.compress)) {
    return Invalid(
        "--log-rotation-config-json: maxsize, maxage and maxbackups must be whole numbers, localtime and "
        "compress "
        "true or false");
  }
  if (rotation.max_size_mb < 0) return Invalid("--log-rotation-config-json: maxsize must not be negative");
  if (rotation.max_size_mb == 0) rotation.max_size_mb = LogRotation().max_size_mb;
  rotation.max_size_mb = std::min(rotation.max_size_mb, int64_t{1} << 40);
  rotation.max_age_days = std::clamp<int64_t>(rotation.max_age_days, 0, UINT32_MAX);
  rotation.max_backups = std::clamp<int64_t>(rotation.max_backups, 0, UINT32_MAX);
  return absl::OkStatus();
}

void Advise(const Config& config, std::vector<Notice>& warnings) {
  if (config.name == kDefaultName) {
    warnings.push_back(
        {"it isn't recommended to use default name, please set a value for --name. Note that kvd might "
         "run into issue when multiple members have the same default name",
         {{"name", config.name}},
         Notice::Kind::kDefault});
  }
  if (config.max_request_bytes > kRecommendedRequestBytes) {
    warnings.push_back({"exceeded recommended request limit",
                        {{"max-request-bytes", base::StrCat(config.max_request_bytes)},
                         {"recommended-request-bytes", base::StrCat(kRecommendedRequestBytes)}}});
  }
  if (config.quota_backend_bytes > kHighQuotaBytes) {
    warnings.push_back({"quota exceeds the maximum value",
                        {{"quota-size-bytes", base::StrCat(config.quota_backend_bytes)},
                         {"quota-maximum-size-bytes", base::StrCat(kHighQuotaBytes)}}});
  }
  if (config.features.lease_checkpoint && !config.features.lease_checkpoint_persist) {
    warnings.push_back(
        {"Detected that checkpointing is enabled without persistence. Consider enabling feature gate "
         "LeaseCheckpointPersist",
         {}});
  }
  if (config.v2_deprecation != Config().v2_deprecation && !config.MayDropV2Data()) {
    warnings.push_back(
        {"--v2-deprecation is ignored: the v2 API is not served, and kvd refuses to convert a data directory "
         "that has its data",
         {{"value", config.v2_deprecation}}});
  }
  if (config.max_txn_ops == 0) warnings.push_back({"--max-txn-ops is 0: all transactions are refused", {}});
  if (config.enable_log_rotation &&
      std::none_of(config.log_outputs.begin(), config.log_outputs.end(), base::IsLogFile)) {
    warnings.push_back({"--enable-log-rotation has no effect without a file in --log-outputs", {}});
  }
  if (config.unsafe_no_fsync) {
    warnings.push_back({"--unsafe-no-fsync: a crash of the machine will lose acknowledged writes", {}});
  }
}

// The name of the interface of the default route, from the kernel's table.
std::string DefaultInterface() {
  std::ifstream routes("/proc/net/route");
  std::string line;
  std::getline(routes, line);
  while (std::getline(routes, line)) {
    std::vector<std::string> fields = absl::StrSplit(line, absl::ByAnyChar("\t "), absl::SkipEmpty());
    if (fields.size() > 7 && fields[1] == "00000000" && fields[7] == "00000000") return fields[0];
  }
  return "";
}

std::string DefaultHost() {
  std::string interface = DefaultInterface();
  ifaddrs* list = nullptr;
  if (interface.empty() || getifaddrs(&list) != 0) return "";
  std::string host;
  for (ifaddrs* it = list; it != nullptr && host.empty(); it = it->ifa_next) {
    if (it->ifa_addr == nullptr || it->ifa_addr->sa_family != AF_INET || interface != it->ifa_name) continue;
    char text[INET_ADDRSTRLEN] = {};
    const void* address =
        &reinterpret_cast<const sockaddr_in*>(static_cast<const void*>(it->ifa_addr))->sin_addr;
    if (inet_ntop(AF_INET, address, text, sizeof(text)) != nullptr) host = text;
  }
  freeifaddrs(list);
  return host;
}

// The text of an error is that of Go.
absl::StatusOr<std::string> ReadWholeFile(const std::string& path) {
  absl::StatusOr<std::string> text = base::ReadUserFile(path);
  if (text.ok()) return text;
  const std::string cause = std::generic_category().message(base::ErrnoOf(text.status()));
  return Invalid(base::StrCat("open ", path, ": ", absl::AsciiStrToLower(cause)));
}

}  // namespace

S3Access S3AccessFrom(const std::function<std::string(const char* variable)>& variable) {
  // A value that comes from a file, such as a Kubernetes secret, often ends with a newline.
  const auto read = [&](const char* name, const char* other = nullptr) {
    std::string value = variable(name);
    if (value.empty() && other != nullptr) value = variable(other);
    absl::StripAsciiWhitespace(&value);
    return value;
  };
  return {.access_key_id = read("AWS_ACCESS_KEY_ID"),
          .secret_access_key = read("AWS_SECRET_ACCESS_KEY"),
          .session_token = read("AWS_SESSION_TOKEN"),
          .region = read("AWS_REGION", "AWS_DEFAULT_REGION"),
          .endpoint = read("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"),
          .sts_endpoint = read("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"),
          .ca_bundle = read("AWS_CA_BUNDLE"),
          .max_attempts = read("AWS_MAX_ATTEMPTS"),
          .profile = read("AWS_PROFILE", "AWS_DEFAULT_PROFILE"),
          .credentials_file = read("AWS_SHARED_CREDENTIALS_FILE"),
          .config_file = read("AWS_CONFIG_FILE"),
          .home = read("HOME"),
          .web_identity_token_file = read("AWS_WEB_IDENTITY_TOKEN_FILE"),
          .role_arn = read("AWS_ROLE_ARN"),
          .role_session_name = read("AWS_ROLE_SESSION_NAME"),
          .container_relative_uri = read("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
          .container_full_uri = read("AWS_CONTAINER_CREDENTIALS_FULL_URI"),
          .container_token = read("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
          .container_token_file = read("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
          .http_proxy = read("HTTP_PROXY", "http_proxy"),
          .https_proxy = read("HTTPS_PROXY", "https_proxy"),
          .no_proxy = read("NO_PROXY", "no_proxy")};
}

bool TlsConfig::Empty() const {
  return cert_file.empty() && key_file.empty() && client_cert_file.empty() && client_key_file.empty() &&
         trusted_ca_file.empty() && crl_file.empty() && !client_cert_auth && !auto_tls &&
         allowed_cns.empty() && allowed_hostnames.empty();
}

bool Config::ServesClientsWithTls() const {
  for (const Urls* urls : ListenClientLists()) {
    for (const Url& url : *urls) {
      if (url.IsSecure()) return true;
    }
  }
  return false;
}

bool Config::MayDropV2Data() const {
  return DropsV2Data(v2_deprecation);
}

std::string Config::MemberDir() const {
  return base::JoinPath(data_dir, file_name::kMember);
}
std::string Config::WalDir() const {
  if (wal_dir.empty()) return base::JoinPath(MemberDir(), file_name::kLog);
  // Without a slash at its end, because suffixes are appended to it.
  return wal_dir.substr(0, std::max<size_t>(wal_dir.find_last_not_of('/') + 1, 1));
}
std::string Config::SnapDir() const {
  return base::JoinPath(MemberDir(), file_name::kSnapshots);
}
std::string Config::BackendDir() const {
  return base::JoinPath(MemberDir(), file_name::kDatabases);
}
int Config::ElectionTicks() const {
  // --check-config goes on after it has refused an interval of 0.
  return static_cast<int>(election_timeout_ms / std::max<uint64_t>(heartbeat_interval_ms, 1));
}

namespace config_internal {

Draft NewDraft() {
  Draft draft;
  Config& config = draft.config;
  config.listen_peer_urls = {{"http", "localhost:2380", ""}};
  config.listen_client_urls = {{"http", "localhost:2379", ""}};
  config.advertise_peer_urls = config.listen_peer_urls;
  config.advertise_client_urls = config.listen_client_urls;
  config.initial_cluster = std::string(kDefaultCluster);
  config.log_rotation_json = std::string(kDefaultRotation);
  return draft;
}

std::vector<std::string> GateNames() {
  std::vector<std::string> names = {"AllAlpha", "AllBeta"};
  for (const Gate& gate : kGates) names.emplace_back(gate.name);
  return names;
}

bool IsFeatureGate(std::string_view gate) {
  const std::vector<std::string> names = GateNames();
  return std::find(names.begin(), names.end(), gate) != names.end();
}

std::vector<std::pair<std::string, std::string>> GatesWithoutEffect(const FeatureGates& features) {
  std::vector<std::pair<std::string, std::string>> gates;
  for (const Gate& gate : kGates) {
    const bool value = features.*gate.value;
    if (gate.why_no_effect.empty() || value == FeatureGates().*gate.value) continue;
    gates.emplace_back(base::StrCat(gate.name, "=", value ? "true" : "false"), gate.why_no_effect);
  }
  return gates;
}

void Finish(Draft& draft, const HostAccess& host_access) {
  Config& config = draft.config;
  std::vector<Notice>& warnings = draft.warnings;
  AdvertiseDefaultHost(config, host_access, warnings);
  if (config.name != kDefaultName && config.initial_cluster == kDefaultCluster) {
    config.initial_cluster = ClusterFromName(config);
  }
  TrimMemberNames(config, warnings);
  if (config.data_dir.empty()) {
    config.data_dir = base::StrCat(config.name, ".etcd");
    warnings.push_back(
        {"'data-dir' was empty; using default", {{"data-dir", config.data_dir}}, Notice::Kind::kDefault});
  }
  ReplaceByDefaults(config);
  MoveIntoRange(config, warnings);
  NormalizeLogging(config, warnings);
  ResolveGates(draft.gates, &config.features);
  for (const absl::Status& status :
       {ResolveCompaction(config, warnings), ResolveRotation(config, warnings)}) {
    if (!status.ok()) draft.Refuse(std::string(status.message()));
  }
  Advise(config, warnings);
  AdviseTls(config, warnings);
}

}  // namespace config_internal

Config DefaultConfig() {
  Draft draft = config_internal::NewDraft();
  draft.config.data_dir = "default.etcd";
  config_internal::Finish(draft, HostAccess{nullptr, [] { return std::string(); }});
  return std::move(draft.config);
}

HostAccess SystemHostAccess() {
  return {ReadWholeFile, DefaultHost,
          [](const std::string& path) { return base::PosixFileSystem().Exists(path).value_or(false); }};
}

}  // namespace kvd::server
