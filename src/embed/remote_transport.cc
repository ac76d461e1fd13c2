#include "embed/remote_transport.h"

#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/client_unary_call.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/sync_stream.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <thread>
#include <utility>

namespace kvd::embed {
namespace {

using std::chrono::system_clock;

constexpr auto kLongestDial = std::chrono::seconds(2);       // before the next member is tried
constexpr auto kRetryPause = std::chrono::milliseconds(50);  // when none can be reached

grpc::ByteBuffer ToBuffer(const std::string& bytes) {
  const grpc::Slice slice(bytes);
  return grpc::ByteBuffer(&slice, 1);
}

std::string ToString(const grpc::ByteBuffer& buffer) {
  std::vector<grpc::Slice> slices;
  std::string bytes;
  if (!buffer.Dump(&slices).ok()) return bytes;
  for (const grpc::Slice& slice : slices)
    bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
  return bytes;
}

Status ToStatus(const grpc::Status& status) {
  return {static_cast<Code>(status.error_code()), status.error_message()};
}

void AddMetadata(const std::string& token, grpc::ClientContext* context) {
  // A member without a leader refuses at once, and the call goes to the next one.
  context->AddMetadata("hasleader", "true");
  if (!token.empty()) context->AddMetadata("token", token);
}

// Reads on a thread of its own, because gRPC cannot wait for a message with a limit of time.
class RemoteStream final : public Stream {
 public:
  // `on_failure` runs when the member has ended the stream with an error, on another thread.
  RemoteStream(std::shared_ptr<grpc::Channel> channel, const char* method, const std::string& token,
               std::function<void()> on_failure)
      : channel_(std::move(channel)) {
    AddMetadata(token, &context_);
    const grpc::internal::RpcMethod rpc(method, grpc::internal::RpcMethod::BIDI_STREAMING);
    stream_.reset(grpc::internal::ClientReaderWriterFactory<grpc::ByteBuffer, grpc::ByteBuffer>::Create(
        channel_.get(), rpc, &context_));
    reader_ = std::thread([this, on_failure = std::move(on_failure)] {
      grpc::ByteBuffer message;
      while (stream_->Read(&message)) answers_.Push(ToString(message), /*wait=*/true);
      const Status end = ToStatus(stream_->Finish());
      if (end.code() != Code::kCancelled) on_failure();
      answers_.End(end);
    });
  }
  ~RemoteStream() override {
    Cancel();
    reader_.join();
  }
  void Write(std::string message) override { stream_->Write(ToBuffer(message)); }
  MessageQueue& answers() override { return answers_; }
  void Cancel() override {
    answers_.End({Code::kCancelled, "context canceled"});
    context_.TryCancel();
  }

 private:
  const std::shared_ptr<grpc::Channel> channel_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::ClientReaderWriter<grpc::ByteBuffer, grpc::ByteBuffer>> stream_;
  MessageQueue answers_;
  std::thread reader_;
};

}  // namespace

RemoteTransport::RemoteTransport(const Client::Options& options) {
  std::shared_ptr<grpc::ChannelCredentials> credentials = grpc::InsecureChannelCredentials();
  if (!options.authority.empty())
    credentials = grpc::SslCredentials({options.authority, options.key, options.certificate});
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(-1);
  // Members that vanish are noticed, and tried again soon. More pings would be refused.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 5'000);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1'000);
  for (const std::string& endpoint : options.endpoints)
    channels_.push_back(grpc::CreateCustomChannel(endpoint, credentials, arguments));
}

std::shared_ptr<grpc::Channel> RemoteTransport::Connected(system_clock::time_point deadline,
                                                          const std::stop_token& stop) {
  for (size_t tries = 1;; ++tries) {
    const size_t current = current_.load();
    const std::shared_ptr<grpc::Channel>& channel = channels_[current % channels_.size()];
    const system_clock::time_point give_up = std::min(deadline, system_clock::now() + kLongestDial);
    grpc_connectivity_state state = channel->GetState(/*try_to_connect=*/true);
    while (state != GRPC_CHANNEL_READY && state != GRPC_CHANNEL_TRANSIENT_FAILURE &&
           channel->WaitForStateChange(state, give_up)) {
      state = channel->GetState(true);
    }
    if (state == GRPC_CHANNEL_READY) return channel;
    TryNext(current);
    if (system_clock::now() >= deadline || stop.stop_requested()) return nullptr;
    if (tries % channels_.size() == 0) std::this_thread::sleep_for(kRetryPause);
  }
}

Status RemoteTransport::Unary(const char* method, const std::string& token, Repeat repeat,
                              const std::string& request, std::string* response, const CallOptions& options) {
  const system_clock::time_point deadline = system_clock::now() + options.timeout;
  const grpc::internal::RpcMethod rpc(method, grpc::internal::RpcMethod::NORMAL_RPC);
  const grpc::ByteBuffer message = ToBuffer(request);
  Status status;
  for (size_t tries = 0; tries < channels_.size() + 1; ++tries) {
    const std::shared_ptr<grpc::Channel> channel = Connected(deadline, options.stop);
    if (options.stop.stop_requested()) return {Code::kCancelled, "context canceled"};
    if (channel == nullptr) return {Code::kUnavailable, "no member can be reached"};
    const size_t used = current_;
    grpc::ClientContext context;
    context.set_deadline(deadline);
    AddMetadata(token, &context);
    const std::stop_callback on_stop(options.stop, [&context] { context.TryCancel(); });
    grpc::ByteBuffer answer;
    status = ToStatus(grpc::internal::BlockingUnaryCall(channel.get(), rpc, &context, message, &answer));
    if (status.ok()) {
      *response = ToString(answer);
      return status;
    }
    if (status.code() != Code::kUnavailable && status.code() != Code::kDeadlineExceeded) return status;
    TryNext(used);
    // A member says "no leader" only of a request that it has not proposed.
    const bool may_repeat = repeat == Repeat::kYes || status.message() == "etcdserver: no leader";
    if (!may_repeat || status.code() == Code::kDeadlineExceeded) return status;
  }
  return status;
}

std::unique_ptr<Stream> RemoteTransport::Open(const char* method, const std::string& token) {
  std::shared_ptr<grpc::Channel> channel = Connected(system_clock::now() + kLongestDial, {});
  const size_t used = current_;
  if (channel == nullptr) channel = channels_[used % channels_.size()];
  return std::make_unique<RemoteStream>(std::move(channel), method, token, [this, used] { TryNext(used); });
}

}  // namespace kvd::embed
