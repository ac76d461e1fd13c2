#include "client/channel/probe_connection.h"

#include <openssl/err.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "client/channel/diagnosis.h"
#include "net/client/proxy.h"

namespace kvd::channel {
namespace {

constexpr size_t kProbeReadBytes = 4096;

absl::Status SystemError(int error) {
  return absl::UnavailableError(std::generic_category().message(error));
}

}  // namespace

ProbeConnection::~ProbeConnection() {
  SSL_free(ssl_);
  ERR_clear_error();
  if (fd_ >= 0) close(fd_);
}

bool ProbeConnection::Wait(short events) {
  pollfd wanted = {.fd = fd_, .events = events, .revents = 0};
  while (true) {
    const int64_t left = absl::ToInt64Milliseconds(deadline_ - base::SteadyNow());
    const int ready = poll(&wanted, 1, static_cast<int>(std::max<int64_t>(left, 0)));
    if (ready < 0 && errno == EINTR) continue;
    timed_out_ = ready == 0;
    return ready > 0;
  }
}

// The socket's buffer takes all of these few bytes. A failure shows at the next read.
void ProbeConnection::Send(std::string_view bytes) {
  (void)send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
}

std::string ProbeConnection::Receive() {
  if (base::SteadyNow() > deadline_) timed_out_ = true;
  if (timed_out_ || !Wait(POLLIN)) return "";
  std::string bytes(kProbeReadBytes, '\0');
  bytes.resize(static_cast<size_t>(std::max<ssize_t>(recv(fd_, bytes.data(), bytes.size(), 0), 0)));
  return bytes;
}

absl::Status ProbeConnection::Open(const Route& route, const Address& address) {
  fd_ = socket(address.socket.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd_ < 0) return SystemError(errno);
  if (connect(fd_, reinterpret_cast<const sockaddr*>(&address.socket), address.size) != 0) {
    if (errno != EINPROGRESS) return SystemError(errno);
    if (!Wait(POLLOUT)) return absl::DeadlineExceededError(kNoResponse);
    int error = 0;
    socklen_t size = sizeof(error);
    getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &size);
    if (error != 0) return SystemError(error);
  }
  if (!route.proxy) return absl::OkStatus();
  const std::string server = route.server.Authority();
  const std::string login = route.proxy_authorization.empty()
                                ? ""
                                : base::StrCat("Proxy-Authorization: ", route.proxy_authorization, "\r\n");
  const std::string head =
      Ask(base::StrCat("CONNECT ", server, " HTTP/1.1\r\nHost: ", server, "\r\n", login, "\r\n"));
  constexpr size_t kCodeAt = std::string_view("HTTP/1.1 ").size();
  if (!head.starts_with("HTTP/") || head.size() < kCodeAt + 3) return absl::UnavailableError(kNoResponse);
  if (head[kCodeAt] == '2') return absl::OkStatus();
  return absl::UnavailableError(base::StrCat("HTTP status ", head.substr(kCodeAt, 3)));
}

void ProbeConnection::Flush() {
  char bytes[kProbeReadBytes];
  for (int size = 0; (size = BIO_read(SSL_get_wbio(ssl_), bytes, sizeof(bytes))) > 0;) {
    Send({bytes, static_cast<size_t>(size)});
  }
}

bool ProbeConnection::Pump(int result) {
  const bool wants_bytes = SSL_get_error(ssl_, result) == SSL_ERROR_WANT_READ;
  Flush();
  if (!wants_bytes) return false;
  const std::string bytes = Receive();
  return !bytes.empty() && BIO_write(SSL_get_rbio(ssl_), bytes.data(), static_cast<int>(bytes.size())) > 0;
}

absl::Status ProbeConnection::StartTls(const Route& route, std::string_view protocol) {
  SSL_CTX* context = SSL_CTX_new(TLS_client_method());
  ssl_ = context == nullptr ? nullptr : SSL_new(context);
  SSL_CTX_free(context);
  if (ssl_ == nullptr) return absl::InternalError("OpenSSL cannot make a connection");
  SSL_set_bio(ssl_, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  if (route.tls != nullptr) route.tls->UseIdentity(ssl_).IgnoreError();  // Create has tried it
  std::string name = route.server.host;
  if (!net::IsIpAddress(name))
    SSL_ctrl(ssl_, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data());
  const std::string offer = static_cast<char>(protocol.size()) + std::string(protocol);
  SSL_set_alpn_protos(ssl_, reinterpret_cast<const unsigned char*>(offer.data()),
                      static_cast<unsigned>(offer.size()));
  SSL_set_msg_callback_arg(ssl_, this);
  SSL_set_msg_callback(
      ssl_, [](int sent, int, int type, const void* data, size_t size, SSL*, void* argument) {
        auto* self = static_cast<ProbeConnection*>(argument);
        const auto* bytes = static_cast<const unsigned char*>(data);
        if (sent != 0 || size < 2) return;
        if (type == SSL3_RT_HANDSHAKE && bytes[0] == SSL3_MT_CERTIFICATE_REQUEST)
          self->certificate_requested_ = true;
        if (type == SSL3_RT_ALERT && bytes[1] != SSL_AD_CLOSE_NOTIFY) {
          self->alert_ = bytes[1] == SSL_AD_CERTIFICATE_REQUIRED ? "certificate required"
                                                                 : SSL_alert_desc_string_long(bytes[1]);
        }
      });
  ERR_clear_error();
  int result = SSL_connect(ssl_);
  while (result != 1 && Pump(result)) result = SSL_connect(ssl_);
  Flush();
  server_chain_ = ToPem(SSL_get_peer_cert_chain(ssl_));
  if (result == 1) return absl::OkStatus();
  if (timed_out_) return absl::DeadlineExceededError(kNoResponse);
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  return absl::UnavailableError(base::StrCat(
      "the TLS handshake failed: ", reason != nullptr ? reason : "the server closed the connection"));
}

bool ProbeConnection::protocol_accepted() const {
  const unsigned char* protocol = nullptr;
  unsigned size = 0;
  SSL_get0_alpn_selected(ssl_, &protocol, &size);
  return size > 0;
}

std::string ProbeConnection::Read() {
  if (ssl_ == nullptr) return Receive();
  char bytes[kProbeReadBytes];
  int result = SSL_read(ssl_, bytes, sizeof(bytes));
  while (result <= 0 && Pump(result)) result = SSL_read(ssl_, bytes, sizeof(bytes));
  return {bytes, static_cast<size_t>(std::max(result, 0))};
}

std::string ProbeConnection::Ask(std::string_view request) {
  if (ssl_ == nullptr) {
    Send(request);
  } else {
    SSL_write(ssl_, request.data(), static_cast<int>(request.size()));
    Flush();
  }
  std::string response = Read();
  while (response.starts_with("HTTP/") && response.find("\r\n\r\n") == std::string::npos &&
         response.size() < kProbeReadBytes) {
    const std::string more = Read();
    if (more.empty()) break;
    response += more;
  }
  return response;
}

}  // namespace kvd::channel
