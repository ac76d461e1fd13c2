#include "tcp_gateway.h"

#include <signal.h>
#include <string.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "base/log.h"
#include "base/strings.h"
#include "client_opening.h"
#include "endpoint_picker.h"
#include "net/client/dial.h"
#include "net/listen.h"
#include "net/log_limit.h"
#include "net/transport.h"

namespace kvd::proxy {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;

constexpr base::Nanos kDialTimeout = std::chrono::seconds(5);
constexpr base::Nanos kAcceptPause = std::chrono::milliseconds(100);
// A member that closes a gRPC connection within this time has turned it away. It covers a TLS handshake.
constexpr base::Nanos kTurnAwayTime = std::chrono::seconds(2);
// Short, because a healthy member also turns a client away that has a wrong certificate.
constexpr base::Nanos kPassOverTime = std::chrono::seconds(10);
constexpr size_t kMostOpeningBytes = 4096;

// Each client takes two descriptors. A gateway without a free one would take its endpoints for unreachable.
long MostClients(size_t endpoints) {
  rlimit files{};
  getrlimit(RLIMIT_NOFILE, &files);
  const rlimit raised{files.rlim_max, files.rlim_max};
  if (setrlimit(RLIMIT_NOFILE, &raised) == 0) files = raised;
  const long reserve = 32 + 2 * static_cast<long>(endpoints);
  return std::max(1L, (static_cast<long>(std::min<rlim_t>(files.rlim_cur, INT32_MAX)) - reserve) / 2);
}

// A client's connection, and its connection to an endpoint. Running operations keep it alive.
class Relay : public std::enable_shared_from_this<Relay> {
 public:
  // The use count of `ticket` tells the gateway how many clients it has.
  Relay(net::StreamSocket client, std::shared_ptr<const int> ticket)
      : client_(std::move(client)), ticket_(std::move(ticket)) {
    net::TuneSocket(client_.base());
  }

  // The member has closed a new gRPC connection. `again` is this relay if it can start with another member, or null.
  using TurnedAway = absl::AnyInvocable<void(const std::shared_ptr<Relay>& again)>;

  void Start(net::Socket member, TurnedAway turned_away) {
    member_.emplace(std::move(member));
    turned_away_ = std::move(turned_away);
    started_ = base::SystemClock().Monotonic();
    directions_ = 2;
    closing_ = is_turned_away_ = false;
    ReadMember();
    if (opening_.empty()) return ReadClient();
    WriteMember(opening_.copy(upward_.data(), upward_.size()));
  }

 private:
  using Buffer = std::array<char, size_t{32} * 1024>;

  // Each direction reads only after its last write has ended, so a slow reader slows its writer down.
  void ReadClient() {
    client_.async_read_some(asio::buffer(upward_),
                            [this, self = shared_from_this()](error_code error, size_t bytes) {
                              if (!error) {
                                only_opening_ = only_opening_ && opening_.size() + bytes <= kMostOpeningBytes;
                                if (only_opening_) opening_.append(upward_.data(), bytes);
                                return WriteMember(bytes);
                              }
                              if (error != asio::error::operation_aborted) client_ended_ = true;
                              if (error != asio::error::eof || closing_) return Close();
                              // A client that has sent everything still gets its response.
                              member_->ShutdownSend();
                              EndDirection();
                            });
  }

  void WriteMember(size_t bytes) {
    if (closing_) return EndDirection();
    member_->AsyncWriteAll(asio::buffer(upward_.data(), bytes),
                           [this, self = shared_from_this()](error_code failed, size_t) {
                             // A member that takes no more may have sent its reason, which the other direction still delivers.
                             if (failed || closing_) return EndDirection();
                             ReadClient();
                           });
  }

  void ReadMember() {
    member_->async_read_some(asio::buffer(downward_), [this, self = shared_from_this()](error_code error,
                                                                                        size_t bytes) {
      if (error || closing_) {
        is_turned_away_ = base::SystemClock().Monotonic() < started_ + kTurnAwayTime;
        return Close();
      }
      only_opening_ = false;
      client_.AsyncWriteAll(asio::buffer(downward_.data(), bytes), [this, self](error_code failed, size_t) {
        if (failed || closing_) return Close();
        ReadMember();
      });
    });
  }

  // Ends the calling direction, and interrupts the other one. The client's socket closes with the relay.
  void Close() {
    closing_ = true;
    error_code ignored;
    client_.base().cancel(ignored);
    member_->close(ignored);
    EndDirection();
  }

  void EndDirection() {
    if (--directions_ > 0 || !is_turned_away_ || client_ended_ || !LooksLikeGrpc(opening_)) return;
    std::exchange(turned_away_,
                  nullptr)(only_opening_ && IsRepeatable(opening_) ? shared_from_this() : nullptr);
  }

  net::Socket client_;
  const std::shared_ptr<const int> ticket_;
  Buffer upward_, downward_;
  std::string opening_;       // the client's first bytes
  bool only_opening_ = true;  // no other byte has passed in either direction
  bool client_ended_ = false;

  // Of the last Start.
  std::optional<net::Socket> member_;
  TurnedAway turned_away_;
  base::Nanos started_{0};
  int directions_ = 0;  // that still copy
  bool closing_ = false;
  bool is_turned_away_ = false;
};

class TcpGateway {
 public:
  TcpGateway(std::vector<Endpoint> endpoints, base::Nanos retry_delay)
      : endpoints_(std::move(endpoints)),
        retry_delay_(retry_delay),
        most_clients_(MostClients(endpoints_.size())) {}

  absl::Status Listen(const Endpoint& own) {
    const absl::Status listening = net::ListenTcp(acceptor_, own.host, own.port, {});
    if (listening.ok()) return absl::OkStatus();
    return absl::UnavailableError(
        base::StrCat("cannot listen on ", own.Address(), ": ", listening.message()));
  }

  void Run() {
    signals_.async_wait([this](error_code, int number) {
      KVD_LOG(kInfo, "received signal; shutting down", {"signal", strsignal(number)});
      io_.stop();
    });
    Accept();
    io_.run();
  }

 private:
  void After(base::Nanos delay, absl::AnyInvocable<void()> task) {
    auto timer = std::make_shared<asio::steady_timer>(io_, delay);
    timer->async_wait([timer, due = std::move(task)](error_code) mutable { due(); });
  }

  void Accept() {
    if (ticket_.use_count() > most_clients_) return AcceptLater("the limit of open files allows no more");
    acceptor_.async_accept([this](error_code error, asio::ip::tcp::socket client) {
      if (error) return AcceptLater(error.message());
      Connect(std::make_shared<Relay>(net::StreamSocket(std::move(client)), ticket_), {});
      Accept();
    });
  }

  void AcceptLater(std::string_view why) {
    if (accept_log_.Allow(base::SystemClock().Monotonic())) {
      KVD_LOG(kWarn, "new connections have to wait", {"connections", ticket_.use_count() - 1},
              {"error", why});
    }
    After(kAcceptPause, [this] { Accept(); });
  }

  void Dial(size_t place, net::Dial::Done done) {
    net::Dial::Start(io_, endpoints_[place].Url("http"), {}, kDialTimeout, std::move(done));
  }

  void Connect(const std::shared_ptr<Relay>& relay, std::set<size_t> tried) {
    const std::optional<size_t> picked = endpoints_.Pick(tried, base::SystemClock().Monotonic());
    if (!picked) {
      if (refusal_log_.Allow(base::SystemClock().Monotonic()))
        KVD_LOG(kWarn, "closing a connection: no endpoint accepts it");
      return;
    }
    if (!endpoints_.is_active(*picked)) ProbeInactive();
    tried.insert(*picked);
    Dial(*picked, [this, relay, tried, place = *picked](absl::StatusOr<net::Socket> member) {
      OnDialed(place, member.status());
      if (!member.ok()) return Connect(relay, tried);
      relay->Start(*std::move(member), [this, tried, place](const std::shared_ptr<Relay>& again) {
        PassOver(place);
        if (again != nullptr) Connect(again, tried);
      });
    });
  }

  void PassOver(size_t place) {
    const base::Nanos now = base::SystemClock().Monotonic();
    if (pass_over_log_.Allow(now)) {
      KVD_LOG(kWarn, "an endpoint has closed a new gRPC connection; other endpoints go first",
              {"address", endpoints_[place].Address()});
    }
    endpoints_.PassOver(place, now + kPassOverTime);
    ProbeInactive();
  }

  void OnDialed(size_t place, const absl::Status& status) {
    if (!endpoints_.SetActive(place, status.ok())) return;
    if (status.ok()) {
      KVD_LOG(kInfo, "activated", {"address", endpoints_[place].Address()});
      return;
    }
    KVD_LOG(kWarn, "deactivated endpoint", {"address", endpoints_[place].Address()}, {"error", status});
    RetryLater(place);
  }

  // Clients need these endpoints before the retry delay has passed. Side by side, because some may be silent.
  void ProbeInactive() {
    for (size_t place = 0; place < endpoints_.size(); ++place) {
      if (endpoints_.is_active(place) || !probing_.insert(place).second) continue;
      Dial(place, [this, place](const absl::StatusOr<net::Socket>& member) {
        probing_.erase(place);
        OnDialed(place, member.status());
      });
    }
  }

  void RetryLater(size_t place) {
    if (!retrying_.insert(place).second) return;
    After(retry_delay_, [this, place] {
      Dial(place, [this, place](const absl::StatusOr<net::Socket>& member) {
        retrying_.erase(place);
        OnDialed(place, member.status());
        if (member.ok()) return;
        KVD_LOG(kWarn, "failed to activate endpoint (stay inactive for another interval)",
                {"address", endpoints_[place].Address()}, {"error", member.status()});
        RetryLater(place);
      });
    });
  }

  asio::io_context io_{1};
  asio::signal_set signals_{io_, SIGTERM, SIGINT};
  asio::ip::tcp::acceptor acceptor_{io_};
  EndpointPicker endpoints_;
  const base::Nanos retry_delay_;
  const long most_clients_;
  const std::shared_ptr<const int> ticket_ = std::make_shared<const int>();
  std::set<size_t> probing_, retrying_;
  net::LogLimit accept_log_, refusal_log_, pass_over_log_;
};

}  // namespace

absl::Status RunTcpGateway(const Endpoint& own, std::vector<Endpoint> endpoints, base::Nanos retry_delay,
                           absl::FunctionRef<void()> on_ready) {
  TcpGateway gateway(std::move(endpoints), retry_delay);
  if (absl::Status listening = gateway.Listen(own); !listening.ok()) return listening;
  on_ready();
  gateway.Run();
  return absl::OkStatus();
}

}  // namespace kvd::proxy
