#include "server/node/cluster/cluster_version.h"

#include <algorithm>
#include <memory>

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/strings.h"
#include "membershippb/membership.pb.h"
#include "server/membership/read_replicas.h"
#include "server/membership/version_rules.h"
#include "server/node/peers/peer_paths.h"
#include "server/replica/apply_level.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kCheckInterval = std::chrono::seconds(4);
constexpr base::Nanos kAnswerTimeout = std::chrono::seconds(1);
// The lease of an apply level must not expire. Its time starts again with each new leader.
constexpr int64_t kApplyLevelTtlSeconds = 1'000'000'000;

PeerRequest Get(std::string path) {
  return {"GET", std::move(path), {}, kAnswerTimeout};
}

VersionReply MakeVersionReply(const ClusterView& view) {
  VersionReply reply;
  reply.server = std::string(kEtcdVersion);
  reply.cluster = view.version ? view.version->ToString() : "not_decided";
  reply.storage = view.version ? StorageVersion(*view.version).ToString() : "unknown";
  return reply;
}

}  // namespace

std::string VersionJson(const ClusterView& view) {
  return VersionReplyToJson(MakeVersionReply(view));
}

ClusterVersion::ClusterVersion(int own_level, const Cluster& members, const Lessor& lessor,
                               ClusterAccess& cluster, base::Executor& background)
    : own_level_(own_level),
      members_(members),
      lessor_(lessor),
      cluster_(cluster),
      background_(background),
      background_role_(background) {}

void ClusterVersion::ServeVersion(PeerReceiver::Respond respond) {
  VersionReply reply = MakeVersionReply(*members_.View());
  reply.apply_level = own_level_;
  reply.supports_read_replicas = true;
  respond({200, VersionReplyToJson(reply)});
}

// A member of etcd that joins asks only one other member, so the answer must be that of the whole cluster. It
// expects the version of the cluster to be still above the target. Once the cluster has the target version, a
// member of that version can join as at any other time.
void ClusterVersion::ServeDowngradeEnabled(PeerReceiver::Respond respond) {
  cluster_.LinearizableRead([this, respond = std::move(respond)](Error error) mutable {
    if (error != Error::kOk) {
      respond({500, absl::StrCat("failed linearized read: ", base::ToAbsl(ErrorText(error)), "\n")});
    } else {
      const std::shared_ptr<const ClusterView> view = members_.View();
      const bool done = view->version && view->version->ToString() == view->downgrade.target_version;
      respond({200, view->downgrade.enabled && !done ? "true" : "false"});
    }
  });
}

void ClusterVersion::CheckMembers() {
  background_role_.AssertHeld();
  if (!cluster_.is_leader() || Now() < next_check_) return;
  next_check_ = Now() + kCheckInterval;
  AskMembers([this](const Common& common) {
    ProposeVersion(common);
    ProposeApplyLevels(common);
  });
}

void ClusterVersion::CheckLeader() {
  background_role_.AssertHeld();
  const RaftDriver::State raft = cluster_.raft();
  const std::pair<raft::NodeId, raft::Term> leader(raft.leader, raft.term);
  if (raft.role == raft::Role::kLeader || raft.leader == raft::kNoNode || leader == capable_leader_ ||
      Now() < next_leader_check_) {
    return;
  }
  next_leader_check_ = Now() + kCheckInterval;
  cluster_.AskLeader(Get(std::string(peer_path::kVersion)),
                     [this, leader](const absl::StatusOr<PeerAnswer>& answer) {
                       if (!answer.ok()) return;
                       const absl::StatusOr<VersionReply> reply = VersionReplyFromJson(answer->body);
                       if (reply.ok() && reply->apply_level >= own_level_) {
                         background_.Post([this, leader] {
                           background_role_.AssertHeld();
                           capable_leader_ = leader;
                         });
                       } else {
                         AskMembers([this](const Common& common) { ProposeApplyLevels(common); });
                       }
                     });
}

// `done` is called once every other member has answered or the time for that is up, on any thread.
void ClusterVersion::AskMembers(absl::AnyInvocable<void(const Common&)> done) {
  struct Round {
    base::Mutex mutex;
    size_t unanswered ABSL_GUARDED_BY(mutex) = 0;
    Common common ABSL_GUARDED_BY(mutex);
    absl::AnyInvocable<void(const Common&)> done;
  };
  const std::shared_ptr<const ClusterView> view = WithoutOtherReplicas(members_.View());
  std::vector<std::vector<std::string>> others;  // their URLs
  for (const auto& [id, member] : view->members) {
    if (id != view->local_id) others.push_back(member.peer_urls);
  }
  Common own;
  own.apply_level = own_level_;
  if (others.empty()) return done(own);
  auto round = std::make_shared<Round>();
  {
    base::MutexLock lock(round->mutex);
    round->unanswered = others.size();
    round->common = own;
  }
  round->done = std::move(done);
  for (const std::vector<std::string>& urls : others) {
    AskMember(urls, [round](std::optional<Version> version, int apply_level) {
      Common common;
      {
        base::MutexLock lock(round->mutex);
        if (version) {
          round->common.version = std::min(round->common.version, *version);
          round->common.apply_level = std::min(round->common.apply_level, apply_level);
        } else {
          round->common.all_known = false;
        }
        if (--round->unanswered > 0) return;
        common = round->common;
      }
      round->done(common);
    });
  }
}

void ClusterVersion::AskMember(const std::vector<std::string>& urls,
                               absl::AnyInvocable<void(std::optional<Version>, int apply_level)> done) {
  cluster_.Ask(urls, Get(std::string(peer_path::kVersion)),
               [done = std::move(done)](const absl::StatusOr<PeerAnswer>& answer) mutable {
                 if (!answer.ok()) return done(std::nullopt, 0);
                 const absl::StatusOr<VersionReply> reply = VersionReplyFromJson(answer->body);
                 const absl::StatusOr<Version> version =
                     reply.ok() ? ParseVersion(reply->server) : reply.status();
                 if (!version.ok()) return done(std::nullopt, 0);
                 const bool is_etcd = reply->apply_level == 0 && !reply->supports_read_replicas;
                 done(*version, is_etcd ? kApplyLevelOfEtcd : reply->apply_level);
               });
}

void ClusterVersion::ProposeVersion(const Common& common) {
  const std::optional<Version> oldest = common.all_known ? std::optional(common.version) : std::nullopt;
  const auto propose = [this, oldest](Error error) {
    if (error != Error::kOk) return;
    const std::shared_ptr<const ClusterView> view = members_.View();
    if (const Version wanted = WantedVersion(*view, oldest); wanted != view->version) {
      membershippb::ClusterVersionSetRequest request;
      request.set_ver(wanted.ToString());
      cluster_.Propose(RequestField::kClusterVersionSet, request.SerializeAsString());
    }
    if (oldest && view->downgrade == ReleasedVersion()) cluster_.Propose(RequestField::kDowngradeInfoSet, {});
  };
  if (members_.View()->downgrade == DowngradeInfo()) return propose(Error::kOk);
  // A new leader may not have applied the end of this downgrade yet.
  cluster_.LinearizableRead(propose);
}

int ClusterVersion::apply_level() const {
  int level = own_level_;
  while (level > 0 && !lessor_.Exists(LeaseOfApplyLevel(level))) --level;
  return level;
}

// A level is in force while its lease exists (apply_level.h). It begins once all members have the level, and
// ends when one member is known not to have it. The same holds for levels of later versions, which this
// member does not have.
void ClusterVersion::ProposeApplyLevels(const Common& common) {
  for (int level = 1; level <= kMostApplyLevels; ++level) {
    const int64_t lease = LeaseOfApplyLevel(level);
    const bool in_force = lessor_.Exists(lease);
    const bool wanted = level <= common.apply_level;
    if (in_force == wanted || (wanted && !common.all_known)) continue;
    KVD_LOG(kInfo,
            wanted ? "all members have this apply level; it takes effect"
                   : "a member of an older version does not have this apply level; it ends",
            {"apply-level", level});
    std::string request;
    if (wanted) {
      AppendInt64Field(request, 1, kApplyLevelTtlSeconds);
      AppendInt64Field(request, 2, lease);
    } else {
      AppendInt64Field(request, 1, lease);
    }
    cluster_.Propose(wanted ? RequestField::kLeaseGrant : RequestField::kLeaseRevoke, request);
  }
}

}  // namespace kvd::server
