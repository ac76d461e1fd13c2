#include "commands/backup_source.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/strings.h"
#include "commands/quorum_check.h"
#include "members/member_epoch.h"

namespace kvd::ctl {
namespace {

struct BackupCandidate {
  BackupSource source;
  etcdserverpb::StatusResponse status = {};
};

// Each alarm of the cluster is a line "memberID:ID alarm:CORRUPT".
bool HasCorruptAlarm(const etcdserverpb::StatusResponse& status) {
  const std::string own = base::StrCat("memberID:", status.header().member_id(), " ");
  return std::any_of(status.errors().begin(), status.errors().end(), [&own](const std::string& error) {
    return absl::StrContains(error, own) && absl::StrContains(error, "CORRUPT");
  });
}

// A member that is cut off accepts the connection, and lets the login time out.
Status LogInAnywhere(Client& client) {
  for (size_t left = client.endpoints().size() - 1;; --left) {
    Status login = client.LogIn();
    if (left == 0 || login.code() != Code::kDeadlineExceeded) return login;
  }
}

// Those with a leader first, and among them the voters.
absl::StatusOr<std::vector<BackupCandidate>> UsableEndpoints(Client& client) {
  std::vector<BackupCandidate> usable;
  std::vector<std::string> reasons;
  std::set<uint64_t> clusters, epochs;
  for (const std::string& endpoint : client.endpoints()) {
    BackupCandidate candidate{{endpoint, {}}};
    const Status asked = client.Probe(endpoint, &candidate.status);
    if (!asked.ok() || HasCorruptAlarm(candidate.status)) {
      reasons.push_back(base::StrCat(endpoint, ": ", asked.ok() ? "alarm CORRUPT" : ConnectionError(asked)));
      continue;
    }
    clusters.insert(candidate.status.header().cluster_id());
    if (const uint64_t epoch = EpochIn(candidate.status); epoch != 0) epochs.insert(epoch);
    usable.push_back(std::move(candidate));
  }
  if (usable.empty()) {
    return absl::UnavailableError(
        base::StrCat("no endpoint can give a backup (", absl::StrJoin(reasons, "; "), ")"));
  }
  if (clusters.size() > 1 || epochs.size() > 1) {
    return absl::FailedPreconditionError(base::StrCat("the endpoints belong to different ",
                                                      clusters.size() > 1 ? "clusters" : "cluster epochs",
                                                      "; pass only those of the cluster to save"));
  }
  std::stable_sort(usable.begin(), usable.end(), [](const BackupCandidate& a, const BackupCandidate& b) {
    return std::pair(a.status.leader() == 0, a.status.islearner()) <
           std::pair(b.status.leader() == 0, b.status.islearner());
  });
  return usable;
}

}  // namespace

absl::StatusOr<BackupSource> ChooseBackupSource(Client& client, const GlobalOptions& options,
                                                absl::Duration limit) {
  if (const Status reached = client.Reach(options.command_timeout); !reached.ok())
    return absl::UnavailableError(reached.message());
  if (const Status login = LogInAnywhere(client); !login.ok())
    return absl::UnavailableError(ErrorText(login));
  if (client.endpoints().size() == 1) {
    const std::string& endpoint = client.endpoints().front();
    BackupSource only{endpoint, ConfirmQuorum(client, options, endpoint, limit)};
    etcdserverpb::StatusResponse status;
    only.is_corrupt = client.Probe(endpoint, &status).ok() && HasCorruptAlarm(status);
    return only;
  }
  absl::StatusOr<std::vector<BackupCandidate>> usable = UsableEndpoints(client);
  if (!usable.ok()) return usable.status();
  for (BackupCandidate& candidate : *usable) {
    candidate.source.quorum = ConfirmQuorum(client, options, candidate.source.endpoint, limit);
    if (candidate.source.quorum.ok()) return candidate.source;
  }
  const auto newest = std::max_element(usable->begin(), usable->end(),
                                       [](const BackupCandidate& a, const BackupCandidate& b) {
                                         return a.status.raftappliedindex() < b.status.raftappliedindex();
                                       });
  return newest->source;
}

}  // namespace kvd::ctl
