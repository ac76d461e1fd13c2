// The calls of AsyncClient for leases, and kvd::Session.
#include <chrono>
#include <memory>
#include <utility>
#include <vector>

#include "client/activity.h"
#include "client/codec.h"
#include "client/lease_keeper.h"
#include "kvd/async_client.h"

namespace kvd {
namespace embed {
namespace {

class SessionImpl final : public Session {
 public:
  explicit SessionImpl(std::shared_ptr<LeaseKeeper> keeper) : keeper_(std::move(keeper)) {}
  ~SessionImpl() override { keeper_->RevokeAndWait(); }

  int64_t id() const override { return keeper_->id(); }
  bool is_alive() const override { return keeper_->is_alive(); }
  std::chrono::seconds ttl() const override { return keeper_->ttl(); }
  Future<Status> Ended() override { return keeper_->Ended(); }
  Future<Status> RevokeAsync(const CallOptions& options) override { return keeper_->Revoke(options); }
  void Detach() override { keeper_->Detach(); }

 private:
  const std::shared_ptr<LeaseKeeper> keeper_;
};

// For the loop.
std::unique_ptr<Session> SessionFor(const std::shared_ptr<Connection>& connection, const Term& term) {
  std::shared_ptr<LeaseKeeper> keeper = LeaseKeeper::Start(connection, term);
  keeper->EndInDoubt();
  return std::make_unique<SessionImpl>(std::move(keeper));
}

// The lease was there before the call, so a program that never gets its session must find it unchanged.
void DetachUntaken(Result<std::unique_ptr<Session>>& session) {
  if (session.ok() && *session != nullptr) (*session)->Detach();
}

// One renewal as a call. `Convert` makes its result on the loop.
template <typename T>
class Renewing final : public Activity {
 public:
  using Convert = T (*)(const std::shared_ptr<Connection>&, const Term&);

  // `untaken`: as for Promise::OnLeftover.
  Renewing(std::shared_ptr<Connection> shared, int64_t id, Convert convert,
           void (*untaken)(Result<T>&) = nullptr)
      : Activity(std::move(shared)), id_(id), convert_(convert) {
    result_.OnLeftover(untaken);
  }
  Future<Result<T>> future() const { return result_.future(); }

 private:
  void Begin() override {
    constexpr std::chrono::seconds kPatience{2};
    renewal_ = std::make_unique<Renewal>(*connection_, id_, kPatience, [this](const Result<Term>& term) {
      if (term.ok()) result_.Set(convert_(connection_, *term));
      End(term.status());
    });
  }
  void OnEnd(const Status& why) override {
    result_.Set(connection_->Explain(why, renewal_ != nullptr ? renewal_->trouble() : Status()));
    renewal_ = nullptr;
  }

  const int64_t id_;
  const Convert convert_;
  StartPromise<Result<T>> result_{*connection_};
  std::unique_ptr<Renewal> renewal_;
};

}  // namespace

Future<Result<Term>> RenewOnce(const std::shared_ptr<Connection>& connection, int64_t id,
                               const CallOptions& options) {
  return LaunchNew<Renewing<Term>>(options, connection, id,
                                   [](const std::shared_ptr<Connection>&, const Term& term) { return term; });
}

}  // namespace embed

namespace pb = etcdserverpb;

Future<Result<LeaseInfo>> AsyncClient::GrantLease(std::chrono::seconds ttl, int64_t id,
                                                  const CallOptions& options) const {
  return connection_->Ask<pb::LeaseGrantResponse>(embed::kGrant, embed::EncodeGrant(ttl, id), options,
                                                  [](pb::LeaseGrantResponse& response) -> Result<LeaseInfo> {
                                                    const std::chrono::seconds granted(response.ttl());
                                                    return LeaseInfo{response.id(), granted, granted};
                                                  });
}

Future<Result<LeaseInfo>> AsyncClient::RenewLease(int64_t id, const CallOptions& options) const {
  return embed::LaunchNew<embed::Renewing<LeaseInfo>>(
      options, connection_, id, [](const std::shared_ptr<embed::Connection>&, const embed::Term& term) {
        return LeaseInfo{term.id, term.ttl, term.ttl};
      });
}

Future<Status> AsyncClient::RevokeLease(int64_t id, const CallOptions& options) const {
  pb::LeaseRevokeRequest request;
  request.set_id(id);
  return connection_->Ask<pb::LeaseRevokeResponse>(
      {"/etcdserverpb.Lease/LeaseRevoke", embed::Method::Kind::kWrite}, request.SerializeAsString(), options,
      [](pb::LeaseRevokeResponse&) { return Status(); });
}

Future<Result<LeaseInfo>> AsyncClient::DescribeLease(int64_t id, const CallOptions& options) const {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(id);
  request.set_keys(true);
  return connection_->Ask<pb::LeaseTimeToLiveResponse>(
      {"/etcdserverpb.Lease/LeaseTimeToLive", embed::Method::Kind::kRepeatable}, request.SerializeAsString(),
      options, [](pb::LeaseTimeToLiveResponse& response) -> Result<LeaseInfo> {
        if (response.ttl() < 0) return embed::StatusOf(Error::kLeaseNotFound);
        return LeaseInfo{response.id(),
                         std::chrono::seconds(response.grantedttl()),
                         std::chrono::seconds(response.ttl()),
                         {response.keys().begin(), response.keys().end()}};
      });
}

Future<Result<std::vector<int64_t>>> AsyncClient::ListLeases(const CallOptions& options) const {
  return connection_->Ask<pb::LeaseLeasesResponse>(
      {"/etcdserverpb.Lease/LeaseLeases", embed::Method::Kind::kRepeatable}, "", options,
      [](pb::LeaseLeasesResponse& response) -> Result<std::vector<int64_t>> {
        std::vector<int64_t> ids;
        for (const pb::LeaseStatus& lease : response.leases()) ids.push_back(lease.id());
        return ids;
      });
}

Future<Result<std::unique_ptr<Session>>> AsyncClient::OpenSession(std::chrono::seconds ttl,
                                                                  const CallOptions& options) const {
  const auto promise = connection_->Begin<Result<std::unique_ptr<Session>>>();
  auto future = promise.future();
  connection_->Step<pb::LeaseGrantResponse>(
      embed::kGrant, embed::EncodeGrant(ttl, 0), embed::Limit::Of(options),
      [connection = connection_, promise, asked = embed::Now()](const Result<pb::LeaseGrantResponse>& lease) {
        if (!lease.ok()) return promise.Set(lease.status());
        promise.Set(embed::SessionFor(connection, {lease->id(), std::chrono::seconds(lease->ttl()), asked}));
      });
  return future;
}

Future<Result<std::unique_ptr<Session>>> AsyncClient::ResumeSession(int64_t id,
                                                                    const CallOptions& options) const {
  return embed::LaunchNew<embed::Renewing<std::unique_ptr<Session>>>(
      options, connection_, id, &embed::SessionFor, &embed::DetachUntaken);
}

}  // namespace kvd
