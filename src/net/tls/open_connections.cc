#include "net/tls/open_connections.h"

#include <netdb.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <utility>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"

namespace kvd::net::tls_internal {
namespace {

constexpr base::Nanos kStepTime = std::chrono::milliseconds(4);
// The owner's thread cleans up after each ended connection, and the calls of its other connections wait meanwhile.
constexpr int kMostEndsInAStep = 16;
constexpr int kRefusalsToEnd = 3;

// As net::PeerName has it.
std::string RemoteAddressOf(int fd) {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  std::array<char, NI_MAXHOST> host{};
  std::array<char, NI_MAXSERV> port{};
  if (getpeername(fd, address, &size) != 0 || storage.ss_family == AF_UNIX ||
      getnameinfo(address, size, host.data(), host.size(), port.data(), port.size(),
                  NI_NUMERICHOST | NI_NUMERICSERV) != 0)
    return "@";
  return storage.ss_family == AF_INET6 ? base::StrCat("[", host.data(), "]:", port.data())
                                       : base::StrCat(host.data(), ":", port.data());
}

// Connections with the same result get the same verdict from the same Trust.
std::string VerdictKeyOf(const OpenConnection& connection, const Trust& trust) {
  std::string key =
      base::StrCat(reinterpret_cast<uintptr_t>(trust.trusted.get()), connection.is_outgoing ? "s" : "c");
  for (const X509Ptr& certificate : connection.presented) {
    std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
    unsigned size = 0;
    X509_digest(certificate.get(), EVP_sha256(), digest.data(), &size);
    key.append(digest.begin(), digest.begin() + size);
  }
  return key;
}

}  // namespace

void OpenConnections::Add(std::shared_ptr<OpenConnection> connection) {
  const base::MutexLock lock(mutex_);
  open_.insert(std::move(connection));
}

void OpenConnections::Remove(const std::shared_ptr<OpenConnection>& connection) {
  const base::MutexLock lock(mutex_);
  open_.erase(connection);
}

bool OpenConnections::BeginRound() {
  const base::MutexLock lock(mutex_);
  waiting_.assign(open_.begin(), open_.end());
  return !waiting_.empty();
}

bool OpenConnections::ContinueRound(const Trust& trust) {
  const base::Nanos until = base::SystemClock().Monotonic() + kStepTime;
  for (int ends = 0; !waiting_.empty(); waiting_.pop_back()) {
    if (ends == kMostEndsInAStep || base::SystemClock().Monotonic() > until) return true;
    OpenConnection& connection = *waiting_.back();
    Judge(connection, trust);
    connection.refusals = connection.refusal ? connection.refusals + 1 : 0;
    connection.is_ending = connection.refusals >= kRefusalsToEnd - 1;
    if (connection.refusals < kRefusalsToEnd) continue;
    End(waiting_.back(), *connection.refusal);
    ++ends;
  }
  verdicts_.clear();
  return false;
}

void OpenConnections::Judge(OpenConnection& connection, const Trust& trust) {
  if (connection.judged_by == trust) return;
  if (!connection.refusal) connection.admitted_by = connection.judged_by.trusted;
  // The peer's CA may be in the block that cannot be read any more. The revocation lists count all the same.
  const std::shared_ptr<const Bundle>& before = connection.admitted_by;
  const bool is_damaged = trust.trusted->skipped.size() > before->skipped.size();
  const Trust now{is_damaged ? before : trust.trusted, trust.revoked};
  if (connection.judged_by == now) return;
  const auto [verdict, is_new] = verdicts_.try_emplace(VerdictKeyOf(connection, now));
  if (is_new) verdict->second = CheckAgain(now, connection.presented, connection.is_outgoing);
  connection.refusal = verdict->second;
  connection.judged_by = now;
}

void OpenConnections::End(const std::shared_ptr<OpenConnection>& connection, const Refusal& why) {
  std::string remote;
  {
    const base::MutexLock lock(mutex_);
    if (open_.erase(connection) == 0) return;
    remote = RemoteAddressOf(connection->fd);
    connection->ended = true;
    shutdown(connection->fd, SHUT_RDWR);
  }
  const X509* const certificate = connection->presented.front().get();
  KVD_LOG(kWarn, "closed a connection whose certificate is no longer trusted", {"remote-addr", remote},
          {"subject", NameText(X509_get_subject_name(certificate))}, {"serial", SerialHex(certificate)},
          {"error", why.text});
}

}  // namespace kvd::net::tls_internal
