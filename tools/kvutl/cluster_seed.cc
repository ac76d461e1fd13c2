#include "cluster_seed.h"

#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "command.h"
#include "server/bootstrap/bootstrap.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/restore/staged_directory.h"

namespace kvd::utl {
namespace {

constexpr base::Nanos kSeedTimeout = std::chrono::seconds(1);
constexpr base::Nanos kSeedPause = std::chrono::milliseconds(500);
// An initial member stops announcing that it waits when it hears of a member that is not listed, which takes a moment.
constexpr int kSeedRounds = 5;

bool NothingToRestore(std::string_view reason) {
  KVD_LOG(kInfo, "nothing is restored", {"reason", std::string(reason)});
  return false;
}

// A member that has left a cluster founds none, so its former data count too.
absl::StatusOr<bool> HasRunBefore(const server::Config& config) {
  base::FileSystem& fs = base::PosixFileSystem();
  if (server::StagedDirectory::CheckNotUnfinished(config.data_dir, config.wal_dir, fs).ok()) {
    absl::StatusOr<bool> has_data = fs.Exists(config.MemberDir());
    if (!has_data.ok() || *has_data) return has_data;
  }
  return fs.Exists(base::JoinPath(config.data_dir, server::file_name::kRemovedMember));
}

struct OtherInitialMembers {
  std::string running;  // the name of one that has data
  std::string unknown;  // the name of one that may have data
};

OtherInitialMembers AskOtherInitialMembers(const server::UrlsMap& others,
                                           const server::BootstrapEnvironment& environment) {
  OtherInitialMembers found;
  for (const auto& [name, urls] : others) {
    const std::vector<std::string> texts = server::ToStrings(urls);
    if (environment.fetch_announcement(texts, kSeedTimeout).ok()) continue;
    (environment.fetch_cluster(texts, kSeedTimeout).ok() ? found.running : found.unknown) = name;
  }
  return found;
}

absl::StatusOr<bool> AwaitOthersWithoutData(const server::Config& config, const server::UrlsMap& others) {
  const absl::StatusOr<server::BootstrapEnvironment> environment = server::SystemBootstrapEnvironment(config);
  if (!environment.ok()) return environment.status();
  std::string reported;
  for (int rounds = 0; rounds < kSeedRounds;) {
    const OtherInitialMembers found = AskOtherInitialMembers(others, *environment);
    if (!found.running.empty()) {
      return NothingToRestore(base::StrCat("the cluster exists: member \"", found.running, "\" runs"));
    }
    rounds = found.unknown.empty() ? rounds + 1 : 0;
    if (std::exchange(reported, found.unknown) != found.unknown && !found.unknown.empty()) {
      KVD_LOG(kInfo, "waiting until a member shows whether it has data", {"name", found.unknown});
    }
    absl::Status paused = environment->pause(kSeedPause);
    paused.Update(GoOnUnlessInterrupted());
    if (!paused.ok()) return paused;
  }
  return true;
}

}  // namespace

absl::StatusOr<bool> AwaitSeeding(const server::Config& config) {
  absl::StatusOr<server::UrlsMap> initial_members = server::ParseInitialCluster(config.initial_cluster);
  if (!initial_members.ok()) return initial_members.status();
  if (initial_members->empty()) return absl::InvalidArgumentError("--seed-cluster needs --initial-cluster");
  const std::string first = initial_members->begin()->first;
  if (first != config.name) return NothingToRestore(base::StrCat("this member joins \"", first, "\""));
  const absl::StatusOr<bool> has_run = HasRunBefore(config);
  if (!has_run.ok()) return has_run.status();
  if (*has_run) return NothingToRestore("this member has data");
  initial_members->erase(first);
  if (initial_members->empty()) return true;
  return AwaitOthersWithoutData(config, *initial_members);
}

}  // namespace kvd::utl
