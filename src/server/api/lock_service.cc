#include "server/api/lock_service.h"

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/api/call_helpers.h"
#include "server/api/recipe.h"

namespace kvd::server {
namespace {

constexpr std::string_view kSessionExpired = "mutex: session is expired";

class LockCall final : public Recipe {
 public:
  LockCall(Gate& gate, const net::UnaryCall& call) : Recipe(gate, call), call_(call) {}

  void Run(const v3lockpb::LockRequest& request) {
    call_.OnCancelled([self = Self()] { self->GiveUp(); });
    prefix_ = absl::StrCat(request.name(), "/");
    FindLease(request.lease(), [self = Self()](Error error, int64_t lease) {
      if (error != Error::kOk) return self->End(error);
      self->key_ = absl::StrCat(self->prefix_, absl::Hex(static_cast<uint64_t>(lease)));
      self->Enter(lease);
    });
  }

 private:
  std::shared_ptr<LockCall> Self() { return std::static_pointer_cast<LockCall>(shared_from_this()); }

  void Enter(int64_t lease) {
    etcdserverpb::TxnRequest txn;
    AddCreatedAt(&txn, key_, 0);
    auto* put = txn.add_success()->mutable_request_put();
    put->set_key(key_);
    put->set_lease(lease);
    txn.add_failure()->mutable_request_range()->set_key(key_);
    for (auto* branch : {txn.mutable_success(), txn.mutable_failure()}) {
      *branch->Add()->mutable_request_range() = FirstCreated(prefix_);
    }
    client().Txn(txn, [self = Self()](Error error, const etcdserverpb::TxnResponse& response) {
      if (error != Error::kOk) return self->End(error);
      self->entered_ = true;
      if (self->call_.cancelled()) return self->GiveUp();
      int64_t revision = response.header().revision();
      if (!response.succeeded()) revision = response.responses(0).response_range().kvs(0).create_revision();
      const auto& owner = response.responses(1).response_range();
      if (owner.kvs().empty() || owner.kvs(0).create_revision() == revision) {
        return self->Hold(response.header());
      }
      self->AwaitDeletes(self->prefix_, revision - 1,
                         [self](std::string_view failure) { self->CheckOwnKey(failure); });
    });
  }

  // All older keys are deleted. The lease of this one may have ended meanwhile.
  void CheckOwnKey(std::string_view failure) {
    if (!failure.empty()) {
      if (!KeepsKeyAfter(failure)) Leave();
      return FailRecipe(call_, failure);
    }
    etcdserverpb::RangeRequest mine;
    mine.set_key(key_);
    client().Range(mine, [self = Self()](Error failed, const etcdserverpb::RangeResponse& response) {
      if (failed != Error::kOk) return self->End(failed);
      if (response.kvs().empty()) {
        return self->call_.Fail(net::StatusCode::kUnknown, std::string(kSessionExpired));
      }
      self->Hold(response.header());
    });
  }

  void Hold(const etcdserverpb::ResponseHeader& header) {
    if (call_.cancelled()) return GiveUp();
    v3lockpb::LockResponse response;
    *response.mutable_header() = header;
    response.set_key(key_);
    call_.Reply(response.SerializeAsString());
  }

  void End(Error error) { FailRecipe(call_, error); }

  // The client is gone, and will not unlock what it has locked or waits for.
  void GiveUp() {
    Abandon();
    if (entered_) Leave();
  }
  void Leave() {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(key_);
    gate().Propose(client().caller(), RequestField::kDeleteRange, request.SerializeAsString(),
                   [](ApplyOutcome&&) {});
  }

  const net::UnaryCall call_;
  std::string prefix_;
  std::string key_;
  bool entered_ = false;
};

}  // namespace

void LockService::Register(Handlers& handlers) {
  handlers.AddUnary("/v3lockpb.Lock/Unlock", As<v3lockpb::UnlockRequest>,
                    std::bind_front(&LockService::Unlock, this));
  handlers.AddUnary("/v3lockpb.Lock/Lock", As<v3lockpb::LockRequest>,
                    [this](const net::UnaryCall& call, const auto& request) {
                      std::make_shared<LockCall>(gate_, call)->Run(request);
                    });
}

void LockService::Unlock(const net::UnaryCall& call, const v3lockpb::UnlockRequest& request,
                         const Caller& caller) {
  if (request.key().empty()) return FailRecipe(call, Error::kEmptyKey);
  etcdserverpb::DeleteRangeRequest remove;
  remove.set_key(request.key());
  gate_.Propose(caller, RequestField::kDeleteRange, remove.SerializeAsString(),
                [this, call](ApplyOutcome&& outcome) {
                  if (outcome.error != Error::kOk) return FailRecipe(call, outcome.error);
                  call.Reply(WithHeader(gate_.Header(outcome.revision), {}));
                });
}

}  // namespace kvd::server
