#include "server/bootstrap/cluster_wait.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "server/bootstrap/cluster_search.h"
#include "server/bootstrap/founding_record.h"
#include "server/bootstrap/url_matcher.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::server::bootstrap_internal {
namespace {

constexpr Duration kAsk = std::chrono::seconds(1);
constexpr Duration kPause = std::chrono::milliseconds(500);
// For so many pauses all initial members must be without data, and no other member may connect. A running
// member connects twice a second (features/joining/initial_member_notices.h).
constexpr int kQuietRounds = 4;
constexpr int kRoundsBeforeWarning = 12;

class ClusterWait {
 public:
  ClusterWait(const Config& config, const Founding& founding, DataDir& dir,
              const BootstrapEnvironment& environment)
      : config_(config),
        founding_(founding),
        dir_(dir),
        environment_(environment),
        cluster_(ToString(founding.initial_members)),
        record_(config, *environment.fs),
        search_(config, founding, environment) {}

  absl::StatusOr<std::optional<Admission>> Run() {
    if (absl::Status begun = Begin(); !begun.ok()) return begun;
    std::string reported;
    std::string warned;
    for (int64_t rounds = 0;;) {
      absl::StatusOr<Outcome> outcome = Round();
      if (absl::IsCancelled(outcome.status())) return absl::CancelledError(reported);
      if (!outcome.ok()) return outcome.status();
      if (outcome->obstacle.empty()) return std::move(outcome->admission);
      if (outcome->obstacle != reported) {
        reported = outcome->obstacle;
        KVD_LOG(kInfo, "waiting for the cluster of --initial-cluster", {"reason", reported});
        environment_.report_wait(reported);
        if (announcer_ != nullptr) announcer_->SetObstacle(reported);
      }
      // The library's log has only warnings.
      if (config_.library.is_embedded && ++rounds >= kRoundsBeforeWarning &&
          std::exchange(warned, reported) != reported)
        KVD_LOG(kWarn, "the member keeps waiting for its cluster", {"reason", reported});
      const absl::Status paused = environment_.pause(kPause);
      if (!paused.ok()) return absl::IsCancelled(paused) ? absl::CancelledError(reported) : paused;
    }
  }

 private:
  // With neither field, this member founds the cluster.
  struct Outcome {
    std::string obstacle = {};
    std::optional<Admission> admission = std::nullopt;
  };

  bool UsesClusterFile() const { return config_.HasClusterFile() && founding_.join_at.empty(); }

  absl::Status Begin() {
    const absl::StatusOr<std::optional<std::vector<std::string>>> last_peers = record_.LastPeers();
    if (!last_peers.ok()) return last_peers.status();
    has_left_ = last_peers->has_value();
    if (has_left_) search_.Learn(**last_peers);
    // The members in its cluster file may all be gone. The current members call one that has lost its data.
    if (founding_.local_id == 0 && !UsesClusterFile()) return absl::OkStatus();
    const absl::StatusOr<bool> ready = record_.IsReady(founding_.cluster_id, founding_.local_id);
    if (!ready.ok()) return ready.status();
    ready_ = *ready && !has_left_;
    absl::StatusOr<std::shared_ptr<Announcer>> announcer =
        environment_.announce(cluster_, founding_.cluster_id);
    if (!announcer.ok()) return announcer.status();
    announcer_ = *std::move(announcer);
    return absl::OkStatus();
  }

  // Whether nothing shows a cluster with other members than the initial members.
  bool MayFound() const { return founding_.local_id != 0 && !has_left_ && search_.unlisted().empty(); }

  void Announce() {
    if (announcer_ == nullptr) return;
    search_.Learn(announcer_->Callers());
    const InitialMemberState state = ready_ ? InitialMemberState::kReady : InitialMemberState::kWaiting;
    announcer_->SetState(MayFound() ? state : InitialMemberState::kNone);
  }

  absl::StatusOr<Outcome> Round() {
    Announce();
    const absl::StatusOr<std::vector<ClusterSearch::View>> views = search_.Survey();
    if (!views.ok()) return views.status();
    Announce();
    absl::StatusOr<std::string> doubt = DoubtOwnUrl(*views);
    if (!doubt.ok()) return doubt.status();
    if (!doubt->empty()) return Outcome{*std::move(doubt)};
    if (!views->empty()) {
      quiet_rounds_ = 0;
      return Enter(*views);
    }
    if (MayFound()) return Found();
    if (has_left_) {
      return Outcome{base::StrCat(
          "this member has left a cluster, and no member of it responds; start them. To found a ",
          "new cluster instead, move its old data in ",
          base::JoinPath(config_.data_dir, file_name::kRemovedMember), " elsewhere, and restart")};
    }
    if (founding_.local_id == 0) return Outcome{"no member of the cluster is found" + search_.silence()};
    return Outcome{base::StrCat(
        "the cluster exists, but its members at ", absl::StrJoin(search_.unlisted(), ","),
        " do not respond; if their data are deleted too, restart this member", search_.silence())};
  }

  // A machine without an entry in its cluster file is named by its address. It must not join beside the
  // member that has a host name for the same address. Returns an obstacle, or nothing.
  absl::StatusOr<std::string> DoubtOwnUrl(const std::vector<ClusterSearch::View>& views) const {
    const Urls& own = config_.advertise_peer_urls;
    if (!UsesClusterFile() || own.front().IsUnix() || config_.name != own.front().Hostname()) return "";
    for (const std::string& url : config_.listed_peers) {
      if (url != Join(own) && UrlMatcher(environment_).Same({url}, ToStrings(own)))
        return absl::FailedPreconditionError(
            base::StrCat(url, " of the cluster file now leads to this machine; start it again"));
    }
    for (const Member& member : views.empty() ? std::vector<Member>() : views.front().cluster.members) {
      // A single view may be out of date.
      const auto has_it = [&member](const ClusterSearch::View& view) {
        return std::ranges::count(view.cluster.members, member.id, &Member::id) > 0;
      };
      if (member.peer_urls == ToStrings(own) || !std::ranges::all_of(views, has_it)) continue;
      UrlMatcher matcher(environment_);
      if (matcher.Same(member.peer_urls, ToStrings(own)))
        return base::StrCat("this machine is the member ", member.name,
                            ", which its cluster file lacks; give it the output of `kvutl cluster-file` on "
                            "another member, and restart it");
      if (!matcher.failure().ok())
        return base::StrCat("cannot tell whether this machine is the member ", member.name, ": ",
                            matcher.failure().message(), "; correct the name, or remove that member");
    }
    return "";
  }

  // Whether the running member has founded the cluster, and does not know of a start of this one.
  bool Expects(const RemoteCluster& running) const {
    return running.cluster_id == founding_.cluster_id &&
           std::any_of(running.members.begin(), running.members.end(), [this](const Member& member) {
             return member.id == founding_.local_id && member.client_urls.empty();
           });
  }

  absl::StatusOr<Outcome> Enter(const std::vector<ClusterSearch::View>& views) {
    const bool expected = std::all_of(views.begin(), views.end(), [this](const ClusterSearch::View& view) {
      return Expects(view.cluster);
    });
    // The views can be out of date. Only ready_ proves that nobody remembers a vote of this member.
    if (expected && (ready_ || KVD_MUTANT("auto_takes_old_id"))) return Outcome{};
    if (std::exchange(ready_, false)) {
      Announce();
      if (absl::Status cleared = record_.Clear(); !cleared.ok()) return cleared;
    }
    absl::StatusOr<Admission> admission = search_.Join(views);
    if (admission.ok()) return Outcome{.admission = *std::move(admission)};
    if (!absl::IsUnavailable(admission.status())) return admission.status();
    return Outcome{base::StrCat("the cluster has not admitted this member: ", admission.status().message())};
  }

  absl::StatusOr<Outcome> Found() {
    if (!is_new_) is_new_ = environment_.check_founding(founding_.cluster_id, founding_.local_id);
    std::string silent;
    std::string not_ready;
    size_t others_ready = 0;
    for (const auto& [name, urls] : founding_.initial_members) {
      if (name == config_.name) continue;
      const absl::StatusOr<Announced> theirs = environment_.fetch_announcement(ToStrings(urls), kAsk);
      if (absl::IsCancelled(theirs.status())) return theirs.status();
      if (!theirs.ok()) {
        if (silent.empty()) silent = DescribeSilence(config_, "member \"" + name + "\"", theirs.status());
      } else if (theirs->cluster != cluster_) {
        quiet_rounds_ = 0;
        return Outcome{
            base::StrCat("member \"", name, "\" has another --initial-cluster: ", theirs->cluster)};
      } else if (theirs->ready) {
        ++others_ready;
      } else {
        not_ready = name;
      }
    }
    // A ready majority can give a new ID to an initial member that has crashed before it was ready.
    const bool in_ready_majority = ready_ && 2 * (others_ready + 1) > founding_.initial_members.size();
    if (!silent.empty() && !in_ready_majority) {
      quiet_rounds_ = 0;
      return Outcome{base::StrCat(silent, is_new_->ok() ? "" : "; ", is_new_->message())};
    }
    if (quiet_rounds_ < kQuietRounds) {
      ++quiet_rounds_;
      return Outcome{"no member of --initial-cluster has data; listening for other members that have"};
    }
    if (!is_new_->ok()) return *is_new_;
    // The others found only after this record is on disk, so a crash cannot take the founding ID away.
    if (!ready_ && founding_.initial_members.size() > 1) {
      absl::Status saved = dir_.Prepare();
      if (saved.ok()) saved = record_.SetReady(founding_.cluster_id, founding_.local_id);
      if (!saved.ok()) return saved;
      ready_ = true;
      Announce();
    }
    if (not_ready.empty()) return Outcome{};
    return Outcome{base::StrCat("member \"", not_ready, "\" is not ready to found the cluster yet")};
  }

  const Config& config_;
  const Founding& founding_;
  DataDir& dir_;
  const BootstrapEnvironment& environment_;
  const std::string cluster_;  // as announced
  FoundingRecord record_;
  ClusterSearch search_;
  std::shared_ptr<Announcer> announcer_;  // null unless it is an initial member, or has a cluster file
  bool has_left_ = false;
  // Since this member last had a log, it has seen every other initial member without one.
  bool ready_ = false;
  int quiet_rounds_ = 0;
  std::optional<absl::Status> is_new_;  // asked once, because it may take seconds
};

}  // namespace

absl::StatusOr<std::optional<Admission>> AwaitCluster(const Config& config, const Founding& founding,
                                                      DataDir& dir, const BootstrapEnvironment& environment) {
  return ClusterWait(config, founding, dir, environment).Run();
}

}  // namespace kvd::server::bootstrap_internal
