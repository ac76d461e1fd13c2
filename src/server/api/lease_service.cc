#include "server/api/lease_service.h"

#include <chrono>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

#include "server/api/call_helpers.h"
#include "server/api/lasting_streams.h"
#include "server/api/leader_guard.h"

namespace kvd::server {
namespace {

// One LeaseKeepAlive stream. Renewals are answered in the order in which they were requested.
class KeepAliveHandler final : public net::StreamHandler,
                               public LastingStreams::Stream,
                               public std::enable_shared_from_this<KeepAliveHandler> {
 public:
  KeepAliveHandler(Gate& gate, std::shared_ptr<net::StreamCall> call) : gate_(gate), call_(std::move(call)) {}

  void OnMessage(std::string_view message) override {
    etcdserverpb::LeaseKeepAliveRequest request;
    if (!Parse(message, &request)) return FinishMalformed(*call_);
    waiting_.push_back(request.id());
    if (waiting_.size() == 1) RenewFirst();
    if (waiting_.size() >= kMaxWaiting) call_->PauseReading();
  }
  void OnHalfClose() override {
    half_closed_ = true;
    if (waiting_.empty()) call_->Finish(net::StatusCode::kOk, "");
  }
  void OnClosed() override { closed_ = true; }
  // Some clients open a stream for each renewal. Theirs is served before the stream ends.
  void OnStop() override {
    call_->executor().PostAfter(kLastRenewalTime, [self = shared_from_this()] {
      self->stopping_ = true;
      if (!self->closed_ && self->waiting_.empty()) Finish(*self->call_, Error::kStopped);
    });
  }

 private:
  static constexpr base::Nanos kLastRenewalTime = std::chrono::milliseconds(100);
  static constexpr size_t kMaxWaiting = 1024;

  void RenewFirst() {
    gate_.leases().Renew(gate_.CallerOf(*call_), waiting_.front(),
                         [self = shared_from_this()](Error error, int64_t ttl_s) {
                           self->call_->executor().Post([self, error, ttl_s] { self->Answer(error, ttl_s); });
                         });
  }
  void Answer(Error error, int64_t ttl_s) {
    if (closed_) return;
    if (error != Error::kOk && error != Error::kLeaseNotFound) return Finish(*call_, error);
    // A TTL of 0 says that there is no such lease.
    std::string body;
    AppendInt64Field(body, 2, waiting_.front());
    AppendInt64Field(body, 3, error == Error::kOk ? ttl_s : 0);
    call_->Write(WithHeader(gate_.Header(gate_.keys().current_revision()), std::move(body)));
    waiting_.pop_front();
    if (stopping_ && !half_closed_) return Finish(*call_, Error::kStopped);
    if (!waiting_.empty()) {
      if (waiting_.size() == kMaxWaiting / 2) call_->ResumeReading();
      RenewFirst();
    } else if (half_closed_) {
      call_->Finish(net::StatusCode::kOk, "");
    }
  }

  Gate& gate_;
  std::shared_ptr<net::StreamCall> call_;
  std::deque<int64_t> waiting_;  // the first is being renewed
  bool half_closed_ = false;
  bool stopping_ = false;
  bool closed_ = false;
};

}  // namespace

void LeaseService::Register(Handlers& handlers) {
  handlers.AddUnary("/etcdserverpb.Lease/LeaseGrant", As<etcdserverpb::LeaseGrantRequest>,
                    std::bind_front(&LeaseService::Grant, this));
  handlers.AddUnary("/etcdserverpb.Lease/LeaseRevoke", As<etcdserverpb::LeaseRevokeRequest>,
                    std::bind_front(&LeaseService::Revoke, this));
  handlers.AddUnary("/etcdserverpb.Lease/LeaseTimeToLive", As<etcdserverpb::LeaseTimeToLiveRequest>,
                    std::bind_front(&LeaseService::TimeToLive, this));
  handlers.AddUnary("/etcdserverpb.Lease/LeaseLeases", AsBytes, std::bind_front(&LeaseService::List, this));
  handlers.AddBidi("/etcdserverpb.Lease/LeaseKeepAlive", std::bind_front(&LeaseService::KeepAlive, this));
}

void LeaseService::Grant(const net::UnaryCall& call, const etcdserverpb::LeaseGrantRequest& request,
                         const Caller& caller) {
  const int64_t id = request.id() == 0 ? gate_.leases().NewId() : request.id();
  gate_.leases().Grant(caller, id, request.ttl(), [this, call](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return Fail(call, outcome.error);
    call.Reply(WithHeader(gate_.Header(outcome.revision), std::move(outcome.body)));
  });
}

void LeaseService::Revoke(const net::UnaryCall& call, const etcdserverpb::LeaseRevokeRequest& request,
                          const Caller& caller) {
  gate_.leases().Revoke(caller, request.id(), [this, call](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return Fail(call, outcome.error);
    call.Reply(WithHeader(gate_.Header(outcome.revision), std::move(outcome.body)));
  });
}

void LeaseService::TimeToLive(const net::UnaryCall& call, const etcdserverpb::LeaseTimeToLiveRequest& request,
                              const Caller& caller) {
  const int64_t id = request.id();
  gate_.leases().TimeToLive(
      caller, id, request.keys(),
      [this, call, id](Error error, const Lessor::Info& info) {
        if (error != Error::kOk && error != Error::kLeaseNotFound) return Fail(call, error);
        std::string body;
        AppendInt64Field(body, 2, id);
        if (error == Error::kLeaseNotFound) {
          AppendInt64Field(body, 3, -1);
        } else {
          AppendInt64Field(body, 3, info.remaining_ttl_s);
          AppendInt64Field(body, 4, info.granted_ttl_s);
          for (const std::string& key : info.keys) AppendBytesField(body, 5, key);
        }
        call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), std::move(body)));
      },
      [call](size_t bytes) { return !call.cancelled() && !RefuseForMemory(call, bytes); });
}

void LeaseService::List(const net::UnaryCall& call, std::string_view, const Caller& caller) {
  // There may be millions of leases, and the keys of each may have to be checked.
  gate_.lists().Post([this, call, caller] {
    if (call.cancelled()) return;
    const ErrorOr<std::vector<int64_t>> ids = gate_.leases().List(caller);
    if (!ids.ok()) return Fail(call, ids.error());
    std::string body;
    for (int64_t id : *ids) {
      std::string status;
      AppendInt64Field(status, 1, id);
      AppendBytesField(body, 2, status);
    }
    call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), std::move(body)));
  });
}

std::shared_ptr<net::StreamHandler> LeaseService::KeepAlive(const std::shared_ptr<net::StreamCall>& call) {
  leader_guard_.Add(call);
  auto handler = std::make_shared<KeepAliveHandler>(gate_, call);
  lasting_.Add(handler);
  return handler;
}

}  // namespace kvd::server
