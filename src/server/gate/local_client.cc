#include "server/gate/local_client.h"

#include <atomic>
#include <string>
#include <utility>

#include "server/gate/gate.h"
#include "server/requests/kv_requests.h"
#include "storage/engine/damage.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;
using etcdserverpb::ResponseHeader;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;
using etcdserverpb::WatchResponse;

// More than any recipe needs.
constexpr int64_t kMostOperations = 128;

struct EncodedTxn {
  explicit EncodedTxn(std::string request) : bytes(std::move(request)) {}
  const std::string bytes;
  const RequestView view = RequestView::FromClient(RequestField::kTxn, bytes);
};

ResponseHeader ToMessage(const ResponseHeaderFields& fields) {
  ResponseHeader header;
  header.set_cluster_id(fields.cluster_id);
  header.set_member_id(fields.member_id);
  header.set_revision(fields.revision);
  header.set_raft_term(fields.raft_term);
  return header;
}

// Gives the response to the callback, on the client's executor.
void AnswerOn(base::Executor& executor, LocalClient::TxnCallback done, Error error, TxnResponse response) {
  if (executor.IsCurrent()) return done(error, std::move(response));
  executor.Post([done = std::move(done), error, response = std::move(response)]() mutable {
    done(error, std::move(response));
  });
}

}  // namespace

LocalClient::LocalClient(Gate& gate, base::Executor& executor, std::function<Caller()> caller,
                         Requester requester)
    : gate_(gate), executor_(executor), caller_(std::move(caller)), requester_(requester) {}

ResponseHeader LocalClient::Header(int64_t revision) const {
  return ToMessage(gate_.Header(revision));
}

// Ends a request that the KV service would refuse, and returns true. For example, an empty key must not get
// into the store: earlier versions cannot use a snapshot with one.
bool LocalClient::Refuse(const RequestView& request, TxnCallback& done) {
  const Error error =
      request.txn() == nullptr ? Error::kTooManyOps : CheckTxn(*request.txn(), kMostOperations);
  if (error == Error::kOk) return false;
  executor_.Post([done = std::move(done), error]() mutable { done(error, {}); });
  return true;
}

void LocalClient::Txn(const TxnRequest& request, TxnCallback done) {
  const std::string bytes = request.SerializeAsString();
  const RequestView view = RequestView::FromClient(RequestField::kTxn, bytes);
  if (Refuse(view, done)) return;
  gate_.Propose(
      caller_(), view,
      [&gate = gate_, &executor = executor_, done = std::move(done)](ApplyOutcome&& outcome) mutable {
        // To read such a body takes long, also if it is short: it may have the first of many keys.
        base::Executor& reader = outcome.late_body == nullptr ? executor : gate.lists();
        reader.Post([&gate, &executor, done = std::move(done), outcome = std::move(outcome)]() mutable {
          TxnResponse response;
          const storage::DamageProbe probe;
          if (!response.ParseFromString(outcome.TakeBody()) && outcome.error == Error::kOk) {
            outcome.error = Error::kInternal;
          }
          if (probe.found()) outcome.error = Error::kDamaged;
          *response.mutable_header() = ToMessage(gate.Header(outcome.revision));
          AnswerOn(executor, std::move(done), outcome.error, std::move(response));
        });
      },
      requester_);
}

void LocalClient::ReadTxn(const TxnRequest& request, TxnCallback done) {
  auto encoded = std::make_unique<const EncodedTxn>(request.SerializeAsString());
  if (Refuse(encoded->view, done)) return;
  gate_.LinearizableRead([&gate = gate_, &executor = executor_, caller = caller_, txn = std::move(encoded),
                          done = std::move(done)](Error error) mutable {
    const bool is_long = error == Error::kOk && KeyGate::IsLong(gate.keys().EstimateTxn(*txn->view.txn()));
    base::Executor& reader = is_long ? gate.lists() : executor;
    reader.Post([&gate, &executor, caller = std::move(caller), txn = std::move(txn), done = std::move(done),
                 error]() mutable {
      storage::OpResult result;
      if (error == Error::kOk) error = gate.keys().ReadTxn(caller(), *txn->view.txn(), &result);
      TxnResponse response;
      if (error == Error::kOk && !response.ParseFromString(result.body)) error = Error::kInternal;
      *response.mutable_header() =
          ToMessage(gate.Header(error == Error::kOk ? result.revision : gate.keys().current_revision()));
      AnswerOn(executor, std::move(done), error, std::move(response));
    });
  });
}

void LocalClient::Range(const RangeRequest& request, RangeCallback done) {
  TxnRequest txn;
  *txn.add_success()->mutable_request_range() = request;
  ReadTxn(txn, [done = std::move(done)](Error error, TxnResponse response) mutable {
    RangeResponse range;
    if (error == Error::kOk) range = std::move(*response.mutable_responses(0)->mutable_response_range());
    *range.mutable_header() = response.header();
    done(error, std::move(range));
  });
}

// Brings the responses of the hub to the client's executor. They are decoded there, one at a time: until then
// all subscriptions share their bytes.
class LocalClient::Subscription::Sink final : public WatchSink, public std::enable_shared_from_this<Sink> {
 public:
  Sink(base::Executor& executor, size_t low_bytes, WatchCallback on_response)
      : executor_(executor),
        low_bytes_(low_bytes),
        on_response_(std::make_shared<const WatchCallback>(std::move(on_response))) {}

  void Send(ResponseBatch responses) override {
    queued_.fetch_add(responses.size());
    executor_.Post(
        [self = shared_from_this(), responses = std::move(responses)] { self->Deliver(responses); });
  }
  size_t queued_bytes() override { return queued_.load(); }
  // The client of a member that is out of service goes on elsewhere, as after a stop.
  void Finish(absl::StatusCode, std::string_view message) override {
    const Error cause = ErrorFromText(message);
    const bool is_refused = cause == Error::kUserEmpty || cause == Error::kPermissionDenied ||
                            cause == Error::kInvalidAuthToken || cause == Error::kAuthOldRevision;
    executor_.Post(
        [self = shared_from_this(), error = is_refused ? cause : Error::kStopped] { self->Call(error, {}); });
  }

  // On the executor, like all functions below.
  void Connect(WatchStream& stream) { stream_ = &stream; }
  void Disconnect() {
    on_response_ = nullptr;
    stream_ = nullptr;
  }

 private:
  void Deliver(const ResponseBatch& responses) {
    responses.ForEach([this](std::string_view bytes) {
      WatchResponse response;
      if (on_response_ == nullptr) return;
      if (!response.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return;
      if (response.canceled() || !response.created()) Call(Error::kOk, response);
    });
    const size_t before = queued_.fetch_sub(responses.size());
    const bool falls_low = before > low_bytes_ && before - responses.size() <= low_bytes_;
    if (falls_low && stream_ != nullptr) stream_->OnWritable();
  }
  void Call(Error error, const WatchResponse& response) {
    // The callback may end the subscription.
    const std::shared_ptr<const WatchCallback> on_response = on_response_;
    if (on_response != nullptr) (*on_response)(error, response);
  }

  base::Executor& executor_;
  const size_t low_bytes_;  // below this much in the queue the hub may go on
  std::atomic<size_t> queued_{0};
  // On the executor only; null once disconnected.
  std::shared_ptr<const WatchCallback> on_response_;
  WatchStream* stream_ = nullptr;
};

LocalClient::Subscription::~Subscription() {
  sink_->Disconnect();
}

std::unique_ptr<LocalClient::Subscription> LocalClient::Watch(const etcdserverpb::WatchCreateRequest& request,
                                                              WatchCallback on_response) {
  std::unique_ptr<Subscription> subscription(new Subscription());
  subscription->sink_ = std::make_shared<Subscription::Sink>(
      executor_, gate_.keys().max_queued_watch_bytes() / 2, std::move(on_response));
  subscription->stream_ = gate_.keys().Watch(caller_, subscription->sink_);
  subscription->sink_->Connect(*subscription->stream_);
  etcdserverpb::WatchRequest message;
  *message.mutable_create_request() = request;
  subscription->stream_->OnRequest(message.SerializeAsString());
  return subscription;
}

}  // namespace kvd::server
