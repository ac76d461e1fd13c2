#include "net/tls/tls_session.h"

#include <errno.h>
#include <openssl/err.h>
#include <string.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "net/tls/tls_internal.h"

namespace kvd::net {

using tls_internal::Loaded;
using tls_internal::SslPtr;
using tls_internal::TakeSslError;

namespace {

// The largest TLS record. Write combines smaller pieces to records of this size.
constexpr size_t kRecordBytes = 16384;
// How much one call of Read takes from the socket: what a buffer of 64 KiB needs if the records are full. A
// client can make each record as short as it likes, or fill it with padding.
constexpr size_t kReadBytes = size_t{80} * 1024;
// How many times the client may change its key within these bytes. Each time costs as much as several
// records.
constexpr int kMaxKeyUpdates = 16;
// The answer of Go's HTTP server to a plaintext request on a TLS port.
constexpr std::string_view kPlainAnswer =
    "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

// SSL_get_error needs an empty error queue. Looking at the queue is much faster than clearing it.
void ClearErrors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
  errno = 0;
}

// --- A BIO for sockets. OpenSSL's own one would raise SIGPIPE.

struct SocketState {
  int fd = -1;
  size_t may_read = 0;        // how many bytes SocketRead still returns before it reports that there are none
  bool more_follows = false;  // another record is written right after this one
};

SocketState& StateOf(BIO* bio) {
  return *static_cast<SocketState*>(BIO_get_data(bio));
}

int FinishIo(BIO* bio, ssize_t n, int retry) {
  BIO_clear_retry_flags(bio);
  if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) BIO_set_flags(bio, retry | BIO_FLAGS_SHOULD_RETRY);
  return static_cast<int>(n);
}

int SocketWrite(BIO* bio, const char* data, int size) {
  const SocketState& socket = StateOf(bio);
  // With MSG_MORE the kernel sends several records together, and the receiver wakes up once for them.
  const int flags = MSG_NOSIGNAL | (socket.more_follows ? MSG_MORE : 0);
  ssize_t n;
  do {
    n = send(socket.fd, data, static_cast<size_t>(size), flags);
  } while (n < 0 && errno == EINTR);
  return FinishIo(bio, n, BIO_FLAGS_WRITE);
}

int SocketRead(BIO* bio, char* data, int size) {
  SocketState& socket = StateOf(bio);
  ssize_t n;
  if (socket.may_read == 0) {
    // The caller waits until the socket is readable, which it may be already, and calls again.
    errno = EAGAIN;
    return FinishIo(bio, -1, BIO_FLAGS_READ);
  }
  do {
    n = recv(socket.fd, data, static_cast<size_t>(size), 0);
  } while (n < 0 && errno == EINTR);
  if (n == 0) BIO_set_flags(bio, BIO_FLAGS_IN_EOF);
  if (n > 0) socket.may_read -= std::min(socket.may_read, static_cast<size_t>(n));
  if (n > 0 && n < size) socket.may_read = 0;  // the socket is empty, so another recv would fail
  return FinishIo(bio, n, BIO_FLAGS_READ);
}

long SocketControl(BIO* bio, int command, long, void*) {
  if (command == BIO_CTRL_FLUSH) return 1;
  if (command == BIO_CTRL_EOF) return BIO_test_flags(bio, BIO_FLAGS_IN_EOF) != 0 ? 1 : 0;
  return 0;
}

BIO_METHOD* SocketMethod() {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made =
        BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK | BIO_TYPE_DESCRIPTOR, "kvd socket");
    BIO_meth_set_write(made, SocketWrite);
    BIO_meth_set_read(made, SocketRead);
    BIO_meth_set_ctrl(made, SocketControl);
    return made;
  }();
  return method;
}

BIO* NewSocketBio(SocketState& socket) {
  BIO* bio = BIO_new(SocketMethod());
  BIO_set_data(bio, &socket);
  BIO_set_init(bio, 1);
  return bio;
}

// --- ALPN.

using Protocols = TlsSession::Protocols;

// The list of protocols in the format of ALPN, the preferred one first. All results are static strings.
const char* ProtocolList(Protocols protocols) {
  switch (protocols) {
    case Protocols::kHttp1:
      return "\x08http/1.1";
    case Protocols::kHttp2:
      return "\x02h2";
    case Protocols::kHttp1AndHttp2:
      return "\x02h2\x08http/1.1";
    case Protocols::kHttp1First:
      return "\x08http/1.1\x02h2";
    case Protocols::kNone:
      break;
  }
  return "";
}

int ListIndex() {
  static const int index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  return index;
}

// What VerifyPeer needs for one connection, and its result.
struct PeerCheck {
  std::shared_ptr<TlsContext::Impl> tls;
  Loaded loaded;
  std::optional<std::string> host = {};  // of an outgoing connection
  std::string refusal = {};
  std::vector<tls_internal::X509Ptr> presented = {};  // empty if the peer is not verified
};

int CheckIndex() {
  static const int index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  return index;
}

// SNI has no addresses, and no final dot.
std::string NameForSni(const std::string& host) {
  if (tls_internal::ParseAddress(host.substr(0, host.find('%')))) return "";
  return host.substr(0, host.find_last_not_of('.') + 1);
}

const unsigned char* Bytes(const char* text) {
  return reinterpret_cast<const unsigned char*>(text);
}

}  // namespace

struct TlsSession::Impl {
  Impl(const TlsContext& context, Loaded now, Protocols wanted)
      : check{context.impl(), std::move(now)},
        protocols(wanted),
        ssl(SSL_new(check.loaded.identity->context.get())) {}

  ~Impl() { Unlist(); }

  // Sees all messages of the protocol that are not data.
  static void OnMessage(int sent, int version, int type, const void* bytes, size_t size, SSL* ssl,
                        void* self);

  void Begin(int fd, int verify_mode);
  // These add the connection to those that the context checks again, and remove it.
  void List();
  void Unlist();
  Result Ended(int returned);
  bool LooksLikeTls();

  PeerCheck check;
  const Protocols protocols;
  SocketState socket;  // outlives ssl, which refers to it
  const SslPtr ssl;
  std::shared_ptr<tls_internal::OpenConnection> listed;  // null if the peer is not verified
  int key_updates = 0;                                   // in the present call of Read
  bool needs_input = false;
  bool server = false;
  bool established = false;
  bool checked_first = false;
  bool plain_http = false;
  bool silent = false;
  absl::Status error;
  unsigned long error_code = 0;
};

int tls_internal::VerifyPeer(X509_STORE_CTX* store, void*) {
  auto* ssl = static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto* check = static_cast<PeerCheck*>(SSL_get_ex_data(ssl, CheckIndex()));
  IgnoreKeyUsage(X509_STORE_CTX_get0_cert(store));
  if (SSL_get_verify_mode(ssl) == SSL_VERIFY_NONE) return 1;
  STACK_OF(X509)* const presented = X509_STORE_CTX_get0_untrusted(store);
  for (int i = 0; i < sk_X509_num(presented); ++i)
    check->presented.push_back(Share(sk_X509_value(presented, i)));
  std::optional<Refusal> refusal =
      CheckPeer(check->tls->options, check->loaded, check->presented, check->host);
  if (!refusal) return 1;
  X509_STORE_CTX_set_error(store, refusal->code);
  check->refusal = std::move(refusal->text);
  return 0;
}

int tls_internal::SelectProtocol(SSL* ssl, const unsigned char** out, unsigned char* out_length,
                                 const unsigned char* offered, unsigned offered_length, void*) {
  const auto* ours = static_cast<const char*>(SSL_get_ex_data(ssl, ListIndex()));
  unsigned char* chosen = nullptr;
  const int outcome = SSL_select_next_proto(&chosen, out_length, Bytes(ours),
                                            static_cast<unsigned>(strlen(ours)), offered, offered_length);
  if (outcome != OPENSSL_NPN_NEGOTIATED) return SSL_TLSEXT_ERR_NOACK;
  *out = chosen;
  return SSL_TLSEXT_ERR_OK;
}

void TlsSession::Impl::OnMessage(int sent, int, int type, const void* bytes, size_t size, SSL* ssl,
                                 void* self) {
  if (sent != 0 || type != SSL3_RT_HANDSHAKE || size == 0) return;
  if (*static_cast<const unsigned char*>(bytes) != SSL3_MT_KEY_UPDATE) return;
  // This makes OpenSSL stop reading. It also ignores the records that are already in its buffer.
  if (++static_cast<Impl*>(self)->key_updates > kMaxKeyUpdates) SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN);
}

void TlsSession::Impl::Begin(int fd, int verify_mode) {
  socket.fd = fd;
  SSL_set_ex_data(ssl.get(), CheckIndex(), &check);
  SSL_set_ex_data(ssl.get(), ListIndex(), const_cast<char*>(ProtocolList(protocols)));
  BIO* bio = NewSocketBio(socket);
  SSL_set_bio(ssl.get(), bio, bio);
  SSL_set_msg_callback(ssl.get(), OnMessage);
  SSL_set_msg_callback_arg(ssl.get(), this);
  SSL_set_verify(ssl.get(), verify_mode, nullptr);
}

void TlsSession::Impl::List() {
  if (check.presented.empty()) return;
  listed = std::make_shared<tls_internal::OpenConnection>();
  listed->fd = socket.fd;
  listed->presented = std::move(check.presented);
  listed->is_outgoing = !server;
  listed->judged_by = check.loaded;
  check.tls->connections.Add(listed);
}

void TlsSession::Impl::Unlist() {
  if (listed != nullptr) check.tls->connections.Remove(listed);
}

absl::StatusOr<std::unique_ptr<TlsSession>> TlsSession::Accept(const TlsContext& context, int fd,
                                                               Protocols protocols) {
  const TlsOptions& options = context.options();
  if (options.cert_file.empty() && !options.issuer)
    return absl::FailedPreconditionError("the TLS context has no certificate for a server");
  auto loaded = context.impl()->Current(TlsContext::Impl::Side::kServer);
  if (!loaded.ok()) return loaded.status();
  auto impl = std::make_unique<Impl>(context, *std::move(loaded), protocols);
  if (impl->ssl == nullptr) return absl::InternalError(base::ToAbsl(TakeSslError()));
  impl->server = true;
  impl->Begin(
      fd, options.DemandsCertificate() ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE);
  SSL_set_accept_state(impl->ssl.get());
  return std::unique_ptr<TlsSession>(new TlsSession(std::move(impl)));
}

absl::StatusOr<std::unique_ptr<TlsSession>> TlsSession::Connect(const TlsContext& context, int fd,
                                                                const std::string& host,
                                                                Protocols protocols) {
  const TlsOptions& options = context.options();
  auto loaded = context.impl()->Current(TlsContext::Impl::Side::kClient);
  if (!loaded.ok()) return loaded.status();
  auto impl = std::make_unique<Impl>(context, *std::move(loaded), protocols);
  SSL* ssl = impl->ssl.get();
  if (ssl == nullptr) return absl::InternalError(base::ToAbsl(TakeSslError()));
  impl->Begin(fd, options.skip_verify ? SSL_VERIFY_NONE : SSL_VERIFY_PEER);
  const std::string& name = options.server_name.empty() ? host : options.server_name;
  impl->check.host = host;
  if (const std::string sni = NameForSni(name); !sni.empty()) SSL_set_tlsext_host_name(ssl, sni.c_str());
  if (const char* list = ProtocolList(protocols); *list != '\0') {
    SSL_set_alpn_protos(ssl, Bytes(list), static_cast<unsigned>(strlen(list)));
  }
  SSL_set_connect_state(ssl);
  return std::unique_ptr<TlsSession>(new TlsSession(std::move(impl)));
}

TlsSession::TlsSession(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
TlsSession::~TlsSession() = default;

// Translates the result of an OpenSSL call. Error texts are those of etcd where it has one.
TlsSession::Result TlsSession::Impl::Ended(int returned) {
  const int saved = errno;
  const int kind = SSL_get_error(ssl.get(), returned);
  if (kind == SSL_ERROR_WANT_READ) return {Result::kWantRead, 0};
  if (kind == SSL_ERROR_WANT_WRITE) return {Result::kWantWrite, 0};
  if (kind == SSL_ERROR_ZERO_RETURN) return {Result::kEnd, 0};
  const unsigned long code = ERR_peek_error();
  const int reason = ERR_GET_REASON(code);
  std::string text;
  if (!check.refusal.empty()) {
    text = check.refusal;
  } else if (kind == SSL_ERROR_SYSCALL && code == 0) {
    silent = true;
    text = saved == 0 ? "EOF" : strerror(saved);
  } else if (reason == SSL_R_UNEXPECTED_EOF_WHILE_READING) {
    silent = true;
    text = "EOF";
  } else if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
    text = "tls: client didn't provide a certificate";
  } else {
    text = TlsErrorText(code);
    error_code = code;
  }
  ERR_clear_error();
  error = absl::UnavailableError(base::ToAbsl(text));
  return {Result::kFailed, 0};
}

// Returns false if the client's first byte is not that of a TLS handshake; error is then set.
bool TlsSession::Impl::LooksLikeTls() {
  constexpr unsigned char kHandshakeRecord = 0x16;
  unsigned char first = 0;
  const ssize_t peeked = recv(socket.fd, &first, 1, MSG_PEEK);
  checked_first = peeked >= 0 || errno != EAGAIN;
  if (peeked != 1 || first == kHandshakeRecord) return true;
  plain_http = first >= 'A' && first <= 'Z';
  error = absl::UnavailableError("tls: first record does not look like a TLS handshake");
  return false;
}

TlsSession::Result TlsSession::Handshake() {
  if (impl_->established) return {Result::kDone, 0};
  if (impl_->server && !impl_->checked_first) {
    if (!impl_->LooksLikeTls()) return {Result::kFailed, 0};
    // OpenSSL must not take a first byte that arrives now: the next call would check the client's second flight.
    if (!impl_->checked_first) return {Result::kWantRead, 0};
  }
  ClearErrors();
  impl_->socket.may_read = kReadBytes;
  const int returned = SSL_do_handshake(impl_->ssl.get());
  if (returned != 1) {
    const Result result = impl_->Ended(returned);
    if (result.kind != Result::kEnd) return result;
    impl_->silent = true;
    impl_->error = absl::UnavailableError("EOF");
    return {Result::kFailed, 0};
  }
  impl_->established = true;
  impl_->List();
  return {Result::kDone, 0};
}

TlsSession::Result TlsSession::Read(char* data, size_t size) {
  if (impl_->listed != nullptr && impl_->listed->ended) {
    impl_->error = absl::UnavailableError("tls: the peer's certificate is no longer trusted");
    return {Result::kFailed, 0};
  }
  impl_->socket.may_read = kReadBytes;
  impl_->key_updates = 0;
  impl_->needs_input = false;
  size_t filled = 0;
  while (filled < size && !impl_->needs_input) {
    size_t n = 0;
    ClearErrors();
    const int returned = SSL_read_ex(impl_->ssl.get(), data + filled, size - filled, &n);
    if (returned == 1) {
      filled += n;
      impl_->needs_input = impl_->socket.may_read == 0 && SSL_has_pending(impl_->ssl.get()) == 0;
      continue;
    }
    if (impl_->key_updates > kMaxKeyUpdates) {
      impl_->error = absl::UnavailableError("tls: too many key updates");
      return {Result::kFailed, 0};
    }
    impl_->needs_input = SSL_get_error(impl_->ssl.get(), returned) == SSL_ERROR_WANT_READ;
    // The next call returns the same end or error again.
    if (filled > 0) break;
    return impl_->Ended(returned);
  }
  return {Result::kDone, filled};
}

bool TlsSession::needs_input() const {
  return impl_->needs_input;
}

TlsSession::Result TlsSession::Write(const iovec* ranges, int count) {
  std::array<char, kRecordBytes> together;
  size_t total = 0;
  for (int i = 0; i < count; ++i) total += ranges[i].iov_len;
  size_t taken = 0;  // bytes that were written
  int at = 0;
  size_t skip = 0;  // bytes of ranges[at] that were written
  while (true) {
    while (at < count && skip == ranges[at].iov_len) {
      ++at;
      skip = 0;
    }
    if (at == count) break;
    const char* piece = static_cast<const char*>(ranges[at].iov_base) + skip;
    size_t size = std::min(ranges[at].iov_len - skip, kRecordBytes);
    if (size < kRecordBytes && at + 1 < count) {
      size_t from = skip;
      size = 0;
      for (int i = at; i < count && size < kRecordBytes; ++i) {
        const size_t n = std::min(ranges[i].iov_len - from, kRecordBytes - size);
        // An empty range may have no address.
        if (n > 0) memcpy(together.data() + size, static_cast<const char*>(ranges[i].iov_base) + from, n);
        size += n;
        from = 0;
      }
      piece = together.data();
    }
    size_t n = 0;
    ClearErrors();
    impl_->socket.more_follows = taken + size < total;
    const int returned = SSL_write_ex(impl_->ssl.get(), piece, size, &n);
    impl_->socket.more_follows = false;
    if (returned != 1) {
      if (taken > 0) break;  // the next call continues with the rest and returns the same error
      return impl_->Ended(returned);
    }
    taken += n;
    for (size_t left = n; left > 0;) {
      const size_t step = std::min(left, ranges[at].iov_len - skip);
      skip += step;
      left -= step;
      if (skip == ranges[at].iov_len && left > 0) {
        ++at;
        skip = 0;
      }
    }
  }
  return {Result::kDone, taken};
}

bool TlsSession::is_ending() const {
  return impl_->listed != nullptr && impl_->listed->is_ending;
}

void TlsSession::Close() {
  impl_->Unlist();
  Shutdown();
}

void TlsSession::Shutdown() {
  if (!impl_->established || !impl_->error.ok()) return;
  ERR_clear_error();
  SSL_shutdown(impl_->ssl.get());
  ERR_clear_error();
}

const absl::Status& TlsSession::error() const {
  return impl_->error;
}
unsigned long TlsSession::error_code() const {
  return impl_->error_code;
}

void TlsSession::Reject(std::string_view endpoint, std::string_view remote, const absl::Status& why) {
  AnswerPlainHttp();
  const std::string message = base::StrCat("rejected connection on ", endpoint, " endpoint");
  // Load balancers connect only to check that the port is open. That is not worth a warning.
  if (impl_->silent) {
    KVD_LOG(kDebug, message, {"remote-addr", remote}, {"server-name", ServerName()}, {"error", why});
  } else {
    KVD_LOG(kWarn, message, {"remote-addr", remote}, {"server-name", ServerName()}, {"error", why});
  }
}

void TlsSession::AnswerPlainHttp() {
  if (!impl_->plain_http) return;
  send(impl_->socket.fd, kPlainAnswer.data(), kPlainAnswer.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  shutdown(impl_->socket.fd, SHUT_WR);
  // Read the input: closing a socket with unread data resets the connection, and the client could lose the
  // answer.
  std::array<char, kRecordBytes> unread;
  recv(impl_->socket.fd, unread.data(), unread.size(), MSG_DONTWAIT);
}

std::string TlsErrorText(unsigned long code) {
  const int reason = ERR_GET_REASON(code);
  if (ERR_GET_LIB(code) == ERR_LIB_SSL && reason >= SSL_AD_REASON_OFFSET &&
      reason < SSL_AD_REASON_OFFSET + 256) {
    return base::StrCat("remote error: tls: ", SSL_alert_desc_string_long(reason - SSL_AD_REASON_OFFSET));
  }
  const char* text = ERR_reason_error_string(code);
  return base::StrCat("tls: ", text == nullptr ? "the connection is broken" : text);
}

std::string TlsSession::ServerName() const {
  const char* name = SSL_get_servername(impl_->ssl.get(), TLSEXT_NAMETYPE_host_name);
  return name == nullptr ? "" : name;
}

TlsSession::Hosts TlsSession::PeerHosts() const {
  Hosts hosts;
  const auto certificate =
      tls_internal::ParseCertificate(tls_internal::X509Ptr(SSL_get1_peer_certificate(impl_->ssl.get())));
  if (!certificate.ok()) return hosts;
  hosts.names = certificate->names.dns;
  for (const std::string& address : certificate->names.addresses)
    hosts.addresses.push_back(tls_internal::AddressText(address));
  hosts.only_client = !certificate->for_servers || (hosts.names.empty() && hosts.addresses.empty());
  return hosts;
}

std::string TlsSession::PeerCommonName() const {
  tls_internal::X509Ptr certificate(SSL_get1_peer_certificate(impl_->ssl.get()));
  return certificate == nullptr ? std::string() : tls_internal::CommonName(certificate.get());
}

}  // namespace kvd::net
