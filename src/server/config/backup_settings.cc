// The durations of the archive. They are kvd's own settings, so etcd's rule for durations in a file does not
// apply to them.
#include <chrono>

#include "server/config/flag.h"

namespace kvd::server::config_internal {
namespace {

// The archiver adds the intervals to the clock, and multiplies the first one. Longer ones would overflow.
constexpr std::chrono::hours kLongestSyncInterval(800'000);
constexpr std::chrono::hours kLongestBaseInterval(2'000'000);

}  // namespace

absl::Status CheckBackup(const Config& config) {
  if (config.backup_sync_interval < std::chrono::seconds(1)) {
    return Invalid("--backup-sync-interval must be at least 1s");
  }
  if (config.backup_sync_interval > kLongestSyncInterval) {
    return Invalid(
        base::StrCat("--backup-sync-interval must be at most ", kLongestSyncInterval.count(), "h"));
  }
  if (config.backup_base_interval < std::chrono::minutes(1)) {
    return Invalid("--backup-base-interval must be at least 1m");
  }
  if (config.backup_base_interval > kLongestBaseInterval) {
    return Invalid(
        base::StrCat("--backup-base-interval must be at most ", kLongestBaseInterval.count(), "h"));
  }
  if (config.backup_retention < Duration::zero()) return Invalid("--backup-retention must not be negative");
  return absl::OkStatus();
}

bool IsBackupNanoseconds(const Flag& flag, int64_t number) {
  const Duration least =
      flag.name == "backup-sync-interval" ? std::chrono::seconds(1) : std::chrono::seconds(60);
  return Duration(number) >= least;
}

}  // namespace kvd::server::config_internal
