// The byte stream of a connection: a plain socket, or TLS over a socket. Reads and writes never block.
//
// Thread-safety: thread-compatible. Everything runs on the connection's I/O thread.
#pragma once

#include <sys/uio.h>

#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>

namespace kvd::net {

class TlsContext;

struct IoResult {
  enum Kind {
    kDone,
    kWouldBlock,
    kEnd
  } kind;            // kEnd: the peer has closed the connection, or an error occurred
  size_t bytes = 0;  // at least 1 for kDone
};

class Transport {
 public:
  virtual ~Transport() = default;
  // The common name of the peer's verified certificate; empty if there is none. After the first Read that
  // returned data.
  virtual std::string certificate_name() const { return {}; }
  // Whether the connection uses TLS. After the first Read that returned data.
  virtual bool secure() const { return false; }
  virtual IoResult Read(char* data, size_t size) = 0;
  virtual IoResult Write(const iovec* ranges, int count) = 0;
  // Calls `done` from the event loop when Read (Write) can make progress, and also after Close. There may be
  // one wait of each kind at a time.
  virtual void WaitReadable(std::function<void()> done) = 0;
  virtual void WaitWritable(std::function<void()> done) = 0;
  // Closes the sending side. The peer first reads everything that was written.
  virtual void ShutdownWrite() = 0;
  virtual void Close() = 0;
};

using StreamSocket = boost::asio::generic::stream_protocol::socket;

// "address:port", or "@" for a Unix domain socket.
std::string PeerName(const StreamSocket& socket);

std::unique_ptr<Transport> NewPlainTransport(StreamSocket socket);

// What a server chooses by ALPN: only HTTP/2, or both versions in an order.
enum class TlsOffer { kHttp2, kHttp2First, kHttp1First };

// TLS for an accepted socket. The first calls of Read do the handshake; if it fails, Read logs the reason and
// returns kEnd. Returns null if the context has no usable certificate.
std::unique_ptr<Transport> NewTlsTransport(StreamSocket socket, const TlsContext& context, TlsOffer offer,
                                           const std::string& peer);

// One of the two above, chosen by the first byte that the client sends.
std::unique_ptr<Transport> NewDetectingTransport(StreamSocket socket,
                                                 std::shared_ptr<const TlsContext> context, TlsOffer offer,
                                                 std::string peer);

// Turns off Nagle's delay, and turns on TCP keep-alive with etcd's times. The socket must be connected.
void TuneSocket(StreamSocket& socket);
// The first probe follows `idle` without traffic, further ones every `interval`. Both count in whole seconds.
// Nine probes without a response close the connection.
void SetKeepAlive(StreamSocket& socket, std::chrono::nanoseconds idle, std::chrono::nanoseconds interval);
// TuneSocket, and makes the socket non-blocking.
void TuneAccepted(StreamSocket& socket);

}  // namespace kvd::net
