// A connection that was accepted on the peer port. It serves one HTTP/1.1 request at a time. A request for a
// stream hands the socket over to a StreamWriter and ends the session.
//
// Thread: the I/O thread. Memory: one request at a time.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <string_view>

#include "net/client/socket.h"
#include "net/peer/message_codec.h"
#include "net/peer/peer_core.h"

namespace kvd::net {

class AddressCheck;

class PeerSession final : public PeerConnection {
 public:
  PeerSession(std::shared_ptr<PeerCore> core, Socket socket);
  ~PeerSession() override;

  void Start();
  void Close(const absl::Status& why) override;
  void OnTick(base::Nanos now) override;
  bool has_running_request() const override { return state_ == State::kHandling; }

  // The functions below are for the handlers of a request.
  const HttpHead& head() const { return head_; }
  // Answers the request. The connection then continues with the next request, or closes if the body of this
  // one was not read completely.
  void Reply(const PeerResponse& response);
  // Answers with a text in the format of Go's http.Error.
  void ReplyText(int status, std::string_view text);
  // Reads the next part of the body.
  void ReadBody();
  // Reserves memory for the body of the request, until it is answered. Returns false if there is none: the
  // request is then refused with status 503 and kNoBodyMemory.
  bool ReserveBody(size_t bytes);
  static constexpr std::string_view kNoBodyMemory = "too many large requests on the peer port";
  bool closed() const { return closed_; }
  PeerCore& core() { return *core_; }
  std::shared_ptr<PeerSession> self() { return std::static_pointer_cast<PeerSession>(shared_from_this()); }

 private:
  // Receives the parts of a body; `last` is true for the final one. It must call ReadBody for the next part,
  // or reply.
  using OnBody = std::function<void(std::string_view piece, bool last)>;

  void ShakeHands();
  void CheckAddress();
  void Reject(const absl::Status& why);
  void NextRequest();
  void Read();
  void OnRead(std::string_view bytes);
  void OnHeadBytes();
  void RefuseHead(const absl::Status& why);
  void Dispatch();
  void RaftMessage();
  void RaftSnapshot();
  void RaftStream(std::string_view path);
  void Probing();
  void Custom(PeerTransport::PathHandler& handler, std::string path, std::string query);
  bool RequireMethod(std::string_view method);
  bool RequireCompatible();
  bool RequireGreeting(uint64_t from);
  void ReplyWithGreeting(int status, std::string_view text, uint64_t to);
  // `from` is the sender that the request names.
  void SetSender(uint64_t from);
  // Removes the connection from PeerCore.
  void Leave();
  void SetBodyDeadline();
  void DropCollected();
  // Reads the whole body to collected_ and calls `done`. Answers 413 if it is longer than max_bytes.
  void CollectBody(size_t max_bytes, std::function<void()> done);
  void OnMessageBody();
  void ConsumeBody();
  void WriteOut(bool then_close);
  void Linger();

  const std::shared_ptr<PeerCore> core_;
  Socket socket_;
  std::weak_ptr<AddressCheck> address_check_;
  std::unique_ptr<char[]> buffer_;
  size_t buffer_bytes_;
  std::string in_;   // received data that was not processed yet
  std::string out_;  // the response that is being written
  size_t written_ = 0;
  enum class State { kHead, kBody, kHandling, kWriting, kLinger } state_ = State::kHead;
  base::Nanos deadline_;
  HttpHead head_;
  HttpBodyReader body_;
  OnBody on_body_;
  std::string collected_;
  size_t reserved_bytes_ = 0;  // of BodyMemory
  bool unidentified_ = false;
  std::list<PeerConnection*>::iterator place_;  // in PeerCore::unidentified, if unidentified_
  uint64_t sender_ = 0;                         // who has identified the connection, otherwise
  base::Nanos body_begun_{0};
  uint64_t body_bytes_ = 0;
  bool client_certificate_ = false;
  bool closed_ = false;
};

}  // namespace kvd::net
