// Finds what is wrong with settings, without looking at the machine. The texts are etcd's where it has one.
#include <arpa/inet.h>
#include <netinet/in.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/strings.h"
#include "server/config/flag.h"
#include "server/config/input_text.h"
#include "server/config/start_checks.h"

namespace kvd::server {
namespace config_internal {
namespace {

constexpr uint64_t kMaxElectionMs = 50'000;
constexpr uint64_t kMinMemoryLimit = 256 << 20;

bool IsAddress(const std::string& host) {
  unsigned char buffer[sizeof(in6_addr)];
  std::string plain = host.substr(0, host.find('%'));
  return inet_pton(AF_INET, plain.c_str(), buffer) == 1 || inet_pton(AF_INET6, plain.c_str(), buffer) == 1;
}

class Validator {
 public:
  explicit Validator(const Config& config) : config_(config) {}

  std::vector<Problem> Run();

 private:
  void CheckLogging();
  void CheckAddresses();
  void CheckTimes();
  void CheckIntervals();
  void CheckLimits();
  void CheckTlsVersions();

  template <typename... Pieces>
  void Wrong(const Pieces&... pieces) {
    problems_.push_back({base::StrCat(pieces...)});
  }

  const Config& config_;
  std::vector<Problem> problems_;
};

void Validator::CheckLogging() {
  if (config_.logger != "zap") Wrong("--logger: unknown logger option ", Quoted(config_.logger));
  if (base::LogLevel level{}; !base::ParseLogLevel(config_.log_level, &level)) {
    Wrong("--log-level: unrecognized level: ", Quoted(config_.log_level),
          "; use debug, info, warn, error, panic or fatal");
  }
  if (config_.log_format != "json" && config_.log_format != "console") {
    Wrong("--log-format: unknown log format: ", Quoted(config_.log_format), "; use json or console");
  }
  const std::vector<std::string>& outputs = config_.log_outputs;
  if (outputs.empty()) Wrong("--log-outputs: at least one output is needed");
  if (!config_.enable_log_rotation) return;
  const auto files = std::count_if(outputs.begin(), outputs.end(), base::IsLogFile);
  if (files > 1) Wrong("--enable-log-rotation requires a single file path in --log-outputs; got several");
  if (files == 0 && outputs.size() == 1 && outputs[0] != "systemd/journal") {
    Wrong("--enable-log-rotation requires a single file path in --log-outputs; none was given");
  }
}

void Validator::CheckAddresses() {
  if (config_.name.empty()) Wrong("--name must not be empty");
  if (config_.listen_peer_urls.empty() && !config_.library.is_embedded)
    Wrong("--listen-peer-urls must not be empty");
  if (config_.listen_client_urls.empty() && !config_.library.is_embedded)
    Wrong("--listen-client-urls must not be empty");
  if (config_.advertise_peer_urls.empty()) Wrong("--initial-advertise-peer-urls must not be empty");
  if (config_.advertise_client_urls.empty()) {
    Wrong("--advertise-client-urls is required when --listen-client-urls is set explicitly");
  }
  for (const auto& [flag, urls] : {std::pair("listen-peer-urls", &config_.listen_peer_urls),
                                   std::pair("listen-client-urls", &config_.listen_client_urls),
                                   std::pair("listen-client-http-urls", &config_.listen_client_http_urls),
                                   std::pair("listen-metrics-urls", &config_.listen_metrics_urls)}) {
    for (const Url& url : *urls) {
      if (url.IsUnix() || url.Hostname() == "localhost" || IsAddress(url.Hostname())) continue;
      Wrong("--", flag, ": expected IP in URL for binding (", url.ToString(), ")");
    }
  }
  for (const auto& [flag, urls] : {std::pair("initial-advertise-peer-urls", &config_.advertise_peer_urls),
                                   std::pair("advertise-client-urls", &config_.advertise_client_urls)}) {
    for (const Url& url : *urls) {
      if (url.IsUnix() || !url.Hostname().empty()) continue;
      Wrong("--", flag, " \"", Join(*urls), "\" must be \"host:port\" (unexpected empty host (",
            url.ToString(), "))");
    }
  }
}

void Validator::CheckTimes() {
  const uint64_t heartbeat = config_.heartbeat_interval_ms;
  const uint64_t election = config_.election_timeout_ms;
  if (heartbeat == 0) Wrong("--heartbeat-interval must be >0 (set to 0ms)");
  if (election == 0) {
    Wrong("--election-timeout must be >0 (set to 0ms)");
  } else if (heartbeat > election / 5) {
    Wrong("--election-timeout[", election, "ms] should be at least as 5 times as --heartbeat-interval[",
          heartbeat, "ms]");
  }
  if (config_.leader_priority_delay < std::chrono::seconds(1) ||
      config_.leader_priority_delay > std::chrono::hours(1)) {
    Wrong("--leader-priority-delay must be between 1s and 1h (set to ",
          FormatDuration(config_.leader_priority_delay), ")");
  }
  const Duration hold = config_.move_leader_hold;
  if (hold != Duration::zero() && (hold < std::chrono::seconds(1) || hold > std::chrono::hours(8760))) {
    Wrong("--move-leader-hold must be 0 or between 1s and 8760h (set to ", FormatDuration(hold), ")");
  }
  if (election > kMaxElectionMs) {
    Wrong("--election-timeout[", election, "ms] is too long, and should be set less than ", kMaxElectionMs,
          "ms");
  }
}

void Validator::CheckIntervals() {
  if (config_.compact_hash_check_time <= Duration::zero()) {
    Wrong("--compact-hash-check-time must be >0 (set to ", FormatDuration(config_.compact_hash_check_time),
          ")");
  }
  // Also refuses a number of seconds without a unit in the configuration file, which counts as nanoseconds.
  for (const auto& [flag, interval] : {std::pair("--digest-check-interval", config_.digest_check_interval),
                                       std::pair("--catch-up-time", config_.catch_up_time),
                                       std::pair("--scrub-interval", config_.scrub_interval)}) {
    if (interval != Duration::zero() && interval < std::chrono::milliseconds(100)) {
      Wrong(flag, " must be 0 or at least 100ms (set to ", FormatDuration(interval), ")");
    }
  }
  if (const absl::Status backup = CheckBackup(config_); !backup.ok()) Wrong(backup.message());
}

void Validator::CheckLimits() {
  if (config_.features.lease_checkpoint_persist && !config_.features.lease_checkpoint) {
    Wrong("enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint");
  }
  if (config_.scrub_rate != 0 && config_.scrub_rate < (uint64_t{64} << 10)) {
    Wrong("--scrub-rate must be 0 or at least 64KiB (set to ", config_.scrub_rate, " bytes per second)");
  }
  if (config_.max_request_bytes == 0 || config_.max_request_bytes > kMaxRequestBytes) {
    Wrong("--max-request-bytes must be between 1 and ", kMaxRequestBytes, " (set to ",
          config_.max_request_bytes, ")");
  }
  if (const uint64_t limit = config_.memory_limit.value_or(0); limit != 0 && limit < kMinMemoryLimit) {
    Wrong("--memory-limit must be at least ", kMinMemoryLimit, ", or 0 for none (set to ", limit, ")");
  }
  constexpr uint32_t kMaxClientThreads = 16;  // net::IoThreads::kMaxThreads
  if (config_.client_threads > kMaxClientThreads) {
    Wrong("--client-threads must be at most ", kMaxClientThreads, " (set to ", config_.client_threads, ")");
  }
  if (config_.max_concurrent_streams == 0) Wrong("--max-concurrent-streams must be >0");
  if (!IsBcryptCost(config_.bcrypt_cost)) {
    Wrong("--bcrypt-cost must be between 4 and 31 (set to ", config_.bcrypt_cost, ")");
  }
  if (const auto token = ParseAuthToken(config_.auth_token); !token.ok()) Wrong(token.status().message());
  const int64_t rate = config_.distributed_tracing_sampling_rate;
  if (config_.enable_distributed_tracing && (rate < 0 || rate > 1'000'000)) {
    Wrong("--distributed-tracing-sampling-rate must be between 0 and 1000000 (set to ", rate, ")");
  }
}

void Validator::CheckTlsVersions() {
  const auto number = [this](std::string_view flag, const std::string& text, int otherwise) {
    if (text == "TLS1.2" || text == "TLS1.3") return text == "TLS1.2" ? 12 : 13;
    if (!text.empty()) Wrong(flag, ": unexpected TLS version ", Quoted(text), "; use TLS1.2 or TLS1.3");
    return otherwise;
  };
  const int low = number("--tls-min-version", config_.tls_min_version, 12);
  const int high = number("--tls-max-version", config_.tls_max_version, 13);
  if (low > high) {
    Wrong("min version (", config_.tls_min_version, ") is greater than max version (",
          config_.tls_max_version, ")");
  }
  if (low == 13 && !config_.cipher_suites.empty()) {
    Wrong("--cipher-suites: cipher suites cannot be configured when only TLS1.3 is enabled");
  }
}

std::vector<Problem> Validator::Run() {
  CheckLogging();
  CheckAddresses();
  for (const absl::Status& status : CheckBootstrap(config_)) {
    if (!status.ok()) Wrong(status.message());
  }
  CheckTimes();
  CheckIntervals();
  CheckLimits();
  CheckTlsVersions();
  if (const absl::Status tls = CheckTls(config_); !tls.ok()) Wrong(tls.message());
  if (const absl::Status checks = ValidateSkippedChecks(config_); !checks.ok()) Wrong(checks.message());
  return std::move(problems_);
}

}  // namespace

std::vector<Problem> FindProblems(const Config& config) {
  return Validator(config).Run();
}

}  // namespace config_internal

absl::Status Validate(const Config& config) {
  const std::vector<Problem> problems = config_internal::FindProblems(config);
  return problems.empty() ? absl::OkStatus() : absl::InvalidArgumentError(problems.front().message);
}

}  // namespace kvd::server
