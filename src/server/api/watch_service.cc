#include "server/api/watch_service.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <string>
#include <utility>

#include "net/front_door.h"
#include "net/grpc_wire.h"
#include "server/api/call_helpers.h"
#include "server/api/leader_guard.h"
#include "server/observability/audit/audit_log.h"
#include "server/observability/usage/usage_meter.h"

namespace kvd::server {
namespace {

// A piece of a response is copied if it is smaller than this. A larger one is shared by all streams that send
// it.
constexpr size_t kSharedPieceBytes = 4096;
// Responses of fewer bytes are encoded at once. Larger ones are encoded when they are sent: until then they
// take less memory in the form that the hub gives them.
constexpr size_t kEncodedAtOnceBytes = 1024;
// The stream is read while its requests that wait for the hub have no more bytes than this. Each request
// counts as its size and kRequestOverhead.
constexpr size_t kMostWaitingBytes = size_t{64} * 1024;
constexpr size_t kRequestOverhead = 128;
// And while no more bytes than this wait for the client.
constexpr size_t kMostQueuedBytes = size_t{1} << 20;
static_assert(kMostQueuedBytes >= net::FrontDoorOptions{}.stream_high_bytes, "OnWritable must follow");

// Appends the pieces of response `i` to `bytes`. Before a shared piece, moves `bytes` to `message`.
void AppendPieces(const ResponseBatch& responses, size_t i, std::string& bytes, net::Message& message) {
  if (responses.longest_piece() < kSharedPieceBytes) return responses.AppendPieces(i, bytes);
  responses.ForEachPiece(i, [&](const base::SharedBytes& piece) {
    if (piece.size() < kSharedPieceBytes) {
      bytes.append(piece.view());
      return;
    }
    message.Append(net::Piece(std::exchange(bytes, std::string())));
    message.Append(net::Piece(piece));
  });
}

// Encodes responses from `*at` on, at least one and up to `max_bytes`. Small pieces are copied: that costs
// less than to count references to them.
net::Message Encode(const ResponseBatch& responses, size_t max_bytes, size_t* at) {
  net::Message message;
  std::string bytes;
  size_t left = std::min(max_bytes, responses.size());
  // One revision may have a gigabyte of small pieces, which a growing buffer would copy several times.
  const bool copies_all = responses.longest_piece() < kSharedPieceBytes;
  bytes.reserve(std::max(left, copies_all ? net::kGrpcPrefixBytes + responses.SizeOf(*at) : 0));
  do {
    const size_t size = responses.SizeOf(*at);
    char prefix[net::kGrpcPrefixBytes];
    net::StoreGrpcPrefix(prefix, static_cast<uint32_t>(size));
    bytes.append(prefix, sizeof prefix);
    responses.AppendHead(*at, bytes);
    AppendPieces(responses, *at, bytes, message);
    left -= std::min(left, sizeof prefix + size);
  } while (++*at < responses.count() && responses.SizeOf(*at) + net::kGrpcPrefixBytes <= left);
  if (message.size() == 0) return net::Message(std::move(bytes));
  message.Append(net::Piece(std::move(bytes)));
  return message;
}

// Encodes the responses for many watchers of a stream when they are sent.
class ResponseSource final : public net::MessageSource {
 public:
  explicit ResponseSource(ResponseBatch batch) : batch_(std::move(batch)) {}
  net::Message Next(size_t max_bytes) override { return Encode(batch_, max_bytes, &next_); }
  size_t CopiedBytes() const override {
    return batch_.longest_piece() < kSharedPieceBytes ? batch_.SizeOf(next_) : 0;
  }

 private:
  const ResponseBatch batch_;
  size_t next_ = 0;
};

// Passes the hub's responses to the gRPC stream, and pauses reading from the stream.
class GrpcSink final : public WatchSink {
 public:
  GrpcSink(std::shared_ptr<net::StreamCall> call, UsageMeter& meter)
      : call_(std::move(call)), meter_(meter), client_(meter.ClientOf(*call_)) {}
  void Send(ResponseBatch responses) override {
    const size_t size = responses.size();
    meter_.AddSent(client_, size);
    if (size > kEncodedAtOnceBytes) {
      call_->WriteFrom(size, std::make_unique<ResponseSource>(std::move(responses)));
      return;
    }
    size_t next = 0;
    call_->WriteFramed(Encode(responses, size, &next));
  }
  // While memory is short, a stream is full with less. Its watchers then read the history when the client is ready.
  size_t queued_bytes() override { return call_->PauseForMemory() ? SIZE_MAX : call_->queued_bytes(); }
  WatchClient client() const override {
    UsageMeter::Client named = UsageMeter::ClientNamed(client_);
    return {std::move(named.user), std::move(named.address)};
  }
  void RequestDone(size_t bytes) override {
    waiting_bytes_.fetch_sub(bytes + kRequestOverhead);
    if (MayRead()) call_->ResumeReading();
  }

  // On the I/O thread, for each request that is given to the hub.
  void RequestGiven(size_t bytes) {
    waiting_bytes_.fetch_add(bytes + kRequestOverhead);
    if (MayRead()) return;
    call_->PauseReading();
    if (MayRead()) call_->ResumeReading();  // RequestDone came before PauseReading
  }
  // On the I/O thread. If too many requests still wait, the next one pauses reading again.
  void Writable() { call_->ResumeReading(); }
  void Finish(absl::StatusCode code, std::string_view message) override {
    call_->Finish(static_cast<net::StatusCode>(code), std::string(message));
  }

 private:
  bool MayRead() { return waiting_bytes_.load() <= kMostWaitingBytes && queued_bytes() <= kMostQueuedBytes; }

  std::shared_ptr<net::StreamCall> call_;
  UsageMeter& meter_;
  const std::string client_;
  std::atomic<size_t> waiting_bytes_{0};
};

// Passes the client's requests to the hub.
class WatchHandler final : public net::StreamHandler {
 public:
  WatchHandler(std::shared_ptr<GrpcSink> sink, std::unique_ptr<WatchStream> stream)
      : sink_(std::move(sink)), stream_(std::move(stream)) {}
  void OnMessage(std::string_view message) override {
    sink_->RequestGiven(message.size());
    stream_->OnRequest(message);
  }
  void OnHalfClose() override {}  // the client still receives events
  void OnWritable() override {
    stream_->OnWritable();
    sink_->Writable();
  }
  void OnClosed() override { stream_->Close(); }

 private:
  std::shared_ptr<GrpcSink> sink_;
  std::unique_ptr<WatchStream> stream_;
};

}  // namespace

void WatchService::Register(Handlers& handlers) {
  handlers.AddBidi("/etcdserverpb.Watch/Watch", std::bind_front(&WatchService::Watch, this));
}

std::shared_ptr<net::StreamHandler> WatchService::Watch(const std::shared_ptr<net::StreamCall>& call) {
  leader_guard_.Add(call);
  auto sink = std::make_shared<GrpcSink>(call, meter_);
  KeyGate::OnWatch on_watch;
  if (audit_log_ != nullptr) {
    on_watch = [log = audit_log_, call](const Caller& who, const base::KeyInterval& keys, Error refused) {
      log->OnWatch(*call, who, keys, refused);
    };
  }
  auto stream = gate_.keys().Watch([this, call] { return gate_.CallerOf(*call); }, sink, std::move(on_watch));
  return std::make_shared<WatchHandler>(std::move(sink), std::move(stream));
}

}  // namespace kvd::server
