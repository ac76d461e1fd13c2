#include "server/api/lock_queue.h"

#include <chrono>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/api/call_helpers.h"
#include "server/api/recipe.h"

namespace kvd::server {
namespace {

using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;

constexpr int64_t kQueueLeaseSeconds = 60;
// An attempt without a quorum takes the timeout of a request, so these last about an hour.
constexpr int kWithdrawalAttempts = 500;
constexpr std::chrono::seconds kWithdrawalPause{1};
constexpr int kLeaveAttempts = 100;

RangeRequest RevisionsOfKey(const std::string& key) {
  RangeRequest request;
  request.set_key(key);
  request.set_keys_only(true);
  return request;
}

// All revisions are 0 if the range is empty.
const mvccpb::KeyValue& FirstKeyIn(const RangeResponse& range) {
  return range.kvs().empty() ? mvccpb::KeyValue::default_instance() : range.kvs(0);
}

TxnRequest DeleteIfWrittenAt(const std::string& key, int64_t revision) {
  TxnRequest txn;
  etcdserverpb::Compare* compare = txn.add_compare();
  compare->set_target(etcdserverpb::Compare::MOD);
  compare->set_key(key);
  compare->set_mod_revision(revision);
  txn.add_success()->mutable_request_delete_range()->set_key(key);
  return txn;
}

// Removes the key of a failed call. The cause of the failure must not prevent that. So the member acts in its
// own name, and tries again until it has a quorum.
void WithdrawKey(Gate& gate, const std::string& key, int64_t written_at, int attempts) {
  gate.Propose(gate.OwnIdentity(), RequestField::kTxn, DeleteIfWrittenAt(key, written_at).SerializeAsString(),
               [&gate, key, written_at, attempts](ApplyOutcome&& outcome) {
                 if (outcome.error == Error::kOk || outcome.error == Error::kStopped || attempts == 1) return;
                 gate.timers().PostAfter(kWithdrawalPause, [&gate, key, written_at, attempts] {
                   WithdrawKey(gate, key, written_at, attempts - 1);
                 });
               });
}

class EnteringCall final : public Recipe {
 public:
  EnteringCall(Gate& gate, const net::UnaryCall& call, QueueRequest request, QueueResponse response)
      : Recipe(gate, call), call_(call), request_(std::move(request)), response_(std::move(response)) {}

  void Run() {
    call_.OnCancelled([self = Self()] { self->Withdraw(); });
    if (request_.lease != 0) return Enter(request_.lease);
    const int64_t lease = gate().leases().NewId();
    gate().leases().Grant(client().caller(), lease, kQueueLeaseSeconds,
                          [self = Self(), &io = call_.executor(), lease](ApplyOutcome&& outcome) {
                            io.Post([self, lease, error = outcome.error] {
                              if (self->GoesOnAfter(error)) self->Enter(lease);
                            });
                          });
  }

 private:
  std::shared_ptr<EnteringCall> Self() { return std::static_pointer_cast<EnteringCall>(shared_from_this()); }

  RangeRequest OldestKey() const {
    RangeRequest request = FirstCreated(absl::StrCat(request_.name, "/"));
    request.set_keys_only(true);
    return request;
  }

  etcdserverpb::PutRequest* AddPut(TxnRequest* txn) const {
    etcdserverpb::PutRequest* put = txn->add_success()->mutable_request_put();
    put->set_key(place_.key);
    put->set_lease(place_.lease);
    return put;
  }

  // A key that exists is written too. It keeps its place, and deletions that are under way miss it.
  void Enter(int64_t lease) {
    place_.lease = lease;
    place_.key = absl::StrCat(request_.name, "/", absl::Hex(static_cast<uint64_t>(lease)));
    TxnRequest txn;
    AddPut(&txn)->set_value(request_.value.value_or(""));
    *txn.add_success()->mutable_request_range() = RevisionsOfKey(place_.key);
    *txn.add_success()->mutable_request_range() = OldestKey();
    if (!request_.value) {
      AddCreatedAt(&txn, place_.key, 0);
      *txn.mutable_failure() = txn.success();
      txn.mutable_failure(0)->mutable_request_put()->set_ignore_value(true);
    }
    client().Txn(txn, std::bind_front(&EnteringCall::OnEntered, Self()));
  }

  void OnEntered(Error error, const TxnResponse& response) {
    if (error != Error::kOk) return End(ErrorText(error));
    const mvccpb::KeyValue& own = FirstKeyIn(response.responses(1).response_range());
    const mvccpb::KeyValue& oldest = FirstKeyIn(response.responses(2).response_range());
    const bool is_first = own.create_revision() == oldest.create_revision();
    place_.create_revision = own.create_revision();
    place_.entered = response.header();
    written_at_ = own.mod_revision();
    // If the key was the first before this call, its client may hold the lock.
    may_withdraw_ = !is_first || own.create_revision() == written_at_;
    if (call_.cancelled()) return Withdraw();
    if (is_first) return Succeed(response.header());
    LookAhead();
  }

  // Reads the own key and the one before it at the same revision.
  void LookAhead() {
    RangeRequest ahead = OldestKey();
    ahead.set_sort_order(RangeRequest::DESCEND);
    ahead.set_max_create_revision(place_.create_revision - 1);
    TxnRequest txn;
    *txn.add_success()->mutable_request_range() = RevisionsOfKey(place_.key);
    *txn.add_success()->mutable_request_range() = std::move(ahead);
    client().ReadTxn(txn, std::bind_front(&EnteringCall::OnLookedAhead, Self()));
  }

  void OnLookedAhead(Error error, const TxnResponse& response) {
    if (!GoesOnAfter(error)) return;
    const mvccpb::KeyValue& own = FirstKeyIn(response.responses(0).response_range());
    const RangeResponse& ahead = response.responses(1).response_range();
    may_withdraw_ = own.mod_revision() == written_at_;
    if (own.create_revision() != place_.create_revision) return End(request_.key_is_gone);
    if (!ahead.kvs().empty()) return AwaitDeletion(ahead.kvs(0).key(), response.header().revision());
    if (own.mod_revision() != written_at_) return WriteAgain();
    Succeed(response.header());
  }

  void AwaitDeletion(const std::string& key, int64_t seen_at) {
    etcdserverpb::WatchCreateRequest watch;
    watch.set_key(key);
    watch.set_start_revision(seen_at + 1);
    watch.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
    Watch(watch, [self = Self()](Error error, const etcdserverpb::WatchResponse& response) {
      if (!self->GoesOnAfter(error) || (response.events().empty() && !response.canceled())) return;
      if (const std::string_view reason = EndOf(response); !reason.empty()) return self->End(reason);
      self->StopWatch();
      self->LookAhead();
    });
  }

  // The key is the first, but another call has written it last, and may still withdraw it.
  void WriteAgain() {
    TxnRequest txn;
    AddCreatedAt(&txn, place_.key, place_.create_revision);
    AddPut(&txn)->set_ignore_value(true);
    client().Txn(txn, [self = Self()](Error error, const TxnResponse& response) {
      if (!self->GoesOnAfter(error)) return;
      if (!response.succeeded()) return self->End(self->request_.key_is_gone);
      self->Succeed(response.header());
    });
  }

  // Ends the call if a step has failed, or the client is gone.
  bool GoesOnAfter(Error error) {
    if (call_.cancelled()) error = Error::kCanceled;
    if (error != Error::kOk) End(ErrorText(error));
    return error == Error::kOk;
  }

  void Succeed(const etcdserverpb::ResponseHeader& now) {
    may_withdraw_ = false;
    call_.Reply(response_(place_, now));
  }

  void End(std::string_view failure) {
    // The client of a member that stops repeats its call elsewhere. With a lease of its own, it keeps its place.
    if (failure == ErrorText(Error::kStopped) && request_.lease != 0) may_withdraw_ = false;
    Withdraw();
    FailRecipe(call_, failure);
  }

  void Withdraw() {
    StopWatch();
    if (std::exchange(may_withdraw_, false))
      WithdrawKey(gate(), place_.key, written_at_, kWithdrawalAttempts);
  }

  const net::UnaryCall call_;
  const QueueRequest request_;
  const QueueResponse response_;
  QueuePlace place_;
  int64_t written_at_ = 0;  // the revision of Enter's put
  bool may_withdraw_ = false;
};

// Deletes the key as it was while the client still waited for the response. A client that has given up may
// have got the lock again by the time that the deletion is applied.
class LeavingCall final : public Recipe {
 public:
  LeavingCall(Gate& gate, const net::UnaryCall& call, std::string key, std::optional<int64_t> create_revision)
      : Recipe(gate, call), call_(call), key_(std::move(key)), create_revision_(create_revision) {}

  void Run() {
    if (++attempts_ > kLeaveAttempts) return FailRecipe(call_, Error::kTooManyRequests);
    client().Range(RevisionsOfKey(key_), std::bind_front(&LeavingCall::OnRead, Self()));
  }

 private:
  std::shared_ptr<LeavingCall> Self() { return std::static_pointer_cast<LeavingCall>(shared_from_this()); }

  // The end of the call may be unread in its socket, as after a pause of the member. A timer that a later
  // task has set fires only after the I/O thread has polled its sockets.
  void OnRead(Error error, RangeResponse found) {
    call_.executor().Post([self = Self(), error, found = std::move(found)]() mutable {
      self->call_.executor().PostAfter(base::Nanos(0), [self, error, found = std::move(found)] {
        self->DeleteIfStillWanted(error, found);
      });
    });
  }

  void DeleteIfStillWanted(Error error, const RangeResponse& found) {
    if (call_.cancelled()) return FailRecipe(call_, Error::kCanceled);
    const mvccpb::KeyValue& kv = FirstKeyIn(found);
    TxnRequest txn = DeleteIfWrittenAt(key_, kv.mod_revision());
    if (error == Error::kPermissionDenied) {
      txn.clear_compare();  // a user who may only write can unlock, but never holds the lock
    } else if (error != Error::kOk) {
      return FailRecipe(call_, error);
    }
    if (create_revision_) AddCreatedAt(&txn, key_, *create_revision_);
    // The transaction also runs if there is nothing to delete, because it checks the permission to write.
    const bool must_delete =
        !found.kvs().empty() && create_revision_.value_or(kv.create_revision()) == kv.create_revision();
    client().Txn(txn, [self = Self(), must_delete](Error failed, const TxnResponse& response) {
      if (failed != Error::kOk) return FailRecipe(self->call_, failed);
      if (must_delete && !response.succeeded()) return self->Run();
      self->call_.Reply(WithHeader(self->gate().Header(response.header().revision()), {}));
    });
  }

  const net::UnaryCall call_;
  const std::string key_;
  const std::optional<int64_t> create_revision_;
  int attempts_ = 0;
};

}  // namespace

void EnterQueue(Gate& gate, const net::UnaryCall& call, QueueRequest request, QueueResponse response) {
  std::make_shared<EnteringCall>(gate, call, std::move(request), std::move(response))->Run();
}

void LeaveQueue(Gate& gate, const net::UnaryCall& call, std::string key,
                std::optional<int64_t> create_revision) {
  std::make_shared<LeavingCall>(gate, call, std::move(key), create_revision)->Run();
}

}  // namespace kvd::server
