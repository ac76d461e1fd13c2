#include "net/tls/tls_session.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

#include "net/tls/certificate_check.h"
#include "net/tls/tls_checks.h"
#include "tls/certificates.h"
#include "tls/openssl_client.h"

namespace kvd::net {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Kind = TlsSession::Result::Kind;

std::string ReadText(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path, std::ios::binary).rdbuf();
  return text.str();
}

// Two sessions that are connected by a pair of sockets.
struct Pair {
  Pair() { EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0); }
  ~Pair() {
    for (int fd : fds) {
      if (fd >= 0) close(fd);
    }
  }

  // Does both handshakes. Returns false if one of them has failed.
  bool Shake(const TlsContext& server_context, const TlsContext& client_context,
             const std::string& host = "127.0.0.1") {
    auto accepted = TlsSession::Accept(server_context, fds[0], TlsSession::Protocols::kHttp1AndHttp2);
    auto connected = TlsSession::Connect(client_context, fds[1], host, TlsSession::Protocols::kHttp2);
    EXPECT_TRUE(accepted.ok()) << accepted.status();
    EXPECT_TRUE(connected.ok()) << connected.status();
    server = *std::move(accepted);
    client = *std::move(connected);
    bool server_done = false, client_done = false;
    for (int i = 0; i < 20 && !(server_done && client_done); ++i) {
      if (!client_done) client_done = Step(*client, fds[1]);
      if (!server_done) server_done = Step(*server, fds[0]);
      if (failed) break;
    }
    if (failed) {
      // Let the other side see the end of the connection.
      char byte;
      if (client->error().ok()) (void)(client_done ? client->Read(&byte, 1) : client->Handshake());
      if (server->error().ok()) (void)(server_done ? server->Read(&byte, 1) : server->Handshake());
    }
    return server_done && client_done;
  }

  bool Step(TlsSession& session, int fd) {
    const TlsSession::Result result = session.Handshake();
    if (result.kind == Kind::kFailed) {
      failed = true;
      shutdown(fd, SHUT_WR);
    }
    return result.kind == Kind::kDone;
  }

  int fds[2] = {-1, -1};
  bool failed = false;
  std::unique_ptr<TlsSession> server, client;
};

class TlsSessionTest : public ::testing::Test {
 protected:
  TlsSessionTest() : ca_(dir_, "ca"), other_ca_(dir_, "other-ca") {
    ca_.Issue("server", {.common_name = "server"});
    ca_.Issue("client", {.common_name = "client"});
  }

  TlsOptions ServerOptions(const std::string& name = "server") {
    TlsOptions options;
    options.cert_file = dir_.Path(name + ".pem");
    options.key_file = dir_.Path(name + ".key");
    return options;
  }
  TlsOptions ClientOptions(const std::string& name = "") {
    TlsOptions options;
    if (!name.empty()) options = ServerOptions(name);
    options.trusted_ca_file = ca_.file();
    return options;
  }
  static std::shared_ptr<const TlsContext> Make(const TlsOptions& options) {
    auto context = TlsContext::Create(options);
    EXPECT_TRUE(context.ok()) << context.status();
    return *context;
  }
  // Returns the error text of a failed handshake, or "".
  std::string ServerRefusal(const TlsContext& server, const TlsContext& client) {
    Pair pair;
    if (pair.Shake(server, client)) return "";
    EXPECT_FALSE(pair.client->error().ok());
    return std::string(pair.server->error().message());
  }
  std::string ClientRefusal(const TlsContext& server, const TlsContext& client,
                            const std::string& host = "127.0.0.1") {
    Pair pair;
    if (pair.Shake(server, client, host)) return "";
    EXPECT_FALSE(pair.server->error().ok());
    return std::string(pair.client->error().message());
  }

  CertificateDir dir_;
  TestAuthority ca_, other_ca_;
};

TEST_F(TlsSessionTest, DataArrivesInBothDirections) {
  Pair pair;
  ASSERT_TRUE(pair.Shake(*Make(ServerOptions()), *Make(ClientOptions())));
  std::string ping = "ping";
  const iovec ranges[] = {{ping.data(), 2}, {nullptr, 0}, {ping.data() + 2, 2}};
  EXPECT_EQ(pair.client->Write(ranges, 3).bytes, 4u);
  char got[16];
  TlsSession::Result read = pair.server->Read(got, sizeof got);
  EXPECT_EQ(std::string(got, read.bytes), "ping");
  EXPECT_EQ(pair.server->Read(got, sizeof got).kind, Kind::kWantRead);
  const iovec back[] = {{ping.data(), 4}};
  EXPECT_EQ(pair.server->Write(back, 1).bytes, 4u);
  EXPECT_EQ(pair.client->Read(got, 3).bytes, 3u);
  EXPECT_EQ(pair.client->Read(got, sizeof got).bytes, 1u);
  // A TLS shutdown and a lost connection have different results.
  pair.client->Shutdown();
  EXPECT_EQ(pair.server->Read(got, sizeof got).kind, Kind::kEnd);
  shutdown(pair.fds[0], SHUT_WR);
  EXPECT_EQ(pair.client->Read(got, sizeof got).kind, Kind::kFailed);
}

class TlsSessionLimits : public TlsSessionTest {
 protected:
  TlsSessionLimits() {
    auto accepted =
        TlsSession::Accept(*Make(ServerOptions()), pair_.fds[0], TlsSession::Protocols::kHttp1AndHttp2);
    EXPECT_TRUE(accepted.ok()) << accepted.status();
    server_ = *std::move(accepted);
    bool client_done = false, server_done = false;
    for (int i = 0; i < 20 && !(client_done && server_done); ++i) {
      client_done = client_.Handshake();
      server_done = server_->Handshake().kind == Kind::kDone;
    }
    EXPECT_TRUE(client_done && server_done);
  }

  Pair pair_;
  OpenSslClient client_{pair_.fds[1]};
  std::unique_ptr<TlsSession> server_;
  char buffer_[65536];
};

// One call must not read as long as the client sends, because other connections wait for the thread.
TEST_F(TlsSessionLimits, Read_TakesLimitedInputAtATime) {
  ASSERT_TRUE(client_.SendPadded("0123456789"));
  std::string all;
  for (int calls = 0; all.size() < 10 && calls < 20; ++calls) {
    const TlsSession::Result result = server_->Read(buffer_, sizeof buffer_);
    EXPECT_LE(result.bytes, 6u);
    all.append(buffer_, result.bytes);
  }
  EXPECT_EQ(all, "0123456789");
}

TEST_F(TlsSessionLimits, Read_FewKeyUpdatesAccepted_ManyEndTheConnection) {
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(client_.UpdateKeys());
  ASSERT_TRUE(client_.Send("x"));
  EXPECT_EQ(server_->Read(buffer_, sizeof buffer_).bytes, 1u);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(client_.UpdateKeys());
  ASSERT_TRUE(client_.Send("x"));
  EXPECT_EQ(server_->Read(buffer_, sizeof buffer_).kind, Kind::kFailed);
  EXPECT_THAT(std::string(server_->error().message()), HasSubstr("key updates"));
}

// Writes many ranges of different sizes to a socket with a small buffer.
TEST_F(TlsSessionTest, BlockedWritesContinueWhereTheyStopped) {
  Pair pair;
  ASSERT_TRUE(pair.Shake(*Make(ServerOptions()), *Make(ClientOptions())));
  std::string sent;
  for (size_t i = 0; sent.size() < 3'000'000; ++i) sent += std::to_string(i) + ",";
  std::string got;
  size_t at = 0, blocked = 0;
  for (size_t turn = 0; got.size() < sent.size() && turn < 1'000'000; ++turn) {
    std::vector<iovec> ranges;
    const size_t sizes[] = {1, 70'000, 3, 500, 20'000, 16'384, 9};
    size_t from = at;
    for (size_t i = 0; i < 7 && from < sent.size(); ++i) {
      const size_t n = std::min(sizes[i], sent.size() - from);
      ranges.push_back({sent.data() + from, n});
      from += n;
    }
    if (!ranges.empty()) {
      const TlsSession::Result written = pair.server->Write(ranges.data(), static_cast<int>(ranges.size()));
      ASSERT_NE(written.kind, Kind::kFailed) << pair.server->error();
      if (written.kind == Kind::kDone) {
        at += written.bytes;
        continue;
      }
      ++blocked;
    }
    char buffer[10'000];
    const TlsSession::Result read = pair.client->Read(buffer, sizeof buffer);
    ASSERT_NE(read.kind, Kind::kFailed);
    if (read.kind == Kind::kDone) got.append(buffer, read.bytes);
  }
  EXPECT_GT(blocked, 0u);
  EXPECT_EQ(got, sent);
}

TEST_F(TlsSessionTest, InvalidServerCertificatesAreRefused) {
  auto client = Make(ClientOptions());
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *client), IsEmpty());
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *client, "localhost"), IsEmpty());
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *client, "elsewhere.example"), HasSubstr("mismatch"));
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *client, "10.0.0.1"), HasSubstr("mismatch"));
  other_ca_.Issue("foreign");
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("foreign")), *client),
              HasSubstr("tls: failed to verify certificate: unable to get local issuer"));
  ca_.Issue("old", {.days = -1});
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("old")), *client), HasSubstr("expired"));
  ca_.Issue("for-clients", {.usages = "clientAuth"});
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("for-clients")), *client), HasSubstr("verify"));
  // A certificate may have the same subject as its authority.
  ca_.Issue("namesake", {.common_name = "ca"});
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("namesake")), *client), IsEmpty());
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("namesake")), *client, "10.0.0.1"), HasSubstr("mismatch"));
  ca_.Issue("old-namesake", {.common_name = "ca", .days = -1});
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("old-namesake")), *client), HasSubstr("expired"));
  TestAuthority impostor(dir_, "impostor");
  impostor.Issue("foreign-namesake", {.common_name = "impostor"});
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("foreign-namesake")), *client), HasSubstr("verify"));
  // A host name in the common name is ignored.
  ca_.Issue("named", {.common_name = "localhost", .alt_names = ""});
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("named")), *client, "localhost"), HasSubstr("mismatch"));

  TlsOptions renamed = ClientOptions();
  renamed.server_name = "localhost";
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *Make(renamed), "10.0.0.1"), IsEmpty());
  renamed.server_name = "elsewhere.example";
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *Make(renamed)), HasSubstr("not elsewhere.example"));
  renamed.accepts_url_host = true;
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *Make(renamed)), IsEmpty());
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions()), *Make(renamed), "10.0.0.1"), HasSubstr("mismatch"));
  TlsOptions trusting;
  trusting.skip_verify = true;
  EXPECT_THAT(ClientRefusal(*Make(ServerOptions("old")), *Make(trusting), "elsewhere.example"), IsEmpty());
}

TEST_F(TlsSessionTest, ClientsNeedACertificateIfAnAuthorityIsSet) {
  TlsOptions options = ServerOptions();
  options.trusted_ca_file = ca_.file();
  auto server = Make(options);
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("client"))), IsEmpty());
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions())),
              HasSubstr("client didn't provide a certificate"));
  other_ca_.Issue("foreign");
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("foreign"))),
              HasSubstr("failed to verify certificate"));
  ca_.Issue("old", {.days = -1});
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("old"))), HasSubstr("expired"));
  ca_.Issue("for-servers", {.usages = "serverAuth"});
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("for-servers"))), HasSubstr("verify"));
  // Outgoing connections can use another certificate.
  TlsOptions two = ClientOptions("server");
  two.client_cert_file = dir_.Path("client.pem");
  two.client_key_file = dir_.Path("client.key");
  options.allowed_cns = {"client"};
  EXPECT_THAT(ServerRefusal(*Make(options), *Make(two)), IsEmpty());
  EXPECT_THAT(ServerRefusal(*Make(options), *Make(ClientOptions("server"))),
              HasSubstr("CommonName authentication failed"));
  TlsOptions demanding = ServerOptions();
  demanding.client_cert_auth = true;
  EXPECT_THAT(ServerRefusal(*Make(demanding), *Make(ClientOptions())), HasSubstr("didn't provide"));
}

TEST_F(TlsSessionTest, ClientCertificatesCanBeLimitedByName) {
  ca_.Issue("web", {.alt_names = "DNS:web.kvd.example"});
  ca_.Issue("wild", {.alt_names = "DNS:*.kvd.example"});
  TlsOptions options = ServerOptions();
  options.trusted_ca_file = ca_.file();
  options.allowed_hostnames = {"web.kvd.example", "10.9.8.7"};
  auto server = Make(options);
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("web"))), IsEmpty());
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("wild"))), IsEmpty());
  EXPECT_EQ(ServerRefusal(*server, *Make(ClientOptions("client"))),
            "client certificate authentication failed");
}

TEST_F(TlsSessionTest, RevokedCertificatesAreRefused) {
  const long serial = ca_.Issue("lost");
  for (bool der : {false, true}) {
    ca_.Revoke("crl", {}, der);
    TlsOptions options = ServerOptions();
    options.trusted_ca_file = ca_.file();
    options.crl_file = dir_.Path("crl");
    auto server = Make(options);
    EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("lost"))), IsEmpty());
    ca_.Revoke("crl", {7, serial}, der);
    EXPECT_EQ(ServerRefusal(*server, *Make(ClientOptions("lost"))),
              "transport: certificate serial 1003 revoked");
    EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("client"))), IsEmpty());
  }
}

TEST_F(TlsSessionTest, RenewedFilesAreUsedForTheNextHandshake) {
  auto server = Make(ServerOptions());
  auto client = Make(ClientOptions());
  other_ca_.Issue("next");
  const std::string key = ReadText(dir_.Path("next.key")), cert = ReadText(dir_.Path("next.pem"));
  EXPECT_THAT(ClientRefusal(*server, *client), IsEmpty());
  // The new certificate does not match the old key, so the previous pair stays in use.
  dir_.Write("server.pem", cert);
  EXPECT_THAT(ClientRefusal(*server, *client), IsEmpty());
  dir_.Write("server.key", key);
  EXPECT_THAT(ClientRefusal(*server, *client), HasSubstr("failed to verify certificate"));
  // The client's authorities are renewed, too.
  dir_.Write("ca.pem", ReadText(ca_.file()) + ReadText(other_ca_.file()));
  EXPECT_THAT(ClientRefusal(*server, *client), IsEmpty());
}

TEST_F(TlsSessionTest, Revocation_DuringHalfARenewal_TakesEffect) {
  const long serial = ca_.Issue("lost");
  ca_.Revoke("crl", {});
  TlsOptions options = ClientOptions("server");
  options.crl_file = dir_.Path("crl");
  auto server = Make(options);
  dir_.Write("server.key", "not there yet");
  ca_.Revoke("crl", {serial});
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("lost"))), HasSubstr("revoked"));
  EXPECT_THAT(ServerRefusal(*server, *Make(ClientOptions("client"))), IsEmpty());
}

void CheckConnections(const TlsContext& context, int rounds = 3) {
  for (int i = 0; i < rounds;) i += CheckOpenConnections(context) ? 0 : 1;
}

// Whether data still pass from one session to the other.
bool Passes(TlsSession& from, TlsSession& to) {
  char byte = 'x';
  const iovec range{&byte, 1};
  return from.Write(&range, 1).kind == Kind::kDone && to.Read(&byte, 1).kind == Kind::kDone;
}

TEST_F(TlsSessionTest, Revocation_OpenConnections_EndInBothDirectionsWithTheirUnreadInput) {
  const long serial = ca_.Issue("lost");
  ca_.Revoke("crl", {});
  TlsOptions options = ClientOptions("server");
  options.crl_file = dir_.Path("crl");
  const auto own = Make(options), lost = Make(ClientOptions("lost"));
  Pair incoming, outgoing, kept;
  ASSERT_TRUE(incoming.Shake(*own, *lost) && outgoing.Shake(*lost, *own));
  ASSERT_TRUE(kept.Shake(*own, *Make(ClientOptions("client"))));
  char byte = 'x';
  const iovec range{&byte, 1};
  incoming.client->Write(&range, 1);
  ca_.Revoke("crl", {serial});
  CheckConnections(*own);
  EXPECT_EQ(incoming.server->Read(&byte, 1).kind, Kind::kFailed);
  EXPECT_FALSE(Passes(*incoming.server, *incoming.client));
  EXPECT_FALSE(Passes(*outgoing.client, *outgoing.server));
  EXPECT_TRUE(Passes(*kept.server, *kept.client));
}

TEST_F(TlsSessionTest, TrustedFile_LacksTheCaForOneRound_EndsNoConnection) {
  const auto server = Make(ClientOptions("server"));
  Pair pair;
  ASSERT_TRUE(pair.Shake(*server, *Make(ClientOptions("client"))));
  const std::string own = ReadText(ca_.file()), other = ReadText(other_ca_.file());
  for (const std::string& text : {other, other + own, other, own}) {
    dir_.Write("ca.pem", text);
    CheckConnections(*server, 1);
    EXPECT_FALSE(pair.server->is_ending());
  }
  EXPECT_TRUE(Passes(*pair.server, *pair.client));
}

TEST_F(TlsSessionTest, TrustedFile_IsCutOffAfterItLackedTheCaForOneRound_EndsNoConnection) {
  const auto server = Make(ClientOptions("server"));
  Pair pair;
  ASSERT_TRUE(pair.Shake(*server, *Make(ClientOptions("client"))));
  const std::string own = ReadText(ca_.file()), other = ReadText(other_ca_.file());
  dir_.Write("ca.pem", other);
  CheckConnections(*server, 1);
  dir_.Write("ca.pem", other + own.substr(0, 200));
  CheckConnections(*server);
  EXPECT_TRUE(Passes(*pair.server, *pair.client));
  dir_.Write("ca.pem", other);
  CheckConnections(*server);
  EXPECT_FALSE(Passes(*pair.server, *pair.client));
}

TEST_F(TlsSessionTest, TrustedFile_HasAlwaysHadADamagedBlock_DroppedCaEndsTheConnection) {
  const std::string other = ReadText(other_ca_.file()), damaged = other.substr(0, 200) + "\n";
  dir_.Write("ca.pem", damaged + ReadText(ca_.file()));
  const auto server = Make(ClientOptions("server"));
  Pair pair;
  ASSERT_TRUE(pair.Shake(*server, *Make(ClientOptions("client"))));
  dir_.Write("ca.pem", damaged + other);
  CheckConnections(*server);
  EXPECT_FALSE(Passes(*pair.server, *pair.client));
}

TEST_F(TlsSessionTest, SystemCas_CannotBeRead_EndNoConnection) {
  const CertificateDir empty;
  setenv("SSL_CERT_DIR", empty.Path("").c_str(), 1);
  setenv("SSL_CERT_FILE", ca_.file().c_str(), 1);
  const auto client = Make({});
  Pair pair;
  EXPECT_TRUE(pair.Shake(*Make(ServerOptions()), *client));
  unlink(ca_.file().c_str());
  CheckConnections(*client);
  EXPECT_TRUE(Passes(*pair.server, *pair.client));
  dir_.Write("ca.pem", ReadText(other_ca_.file()));
  CheckConnections(*client);
  EXPECT_FALSE(Passes(*pair.server, *pair.client));
  unsetenv("SSL_CERT_DIR");
  unsetenv("SSL_CERT_FILE");
}

TEST_F(TlsSessionTest, ClosedConnection_AnotherSocketHasItsNumber_IsLeftAlone) {
  const auto server = Make(ClientOptions("server"));
  Pair closed, next;
  ASSERT_TRUE(closed.Shake(*server, *Make(ClientOptions("client"))));
  closed.server->Close();
  ASSERT_EQ(dup2(next.fds[0], closed.fds[0]), closed.fds[0]);
  dir_.Write("ca.pem", ReadText(other_ca_.file()));
  CheckConnections(*server);
  EXPECT_EQ(send(next.fds[0], "x", 1, MSG_NOSIGNAL), 1);
}

TEST_F(TlsSessionTest, SystemCas_NewFileInTheDirectory_NeedsNoRestart) {
  const CertificateDir system;
  setenv("SSL_CERT_DIR", system.Path("").c_str(), 1);
  auto client = Make({});
  auto server = Make(ServerOptions());
  EXPECT_THAT(ClientRefusal(*server, *client), HasSubstr("unknown authority"));
  system.Write("private.crt", ReadText(ca_.file()));
  EXPECT_THAT(ClientRefusal(*server, *client), IsEmpty());
  unsetenv("SSL_CERT_DIR");
}

TEST_F(TlsSessionTest, SystemCas_NoFileDescriptorAtFirstUse_ReadLater) {
  const CertificateDir system;
  system.Write("private.crt", ReadText(ca_.file()));
  setenv("SSL_CERT_DIR", system.Path("").c_str(), 1);
  auto client = Make({});
  auto server = Make(ServerOptions());
  rlimit usual{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &usual), 0);
  const rlimit none{0, usual.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &none), 0);
  const absl::Status starved =
      TlsSession::Connect(*client, -1, "127.0.0.1", TlsSession::Protocols::kHttp2).status();
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &usual), 0);
  EXPECT_TRUE(absl::IsResourceExhausted(starved)) << starved;
  EXPECT_THAT(ClientRefusal(*server, *client), IsEmpty());
  unsetenv("SSL_CERT_DIR");
}

TEST_F(TlsSessionTest, CheckServerCertificate_NamesTheCause) {
  ca_.Issue("wild", {.alt_names = "DNS:*.etcd,IP:::1"});
  const std::string wild = ReadText(dir_.Path("wild.pem")), roots = ReadText(ca_.file());
  auto text = [](const absl::Status& status) { return std::string(status.message()); };
  for (const char* host : {"etcd-0.etcd", "ETCD-0.etcd.", "::1", "[::1]"})
    EXPECT_THAT(text(CheckServerCertificate(wild, roots, host)), IsEmpty()) << host;
  for (const char* host : {"etcd", "a.b.etcd", ".etcd", "", "127.0.0.1"})
    EXPECT_THAT(text(CheckServerCertificate(wild, roots, host)), HasSubstr("is valid for")) << host;
  for (const std::string& others : {ReadText(other_ca_.file()), std::string("garbage"), std::string()})
    EXPECT_THAT(text(CheckServerCertificate(wild, others, "::1")), HasSubstr("unknown authority"));
  EXPECT_THAT(text(CheckServerCertificate("", roots, "::1")), HasSubstr("no certificate"));
}

TEST_F(TlsSessionTest, CheckKeyPair_NamesTheCause) {
  const std::string cert = ReadText(dir_.Path("server.pem")), key = ReadText(dir_.Path("server.key"));
  auto text = [](const std::string& first, const std::string& second) {
    return std::string(CheckKeyPair({"--cert", first}, {"--key", second}).status().message());
  };
  const absl::StatusOr<PemKeyPair> plain = CheckKeyPair({"", "\xef\xbb\xbf" + key + cert}, {"", cert + key});
  ASSERT_TRUE(plain.ok()) << plain.status();
  EXPECT_EQ(plain->chain, cert);
  EXPECT_EQ(plain->key, key);
  EXPECT_THAT(text(key, cert), HasSubstr("swapped"));
  EXPECT_THAT(text(cert, ReadText(dir_.Path("client.key"))), HasSubstr("does not match"));
  EXPECT_THAT(text(ReadText(ca_.file()) + cert, key), HasSubstr("must be the first"));
  EXPECT_THAT(
      text(cert, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"),
      HasSubstr("--key: the key is encrypted"));
  EXPECT_THAT(text("\x30\x82\x01\x02", key), HasSubstr("convert DER to PEM"));
  EXPECT_THAT(text("\n" + cert.substr(0, 200), key),
              HasSubstr("line 2 cannot be used: its END line is missing"));
  EXPECT_EQ(CheckCaBundle({"", cert.substr(0, 200) + "\n" + cert + key + cert}).value_or(""), cert);
  EXPECT_FALSE(CheckCaBundle({"", "#" + cert}).ok());
  EXPECT_THAT(text(cert + " " + cert, key), HasSubstr("remove the indentation"));
  EXPECT_THAT(text(cert, key + std::string("-\0-\0", 4)), HasSubstr("--key: not PEM text"));
}

TEST_F(TlsSessionTest, VersionsAndCipherSuitesAreAgreedOn) {
  TlsOptions old_server = ServerOptions(), new_client = ClientOptions();
  old_server.max_version = "TLS1.2";
  new_client.min_version = "TLS1.3";
  EXPECT_THAT(ServerRefusal(*Make(old_server), *Make(new_client)), HasSubstr("tls: "));
  new_client.min_version = "TLS1.2";
  EXPECT_THAT(ServerRefusal(*Make(old_server), *Make(new_client)), IsEmpty());
  old_server.cipher_suites = {"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"};
  new_client.cipher_suites = {"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"};
  EXPECT_THAT(ServerRefusal(*Make(old_server), *Make(new_client)), HasSubstr("no shared cipher"));
  new_client.cipher_suites.push_back("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256");
  EXPECT_THAT(ServerRefusal(*Make(old_server), *Make(new_client)), IsEmpty());
}

TEST_F(TlsSessionTest, PlaintextIsRefusedImmediately) {
  auto server = Make(ServerOptions());
  for (const std::string& bytes :
       {std::string("GET / HTTP/1.1\r\n\r\n"), std::string("PRI * HTTP/2.0"), std::string("\0\0\0\0", 4),
        std::string("\x16\x03\x01\x00\x05hello", 10), std::string("\x16\xff\xff\xff\xff garbage", 13)}) {
    Pair pair;
    auto session = TlsSession::Accept(*server, pair.fds[0], TlsSession::Protocols::kHttp1);
    ASSERT_TRUE(session.ok());
    EXPECT_EQ((*session)->Handshake().kind, Kind::kWantRead);
    ASSERT_EQ(write(pair.fds[1], bytes.data(), bytes.size()), static_cast<ssize_t>(bytes.size()));
    EXPECT_EQ((*session)->Handshake().kind, Kind::kFailed);
    EXPECT_THAT(std::string((*session)->error().message()), HasSubstr("tls: "));
    (*session)->AnswerPlainHttp();
    char answer[200];
    const ssize_t n = recv(pair.fds[1], answer, sizeof answer, 0);
    const std::string text(answer, n < 0 ? 0 : static_cast<size_t>(n));
    if (bytes[0] == 'G' || bytes[0] == 'P') {
      EXPECT_THAT(text, HasSubstr("Client sent an HTTP request to an HTTPS server."));
    }
  }
  Pair gone;
  auto session = TlsSession::Accept(*server, gone.fds[0], TlsSession::Protocols::kHttp1);
  shutdown(gone.fds[1], SHUT_WR);
  EXPECT_EQ((*session)->Handshake().kind, Kind::kFailed);
}

TEST_F(TlsSessionTest, ErrorsNameTheUnusableFile) {
  auto text = [](const TlsOptions& options) {
    return std::string(TlsContext::Create(options).status().message());
  };
  TlsOptions options = ServerOptions("absent");
  EXPECT_EQ(text(options), "open " + dir_.Path("absent.pem") + ": no such file or directory");
  options = ServerOptions();
  options.key_file = dir_.Path("client.key");
  EXPECT_THAT(text(options), HasSubstr(dir_.Path("client.key") + ": no key of the certificate in"));
  options.key_file = "";
  EXPECT_THAT(text(options),
              HasSubstr("KeyFile and CertFile must both be present[key: , cert: " + dir_.Path("")));
  dir_.Write("garbage", "nothing");
  options = ServerOptions();
  options.cert_file = dir_.Path("garbage");
  EXPECT_THAT(text(options), HasSubstr("garbage: no certificate in PEM form"));
  options = ServerOptions();
  options.trusted_ca_file = dir_.Path("garbage");
  EXPECT_THAT(text(options), HasSubstr("garbage: no certificates in PEM form"));
  options = ServerOptions();
  options.crl_file = dir_.Path("garbage");
  EXPECT_THAT(text(options), HasSubstr("garbage: no revocation list in PEM or DER form"));
  options = ServerOptions();
  options.cipher_suites = {"TLS_NONE"};
  EXPECT_EQ(text(options), "unexpected TLS cipher suite \"TLS_NONE\"");
}

TEST_F(TlsSessionTest, NeedsInputOnlyIfNothingIsBuffered) {
  Pair pair;
  ASSERT_TRUE(pair.Shake(*Make(ServerOptions()), *Make(ClientOptions())));
  char bytes[16] = "abcd";
  const iovec four{bytes, 4};
  ASSERT_EQ(pair.client->Write(&four, 1).bytes, 4u);
  ASSERT_EQ(pair.client->Write(&four, 1).bytes, 4u);
  for (int i = 0; i < 2; ++i) {  // first a part of a record is left, then a whole one
    EXPECT_EQ(pair.server->Read(bytes, 2).bytes, 2u);
    EXPECT_FALSE(pair.server->needs_input());
  }
  EXPECT_EQ(pair.server->Read(bytes, sizeof bytes).bytes, 4u);
  EXPECT_TRUE(pair.server->needs_input());

  ASSERT_EQ(pair.client->Write(&four, 1).bytes, 4u);
  pair.client->Shutdown();
  EXPECT_EQ(pair.server->Read(bytes, sizeof bytes).bytes, 4u);
  EXPECT_FALSE(pair.server->needs_input());
  EXPECT_EQ(pair.server->Read(bytes, sizeof bytes).kind, Kind::kEnd);
}

TEST_F(TlsSessionTest, SelfSignedCertificateIsCreatedOnceAndWorks) {
  const std::string dir = dir_.Path("fixtures/client");
  ASSERT_TRUE(MakeSelfSignedCertificate(dir, {"127.0.0.1", "::1", "localhost"}, 1).ok());
  struct stat found {};
  ASSERT_EQ(stat((dir + "/key.pem").c_str(), &found), 0);
  EXPECT_EQ(found.st_mode & 0777U, 0600u);
  const std::string made = ReadText(dir + "/cert.pem");
  ASSERT_TRUE(MakeSelfSignedCertificate(dir, {"10.0.0.1"}, 1).ok());
  EXPECT_EQ(ReadText(dir + "/cert.pem"), made);

  TlsOptions options;
  options.cert_file = dir + "/cert.pem";
  options.key_file = dir + "/key.pem";
  TlsOptions client;
  client.trusted_ca_file = options.cert_file;  // the certificate is self-signed
  for (const char* host : {"127.0.0.1", "::1", "localhost"}) {
    EXPECT_THAT(ClientRefusal(*Make(options), *Make(client), host), IsEmpty()) << host;
  }
  EXPECT_THAT(ClientRefusal(*Make(options), *Make(client), "10.0.0.1"), HasSubstr("mismatch"));
}

}  // namespace
}  // namespace kvd::net
