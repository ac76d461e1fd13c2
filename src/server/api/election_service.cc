#include "server/api/election_service.h"

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "server/api/call_helpers.h"
#include "server/api/lock_queue.h"
#include "server/api/recipe.h"
#include "v3electionpb/v3election.pb.h"

namespace kvd::server {
namespace {

constexpr std::string_view kMissingLeader = "\"leader\" field must be provided";
constexpr std::string_view kNoElectionLeader = "election: no leader";
constexpr std::string_view kNotElectionLeader = "election: not leader";

void RunCampaign(Gate& gate, const net::UnaryCall& call, const v3electionpb::CampaignRequest& request) {
  EnterQueue(gate, call, {request.name(), request.lease(), request.value(), kNotElectionLeader},
             [name = request.name()](const QueuePlace& place, const etcdserverpb::ResponseHeader&) {
               v3electionpb::CampaignResponse response;
               *response.mutable_header() = place.entered;  // as in etcd
               v3electionpb::LeaderKey* leader = response.mutable_leader();
               leader->set_name(name);
               leader->set_key(place.key);
               leader->set_rev(place.create_revision);
               leader->set_lease(place.lease);
               return response.SerializeAsString();
             });
}

// Proclaim and Resign change the leader's key, unless it has been created anew since. Leader reads it.
class LeaderCall final : public Recipe {
 public:
  LeaderCall(Gate& gate, const net::UnaryCall& call) : Recipe(gate, call), call_(call) {}

  void Proclaim(const v3electionpb::ProclaimRequest& request) {
    etcdserverpb::TxnRequest txn;
    AddCreatedAt(&txn, request.leader().key(), request.leader().rev());
    auto* put = txn.add_success()->mutable_request_put();
    put->set_key(request.leader().key());
    put->set_value(request.value());
    put->set_lease(request.leader().lease());
    client().Txn(txn,
                 [self = shared_from_this(), this](Error error, const etcdserverpb::TxnResponse& response) {
                   if (error != Error::kOk) return FailRecipe(call_, error);
                   if (!response.succeeded()) return FailRecipe(call_, kNotElectionLeader);
                   v3electionpb::ProclaimResponse answer;
                   *answer.mutable_header() = response.header();
                   call_.Reply(answer.SerializeAsString());
                 });
  }
  void Resign(const v3electionpb::ResignRequest& request) {
    LeaveQueue(gate(), call_, request.leader().key(), request.leader().rev());
  }
  void Leader(const v3electionpb::LeaderRequest& request) {
    client().Range(
        FirstCreated(absl::StrCat(request.name(), "/")),
        [self = shared_from_this(), this](Error error, const etcdserverpb::RangeResponse& response) {
          if (error != Error::kOk) return FailRecipe(call_, error);
          if (response.kvs().empty()) return FailRecipe(call_, kNoElectionLeader);
          if (RefuseForMemory(call_, response.ByteSizeLong())) return;
          v3electionpb::LeaderResponse answer;
          *answer.mutable_header() = response.header();
          *answer.mutable_kv() = response.kvs(0);
          call_.Reply(answer.SerializeAsString());
        });
  }

 private:
  const net::UnaryCall call_;
};

// While a client has more unread bytes than this, it gets no further values.
constexpr size_t kMostObservedBytes = size_t{1} << 20;
static_assert(kMostObservedBytes >= net::FrontDoorOptions{}.stream_high_bytes, "OnWritable must follow");

// Observe sends the leader's key whenever the leader proclaims a value, and whenever there is another leader.
// A client that does not read in time misses values, but always gets the last one, as with etcd.
class ObserveStream final : public Recipe, public net::StreamHandler {
 public:
  ObserveStream(Gate& gate, const std::shared_ptr<net::StreamCall>& call, const std::string& name)
      : Recipe(gate, call->executor(), [&gate, call] { return gate.CallerOf(*call); }),
        call_(call),
        prefix_(absl::StrCat(name, "/")) {}

  void FindLeader() {
    if (call_ == nullptr) return;
    client().Range(FirstCreated(prefix_),
                   [self = Self()](Error error, const etcdserverpb::RangeResponse& response) {
                     if (error != Error::kOk) return self->End(error);
                     if (response.kvs().empty()) return self->AwaitLeader(response.header().revision());
                     if (!self->Send(response.header().revision(), response.kvs(0))) return;
                     self->Follow(response.kvs(0).key(), response.header().revision());
                   });
  }

  void OnMessage(std::string_view) override {}
  void OnHalfClose() override {}
  void OnWritable() override {
    if (std::exchange(missed_values_, false)) FindLeader();
  }
  void OnClosed() override {
    StopWatch();
    call_.reset();
  }

 private:
  std::shared_ptr<ObserveStream> Self() {
    return std::static_pointer_cast<ObserveStream>(shared_from_this());
  }

  void AwaitLeader(int64_t revision) {
    etcdserverpb::WatchCreateRequest watch;
    SetPrefix(&watch, prefix_);
    watch.set_start_revision(revision + 1);
    watch.add_filters(etcdserverpb::WatchCreateRequest::NODELETE);
    WatchOn(watch, [this](const mvccpb::Event& event) {
      if (Send(event.kv().mod_revision(), event.kv())) {
        Follow(event.kv().key(), event.kv().mod_revision());
      }
      return false;
    });
  }

  void Follow(const std::string& key, int64_t revision) {
    etcdserverpb::WatchCreateRequest watch;
    watch.set_key(key);
    watch.set_start_revision(revision + 1);
    WatchOn(watch, [this](const mvccpb::Event& event) {
      if (event.type() != mvccpb::Event::DELETE) return Send(event.kv().mod_revision(), event.kv());
      StopWatch();
      FindLeader();
      return false;
    });
  }

  // `on_event` returns false if it has replaced or ended the watch.
  void WatchOn(const etcdserverpb::WatchCreateRequest& watch,
               std::function<bool(const mvccpb::Event&)> on_event) {
    if (call_ == nullptr) return;
    Watch(watch, [self = Self(), this, on_event = std::move(on_event)](
                     Error error, const etcdserverpb::WatchResponse& response) {
      if (error != Error::kOk) return End(error);
      if (const std::string_view reason = EndOf(response); !reason.empty()) return End(reason);
      if (response.canceled()) return FindLeader();  // compacted: start from the present state
      for (const mvccpb::Event& event : response.events()) {
        if (!on_event(event)) return;
      }
    });
  }

  // Returns false if the present watch has ended: the client has to read first, or the call is over.
  bool Send(int64_t revision, const mvccpb::KeyValue& kv) {
    if (call_ == nullptr) return false;
    missed_values_ = call_->queued_bytes() >= kMostObservedBytes;
    if (missed_values_ || RefuseForMemory(*call_, kv.ByteSizeLong())) {
      StopWatch();
      return false;
    }
    v3electionpb::LeaderResponse response;
    *response.mutable_header() = client().Header(revision);
    *response.mutable_kv() = kv;
    call_->Write(response.SerializeAsString());
    return true;
  }

  void End(Error error) { End(ErrorText(error)); }
  void End(std::string_view text) {
    StopWatch();
    if (call_ != nullptr) call_->Finish(net::StatusCode::kUnknown, std::string(text));
  }

  std::shared_ptr<net::StreamCall> call_;  // null once closed
  const std::string prefix_;
  bool missed_values_ = false;  // OnWritable reads the last one
};

}  // namespace

template <typename Request, typename Run>
void ElectionService::AddLeaderCall(Handlers& handlers, std::string_view name, Run run) {
  handlers.AddUnary(base::StrCat("/v3electionpb.Election/", name), As<Request>,
                    [this, run](const net::UnaryCall& call, const Request& request) {
                      if constexpr (requires { request.leader(); }) {
                        if (!request.has_leader()) return FailRecipe(call, kMissingLeader);
                      }
                      run(*std::make_shared<LeaderCall>(gate_, call), request);
                    });
}

void ElectionService::Register(Handlers& handlers) {
  handlers.AddUnary(
      "/v3electionpb.Election/Campaign", As<v3electionpb::CampaignRequest>,
      [this](const net::UnaryCall& call, const auto& request) { RunCampaign(gate_, call, request); });
  AddLeaderCall<v3electionpb::ProclaimRequest>(
      handlers, "Proclaim", [](LeaderCall& call, const auto& request) { call.Proclaim(request); });
  AddLeaderCall<v3electionpb::ResignRequest>(
      handlers, "Resign", [](LeaderCall& call, const auto& request) { call.Resign(request); });
  AddLeaderCall<v3electionpb::LeaderRequest>(
      handlers, "Leader", [](LeaderCall& call, const auto& request) { call.Leader(request); });
  handlers.AddServerStream("/v3electionpb.Election/Observe", As<v3electionpb::LeaderRequest>,
                           [this](const Handlers::Stream& call, const auto& request, const Caller&) {
                             auto stream = std::make_shared<ObserveStream>(gate_, call, request.name());
                             stream->FindLeader();
                             return stream;
                           });
}

}  // namespace kvd::server
