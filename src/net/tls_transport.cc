#include <boost/asio/post.hpp>
#include <utility>

#include "base/log.h"
#include "net/tls/tls_session.h"
#include "net/transport.h"

namespace kvd::net {
namespace {

class TlsTransport final : public Transport {
 public:
  TlsTransport(StreamSocket socket, std::unique_ptr<TlsSession> session, std::string peer)
      : socket_(std::move(socket)), session_(std::move(session)), peer_(std::move(peer)) {}

  std::string certificate_name() const override { return session_->PeerCommonName(); }
  bool secure() const override { return true; }

  IoResult Read(char* data, size_t size) override {
    if (!established_ && !Establish()) return blocked_;
    const TlsSession::Result result = session_->Read(data, size);
    may_have_more_ = result.kind == TlsSession::Result::kDone && result.bytes == size;
    return Result(result, &read_wait_, StreamSocket::wait_read);
  }

  IoResult Write(const iovec* ranges, int count) override {
    return Result(session_->Write(ranges, count), &write_wait_, StreamSocket::wait_write);
  }

  void WaitReadable(std::function<void()> done) override {
    // The session may have buffered input that it has already read from the socket.
    if (may_have_more_) return boost::asio::post(socket_.get_executor(), std::move(done));
    Wait(read_wait_, std::move(done));
  }
  void WaitWritable(std::function<void()> done) override { Wait(write_wait_, std::move(done)); }

  void ShutdownWrite() override {
    session_->Shutdown();
    boost::system::error_code ignored;
    socket_.shutdown(StreamSocket::shutdown_send, ignored);
  }

  void Close() override {
    session_->Close();
    boost::system::error_code ignored;
    socket_.close(ignored);
  }

 private:
  // Continues the handshake. Returns false if it is not complete; blocked_ is then the result for the caller.
  bool Establish() {
    const TlsSession::Result result = session_->Handshake();
    established_ = result.kind == TlsSession::Result::kDone;
    if (established_) return true;
    blocked_ = Result(result, &read_wait_, StreamSocket::wait_read);
    if (blocked_.kind == IoResult::kEnd) session_->Reject("client", peer_, session_->error());
    return false;
  }

  static IoResult Result(TlsSession::Result result, StreamSocket::wait_type* wait,
                         StreamSocket::wait_type usual) {
    *wait = usual;
    switch (result.kind) {
      case TlsSession::Result::kDone:
        return {IoResult::kDone, result.bytes};
      case TlsSession::Result::kWantRead:
        *wait = StreamSocket::wait_read;
        return {IoResult::kWouldBlock, 0};
      case TlsSession::Result::kWantWrite:
        *wait = StreamSocket::wait_write;
        return {IoResult::kWouldBlock, 0};
      case TlsSession::Result::kEnd:
      case TlsSession::Result::kFailed:
        break;
    }
    return {IoResult::kEnd, 0};
  }

  void Wait(StreamSocket::wait_type type, std::function<void()> done) {
    socket_.async_wait(type, [done = std::move(done)](const boost::system::error_code&) { done(); });
  }

  StreamSocket socket_;
  const std::unique_ptr<TlsSession> session_;
  const std::string peer_;
  bool established_ = false;
  bool may_have_more_ = false;
  IoResult blocked_{IoResult::kWouldBlock, 0};
  StreamSocket::wait_type read_wait_ = StreamSocket::wait_read;
  StreamSocket::wait_type write_wait_ = StreamSocket::wait_write;
};

// The server writes nothing before it has read something, so only reading and closing can precede the choice.
class DetectingTransport final : public Transport {
 public:
  DetectingTransport(StreamSocket socket, std::shared_ptr<const TlsContext> context, TlsOffer offer,
                     std::string peer)
      : socket_(std::move(socket)), context_(std::move(context)), offer_(offer), peer_(std::move(peer)) {}

  std::string certificate_name() const override { return chosen_->certificate_name(); }
  bool secure() const override { return chosen_->secure(); }

  IoResult Read(char* data, size_t size) override {
    if (chosen_ == nullptr) {
      constexpr char kTlsHandshakeRecord = 22;
      char first = 0;
      const ssize_t n = recv(socket_.native_handle(), &first, 1, MSG_PEEK | MSG_DONTWAIT);
      if (n <= 0) return {n < 0 && errno == EAGAIN ? IoResult::kWouldBlock : IoResult::kEnd};
      chosen_ = first == kTlsHandshakeRecord ? NewTlsTransport(std::move(socket_), *context_, offer_, peer_)
                                             : NewPlainTransport(std::move(socket_));
      if (chosen_ == nullptr) return {IoResult::kEnd};
    }
    return chosen_->Read(data, size);
  }
  IoResult Write(const iovec* ranges, int count) override { return chosen_->Write(ranges, count); }

  void WaitReadable(std::function<void()> done) override {
    if (chosen_ != nullptr) return chosen_->WaitReadable(std::move(done));
    socket_.async_wait(StreamSocket::wait_read,
                       [done = std::move(done)](const boost::system::error_code&) { done(); });
  }
  void WaitWritable(std::function<void()> done) override { chosen_->WaitWritable(std::move(done)); }

  void ShutdownWrite() override { chosen_->ShutdownWrite(); }
  void Close() override {
    if (chosen_ != nullptr) return chosen_->Close();
    boost::system::error_code ignored;
    socket_.close(ignored);
  }

 private:
  StreamSocket socket_;  // until the choice
  const std::shared_ptr<const TlsContext> context_;
  const TlsOffer offer_;
  const std::string peer_;
  std::unique_ptr<Transport> chosen_;
};

}  // namespace

std::unique_ptr<Transport> NewTlsTransport(StreamSocket socket, const TlsContext& context, TlsOffer offer,
                                           const std::string& peer) {
  TuneAccepted(socket);
  using Protocols = TlsSession::Protocols;
  auto session = TlsSession::Accept(context, socket.native_handle(),
                                    offer == TlsOffer::kHttp2        ? Protocols::kHttp2
                                    : offer == TlsOffer::kHttp2First ? Protocols::kHttp1AndHttp2
                                                                     : Protocols::kHttp1First);
  if (!session.ok()) {
    KVD_LOG(kWarn, "rejected connection on client endpoint", {"remote-addr", peer},
            {"error", session.status()});
    return nullptr;
  }
  return std::make_unique<TlsTransport>(std::move(socket), *std::move(session), peer);
}

std::unique_ptr<Transport> NewDetectingTransport(StreamSocket socket,
                                                 std::shared_ptr<const TlsContext> context, TlsOffer offer,
                                                 std::string peer) {
  return std::make_unique<DetectingTransport>(std::move(socket), std::move(context), offer, std::move(peer));
}

}  // namespace kvd::net
