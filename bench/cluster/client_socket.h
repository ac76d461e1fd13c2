// A non-blocking TCP connection of the load generator, with or without TLS.
//
// For TLS, the variable KVBENCH_CACERT names the file of the servers' authority. KVBENCH_CERT and KVBENCH_KEY
// name the client's certificate and key, if the servers want one.
//
// Thread-compatible. Ownership: owns the descriptor.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

struct ssl_st;

namespace kvd::bench {

class ClientSocket {
 public:
  // `endpoint` is "[https://]IPv4:PORT". Blocks during the handshake. Null if the connection or the handshake
  // fails. Ends the program with a message if the files for TLS cannot be used.
  static std::unique_ptr<ClientSocket> Connect(std::string_view endpoint);
  ~ClientSocket();
  ClientSocket(const ClientSocket&) = delete;
  ClientSocket& operator=(const ClientSocket&) = delete;

  int fd() const { return fd_; }
  bool secure() const { return tls_ != nullptr; }
  const std::string& authority() const { return authority_; }

  // Both return the number of bytes, 0 if they would block, and nothing if the connection has ended. After 0,
  // the next Send must begin with the same bytes.
  std::optional<size_t> Send(std::string_view bytes);
  std::optional<size_t> Receive(void* buffer, size_t size);
  // TLS has read bytes that Receive has not returned yet. epoll does not report them.
  bool has_buffered() const;

 private:
  ClientSocket(int fd, std::string_view authority) : fd_(fd), authority_(authority) {}
  bool Handshake(const std::string& host);

  const int fd_;
  const std::string authority_;
  ssl_st* tls_ = nullptr;
};

}  // namespace kvd::bench
