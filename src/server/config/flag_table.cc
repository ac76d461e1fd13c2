#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/byte_size.h"
#include "base/spelling.h"
#include "base/strings.h"
#include "server/config/flag.h"

namespace kvd::server::config_internal {
namespace {

using enum FlagGroup;
using enum FlagStatus;

absl::Status SetState(Draft& draft, std::string_view value) {
  draft.config.initial_cluster_state = value == "existing" ? ClusterState::kExisting
                                       : value == "auto"   ? ClusterState::kAuto
                                                           : ClusterState::kNew;
  return absl::OkStatus();
}
std::string GetState(const Draft& draft) {
  switch (draft.config.initial_cluster_state) {
    case ClusterState::kNew:
      return "new";
    case ClusterState::kExisting:
      return "existing";
    case ClusterState::kAuto:
      break;
  }
  return "auto";
}

// "Name=true,Other=false". The flag can be repeated.
absl::Status SetGates(Draft& draft, std::string_view value) {
  for (absl::string_view entry : absl::StrSplit(base::ToAbsl(value), ',')) {
    entry = absl::StripAsciiWhitespace(entry);
    if (entry.empty()) continue;
    size_t equal = entry.find('=');
    std::string name(absl::StripAsciiWhitespace(entry.substr(0, equal)));
    if (!IsFeatureGate(name)) {
      const std::string closest = base::ClosestName(name, GateNames());
      return absl::InvalidArgumentError(
          base::StrCat("unrecognized feature gate: ", name,
                       closest.empty() ? "" : base::StrCat("; did you mean ", closest, "?")));
    }
    if (equal == absl::string_view::npos) {
      return absl::InvalidArgumentError(base::StrCat("missing bool value for ", name));
    }
    bool on = false;
    absl::string_view text = absl::StripAsciiWhitespace(entry.substr(equal + 1));
    if (!ParseBool(base::FromAbsl(text), &on)) {
      return absl::InvalidArgumentError(base::StrCat("invalid value of ", name, "=", text));
    }
    draft.gates[name] = on;
  }
  return absl::OkStatus();
}
std::string GetGates(const Draft& draft) {
  std::vector<std::string> entries;
  for (const auto& [name, on] : draft.gates)
    entries.push_back(base::StrCat(name, "=", on ? "true" : "false"));
  return absl::StrJoin(entries, ",");
}

// Flags of the former v2 proxy: the value that means "off" is accepted with a warning, any other is an error.
absl::Status SetProxy(Draft&, std::string_view value) {
  if (value == "off" || value.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError("the v2 proxy is not there any more; only \"off\" is accepted");
}
absl::Status SetFallback(Draft&, std::string_view value) {
  if (value == "exit" || value.empty()) return absl::OkStatus();
  if (value == "proxy") {
    return absl::InvalidArgumentError(
        "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\"");
  }
  return absl::InvalidArgumentError("invalid value; possible values are exit");
}
std::string GetNothing(const Draft&) {
  return "";
}

absl::Status SetMemoryLimit(Draft& draft, std::string_view value) {
  if (value.empty()) {
    draft.config.memory_limit.reset();
    return absl::OkStatus();
  }
  const absl::StatusOr<uint64_t> bytes = base::ParseByteSize(value);
  if (bytes.ok()) draft.config.memory_limit = *bytes;
  return bytes.status();
}
std::string GetMemoryLimit(const Draft& draft) {
  return draft.config.memory_limit ? std::to_string(*draft.config.memory_limit) : "";
}

absl::Status SetScrubRate(Draft& draft, std::string_view value) {
  const absl::StatusOr<uint64_t> bytes = base::ParseByteSize(value);
  if (bytes.ok()) draft.config.scrub_rate = *bytes;
  return bytes.status();
}
std::string GetScrubRate(const Draft& draft) {
  return std::to_string(draft.config.scrub_rate);
}

Flag Row(std::string_view name, FlagGroup group, FlagStatus status, FlagTarget target, std::string_view help,
         std::string_view choices = "") {
  return {name, group, target, status, help, choices};
}

std::vector<Flag> DeclaredFlags() {
#define FIELD(member)        \
  +[](Config & c) -> auto& { \
    return c.member;         \
  }
#define CUSTOM(set, get) \
  CustomField {          \
    set, get             \
  }
#define KVD_SETTING(flag, group, status, type, field, initial, ...) \
  Row(flag, group, status, FIELD(field), __VA_ARGS__),
#define KVD_DISCOVERY_SETTING(flag, group, status, type, field, initial, ...) \
  Row(flag, group, status, FIELD(discovery.field), __VA_ARGS__),
#define KVD_FLAG(...) Row(__VA_ARGS__),
  return {
#include "server/config/settings.inc"
  };
#undef KVD_SETTING
#undef KVD_DISCOVERY_SETTING
#undef KVD_FLAG
#undef CUSTOM
#undef FIELD
}

// Names that flags had in etcd 3.3 to 3.6.
std::vector<Flag> OldNames() {
  std::vector<Flag> flags;
  auto alias = [&flags](std::string_view old_name, const char* flag) {
    flags.push_back({old_name, kHistory, AliasField{flag}, kActive, "", ""});
  };
  alias("experimental-corrupt-check-time", "corrupt-check-time");
  alias("experimental-compact-hash-check-time", "compact-hash-check-time");
  alias("experimental-compaction-batch-limit", "compaction-batch-limit");
  alias("experimental-compaction-sleep-interval", "compaction-sleep-interval");
  alias("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification");
  alias("experimental-watch-progress-notify-interval", "watch-progress-notify-interval");
  alias("experimental-downgrade-check-time", "downgrade-check-time");
  alias("experimental-memory-mlock", "memory-mlock");
  alias("experimental-warning-apply-duration", "warning-apply-duration");
  alias("experimental-warning-unary-request-duration", "warning-unary-request-duration");
  alias("experimental-bootstrap-defrag-threshold-megabytes", "bootstrap-defrag-threshold-megabytes");
  alias("experimental-max-learners", "max-learners");
  alias("experimental-backend-bbolt-freelist-type", "backend-bbolt-freelist-type");
  alias("experimental-snapshot-catchup-entries", "snapshot-catchup-entries");
  alias("experimental-snapshot-catch-up-entries", "snapshot-catchup-entries");
  alias("experimental-enable-distributed-tracing", "enable-distributed-tracing");
  alias("experimental-distributed-tracing-address", "distributed-tracing-address");
  alias("experimental-distributed-tracing-service-name", "distributed-tracing-service-name");
  alias("experimental-distributed-tracing-instance-id", "distributed-tracing-instance-id");
  alias("experimental-distributed-tracing-sampling-rate", "distributed-tracing-sampling-rate");
  alias("log-output", "log-outputs");
  alias("ca-file", "trusted-ca-file");
  alias("peer-ca-file", "peer-trusted-ca-file");

  auto gate = [&flags](std::string_view old_name, const char* name) {
    flags.push_back({old_name, kHistory, GateField{name}, kActive, "", ""});
  };
  gate("experimental-initial-corrupt-check", "InitialCorruptCheck");
  gate("experimental-compact-hash-check-enabled", "CompactHashCheck");
  gate("experimental-enable-lease-checkpoint", "LeaseCheckpoint");
  gate("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist");
  gate("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer");
  gate("experimental-set-member-localaddr", "SetMemberLocalAddr");
  gate("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag");
  return flags;
}

std::vector<Flag> GoneFlags() {
  constexpr std::string_view kNoV2 = "the v2 API and its proxy are not served";
  constexpr std::string_view kNothing = "it has no effect any more";
  constexpr std::string_view kLogLevel = "use --log-level";
  std::vector<Flag> flags = {
      {"proxy", kHistory, CustomField{SetProxy, GetNothing}, kIgnored, kNoV2, ""},
      {"enable-v2", kHistory, OddField{true}, kIgnored, kNoV2, ""},
      {"experimental-enable-v2v3", kHistory, OddField{false}, kIgnored, kNoV2, ""},
      {"proxy-failure-wait", kHistory, OddField{false}, kIgnored, kNoV2, ""},
      {"proxy-refresh-interval", kHistory, OddField{false}, kIgnored, kNoV2, ""},
      {"proxy-dial-timeout", kHistory, OddField{false}, kIgnored, kNoV2, ""},
      {"proxy-write-timeout", kHistory, OddField{false}, kIgnored, kNoV2, ""},
      {"proxy-read-timeout", kHistory, OddField{false}, kIgnored, kNoV2, ""},
      {"experimental-wait-cluster-ready-timeout", kHistory, OddField{false}, kIgnored,
       "clients are served once the member has been published", ""},
      {"debug", kHistory, OddField{true}, kIgnored, kLogLevel, ""},
      {"log-package-levels", kHistory, OddField{false}, kIgnored, kLogLevel, ""},
  };
  // Flags of the first releases, which etcd accepts without an effect.
  for (std::string_view name :
       {"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force",
        "max-result-buffer", "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout",
        "retry-interval", "snapshot", "v", "vv", "test.coverprofile", "test.outputdir"}) {
    flags.push_back({name, kHistory, OddField{true}, kIgnored, kNothing, ""});
  }
  constexpr std::pair<std::string_view, std::string_view> kUnsupportedFlags[] = {
      {"addr", "use --advertise-client-urls"},
      {"bind-addr", "use --listen-client-urls"},
      {"peer-addr", "use --initial-advertise-peer-urls"},
      {"peer-bind-addr", "use --listen-peer-urls"},
      {"peers", "use --initial-cluster"},
      {"peers-file", "use --initial-cluster"},
  };
  for (const auto& [name, hint] : kUnsupportedFlags) {
    flags.push_back({name, kHistory, OddField{false}, kUnsupported, hint, ""});
  }
  return flags;
}

}  // namespace

absl::Span<const Flag> FlagTable() {
  static const auto* const table = [] {
    auto* all = new std::vector<Flag>();
    for (auto rows : {DeclaredFlags(), OldNames(), GoneFlags()}) {
      all->insert(all->end(), rows.begin(), rows.end());
    }
    all->push_back({"config-file", kMisc, OddField{false}, kActive,
                    "Path to a YAML or JSON file of settings. It replaces all other flags and variables; a "
                    "flag that differs "
                    "from it is an error.",
                    ""});
    all->push_back(
        {"check-config", kMisc, OddField{true}, kActive,
         "Print the effective settings, their sources and all problems, and exit: with 1 if the start "
         "or the peer certificate would be refused.",
         ""});
    all->push_back({"version", kMisc, OddField{true}, kActive, "Print the version and exit.", ""});
    all->push_back({"help", kMisc, OddField{true}, kActive, "Print this text and exit.", ""});
    return all;
  }();
  return *table;
}

}  // namespace kvd::server::config_internal
