// Locks and elections, with the keys of etcd's clients: each candidate has the key NAME/LEASE, and the oldest
// key wins. The client does the steps itself, and not a member's lock service. Every step can then be
// repeated at another member, and no member that was left behind can delete the key.
#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/log.h"
#include "client/activity.h"
#include "client/codec.h"
#include "client/follower.h"
#include "client/lease_keeper.h"
#include "client/recipes.h"
#include "kvd/async_client.h"

namespace kvd {
namespace embed {
namespace {

// How long a failed call waits for the removal of its key, which would keep others waiting.
constexpr std::chrono::seconds kWithdrawTimeout{1};
// A lock that was free is often released within this time. It then needs no read and no watch of its key.
constexpr std::chrono::milliseconds kUnwatchedTime{10};

// Calls `on_gone` when the key that was created at `revision` has been deleted, or with an error. Calls `on_found`
// each time that it has read the key: at first, and after a compaction or a restore.
std::unique_ptr<Follower> FollowUntilGone(Connection& connection, const std::string& key, int64_t revision,
                                          const std::function<void(const Status&)>& on_gone,
                                          const std::function<void()>& on_found = nullptr) {
  const auto on_state = [revision, on_gone, on_found](const Page& now) {
    if (now.kvs.empty() || now.kvs.front().create_revision != revision) return on_gone({});
    if (on_found) on_found();
  };
  const auto on_changes = [on_gone](const Changes& changes) {
    for (const Change& change : changes.events) {
      if (change.is_delete) return on_gone({});
    }
  };
  return std::make_unique<Follower>(connection, key, Follower::Events{on_state, on_changes, on_gone});
}

class ClaimImpl final : public Claim {
 public:
  ClaimImpl(std::shared_ptr<LeaseKeeper> keeper, std::string own_key, int64_t created)
      : keeper_(std::move(keeper)), key_(std::move(own_key)), revision_(created) {}
  ~ClaimImpl() override { keeper_->RevokeAndWait(); }

  const LeaseKeeper& keeper() const { return *keeper_; }
  bool is_held() const override { return keeper_->is_alive(); }
  const std::string& key() const override { return key_; }
  int64_t revision() const override { return revision_; }
  int64_t lease() const override { return keeper_->id(); }
  Future<Status> Ended() override { return keeper_->Ended(); }
  Future<Status> ReleaseAsync(const CallOptions& options) override { return keeper_->Revoke(options); }
  Future<Status> ProclaimAsync(std::string_view value, const CallOptions& options) override {
    const Txn txn{{Guard()}, {Op::Write(key_, std::string(value), {.lease = lease()})}};
    return keeper_->connection()->Ask<pb::TxnResponse>(
        kTxn, EncodeTxn(txn), options, [](pb::TxnResponse& response) {
          return response.succeeded() ? Status() : Status(Code::kFailedPrecondition, "election: not leader");
        });
  }

 private:
  const std::shared_ptr<LeaseKeeper> keeper_;
  const std::string key_;
  const int64_t revision_;
};

// Waits for its turn, and then watches its key until the lease ends.
class Claiming final : public Activity {
 public:
  using Started = Result<std::unique_ptr<Claim>>;

  Claiming(std::shared_ptr<Connection> shared, std::string_view name, std::string_view value,
           const ClaimOptions& options, std::optional<Term> lease = std::nullopt)
      : Activity(std::move(shared)),
        prefix_(std::string(name) + "/"),
        value_(value),
        options_(options),
        lease_(std::move(lease)) {}

  Future<Started> future() const { return started_.future(); }

 private:
  // A lease whose response is lost gets no key, and expires.
  void Begin() override {
    if (lease_) return Keep(*lease_);
    steps_.Ask<pb::LeaseGrantResponse>(kGrant, EncodeGrant(options_.ttl, 0),
                                       [this, asked = Now()](const Result<pb::LeaseGrantResponse>& granted) {
                                         if (!granted.ok()) return Retry(granted.status(), &Claiming::Begin);
                                         Keep({granted->id(), std::chrono::seconds(granted->ttl()), asked});
                                       });
  }

  void Keep(const Term& term) {
    keeper_ = LeaseKeeper::Start(connection_, term,
                                 [self = Self<Claiming>()](const Status& why) { self->End(why); });
    key_ = prefix_ + base::HexId(static_cast<uint64_t>(term.id));
    Enter();
  }

  // Reads the last key of the queue that was created before the revision `created`. 0 means no bound.
  Op ReadLastBefore(int64_t created) const {
    return Op::Read(KeyRange::Prefix(prefix_), {.limit = 1,
                                                .reverse = true,
                                                .keys_only = true,
                                                .sort_by = SortBy::kCreateRevision,
                                                .max_create_revision = std::max<int64_t>(created - 1, 0)});
  }

  void Enter() {
    const Txn txn{{Compare::CreateRevision(key_, Is::kEqual, 0)},
                  {ReadLastBefore(0), Op::Write(key_, value_, {.lease = keeper_->id()})},
                  {Op::Read(key_)}};
    steps_.Ask<pb::TxnResponse>(
        kRepeatableTxn, EncodeTxn(txn), [this, txn](Result<pb::TxnResponse> response) {
          const Result<TxnResult> done = response.ok() ? Take(*response, txn) : response.status();
          if (!done.ok()) return Retry(done.status(), &Claiming::Enter);
          trouble_ = {};
          const Page* found = done->results.front().page();
          if (found == nullptr) return End(KeyIsGone());
          revision_ = done->conditions_held || found->kvs.empty() ? done->revision
                                                                  : found->kvs.front().create_revision;
          if (done->conditions_held && found->kvs.empty()) {
            unwatched_.After(kUnwatchedTime, [this] { FollowOwnKey(); });
            return Win();
          }
          FollowOwnKey();
          done->conditions_held ? WaitBehind(found->kvs.front()) : LookAhead();
        });
  }

  void FollowOwnKey() {
    own_key_ = FollowUntilGone(
        *connection_, key_, revision_, [this](const Status& error) { End(error.ok() ? KeyIsGone() : error); },
        [this] { OnKeyRead(); });
  }

  // A restore can bring back an earlier owner.
  void OnKeyRead() {
    if (std::exchange(has_read_key_, true) && !started_.is_open()) LookAhead();
  }

  // Finds the candidate before this one.
  void LookAhead() {
    ahead_ = nullptr;
    const Txn txn{{Compare::CreateRevision(key_, Is::kEqual, revision_)}, {ReadLastBefore(revision_)}};
    steps_.Ask<pb::TxnResponse>(
        kRepeatableTxn, EncodeTxn(txn), [this, txn](Result<pb::TxnResponse> response) {
          const Result<TxnResult> done = response.ok() ? Take(*response, txn) : response.status();
          if (!done.ok()) return Retry(done.status(), &Claiming::LookAhead);
          trouble_ = {};
          const Page* found = done->conditions_held ? done->results.front().page() : nullptr;
          if (found == nullptr) return End(KeyIsGone());
          if (!started_.is_open()) return found->kvs.empty() ? void() : Yield();
          if (found->kvs.empty()) return Win();
          WaitBehind(found->kvs.front());
        });
  }

  void WaitBehind(const KeyValue& other) {
    if (!options_.wait)
      return End({Code::kAlreadyExists, "another program holds " + prefix_.substr(0, prefix_.size() - 1)});
    is_queued_ = true;
    ahead_ = FollowUntilGone(*connection_, other.key, other.create_revision, [this](const Status& error) {
      if (!error.ok()) return End(error);
      LookAhead();
    });
  }

  void Win() {
    if (!keeper_->is_alive()) return steps_.After(kRetryPause, [this] { LookAhead(); });
    if (!options_.keep_renewing) keeper_->EndInDoubt();
    Settle();
    started_.Set(std::unique_ptr<Claim>(std::make_unique<ClaimImpl>(keeper_, key_, revision_)));
  }

  // The revocation makes Guard fail.
  void Yield() {
    Revoke(*connection_, keeper_->id(), {After(Steps::kPatience)}, [](const Status&) {});
    End({Code::kFailedPrecondition, "a restore has brought back an earlier owner"});
  }

  void Retry(const Status& why, void (Claiming::*step)()) {
    if (!IsTransient(why)) return End(why);
    trouble_ = {why.code(), why.message()};
    steps_.After(kRetryPause, [this, step] { (this->*step)(); });
  }

  void OnEnd(const Status& why) override {
    steps_.Clear();
    unwatched_.Clear();
    ahead_ = nullptr;
    own_key_ = nullptr;
    if (keeper_ != nullptr) keeper_->Lose(why);
    if (!started_.is_open()) return;
    const Status cause = CauseOf(why);
    if (keeper_ == nullptr || !connection_->closed().ok()) return started_.Set(cause);
    // The reply may come on any thread, and nothing else uses the promise any more.
    Revoke(*connection_, keeper_->id(), {After(kWithdrawTimeout)},
           [self = Self<Claiming>(), cause](const Status&) { self->started_.Set(cause); });
  }

  Status CauseOf(const Status& why) const {
    if (!connection_->closed().ok()) return connection_->closed();
    return is_queued_ ? why : connection_->Explain(why, trouble_);
  }

  Status KeyIsGone() const { return {Code::kNotFound, "the key " + key_ + " has been deleted"}; }

  const std::string prefix_;
  const std::string value_;
  const ClaimOptions options_;
  const std::optional<Term> lease_;  // that the caller has granted
  StartPromise<Started> started_{*connection_};
  Steps steps_{*connection_};
  Steps unwatched_{*connection_};
  std::shared_ptr<LeaseKeeper> keeper_;
  std::string key_;
  int64_t revision_ = 0;  // that has created key_
  bool is_queued_ = false;
  bool has_read_key_ = false;
  Status trouble_;  // of the last request
  std::unique_ptr<Follower> own_key_;
  std::unique_ptr<Follower> ahead_;
};

}  // namespace

Future<Result<std::unique_ptr<Claim>>> ClaimWithLease(const std::shared_ptr<Connection>& connection,
                                                      std::string_view name, std::string_view value,
                                                      const Term& lease, const CallOptions& options) {
  return LaunchNew<Claiming>(options, connection, name, value, ClaimOptions{.keep_renewing = true}, lease);
}

const LeaseKeeper& KeeperOf(const Claim& claim) {
  return static_cast<const ClaimImpl&>(claim).keeper();
}

}  // namespace embed

Future<Result<std::unique_ptr<Claim>>> AsyncClient::Acquire(std::string_view name, const ClaimOptions& claim,
                                                            const CallOptions& options) const {
  return Elect(name, "", claim, options);
}

Future<Result<std::unique_ptr<Claim>>> AsyncClient::Elect(std::string_view election, std::string_view value,
                                                          const ClaimOptions& claim,
                                                          const CallOptions& options) const {
  return embed::LaunchNew<embed::Claiming>(options, connection_, election, value, claim);
}

}  // namespace kvd
