#include "net/tls/tls_session.h"

#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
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
constexpr unsigned kHostFlags = X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;

bool IsAddress(const std::string& host) {
  unsigned char buffer[sizeof(in6_addr)];
  return inet_pton(AF_INET, host.c_str(), buffer) == 1 || inet_pton(AF_INET6, host.c_str(), buffer) == 1;
}

bool IsForHost(X509* certificate, const std::string& host) {
  if (IsAddress(host)) return X509_check_ip_asc(certificate, host.c_str(), 0) == 1;
  return X509_check_host(certificate, host.data(), host.size(), kHostFlags, nullptr) == 1;
}

// The last one if the subject has several, as in Go.
std::string CommonName(X509* certificate) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  int last = -1;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) last = at;
  if (last < 0) return {};
  unsigned char* utf8 = nullptr;
  const int length = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
  if (length < 0) return {};
  std::string name(reinterpret_cast<const char*>(utf8), static_cast<size_t>(length));
  OPENSSL_free(utf8);
  return name;
}

std::string SerialHex(X509* certificate) {
  BIGNUM* number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), nullptr);
  char* hex = number == nullptr ? nullptr : BN_bn2hex(number);
  std::string text = hex == nullptr ? "" : hex;
  OPENSSL_free(hex);
  BN_free(number);
  std::transform(text.begin(), text.end(), text.begin(), [](unsigned char c) { return tolower(c); });
  return text;
}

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
    case Protocols::kNone:
      break;
  }
  return "";
}

int ListIndex() {
  static const int index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  return index;
}

const unsigned char* Bytes(const char* text) {
  return reinterpret_cast<const unsigned char*>(text);
}

}  // namespace

struct TlsSession::Impl {
  Impl(const TlsContext& context, std::shared_ptr<const Loaded> now, Protocols wanted)
      : tls(context.impl()), loaded(std::move(now)), protocols(wanted), ssl(SSL_new(loaded->context)) {}

  static int ExIndex() {
    static const int index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
    return index;
  }
  static int Verify(int ok, X509_STORE_CTX* store);
  // Sees all messages of the protocol that are not data.
  static void OnMessage(int sent, int version, int type, const void* bytes, size_t size, SSL* ssl,
                        void* self);

  void Begin(int fd, int verify_mode);
  // Checks the peer's certificate against the options. Returns "" or the reason to refuse it.
  std::string Refusal(X509_STORE_CTX* store) const;
  Result Ended(int returned);
  bool LooksLikeTls();

  const std::shared_ptr<TlsContext::Impl> tls;
  const std::shared_ptr<const Loaded> loaded;
  const Protocols protocols;
  SocketState socket;  // outlives ssl, which refers to it
  const SslPtr ssl;
  int key_updates = 0;  // in the present call of Read
  bool needs_input = false;
  bool server = false;
  bool established = false;
  bool checked_first = false;
  bool plain_http = false;
  bool silent = false;
  std::string refusal;
  absl::Status error;
  unsigned long error_code = 0;
};

std::string TlsSession::Impl::Refusal(X509_STORE_CTX* store) const {
  const TlsOptions& options = tls->options;
  for (const auto& crl : loaded->revoked) {
    STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(store);
    for (int i = 0; i < sk_X509_num(chain); ++i) {
      X509* certificate = sk_X509_value(chain, i);
      X509_REVOKED* found = nullptr;
      // Like etcd, compare only the serial number and not the issuer.
      auto* serial = const_cast<ASN1_INTEGER*>(X509_get0_serialNumber(certificate));
      if (X509_CRL_get0_by_serial(crl.get(), &found, serial) == 1) {
        return base::StrCat("transport: certificate serial ", SerialHex(certificate), " revoked");
      }
    }
  }
  X509* leaf = X509_STORE_CTX_get0_cert(store);
  if (!options.allowed_cns.empty()) {
    const std::string name = CommonName(leaf);
    if (std::count(options.allowed_cns.begin(), options.allowed_cns.end(), name) == 0) {
      return base::StrCat("CommonName authentication failed (\"", name, "\")");
    }
  }
  const auto& hosts = options.allowed_hostnames;
  if (!hosts.empty() && std::none_of(hosts.begin(), hosts.end(),
                                     [leaf](const std::string& host) { return IsForHost(leaf, host); })) {
    return "client certificate authentication failed";
  }
  return "";
}

// OpenSSL wrongly regards a certificate as self-signed if it has the same subject as its authority and
// neither has a key identifier. It then does not look for the authority. This function searches for one that
// has signed the leaf.
static bool IsSignedByNamesake(X509_STORE_CTX* store) {
  X509* leaf = X509_STORE_CTX_get_current_cert(store);
  STACK_OF(X509)* authorities = X509_STORE_CTX_get1_certs(store, X509_get_issuer_name(leaf));
  bool good = false;
  for (int i = 0; i < sk_X509_num(authorities) && !good; ++i) {
    X509* authority = sk_X509_value(authorities, i);
    auto* names =
        static_cast<NAME_CONSTRAINTS*>(X509_get_ext_d2i(authority, NID_name_constraints, nullptr, nullptr));
    good = X509_check_ca(authority) != 0 && X509_cmp_current_time(X509_get0_notBefore(authority)) < 0 &&
           X509_cmp_current_time(X509_get0_notAfter(authority)) > 0 &&
           (names == nullptr || NAME_CONSTRAINTS_check(leaf, names) == X509_V_OK) &&
           X509_verify(leaf, X509_get0_pubkey(authority)) == 1;
    NAME_CONSTRAINTS_free(names);
  }
  sk_X509_pop_free(authorities, X509_free);
  ERR_clear_error();
  return good;
}

int TlsSession::Impl::Verify(int ok, X509_STORE_CTX* store) {
  if (ok != 1 && X509_STORE_CTX_get_error(store) == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT &&
      IsSignedByNamesake(store)) {
    X509_STORE_CTX_set_error(store, X509_V_OK);
    return 1;  // OpenSSL calls this function again for the other checks of the leaf.
  }
  if (ok != 1 || X509_STORE_CTX_get_error_depth(store) != 0) return ok;
  auto* ssl = static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto* self = static_cast<Impl*>(SSL_get_ex_data(ssl, ExIndex()));
  self->refusal = self->Refusal(store);
  if (self->refusal.empty()) return 1;
  X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REJECTED);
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
  SSL_set_ex_data(ssl.get(), ExIndex(), this);
  SSL_set_ex_data(ssl.get(), ListIndex(), const_cast<char*>(ProtocolList(protocols)));
  BIO* bio = NewSocketBio(socket);
  SSL_set_bio(ssl.get(), bio, bio);
  SSL_set_msg_callback(ssl.get(), OnMessage);
  SSL_set_msg_callback_arg(ssl.get(), this);
  SSL_set_verify(ssl.get(), verify_mode, &Impl::Verify);
}

absl::StatusOr<std::unique_ptr<TlsSession>> TlsSession::Accept(const TlsContext& context, int fd,
                                                               Protocols protocols) {
  const TlsOptions& options = context.options();
  if (options.cert_file.empty())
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
  const bool address = IsAddress(name);
  if (!address) SSL_set_tlsext_host_name(ssl, name.c_str());
  if (!options.skip_verify) {
    SSL_set_hostflags(ssl, kHostFlags);
    const int set = address ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name.c_str())
                            : SSL_set1_host(ssl, name.c_str());
    if (set != 1) return absl::InvalidArgumentError(base::StrCat("\"", name, "\" is no host"));
  }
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
  if (!refusal.empty()) {
    text = refusal;
  } else if (kind == SSL_ERROR_SYSCALL && code == 0) {
    silent = true;
    text = saved == 0 ? "EOF" : strerror(saved);
  } else if (reason == SSL_R_UNEXPECTED_EOF_WHILE_READING) {
    silent = true;
    text = "EOF";
  } else if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
    text = base::StrCat("tls: failed to verify certificate: ",
                        X509_verify_cert_error_string(SSL_get_verify_result(ssl.get())));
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
  if (recv(socket.fd, &first, 1, MSG_PEEK) != 1) return true;
  checked_first = true;
  if (first == kHandshakeRecord) return true;
  plain_http = first >= 'A' && first <= 'Z';
  error = absl::UnavailableError("tls: first record does not look like a TLS handshake");
  return false;
}

TlsSession::Result TlsSession::Handshake() {
  if (impl_->established) return {Result::kDone, 0};
  if (impl_->server && !impl_->checked_first && !impl_->LooksLikeTls()) return {Result::kFailed, 0};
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
  return {Result::kDone, 0};
}

TlsSession::Result TlsSession::Read(char* data, size_t size) {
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

bool TlsSession::ended_silently() const {
  return impl_->silent;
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
  tls_internal::X509Ptr certificate(SSL_get1_peer_certificate(impl_->ssl.get()));
  if (certificate == nullptr) return hosts;
  auto* names = static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate.get(), NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names, i);
    const bool address = name->type == GEN_IPADD;
    if (!address && name->type != GEN_DNS) continue;
    const ASN1_STRING* value = address ? name->d.iPAddress : name->d.dNSName;
    const auto length = static_cast<size_t>(ASN1_STRING_length(value));
    const unsigned char* bytes = ASN1_STRING_get0_data(value);
    if (!address) {
      hosts.names.emplace_back(reinterpret_cast<const char*>(bytes), length);
      continue;
    }
    char text[INET6_ADDRSTRLEN];
    const int family = length == 4 ? AF_INET : AF_INET6;
    if (length != 4 && length != 16) continue;
    if (inet_ntop(family, bytes, text, sizeof text) != nullptr) hosts.addresses.emplace_back(text);
  }
  GENERAL_NAMES_free(names);
  return hosts;
}

std::string TlsSession::PeerCommonName() const {
  tls_internal::X509Ptr certificate(SSL_get1_peer_certificate(impl_->ssl.get()));
  return certificate == nullptr ? std::string() : CommonName(certificate.get());
}

}  // namespace kvd::net
