// A blocking connection for a short look at a port, with or without TLS. It verifies no certificate, and must
// not carry requests of the user.
//
// Thread-compatible. Errors: the text is for the user. Each call ends at the deadline.
#pragma once

#include <openssl/ssl.h>

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/channel/addresses.h"
#include "client/channel/route.h"

namespace kvd::channel {

class ProbeConnection {
 public:
  explicit ProbeConnection(absl::Time deadline) : deadline_(deadline) {}
  ~ProbeConnection();
  ProbeConnection(const ProbeConnection&) = delete;
  ProbeConnection& operator=(const ProbeConnection&) = delete;

  void Extend(absl::Duration time) { deadline_ += time; }
  // Connects to `address`, and asks for a tunnel if it is that of the route's proxy.
  absl::Status Open(const Route& route, const Address& address);
  // Shows the client certificate of the route, if it has one. `protocol` is offered by ALPN.
  absl::Status StartTls(const Route& route, std::string_view protocol);
  // Sends `request`, and returns the first bytes of the response: an HTTP head, or what one read gives.
  std::string Ask(std::string_view request);

  // What the TLS handshake has shown, also one that has failed.
  bool spoke_tls() const { return !server_chain_.empty() || !alert_.empty(); }
  const std::string& server_chain() const { return server_chain_; }  // PEM
  const std::string& alert() const { return alert_; }                // from the server; empty: none
  bool certificate_requested() const { return certificate_requested_; }
  bool protocol_accepted() const;
  bool timed_out() const { return timed_out_; }

 private:
  bool Wait(short events);
  void Send(std::string_view bytes);
  std::string Receive();
  // Exchanges bytes with the server as the TLS call with this result needs it. False if it cannot go on.
  bool Pump(int result);
  void Flush();
  std::string Read();

  absl::Time deadline_;
  int fd_ = -1;
  SSL* ssl_ = nullptr;  // reads and writes memory, so that a closed socket raises no SIGPIPE
  std::string server_chain_;
  std::string alert_;
  bool certificate_requested_ = false;
  bool timed_out_ = false;
};

}  // namespace kvd::channel
