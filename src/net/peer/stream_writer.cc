#include "net/peer/stream_writer.h"

#include <boost/asio/buffer.hpp>
#include <utility>

#include "base/log.h"
#include "net/client/dial.h"
#include "net/peer/peer.h"

namespace kvd::net {
namespace asio = boost::asio;
using boost::system::error_code;

namespace {

// The approximate size of a chunk. The buffer's memory is released if it is more than four times as large.
constexpr size_t kWriteBytes = 1 << 20;
// Space for the line with the chunk's length in hexadecimal, which is written when the length is known.
constexpr size_t kChunkHead = 18;

}  // namespace

StreamWriter::StreamWriter(std::shared_ptr<PeerCore> core, std::shared_ptr<Peer> peer, StreamKind kind,
                           Socket socket)
    : core_(std::move(core)),
      peer_(std::move(peer)),
      kind_(kind),
      socket_(std::move(socket)),
      encoder_(kind),
      progress_(core_->Now()) {
  LimitUnacknowledged(socket_.base(), core_->options.write_timeout);
}

StreamWriter::~StreamWriter() = default;

void StreamWriter::Start() {
  core_->Track(shared_from_this());
  std::string head = HttpStatusLine(200);
  AppendHttpField(head, "X-Server-Version", core_->options.server_version);
  AppendHttpField(head, "X-Etcd-Cluster-ID", core_->cluster_hex);
  HttpFields greeting;
  core_->AddGreeting(peer_->id(), greeting);
  for (const auto& [name, value] : greeting.fields()) AppendHttpField(head, name, value);
  AppendHttpField(head, "Transfer-Encoding", "chunked");
  head += "\r\n";
  WatchForClose();
  base::MutexLock lock(mutex_);
  buffer_.Append(head);
  begin_ = 0;
  Write();
}

void StreamWriter::BeginChunk() {
  buffer_.Clear(4 * kWriteBytes);
  buffer_.Grow(kChunkHead);
}

void StreamWriter::EndChunk() {
  size_t payload = buffer_.size() - kChunkHead;
  buffer_.Append("\r\n");
  char* p = buffer_.mutable_data() + kChunkHead;
  *--p = '\n';
  *--p = '\r';
  for (size_t rest = payload; rest > 0; rest >>= 4) *--p = "0123456789abcdef"[rest & 15];
  begin_ = static_cast<size_t>(p - buffer_.data());
  progress_ = core_->Now();
  peer_->CountSent(payload);
}

bool StreamWriter::FillChunk() {
  std::vector<OutgoingMessage> messages = peer_->Take(kind_, kWriteBytes, &more_);
  if (messages.empty()) return false;
  has_messages_ = true;
  BeginChunk();
  for (const OutgoingMessage& m : messages) encoder_.Append(m, buffer_);
  EndChunk();
  return true;
}

void StreamWriter::Send() {
  state_ = State::kUnsent;
  begin_ += socket_.WriteNow({buffer_.data() + begin_, buffer_.size() - begin_}, error_);
  if (begin_ < buffer_.size()) return;
  has_messages_ = false;
  state_ = State::kIdle;
}

bool StreamWriter::TrySend() {
  if (!mutex_.TryLock()) return false;
  bool done = false;
  if (state_ == State::kIdle) {
    const bool filled = FillChunk();
    if (filled) Send();
    done = !filled || (state_ == State::kIdle && !more_);
  }
  mutex_.Unlock();
  return done;
}

void StreamWriter::Pump() {
  absl::Status failed;
  {
    base::MutexLock lock(mutex_);
    if (state_ == State::kIdle && FillChunk()) Send();
    // Write further chunks asynchronously, so that the thread can serve other connections between them.
    if (state_ == State::kIdle && more_ && FillChunk()) state_ = State::kUnsent;
    if (state_ != State::kUnsent) return;  // in state kWriting, OnWritten continues
    if (!error_) return Write();
    failed = SocketError("write", error_);
  }
  Close(failed);
}

void StreamWriter::Write() {
  state_ = State::kWriting;
  socket_.async_write_some(asio::buffer(buffer_.data() + begin_, buffer_.size() - begin_),
                           [self = self()](error_code ec, size_t n) {
                             if (self->closed_) return;
                             IoThread::Batch batch(self->core_->thread);
                             self->OnWritten(ec, n);
                           });
}

void StreamWriter::OnWritten(error_code ec, size_t n) {
  if (ec) return Close(SocketError("write", ec));
  {
    base::MutexLock lock(mutex_);
    begin_ += n;
    progress_ = core_->Now();
    if (begin_ < buffer_.size()) return Write();
    has_messages_ = false;
    state_ = State::kIdle;
  }
  Pump();
}

void StreamWriter::WatchForClose() {
  socket_.async_read_some(asio::buffer(unexpected_), [self = self()](error_code ec, size_t) {
    if (self->closed_) return;
    IoThread::Batch batch(self->core_->thread);
    if (!ec)
      return self->Close(absl::InvalidArgumentError("the peer sent data on a stream that only it may read"));
    if (ec != asio::error::eof) return self->Close(SocketError("stream", ec));
    self->End(absl::UnavailableError("closed by the peer"), /*is_orderly=*/true);
  });
}

void StreamWriter::OnTick(base::Nanos now) {
  if (socket_.tls() != nullptr && socket_.tls()->is_ending())
    return End(absl::UnavailableError("the certificate of this connection is no longer trusted"),
               /*is_orderly=*/true);
  bool stuck = false;
  {
    base::MutexLock lock(mutex_);
    if (state_ == State::kIdle) {
      if (now - progress_ < core_->options.heartbeat_interval) return;
      BeginChunk();
      encoder_.AppendHeartbeat(buffer_);
      EndChunk();
      return Write();
    }
    stuck = now - progress_ > core_->options.write_timeout;
  }
  if (stuck) Close(absl::DeadlineExceededError("write: no progress"));
}

void StreamWriter::Close(const absl::Status& why) {
  End(why, /*is_orderly=*/false);
}

void StreamWriter::End(const absl::Status& why, bool is_orderly) {
  if (std::exchange(closed_, true)) return;
  auto keep = shared_from_this();
  bool unsent;
  {
    base::MutexLock lock(mutex_);
    state_ = State::kClosed;
    unsent = has_messages_;
    error_code ignored;
    socket_.close(ignored);
  }
  core_->Untrack(this);
  if (core_->running() && !peer_->stopped()) {
    KVD_LOG(kWarn, "lost TCP streaming connection with remote peer",
            {"stream-writer-type", kind_ == StreamKind::kMsgApp ? "stream MsgApp v2" : "stream Message"},
            {"local-member-id", core_->member_hex}, {"remote-peer-id", peer_->hex_id()}, {"error", why});
  }
  peer_->Detach(kind_, this, unsent, is_orderly);
}

}  // namespace kvd::net
