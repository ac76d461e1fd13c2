#include "client/prefix_transport.h"

#include "client/codec.h"
#include "client/connection.h"

namespace kvd::embed {
namespace {

// Has an overload for each message with keys.
struct Confinement {
  std::string prefix;

  // The empty key stays an error.
  template <typename Message>
  void operator()(Message& request) const requires requires {
    request.range_end();
  }
  {
    const std::string& end = request.range_end();
    if (request.key().empty() && end.empty()) return;
    request.mutable_key()->insert(0, prefix);
    if (!end.empty())
      request.set_range_end(end == std::string(1, '\0') ? KeyRange::Prefix(prefix).range_end()
                                                        : prefix + end);
  }
  void operator()(pb::PutRequest& request) const {
    if (!request.key().empty()) request.mutable_key()->insert(0, prefix);
  }
  void operator()(pb::TxnRequest& request) const {
    All(request.mutable_compare());
    All(request.mutable_success());
    All(request.mutable_failure());
  }
  void operator()(pb::RequestOp& op) const {
    if (op.has_request_range()) (*this)(*op.mutable_request_range());
    if (op.has_request_put()) (*this)(*op.mutable_request_put());
    if (op.has_request_delete_range()) (*this)(*op.mutable_request_delete_range());
    if (op.has_request_txn()) (*this)(*op.mutable_request_txn());
  }
  void operator()(pb::WatchRequest& request) const { (*this)(*request.mutable_create_request()); }
  void operator()(pb::LeaseTimeToLiveRequest&) const {}

  void operator()(mvccpb::KeyValue& kv) const { kv.mutable_key()->erase(0, prefix.size()); }
  void operator()(pb::RangeResponse& response) const { All(response.mutable_kvs()); }
  void operator()(pb::DeleteRangeResponse& response) const { All(response.mutable_prev_kvs()); }
  void operator()(pb::TxnResponse& response) const { All(response.mutable_responses()); }
  void operator()(pb::WatchResponse& response) const { All(response.mutable_events()); }
  void operator()(pb::PutResponse& response) const {
    if (response.has_prev_kv()) (*this)(*response.mutable_prev_kv());
  }
  void operator()(mvccpb::Event& event) const {
    (*this)(*event.mutable_kv());
    if (event.has_prev_kv()) (*this)(*event.mutable_prev_kv());
  }
  void operator()(pb::ResponseOp& op) const {
    if (op.has_response_range()) (*this)(*op.mutable_response_range());
    if (op.has_response_put()) (*this)(*op.mutable_response_put());
    if (op.has_response_delete_range()) (*this)(*op.mutable_response_delete_range());
    if (op.has_response_txn()) (*this)(*op.mutable_response_txn());
  }
  void operator()(pb::LeaseTimeToLiveResponse& response) const {
    for (const std::string& key : std::exchange(*response.mutable_keys(), {})) {
      if (key.size() > prefix.size() && key.starts_with(prefix)) response.add_keys(key.substr(prefix.size()));
    }
  }

  void All(auto* messages) const {
    for (auto& message : *messages) (*this)(message);
  }

  // Bytes that cannot be parsed become an invalid tag, which their receiver refuses.
  template <typename Message>
  std::string Rewrite(const std::string& bytes) const {
    Message message;
    if (!ParseRequest(bytes, &message, 2 * kMaxTxnDepth + 2)) return "\xff";
    (*this)(message);
    return message.SerializeAsString();
  }
};

class PrefixTransport final : public Transport {
 public:
  PrefixTransport(const std::string& prefix, std::unique_ptr<Transport> inner)
      : keys_{prefix}, inner_(std::move(inner)) {}

  void Unary(Request request, Reply reply) override {
    Confine<pb::RangeRequest, pb::RangeResponse>("/Range", request, reply);
    Confine<pb::PutRequest, pb::PutResponse>("/Put", request, reply);
    Confine<pb::DeleteRangeRequest, pb::DeleteRangeResponse>("/DeleteRange", request, reply);
    Confine<pb::TxnRequest, pb::TxnResponse>("/Txn", request, reply);
    Confine<pb::LeaseTimeToLiveRequest, pb::LeaseTimeToLiveResponse>("/LeaseTimeToLive", request, reply);
    inner_->Unary(std::move(request), std::move(reply));
  }

  // A stream has one watch, so only its first message has keys.
  std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) override {
    if (std::string_view(request.method).ends_with("/Watch")) {
      request.first_message = keys_.Rewrite<pb::WatchRequest>(request.first_message);
      events.on_message = [this, next = events.on_message](const std::string& bytes) {
        next(keys_.Rewrite<pb::WatchResponse>(bytes));
      };
    }
    return inner_->Open(std::move(request), std::move(events));
  }

  uint64_t route() const override { return inner_->route(); }
  Status Reachability(const std::string& endpoint) override { return inner_->Reachability(endpoint); }
  void Refuse(const Status& why) override { inner_->Refuse(why); }
  void Stop() override { inner_->Stop(); }

 private:
  template <typename Message, typename Response>
  void Confine(std::string_view method, Request& request, Reply& reply) const {
    if (!std::string_view(request.method.name).ends_with(method)) return;
    request.message = std::make_shared<const std::string>(keys_.Rewrite<Message>(*request.message));
    reply = [keys = keys_, next = std::move(reply)](Status status, const std::string& bytes) mutable {
      next(std::move(status), keys.Rewrite<Response>(bytes));
    };
  }

  const Confinement keys_;
  const std::unique_ptr<Transport> inner_;
};

}  // namespace

std::unique_ptr<Transport> WithPrefix(const std::string& prefix, std::unique_ptr<Transport> inner) {
  if (prefix.empty()) return inner;
  return std::make_unique<PrefixTransport>(prefix, std::move(inner));
}

}  // namespace kvd::embed
