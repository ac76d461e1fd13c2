// One TLS connection over a non-blocking socket. If a call returns kWantRead or kWantWrite, the caller must
// wait until the socket is readable or writable, and then repeat the call.
//
// This header is for code in src/net only.
//
// Thread-safety: thread-compatible. Ownership: the caller owns the socket, and closes it only after Close or
// after the session is destroyed. Until then, CheckOpenConnections (tls_checks.h) may shut the socket down.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/tls/tls_context.h"

namespace kvd::net {

class TlsSession {
 public:
  // The protocols to offer with ALPN. kNone: do not use ALPN.
  enum class Protocols { kNone, kHttp1, kHttp2, kHttp1AndHttp2, kHttp1First };

  struct Result {
    enum Kind {
      kDone,
      kWantRead,
      kWantWrite,
      kEnd,
      kFailed
    } kind;            // kEnd: the peer has closed the TLS connection
    size_t bytes = 0;  // of Read and Write; at least 1 for kDone
  };

  // For an accepted socket. Errors: kFailedPrecondition if the context has no certificate.
  static absl::StatusOr<std::unique_ptr<TlsSession>> Accept(const TlsContext& context, int fd,
                                                            Protocols protocols);
  // For a socket that is connected to `host`, a name or an address.
  static absl::StatusOr<std::unique_ptr<TlsSession>> Connect(const TlsContext& context, int fd,
                                                             const std::string& host, Protocols protocols);
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // To be called until it returns kDone, before any other function.
  Result Handshake();
  // Reads up to `size` bytes. If it returns fewer, the next call must wait until the socket is readable. It
  // takes a limited amount from the socket, so there may be more. A peer that changes its keys all the time
  // gets kFailed.
  Result Read(char* data, size_t size);
  // True if the last Read has returned all that the session can decrypt. The caller can then wait until the
  // socket is readable without calling Read first.
  bool needs_input() const;
  // After kWantRead or kWantWrite, the next call must begin with the same bytes.
  Result Write(const iovec* ranges, int count);
  // Tells the peer that no more data follows, if the socket accepts the message immediately.
  void Shutdown();
  // Shutdown, before the caller closes the socket.
  void Close();
  // The peer is no longer trusted, and the socket is about to be shut down. The caller may end the connection in order.
  bool is_ending() const;

  // The reason after kFailed, as a text and as OpenSSL's error code (0 if the error is not from OpenSSL).
  const absl::Status& error() const;
  unsigned long error_code() const;
  // If the client has sent a plaintext HTTP request, answers that this port needs HTTPS.
  void AnswerPlainHttp();
  // Calls AnswerPlainHttp and logs why the connection is refused. `endpoint` is "client" or "peer", `remote`
  // the address of the other side.
  void Reject(std::string_view endpoint, std::string_view remote, const absl::Status& why);

  // The hosts that the peer's certificate names. Empty if the peer has no certificate.
  struct Hosts {
    std::vector<std::string> addresses, names;
    // The peer has a certificate with which it could not be a server: it names no host, or lacks serverAuth.
    bool only_client = false;
  };
  Hosts PeerHosts() const;
  // The common name in the peer's certificate, or "".
  std::string PeerCommonName() const;

 private:
  struct Impl;
  explicit TlsSession(std::unique_ptr<Impl> impl);

  // The server name that the client has requested (SNI).
  std::string ServerName() const;

  const std::unique_ptr<Impl> impl_;
};

// The text of one of OpenSSL's error codes.
std::string TlsErrorText(unsigned long code);

}  // namespace kvd::net
