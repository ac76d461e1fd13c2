#include "client/lease_keeper.h"

#include <algorithm>
#include <utility>

#include "client/codec.h"

namespace kvd::embed {
namespace {

// A lease whose revocation fails ends by itself.
constexpr std::chrono::seconds kRevokeTimeout{2};
constexpr std::chrono::milliseconds kLeastPatience{500};

Status Doubt() {
  return {Code::kDeadlineExceeded, "the lease could not be renewed in time"};
}

}  // namespace

std::string EncodeGrant(std::chrono::seconds ttl, int64_t id) {
  pb::LeaseGrantRequest request;
  request.set_ttl(ttl.count());
  request.set_id(id);
  return request.SerializeAsString();
}

void Revoke(Connection& connection, int64_t id, const Limit& limit, std::function<void(const Status&)> done) {
  pb::LeaseRevokeRequest request;
  request.set_id(id);
  connection.Call({"/etcdserverpb.Lease/LeaseRevoke", Method::Kind::kRepeatable}, request.SerializeAsString(),
                  limit, [report = std::move(done)](const Status& status, const std::string&) {
                    report(status.code() == Code::kNotFound ? Status() : AfterSending(kGrant, status));
                  });
}

Renewal::Renewal(Connection& connection, int64_t id, std::chrono::milliseconds patience, Done done)
    : connection_(connection), id_(id), patience_(patience), done_(std::move(done)) {
  Send();
}

void Renewal::Send() {
  pb::LeaseKeepAliveRequest request;
  request.set_id(id_);
  asked_ = Now();
  stream_ = std::make_unique<LoginStream>(
      connection_, StreamRequest{"/etcdserverpb.Lease/LeaseKeepAlive", request.SerializeAsString()},
      StreamEvents{[this](const std::string& message) { OnMessage(message); },
                   [this](const Status& why) { OnEnd(why); }});
  steps_.After(patience_, [this] {
    stream_->AvoidMember();
    Send();
  });
}

void Renewal::OnMessage(const std::string& message) {
  pb::LeaseKeepAliveResponse response;
  if (!response.ParseFromString(message)) return OnEnd({Code::kInternal, "a response cannot be read"});
  if (response.ttl() <= 0) return OnEnd(StatusOf(Error::kLeaseNotFound));
  stream_ = nullptr;
  steps_.Clear();
  Report(done_, Term{id_, std::chrono::seconds(response.ttl()), asked_, message});
}

void Renewal::OnEnd(const Status& why) {
  stream_ = nullptr;
  steps_.Clear();
  if (!why.ok() && !IsTransient(why)) return Report(done_, why);
  trouble_ = why;
  steps_.After(kRetryPause, [this] { Send(); });
}

std::shared_ptr<LeaseKeeper> LeaseKeeper::Start(std::shared_ptr<Connection> shared, const Term& term,
                                                std::function<void(const Status&)> on_end) {
  auto keeper = std::make_shared<LeaseKeeper>(std::move(shared), term, std::move(on_end));
  keeper->Launch({});
  return keeper;
}

LeaseKeeper::LeaseKeeper(std::shared_ptr<Connection> shared, const Term& term,
                         std::function<void(const Status&)> on_end)
    : Activity(std::move(shared)),
      id_(term.id),
      ttl_(term.ttl),
      granted_(term.asked),
      alive_until_(After(term.ttl, term.asked)),
      on_end_(std::move(on_end)) {}

void LeaseKeeper::Begin() {
  connection_->keepers().insert(this);
  Settle();
  next_renewal_.After(After(std::chrono::milliseconds(ttl_) / 3, granted_) - Now(), [this] { Renew(); });
}

void LeaseKeeper::Renew() {
  // So several members are tried in the remaining two thirds.
  const auto patience = std::clamp<std::chrono::milliseconds>(std::chrono::milliseconds(ttl_) / 6,
                                                              kLeastPatience, Steps::kPatience);
  renewal_ = std::make_unique<Renewal>(*connection_, id_, patience,
                                       [this](const Result<Term>& term) { OnRenewed(term); });
}

void LeaseKeeper::OnRenewed(const Result<Term>& term) {
  if (term.status().code() == Code::kNotFound) {
    is_gone_ = true;
    return End(term.status());
  }
  const std::chrono::milliseconds third = std::chrono::milliseconds(ttl_) / 3;
  // A password or a permission may be right again before the lease expires.
  if (!term.ok()) return next_renewal_.After(third / 10, [this] { Renew(); });
  {
    const std::lock_guard lock(mutex_);
    // Once is_alive may have been false, it stays so.
    if (!ends_in_doubt_ || Now() < alive_until_) alive_until_ = After(term->ttl, term->asked);
  }
  next_renewal_.After(After(third, term->asked) - Now(), [this] { Renew(); });
}

void LeaseKeeper::EndInDoubt() {
  ends_in_doubt_ = true;
  Post([this] { AwaitDoubt(); });
}

void LeaseKeeper::AwaitDoubt() {
  // Only the loop changes alive_until_.
  if (Now() >= alive_until_) return End(Doubt());
  if (alive_until_ != Time::max()) doubt_.After(alive_until_ - Now(), [this] { AwaitDoubt(); });
}

void LeaseKeeper::OnEnd(const Status& why) {
  connection_->keepers().erase(this);
  renewal_ = nullptr;
  next_renewal_.Clear();
  doubt_.Clear();
  SetEnd(why);
  if (const auto report = std::exchange(on_end_, nullptr)) report(why);
}

void LeaseKeeper::SetEnd(const Status& why) {
  std::vector<Promise<Status>> waiting;
  {
    const std::lock_guard lock(mutex_);
    if (!end_) end_ = why;
    waiting.swap(listeners_);
  }
  for (const Promise<Status>& listener : waiting) listener.Set(why);
}

bool LeaseKeeper::is_alive() const {
  const std::lock_guard lock(mutex_);
  return !end_ && Now() < alive_until_;
}

Time LeaseKeeper::alive_until() const {
  const std::lock_guard lock(mutex_);
  return end_ ? Time() : alive_until_;
}

Future<Status> LeaseKeeper::Ended() {
  const Promise<Status> promise(connection_->callbacks());
  Future<Status> future = promise.future();
  const std::lock_guard lock(mutex_);
  if (end_) {
    promise.Set(*end_);
  } else {
    std::erase_if(listeners_, [](const Promise<Status>& listener) { return listener.IsUnwanted(); });
    listeners_.push_back(promise);
  }
  return future;
}

void LeaseKeeper::Lose(const Status& why) {
  SetEnd(why);
  PostEnd(why);
}

void LeaseKeeper::Detach() {
  {
    const std::lock_guard lock(mutex_);
    is_given_up_ = true;
  }
  *owes_revocation_ = false;
  Lose({Code::kCancelled, "this program has given the lease up"});
}

Future<Status> LeaseKeeper::Revoke(const CallOptions& options) {
  Detach();
  const Promise<Status> promise = connection_->Begin<Status>();
  if (is_gone_) {
    promise.Set({});
    return promise.future();
  }
  embed::Revoke(*connection_, id_, Limit::Of(options),
                [promise, owes = owes_revocation_](const Status& status) {
                  *owes = !status.ok();
                  promise.Set(status);
                });
  return promise.future();
}

void LeaseKeeper::RevokeAndWait() {
  // Without a wait: after Revoke a program may destroy the owner where it must not block.
  if (*owes_revocation_) (void)Revoke({.timeout = kRevokeTimeout});
  if (const std::lock_guard lock(mutex_); is_given_up_) return;
  Future<Status> revoked = Revoke({.timeout = kRevokeTimeout});
  // The loop gets here if the program has dropped the future of the lease.
  if (!connection_->loop().IsCurrent()) (void)revoked.Get().ok();
}

}  // namespace kvd::embed
