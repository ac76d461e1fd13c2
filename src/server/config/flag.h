// The table of flags: one row for each flag, with the field that its value goes to, and its status.
// Private to server/config.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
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
  std::map<std::string, bool> gates;                        // feature gates given by name
  std::map<std::string, std::string> odd;                   // the text of flags that have no field
  std::map<std::string, std::string, std::less<>> sources;  // as in ParseResult
  std::vector<Notice> warnings;
  std::vector<Problem> problems;

  void Refuse(std::string message) { problems.push_back({std::move(message)}); }
};

inline constexpr uint64_t kMaxRequestBytes = uint64_t{1} << 31;
inline bool IsBcryptCost(uint64_t cost) {
  return cost >= 4 && cost <= 31;
}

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
  std::string_view help;     // unless kActive: the reason in the message
  std::string_view choices;  // "new|existing"; empty: any
};

inline absl::Status Invalid(std::string_view message) {
  return absl::InvalidArgumentError(base::ToAbsl(message));
}

// All flags, in the order of --help.
absl::Span<const Flag> FlagTable();
// Null if there is none.
const Flag* FindFlag(std::string_view name);
// Today's names, without dashes.
std::vector<std::string> FlagNames();
// Follows an alias.
const Flag& Resolve(const Flag& flag);

bool IsBoolean(const Flag& flag);
bool IsDuration(const Flag& flag);
bool IsNumber(const Flag& flag);
// Whether the value is a string or a list of strings.
bool IsText(const Flag& flag);
// Sets the value. Errors: kInvalidArgument with the reason; the caller adds the flag's name.
absl::Status SetFlag(const Flag& flag, std::string_view value, Draft& draft);
// The value in the form that SetFlag takes.
std::string GetFlag(const Flag& flag, const Draft& draft);

std::string WithoutPasswords(const Flag& flag, std::string_view value);
// The value for a message: in quotes, and without passwords.
std::string Shown(const Flag& flag, std::string_view value);
// Whether the value of the flag is the path of a file or directory.
bool IsPath(const Flag& flag);
// Whether the value, exactly as it is, names a file or directory that exists.
bool NamesExistingFile(const Flag& flag, std::string_view value, const HostAccess& host_access);
enum class Blanks { kRemove, kKeepInText };
// Removes what an editor has added around the value of a flag or variable, with a warning. A password keeps its
// blanks, and the path of an existing file keeps everything.
std::string CleanValue(const Flag& flag, std::string_view value, Blanks blanks, const std::string& source,
                       const HostAccess& host_access, Draft& draft);
// Warns if the value means something else than its author is likely to think.
void NoteSurprises(const Flag& flag, std::string_view value, const std::string& source, Draft& draft);
// For a name that etcd 3.7 ignores: whether the setting has been given under another name. Warns if so.
bool IsOverruled(const Flag& flag, const std::string& source, Draft& draft);
// After SetFlag: records the source, and warns about a flag of an older etcd.
void NoteGiven(const Flag& flag, const std::string& source, Draft& draft);

std::vector<std::string> GateNames();
bool IsFeatureGate(std::string_view gate);
// The gates without an effect whose value is not the default: "Name=value" and the reason.
std::vector<std::pair<std::string, std::string>> GatesWithoutEffect(const FeatureGates& features);

// As Go reads numbers: also 0x1f, 0o17, 017, 0b11 and 1_000.
absl::Status ParseInteger(std::string_view text, int64_t* value);
bool ParseBool(std::string_view text, bool* value);
// As Go writes durations: "1h30m", "100ms", "0".
absl::StatusOr<Duration> ParseDuration(std::string_view text);
std::string FormatDuration(Duration duration);

// The defaults that do not depend on other settings.
Draft NewDraft();
// Derives settings from others: the default data directory and cluster, feature gates, the retention of
// compaction, the rotation of logs. Replaces values that stand for a default.
void Finish(Draft& draft, const HostAccess& host_access);
// What Validate checks.
std::vector<Problem> FindProblems(const Config& config);
// After Finish: warns about each setting that was given and has no effect.
void ReportWithoutEffect(Draft& draft);
std::vector<EffectiveSetting> EffectiveSettings(const Draft& draft);
// Checks that exactly one way to find the first members is set, with everything that it needs. Returns the result of
// each check. Errors: kInvalidArgument, with etcd's text if etcd has one.
std::vector<absl::Status> CheckBootstrap(const Config& config);
// Checks the TLS settings against the URLs, without reading the files. Errors: kInvalidArgument, with etcd's
// text if etcd has one.
absl::Status CheckTls(const Config& config);
// Checks the durations of the archive. Errors: kInvalidArgument.
absl::Status CheckBackup(const Config& config);
// Whether a number without a unit, as a duration of the archive in a file, is so large that only nanoseconds
// can be meant. Programs that write files for etcd give durations in this form.
bool IsBackupNanoseconds(const Flag& flag, int64_t number);
// Adds a warning for each TLS setting that another one replaces, or that etcd would ignore.
void AdviseTls(const Config& config, std::vector<Notice>& warnings);
// Reads the content of the configuration file `file` into `draft`, which also gets the problems of single keys.
// Errors: kInvalidArgument if it is not a YAML map.
absl::Status ReadConfigText(std::string_view file, std::string_view text, Draft& draft);
// The key of a flag in the configuration file: "data-dir", "peer-transport-security.cert-file".
std::string KeyInFile(std::string_view flag);

// Sets what --cluster-file says, unless it has been given in another way.
void ApplyClusterFile(Draft& draft);

}  // namespace kvd::server::config_internal
