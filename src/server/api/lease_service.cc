#include "server/api/lease_service.h"

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "net/front_door.h"
#include "net/grpc_wire.h"
#include "server/api/call_helpers.h"
#include "server/api/lasting_streams.h"
#include "server/api/leader_guard.h"

namespace kvd::server {
namespace {

// One LeaseKeepAlive stream. All renewals that wait share one round to the quorum. They get their responses in
// the order of the requests.
class KeepAliveHandler final : public net::StreamHandler,
                               public LastingStreams::Stream,
                               public std::enable_shared_from_this<KeepAliveHandler> {
 public:
  KeepAliveHandler(Gate& gate, std::shared_ptr<net::StreamCall> call) : gate_(gate), call_(std::move(call)) {}

  void OnMessage(std::string_view message) override {
    etcdserverpb::LeaseKeepAliveRequest request;
    if (!Parse(message, &request)) return FinishMalformed(*call_);
    waiting_.push_back(request.id());
    if (waiting_.size() >= kMaxWaiting) call_->PauseReading();
    if (std::exchange(busy_, true)) return;
    // In a task, because more requests may have arrived with this one.
    call_->executor().Post([self = shared_from_this()] { self->RenewWaiting(); });
  }
  void OnWritable() override {
    if (!std::exchange(busy_, true)) RenewWaiting();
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
      if (!self->closed_ && !self->busy_) Finish(*self->call_, Error::kStopped);
    });
  }

 private:
  static constexpr base::Nanos kLastRenewalTime = std::chrono::milliseconds(100);
  static constexpr size_t kMaxRound = 1024;
  static constexpr size_t kMaxWaiting = 2 * kMaxRound;
  // Nothing is renewed while this much waits for the client. OnWritable follows.
  static constexpr size_t kMaxQueuedBytes = net::FrontDoorOptions{}.stream_high_bytes;

  void RenewWaiting() {
    busy_ =
        !closed_ && !waiting_.empty() && call_->queued_bytes() < kMaxQueuedBytes && !call_->PauseForMemory();
    if (!busy_) return;
    const size_t asked = std::min(waiting_.size(), round_limit_);
    gate_.leases().Renew(gate_.CallerOf(*call_),
                         {waiting_.begin(), waiting_.begin() + static_cast<ptrdiff_t>(asked)},
                         [self = shared_from_this(), asked](Error error, std::vector<int64_t> ttls) {
                           self->call_->executor().Post([self, asked, error, renewed = std::move(ttls)] {
                             self->OnRenewed(asked, error, renewed);
                           });
                         });
  }
  void OnRenewed(size_t asked, Error error, const std::vector<int64_t>& ttls) {
    if (closed_) return;
    if (error != Error::kOk) return Finish(*call_, error);
    Respond(ttls);
    // IDs that the leader leaves for the next round are checked and sent again.
    round_limit_ = std::min(kMaxRound, ttls.size() < asked ? 2 * ttls.size() : 2 * round_limit_);
    if (stopping_ && !half_closed_) return Finish(*call_, Error::kStopped);
    if (waiting_.empty() && half_closed_) return call_->Finish(net::StatusCode::kOk, "");
    if (waiting_.size() <= kMaxRound) call_->ResumeReading();
    RenewWaiting();
  }
  // A TTL of 0 says that there is no such lease.
  void Respond(const std::vector<int64_t>& ttls) {
    const std::string header = WithHeader(gate_.Header(gate_.keys().current_revision()), {});
    std::string framed;
    for (const int64_t ttl_s : ttls) {
      const size_t start = framed.size();
      framed.append(net::kGrpcPrefixBytes, '\0').append(header);
      AppendInt64Field(framed, 2, waiting_.front());
      AppendInt64Field(framed, 3, ttl_s);
      net::StoreGrpcPrefix(&framed[start],
                           static_cast<uint32_t>(framed.size() - start - net::kGrpcPrefixBytes));
      waiting_.pop_front();
    }
    call_->WriteFramed(net::Message(std::move(framed)));
  }

  Gate& gate_;
  std::shared_ptr<net::StreamCall> call_;
  std::deque<int64_t> waiting_;  // with those that are being renewed
  size_t round_limit_ = kMaxRound;
  bool busy_ = false;  // a round is under way, or about to begin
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
  gate_.leases().Grant(
      caller, id, request.ttl(),
      [this, call](ApplyOutcome&& outcome) {
        if (outcome.error != Error::kOk) return Fail(call, outcome.error);
        call.Reply(WithHeader(gate_.Header(outcome.revision), std::move(outcome.body)));
      },
      Requester::Of(call.context()));
}

void LeaseService::Revoke(const net::UnaryCall& call, const etcdserverpb::LeaseRevokeRequest& request,
                          const Caller& caller) {
  gate_.leases().Revoke(
      caller, request.id(),
      [this, call](ApplyOutcome&& outcome) {
        if (outcome.error != Error::kOk) return Fail(call, outcome.error);
        call.Reply(WithHeader(gate_.Header(outcome.revision), std::move(outcome.body)));
      },
      Requester::Of(call.context()));
}

void LeaseService::TimeToLive(const net::UnaryCall& call, const etcdserverpb::LeaseTimeToLiveRequest& request,
                              const Caller& caller) {
  const int64_t id = request.id();
  if (!request.keys()) return AskTimeToLive(call, id, /*keys=*/false, caller);
  const size_t bytes = gate_.leases().KeyListBytes(id);
  call.WhenRoom(bytes, [this, call, id, bytes] {
    if (RefuseForMemory(call, bytes)) return;
    call.Expect(bytes);
    AskTimeToLive(call, id, /*keys=*/true, gate_.CallerOf(call.context()));
  });
}

void LeaseService::AskTimeToLive(const net::UnaryCall& call, int64_t id, bool keys, const Caller& caller) {
  gate_.leases().TimeToLive(
      caller, id, keys,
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

void LeaseService::List(const net::UnaryCall& call, std::string_view) {
  constexpr size_t kListedLeaseBytes = 12;
  const size_t bytes = gate_.leases().count() * kListedLeaseBytes;
  call.WhenRoom(bytes, [this, call, bytes] {
    if (RefuseForMemory(call, bytes)) return;
    call.Expect(bytes);
    ReplyList(call);
  });
}

void LeaseService::ReplyList(const net::UnaryCall& call) {
  // There may be millions of leases, and the keys of each may have to be checked.
  gate_.lists().Post([this, call, caller = gate_.CallerOf(call.context())] {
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
