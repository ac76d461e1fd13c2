// Receives the messages that a peer sends to this member. It sends GET /raft/stream/... to the peer and
// decodes the response. When the connection fails or ends, it connects again after a pause. After a lost
// stream the first pauses are short, because a refused connection shows that the peer has stopped.
//
// Thread: the I/O thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "net/client/dial.h"
#include "net/peer/message_codec.h"
#include "net/peer/peer_core.h"

namespace kvd::net {

class Peer;

class StreamReader final : public PeerConnection {
 public:
  StreamReader(std::shared_ptr<PeerCore> core, std::shared_ptr<Peer> peer, StreamKind kind);
  ~StreamReader() override;

  void Start();
  // Closes the connection and makes no new one.
  void Stop();
  // Closes the connection. A new one follows after a pause.
  void Close(const absl::Status& why) override;
  void OnTick(base::Nanos now) override;

 private:
  void StartDial();
  void DropConnection();
  void Write();
  void Read();
  void OnRead(std::string_view bytes);
  void OnHead();
  void OnRefused();
  void OnBody(std::string_view bytes);
  void Fail(std::string_view action, const absl::Status& why);
  base::Nanos NextPause();
  std::shared_ptr<StreamReader> self() { return std::static_pointer_cast<StreamReader>(shared_from_this()); }

  const std::shared_ptr<PeerCore> core_;
  std::shared_ptr<Peer> peer_;
  const StreamKind kind_;
  bool stopped_ = false;
  uint64_t attempt_ =
      0;  // the number of the connection; handlers of earlier connections compare it and do nothing
  base::Nanos deadline_ = base::Nanos::max();
  base::Nanos pause_;                                  // before the next connection
  base::Nanos next_short_pause_ = base::Nanos::min();  // the earliest time for it
  std::string url_;
  HttpUrl server_;  // url_, parsed
  Route route_;
  std::shared_ptr<Dial> dial_;
  std::shared_ptr<Socket> socket_;  // running operations hold references, too
  std::string request_;
  std::unique_ptr<char[]> buffer_;
  bool have_head_ = false;
  bool is_leaving_ = false;  // the sending side is closed
  std::string head_bytes_;
  HttpHead head_;
  HttpBodyReader body_;
  std::string refusal_;  // the body of a response with another status than 200
  std::unique_ptr<StreamDecoder> decoder_;
  absl::Status last_failure_;  // equal failures in a row are logged once
};

}  // namespace kvd::net
