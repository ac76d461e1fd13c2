// Sends messages to a peer, as the response to its GET /raft/stream/... request. The response has no end.
// Messages that arrive during a write are sent together in the next one, as one HTTP chunk.
//
// Threads: the I/O thread, except for TrySend. If no write is running, any thread may write a chunk to the
// socket. The I/O thread writes what the socket did not accept immediately, and handles errors. The socket is
// closed with mutex_ held, so no other thread can write to a closed file descriptor.
#pragma once

#include <array>
#include <memory>

#include "base/mutex.h"
#include "net/client/socket.h"
#include "net/peer/message_codec.h"
#include "net/peer/peer_core.h"
#include "net/peer/send_buffer.h"

namespace kvd::net {

class Peer;

class StreamWriter final : public PeerConnection {
 public:
  StreamWriter(std::shared_ptr<PeerCore> core, std::shared_ptr<Peer> peer, StreamKind kind, Socket socket);
  ~StreamWriter() override;

  // Writes the head of the response, then messages. REQUIRES: Peer::Attach has added this writer.
  void Start();
  // Sends the queued messages, unless a write is running.
  void Pump();
  // Sends the queued messages from any thread, without blocking. Returns false if Pump must continue.
  bool TrySend();
  void Close(const absl::Status& why) override;
  void OnTick(base::Nanos now) override;

 private:
  enum class State {
    kIdle,     // there is nothing to write
    kUnsent,   // the I/O thread must write the rest of buffer_ or handle error_
    kWriting,  // the I/O thread is writing buffer_
    kClosed,
  };

  // Fills buffer_ with queued messages. Returns false if there are none.
  bool FillChunk() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void BeginChunk() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void EndChunk() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Writes as much of buffer_ as the socket accepts immediately.
  void Send() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Starts an asynchronous write of buffer_. For the I/O thread only.
  void Write() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  void OnWritten(boost::system::error_code ec, size_t n);
  void WatchForClose();
  // `is_orderly`: the peer still reads what was written, and can get the queued messages in another way.
  void End(const absl::Status& why, bool is_orderly);
  std::shared_ptr<StreamWriter> self() { return std::static_pointer_cast<StreamWriter>(shared_from_this()); }

  const std::shared_ptr<PeerCore> core_;
  const std::shared_ptr<Peer> peer_;
  const StreamKind kind_;
  Socket socket_;
  bool closed_ = false;  // for the I/O thread only; other threads see State::kClosed

  base::Mutex mutex_;                                        // locked before Peer::mutex_
  State state_ ABSL_GUARDED_BY(mutex_) = State::kWriting;    // Start writes the head of the response
  boost::system::error_code error_ ABSL_GUARDED_BY(mutex_);  // of a write on another thread
  StreamEncoder encoder_ ABSL_GUARDED_BY(mutex_);
  SendBuffer buffer_ ABSL_GUARDED_BY(mutex_);  // not changed in state kWriting
  size_t begin_ ABSL_GUARDED_BY(mutex_) = 0;   // the first byte of buffer_ that was not written yet
  bool has_messages_ ABSL_GUARDED_BY(mutex_) =
      false;                                         // buffer_ has messages that were not written completely
  bool more_ ABSL_GUARDED_BY(mutex_) = false;        // the peer's queue has further messages
  base::Nanos progress_ ABSL_GUARDED_BY(mutex_){0};  // when the socket last accepted data
  std::array<char, 256> unexpected_;
};

}  // namespace kvd::net
