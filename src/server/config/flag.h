// The table of flags: one row for each flag, with the field that its value goes to, and its status.
// Private to server/config.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "base/strings.h"
#include "server/config/config.h"

namespace kvd::server::config_internal {

// The settings while the command line or file is parsed.
struct Draft {
  Config config;
  std::map<std::string, bool> gates;       // feature gates given by name
  std::map<std::string, std::string> odd;  // the text of flags that have no field
};

enum class FlagGroup {
  kMember,
  kClustering,
  kSecurity,
  kBackup,
  kAuth,
  kProfiling,
  kLogging,
  kTracing,
  kFeatures,
  kUnsafe,
  kMisc,
  kHistory,
};

enum class FlagStatus {
  kActive,       // has an effect
  kKept,         // parsed, without an effect; a value other than the default is reported in a warning
  kIgnored,      // has no meaning any more; reported in a warning
  kUnsupported,  // an error, as in etcd since 3.4
};

// The field of a flag: a function that returns a reference to it. Its type is the type of the value.
using BoolField = bool& (*)(Config&);
using IntField = int64_t& (*)(Config&);
using UintField = uint64_t& (*)(Config&);
using Uint32Field = uint32_t& (*)(Config&);
using DurationField = Duration& (*)(Config&);
using StringField = std::string& (*)(Config&);
using ListField = std::vector<std::string>& (*)(Config&);
using UrlsField = Urls& (*)(Config&);
// A feature gate under a flag of its own.
struct GateField {
  const char* gate;
};
// A value that needs its own functions for parsing and printing.
struct CustomField {
  absl::Status (*set)(Draft&, std::string_view);
  std::string (*get)(const Draft&);
};
// An older name of another flag.
struct AliasField {
  const char* flag;
};
// A flag without a field: its text is kept in Draft::odd. `boolean`: the value may be left out.
struct OddField {
  bool boolean;
};
using FlagTarget = std::variant<BoolField, IntField, UintField, Uint32Field, DurationField, StringField,
                                ListField, UrlsField, GateField, CustomField, AliasField, OddField>;

struct Flag {
  std::string_view name;
  FlagGroup group;
  FlagTarget target;
  FlagStatus status;
  std::string_view help;     // for kIgnored and kUnsupported: the reason in the message
  std::string_view choices;  // "new|existing"; empty: any
};

inline absl::Status Invalid(std::string_view message) {
  return absl::InvalidArgumentError(base::ToAbsl(message));
}

// All flags, in the order of --help.
absl::Span<const Flag> FlagTable();
// Null if there is none.
const Flag* FindFlag(std::string_view name);
// Follows an alias.
const Flag& Resolve(const Flag& flag);

bool IsBoolean(const Flag& flag);
bool IsDuration(const Flag& flag);
// Sets the value. Errors: kInvalidArgument with the reason; the caller adds the flag's name.
absl::Status SetFlag(const Flag& flag, std::string_view value, Draft& draft);
// The value in the form that SetFlag takes.
std::string GetFlag(const Flag& flag, const Draft& draft);

bool IsFeatureGate(std::string_view gate);
// The gates without an effect in this version whose value is not the default: "Name=value".
std::vector<std::string> GatesWithoutEffect(const Draft& draft);

bool ParseBool(std::string_view text, bool* value);
// As Go writes durations: "1h30m", "100ms", "0".
absl::StatusOr<Duration> ParseDuration(std::string_view text);
std::string FormatDuration(Duration duration);

// The defaults that do not depend on other settings.
Draft NewDraft();
// Derives settings from others: the default data directory and cluster, feature gates, the retention of
// compaction, the rotation of logs. Errors: kInvalidArgument.
absl::Status Finish(Draft& draft, const HostAccess& host_access, std::vector<Notice>& warnings);
// Checks that exactly one way to find the first members is set, with everything that it needs. Errors:
// kInvalidArgument, with etcd's text if etcd has one.
absl::Status CheckBootstrap(const Config& config);
// Checks the TLS settings against the URLs, without reading the files. Errors: kInvalidArgument, with etcd's
// text if etcd has one.
absl::Status CheckTls(const Config& config);
// Checks the durations of the archive. Errors: kInvalidArgument.
absl::Status CheckBackup(const Config& config);
// Whether a number without a unit, as a duration of the archive in a file, is so large that only nanoseconds
// can be meant. Programs that write files for etcd give durations in this form.
bool IsBackupNanoseconds(const Flag& flag, int64_t number);
// Adds a warning for each TLS setting that is ignored.
void AdviseTls(const Config& config, std::vector<Notice>& warnings);
// Reads a configuration file's text into `draft`. Unknown keys go to `warnings`, the keys seen to `seen`.
absl::Status ReadConfigText(std::string_view text, Draft& draft, std::map<std::string, std::string>& seen,
                            std::vector<Notice>& warnings);

}  // namespace kvd::server::config_internal
