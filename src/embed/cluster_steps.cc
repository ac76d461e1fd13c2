#include "embed/cluster_steps.h"

#include <algorithm>

#include "base/log.h"
#include "client/codec.h"
#include "client/lease_keeper.h"

namespace kvd::embed {
namespace {

class LeaderPoll final : public Activity {
 public:
  LeaderPoll(std::shared_ptr<Connection> shared, std::function<void(const LeaderChange&)> on_change)
      : Activity(std::move(shared)), on_change_(std::move(on_change)) {}

 private:
  void Begin() override {
    steps_.Ask<pb::StatusResponse>(
        {"/etcdserverpb.Maintenance/Status", Method::Kind::kStale}, "",
        [this](const Result<pb::StatusResponse>& status) {
          // A member that refuses the user may well have a leader.
          if (!status.ok() && !IsTransient(status.status())) {
            if (connection_->closed().ok() && !std::exchange(has_warned_, true))
              KVD_LOG(kWarn, "on_leader needs a `user` that may log in",
                      {"error", status.status().message()});
            return steps_.After(10 * kRetryPause, [this] { Begin(); });
          }
          const LeaderChange now =
              status.ok() ? LeaderChange{status->leader(), status->leader() == status->header().member_id()}
                          : LeaderChange();
          if (connection_->closed().ok() && std::exchange(leader_, now.leader_id) != now.leader_id)
            connection_->callbacks()->Run([self = Self<LeaderPoll>(), now] { self->on_change_(now); });
          steps_.After(2 * kRetryPause, [this] { Begin(); });
        });
  }
  void OnEnd(const Status&) override { steps_.Clear(); }

  const std::function<void(const LeaderChange&)> on_change_;
  std::optional<uint64_t> leader_;
  bool has_warned_ = false;
  Steps steps_{*connection_};
};

// Begins the revocation of each lease that the client renews.
class Revocations final : public Activity {
 public:
  using Begun = Result<std::vector<Future<Status>>>;
  Revocations(std::shared_ptr<Connection> shared, Limit limit)
      : Activity(std::move(shared)), limit_(std::move(limit)) {}
  Future<Begun> future() const { return begun_.future(); }

 private:
  void Begin() override {
    std::vector<Future<Status>> calls;
    for (LeaseKeeper* keeper : connection_->keepers()) calls.push_back(keeper->Revoke(limit_.Rest()));
    begun_.Set(std::move(calls));
    End({Code::kCancelled, ""});
  }
  void OnEnd(const Status& why) override { begun_.Set(why); }

  const Limit limit_;
  StartPromise<Begun> begun_{*connection_};
};

Status TryRemoval(const std::shared_ptr<Connection>& connection, const std::function<Status()>& check,
                  const Limit& limit) {
  const Admin admin(connection);
  const Result<std::vector<MemberInfo>> members =
      admin.ListMembers(/*serializable=*/false, limit.Rest()).Get();
  const Result<MemberStatus> own = members.ok() ? admin.GetStatus(limit.Rest()).Get() : members.status();
  if (!own.ok()) return own.status();
  const auto is_other_voter = [&](const MemberInfo& member) {
    return !member.is_learner && member.id != own->member_id;
  };
  if (std::ranges::none_of(*members, is_other_voter))
    return {Code::kFailedPrecondition, "the last voter cannot leave; stop it instead"};
  // The leases go first, so a refusal must be known before. Only an administrator may list the users.
  if (const Result<Admin::Names> users = admin.ListUsers(limit.Rest()).Get(); !users.ok())
    return users.status();
  if (Status refusal = check(); !refusal.ok()) return refusal;

  Revocations::Begun calls = LaunchNew<Revocations>(limit.Rest(), connection, limit).Get();
  if (!calls.ok()) return calls.status();
  for (Future<Status>& call : *calls) {
    if (Status revoked = call.Get(); !revoked.ok()) return revoked;
  }
  const Status removed = admin.RemoveMember(own->member_id, limit.Rest()).Get();
  return removed.code() == Code::kNotFound ? Status() : removed;
}

}  // namespace

Status AwaitLeader(const std::shared_ptr<Connection>& connection, const Limit& limit) {
  for (;;) {
    const Result<MemberStatus> own = Admin(connection).GetStatus(limit.Rest()).Get();
    // A member that refuses the user serves.
    if (own.ok() ? own->leader_id != 0 : !IsTransient(own.status())) return {};
    if (Status over = connection->closed().ok() ? limit.Pause(kRetryPause) : connection->closed(); !over.ok())
      return over;
  }
}

// The cluster refuses changes for some seconds after a member has connected.
Status RemoveOwnMember(const std::shared_ptr<Connection>& connection, const std::function<Status()>& check,
                       const Limit& limit) {
  for (;;) {
    Status removed = TryRemoval(connection, check, limit);
    if (!IsTransient(removed) || !connection->closed().ok() || !limit.Pause(5 * kRetryPause).ok())
      return removed;
  }
}

void FollowLeader(const std::shared_ptr<Connection>& connection,
                  std::function<void(const LeaderChange&)> on_change) {
  std::make_shared<LeaderPoll>(connection, std::move(on_change))->Launch({});
}

}  // namespace kvd::embed
