#include "client_socket.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>

namespace kvd::bench {
namespace {

SSL_CTX* NewTlsContext() {
  SSL_CTX* context = SSL_CTX_new(TLS_client_method());
  const char* authority = std::getenv("KVBENCH_CACERT");
  const char* certificate = std::getenv("KVBENCH_CERT");
  const char* key = std::getenv("KVBENCH_KEY");
  bool usable = authority != nullptr && SSL_CTX_load_verify_file(context, authority) == 1;
  if (usable && certificate != nullptr) {
    usable = key != nullptr && SSL_CTX_use_certificate_chain_file(context, certificate) == 1 &&
             SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1;
  }
  if (!usable) {
    std::fputs("kvbench: https needs PEM files in KVBENCH_CACERT, and in KVBENCH_CERT and KVBENCH_KEY\n",
               stderr);
    ERR_print_errors_fp(stderr);
    std::exit(2);
  }
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
  constexpr unsigned char kHttp2[] = {2, 'h', '2'};
  SSL_CTX_set_alpn_protos(context, kHttp2, sizeof kHttp2);
  // The cipher that Go's clients prefer, so that all servers use the same one.
  SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_default_read_buffer_len(context, 256 << 10);
  std::signal(SIGPIPE, SIG_IGN);  // OpenSSL writes without MSG_NOSIGNAL
  return context;
}

std::optional<size_t> PlainResult(ssize_t n) {
  if (n > 0) return n;
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return 0;
  return std::nullopt;
}

std::optional<size_t> TlsResult(SSL* tls, int n) {
  if (n > 0) return n;
  const int error = SSL_get_error(tls, n);
  if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) return 0;
  ERR_clear_error();  // all connections share the queue of errors
  return std::nullopt;
}

}  // namespace

std::unique_ptr<ClientSocket> ClientSocket::Connect(std::string_view endpoint) {
  constexpr std::string_view kHttps = "https://";
  const bool secure = endpoint.starts_with(kHttps);
  if (secure) endpoint.remove_prefix(kHttps.size());
  const size_t colon = endpoint.rfind(':');
  if (colon == std::string_view::npos) return nullptr;
  const std::string host(endpoint.substr(0, colon));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  uint16_t port = 0;
  std::from_chars(endpoint.data() + colon + 1, endpoint.data() + endpoint.size(), port);
  address.sin_port = htons(port);
  if (inet_pton(AF_INET, host.c_str(), &address.sin_addr) != 1) return nullptr;
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return nullptr;
  std::unique_ptr<ClientSocket> made(new ClientSocket(fd, endpoint));
  const int on = 1;
  const bool ready = connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
                     setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
                     (!secure || made->Handshake(host)) &&
                     fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK) == 0;
  return ready ? std::move(made) : nullptr;
}

bool ClientSocket::Handshake(const std::string& host) {
  static SSL_CTX* const context = NewTlsContext();
  const timeval limit{.tv_sec = 10, .tv_usec = 0};
  setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  tls_ = SSL_new(context);
  SSL_set_fd(tls_, fd_);
  X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls_), host.c_str());
  if (SSL_connect(tls_) == 1) return true;
  ERR_print_errors_fp(stderr);
  return false;
}

ClientSocket::~ClientSocket() {
  SSL_free(tls_);
  close(fd_);
}

std::optional<size_t> ClientSocket::Send(std::string_view bytes) {
  if (!secure()) return PlainResult(send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL));
  return TlsResult(tls_, SSL_write(tls_, bytes.data(), static_cast<int>(bytes.size())));
}

std::optional<size_t> ClientSocket::Receive(void* buffer, size_t size) {
  if (!secure()) return PlainResult(recv(fd_, buffer, size, 0));
  return TlsResult(tls_, SSL_read(tls_, buffer, static_cast<int>(size)));
}

bool ClientSocket::has_buffered() const {
  return secure() && SSL_has_pending(tls_) == 1;
}

}  // namespace kvd::bench
