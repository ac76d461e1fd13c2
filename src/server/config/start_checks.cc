#include "server/config/start_checks.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

// In the order of StartCheck.
constexpr std::array kStartCheckNames = {"member",     "cluster",  "bootstrapped", "versions",
                                         "corruption", "lost-log", "leader",       "archive"};

}  // namespace

absl::Status ValidateSkippedChecks(const Config& config) {
  for (const std::string& name : config.skip_start_checks) {
    if (std::find(kStartCheckNames.begin(), kStartCheckNames.end(), name) != kStartCheckNames.end()) continue;
    return absl::InvalidArgumentError(base::StrCat("--skip-start-checks: unknown check \"", name,
                                                   "\"; the checks are ",
                                                   absl::StrJoin(kStartCheckNames, ", ")));
  }
  return absl::OkStatus();
}

bool IsSkipped(const Settings& settings, StartCheck check) {
  return std::ranges::count(settings.skip_start_checks, kStartCheckNames.at(static_cast<size_t>(check))) > 0;
}

absl::Status UnlessSkipped(const Config& config, StartCheck check, const absl::Status& result) {
  if (result.ok() || absl::IsCancelled(result)) return result;
  const std::string_view name = kStartCheckNames.at(static_cast<size_t>(check));
  if (!IsSkipped(config, check)) {
    return {result.code(), base::StrCat(result.message(), "; to start anyway: --skip-start-checks=", name)};
  }
  KVD_LOG(kWarn, "a check of the start has failed, and --skip-start-checks names it", {"check", name},
          {"error", result});
  return absl::OkStatus();
}

}  // namespace kvd::server
