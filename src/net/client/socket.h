// A TCP or Unix domain socket, with or without TLS. It has the operations of an asio socket. There may be one
// read and one write at a time. Completion handlers run on the event loop after the operation has returned.
//
// Thread: that of the event loop, except for WriteNow.
// Ownership: the destructor closes the connection. A socket may be moved only while no operation is running.
#pragma once

#include <boost/asio/buffer.hpp>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/tls/tls_session.h"
#include "net/transport.h"

namespace kvd::net {

class Socket {
 public:
  using error_code = boost::system::error_code;
  using Done = std::function<void(error_code, size_t)>;

  explicit Socket(StreamSocket plain) : plain_(std::move(plain)) {}
  // TLS over an accepted socket, or over one that is connected to `host`. AsyncHandshake must be called
  // first.
  static absl::StatusOr<Socket> AcceptTls(StreamSocket socket, const TlsContext& context);
  static absl::StatusOr<Socket> ConnectTls(StreamSocket socket, const TlsContext& context,
                                           const std::string& host, TlsSession::Protocols protocols);
  ~Socket();
  Socket(Socket&&) = default;
  Socket& operator=(Socket&& other) noexcept;

  // Null if the connection does not use TLS.
  TlsSession* tls();
  // The underlying socket, for its options and address.
  StreamSocket& base();

  // REQUIRES: tls() != nullptr. Errors: kUnavailable if the handshake failed, kCancelled if the socket was
  // closed.
  void AsyncHandshake(std::function<void(absl::Status)> done);

  template <typename Handler>
  void async_read_some(boost::asio::mutable_buffer buffer, Handler&& done) {
    if (tls_ == nullptr) {
      plain_.async_read_some(buffer, std::forward<Handler>(done));
    } else {
      ReadTls(buffer, std::forward<Handler>(done));
    }
  }
  template <typename Handler>
  void async_write_some(boost::asio::const_buffer buffer, Handler&& done) {
    if (tls_ == nullptr) {
      plain_.async_write_some(buffer, std::forward<Handler>(done));
    } else {
      WriteTls(buffer, std::forward<Handler>(done));
    }
  }
  // Writes the whole buffer. `done` gets the number of bytes that were written.
  void AsyncWriteAll(boost::asio::const_buffer buffer, Done done);
  // Writes as much of `bytes` as the socket accepts immediately, and returns their number. A full socket is no
  // error. The next write must begin with the rest of `bytes`. Any thread may call it, also during a read, but
  // not during another write or close.
  size_t WriteNow(std::string_view bytes, error_code& error);

  // Closes the sending side.
  void ShutdownSend();
  void close(error_code& error);

 private:
  class Stream;

  explicit Socket(std::shared_ptr<Stream> stream);
  void ReadTls(boost::asio::mutable_buffer buffer, Done done);
  void WriteTls(boost::asio::const_buffer buffer, Done done);

  StreamSocket plain_;
  // If set, it owns the socket, and plain_ is unused. Running operations hold references to it.
  std::shared_ptr<Stream> tls_;
};

}  // namespace kvd::net
