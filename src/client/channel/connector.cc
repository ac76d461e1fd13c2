#include "client/channel/connector.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "base/backoff.h"
#include "base/free_descriptors.h"
#include "base/mutex.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "client/channel/addresses.h"
#include "client/channel/diagnosis.h"
#include "client/channel/route.h"
#include "net/client_mark.h"

namespace kvd::channel {
namespace {

constexpr absl::Duration kNextAddress = absl::Milliseconds(250);
constexpr base::Backoff kReconnect{std::chrono::milliseconds(25), std::chrono::milliseconds(500)};
// gRPC can wait for only one channel at a time, and not for a stop.
constexpr absl::Duration kWaitSlice = absl::Milliseconds(20);
// During an election all calls of all clients fail, and each new connection costs the member a TLS handshake.
constexpr absl::Duration kBetweenReplacements = absl::Seconds(1);
// A member without a quorum delays new connections. Its refusal on the old one tells the user more than a timeout.
constexpr absl::Duration kWaitForReplacement = absl::Milliseconds(100);
constexpr int kDescriptorsForGrpc = 8;
constexpr absl::Duration kShortestKeepalive = absl::Seconds(10);
constexpr absl::Duration kDiagnosisAfterFailure = absl::Seconds(2);
constexpr absl::Duration kDiagnosisAfterSilence = absl::Milliseconds(300);

int ClampToInt(int64_t value) {
  return static_cast<int>(std::clamp<int64_t>(value, 0, std::numeric_limits<int>::max()));
}

int InMilliseconds(absl::Duration duration) {
  return ClampToInt(absl::ToInt64Milliseconds(duration));
}

grpc::ChannelArguments ArgumentsFor(const Route& route, const Options& options) {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(options.max_receive_bytes > 0 ? ClampToInt(options.max_receive_bytes)
                                                                   : -1);
  arguments.SetMaxSendMessageSize(options.max_send_bytes > 0 ? ClampToInt(options.max_send_bytes) : -1);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS,
                   InMilliseconds(std::max(options.keepalive_time, kShortestKeepalive)));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, InMilliseconds(options.keepalive_timeout));
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);  // a quiet watch needs pings most
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  // gRPC repeats a call that a stopping member has not taken only if it has kept the request.
  arguments.SetInt(GRPC_ARG_PER_RPC_RETRY_BUFFER_SIZE, std::numeric_limits<int>::max());
  // Newer versions of gRPC announce the second limit. Only the exact value is the mark.
  for (const char* limit : {GRPC_ARG_MAX_METADATA_SIZE, "grpc.absolute_max_metadata_size"})
    arguments.SetInt(limit, static_cast<int>(net::kFailsOverMark) + (options.marked ? 0 : 1));
  // A connection that was verified for other credentials is never shared.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  const std::string& name = options.credentials.server_name;
  arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, name.empty() ? route.server.Authority() : name);
  // gRPC would apply its own rules for no_proxy even to a proxy that it is given. So the channel goes to the
  // proxy's address, with the arguments that make gRPC ask for a tunnel.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  if (route.proxy) arguments.SetString("grpc.http_connect_server", route.server.Authority());
  if (!route.proxy_authorization.empty()) {
    arguments.SetString("grpc.http_connect_headers", "Proxy-Authorization:" + route.proxy_authorization);
  }
  return arguments;
}

// Go's gRPC chooses the proxy as for an https URL, and speaks to it without TLS whatever its scheme is. A value
// that names no HTTP proxy is ignored.
void ChooseProxy(net::ProxySettings settings, Route* route) {
  if (absl::StartsWithIgnoreCase(settings.https_proxy, "https://")) settings.https_proxy.erase(4, 1);
  net::HttpUrl url;
  url.scheme = "https";
  url.host = route->server.host;
  url.port = route->server.port;
  url.socket_path = route->server.socket_path;
  const absl::StatusOr<std::optional<net::HttpProxy>> proxy = net::ProxyFor(url, settings);
  if (!proxy.ok() || !proxy->has_value()) return;
  Endpoint hop;
  hop.host = (*proxy)->url.host;
  hop.port = (*proxy)->url.port;
  route->proxy = std::move(hop);
  route->proxy_authorization = (*proxy)->authorization;
}

bool AllowsPlain(PlainToo where, const Endpoint& server) {
  if (server.tls != Endpoint::Tls::kAsConfigured) return false;
  return where == PlainToo::kAtSockets && !server.socket_path.empty();
}

class RacingConnector final : public Connector {
 public:
  RacingConnector(Route route, const Options& options)
      : route_(std::move(route)),
        arguments_(ArgumentsFor(route_, options)),
        plain_(route_.tls == nullptr || AllowsPlain(options.plain_too, route_.server)),
        credentials_(options.credentials),
        tls_(route_.tls) {}

  std::shared_ptr<grpc::Channel> Connect(absl::Time deadline, const std::stop_token& stop) override {
    while (true) {
      const Progress progress = Advance();
      if (progress.state == GRPC_CHANNEL_READY) return progress.channel;
      const absl::Time now = base::SteadyNow();
      const bool ends = progress.state == GRPC_CHANNEL_SHUTDOWN || now >= deadline || stop.stop_requested();
      if (const base::MutexLock lock(mutex_);
          ends || (chosen_ != nullptr && now >= begun_ + kWaitForReplacement))
        return chosen_;
      const absl::Time until = std::min(deadline, now + kWaitSlice);
      if (progress.channel != nullptr) {
        progress.channel->WaitForStateChange(progress.state,
                                             GrpcDeadline(absl::ToChronoNanoseconds(until - now)));
      } else if (progress.lookup.has_value()) {
        progress.lookup->Wait(until);
      }
    }
  }

  void Replace(const grpc::Channel& channel) override {
    base::MutexLock lock(mutex_);
    if (chosen_.get() != &channel || replaces_ || base::SteadyNow() < next_replacement_) return;
    replaces_ = true;
    first_address_ = chosen_address_ + 1;
  }

  bool WasRefused() override {
    base::MutexLock lock(mutex_);
    return refused_;
  }

  Fault WhyNot() override {
    std::optional<Addresses> addresses;
    absl::Duration limit;
    Route route = route_;
    {
      base::MutexLock lock(mutex_);
      addresses = addresses_;
      route.tls = tls_;
      limit = failures_ > 0 ? kDiagnosisAfterFailure : kDiagnosisAfterSilence;
    }
    const std::string prefix = route_.proxy ? "the proxy of HTTPS_PROXY: " : "";
    if (!addresses.has_value()) {
      return {Fault::Kind::kUncertain,
              base::StrCat(prefix, "lookup ", route_.FirstHop().host, ": no name server has responded")};
    }
    if (!addresses->ok()) return {.text = base::StrCat(prefix, addresses->status().message())};
    return Diagnose(route, **addresses, limit);
  }

 private:
  // READY: `channel` is connected. SHUTDOWN: the attempt has failed. Otherwise what to wait for.
  struct Progress {
    grpc_connectivity_state state = GRPC_CHANNEL_SHUTDOWN;
    std::shared_ptr<grpc::Channel> channel = nullptr;
    std::optional<AddressLookup> lookup = std::nullopt;
  };

  Progress Advance() {
    base::MutexLock lock(mutex_);
    if (chosen_ != nullptr && chosen_->GetState(false) != GRPC_CHANNEL_READY) chosen_ = nullptr;
    if (chosen_ != nullptr && !replaces_) return {.state = GRPC_CHANNEL_READY, .channel = chosen_};
    if (racing_.empty()) {
      if (base::SteadyNow() < next_attempt_) return {};
      if (!lookup_.has_value()) {
        begun_ = base::SteadyNow();
        lookup_.emplace(route_.FirstHop());
      }
      if (!lookup_->Wait(absl::InfinitePast())) return {.state = GRPC_CHANNEL_CONNECTING, .lookup = lookup_};
      addresses_ = lookup_->Get();
      lookup_.reset();
      RereadCredentials();
    }
    if (transports_.empty()) {  // making them may start gRPC
      if (absl::Status free = base::CheckFreeDescriptors(kDescriptorsForGrpc, "cannot connect"); !free.ok())
        addresses_.emplace(std::move(free));
    }
    Progress progress = addresses_->ok() ? Race(**addresses_) : Progress();
    if (progress.state == GRPC_CHANNEL_READY) {
      chosen_ = progress.channel;
      chosen_address_ = AddressOf(static_cast<size_t>(std::ranges::find(racing_, chosen_) - racing_.begin()));
      if (std::exchange(replaces_, false)) next_replacement_ = base::SteadyNow() + kBetweenReplacements;
      failures_ = 0;
      refused_ = false;
    } else if (progress.state == GRPC_CHANNEL_SHUTDOWN) {
      next_attempt_ = base::SteadyNow() + absl::FromChrono(kReconnect.Nth(failures_++));
    } else {
      return progress;
    }
    racing_.clear();
    return progress;
  }

  // During a renewal the files may not match one another. The former credentials then stay in use.
  void RereadCredentials() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    bool changed = false;
    for (Pem* pem : {&credentials_.ca, &credentials_.certificate, &credentials_.key})
      changed |= pem->Reread();
    if (!changed || tls_ == nullptr) return;
    tls_ = TlsSetup::Create(credentials_, route_.server).value_or(tls_);
    transports_.clear();
  }

  // For a place in `racing_`. To be taken modulo the number of addresses.
  size_t AddressOf(size_t place) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return first_address_ + place / transports_.size();
  }

  // Adds a channel if all others have failed or are slow.
  Progress Race(const std::vector<Address>& addresses) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (transports_.empty()) {
      if (plain_) transports_.push_back(grpc::InsecureChannelCredentials());
      if (tls_ != nullptr) transports_.push_back(tls_->ForGrpc());
    }
    Progress progress;
    for (const std::shared_ptr<grpc::Channel>& channel : racing_) {
      const grpc_connectivity_state state = channel->GetState(true);
      if (state == GRPC_CHANNEL_READY) return {.state = state, .channel = channel};
      refused_ = refused_ || state == GRPC_CHANNEL_TRANSIENT_FAILURE;
      if (state != GRPC_CHANNEL_TRANSIENT_FAILURE) progress = {.state = state, .channel = channel};
    }
    const size_t next = racing_.size();
    const bool waits = progress.channel != nullptr && base::SteadyNow() < next_address_;
    if (waits || next == addresses.size() * transports_.size()) return progress;
    racing_.push_back(grpc::CreateCustomChannel(addresses[AddressOf(next) % addresses.size()].target,
                                                transports_[next % transports_.size()], arguments_));
    next_address_ = base::SteadyNow() + kNextAddress;
    (void)racing_.back()->GetState(true);
    return {.state = GRPC_CHANNEL_IDLE, .channel = racing_.back()};
  }

  const Route route_;
  const grpc::ChannelArguments arguments_;
  const bool plain_;

  base::Mutex mutex_;
  Credentials credentials_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const TlsSetup> tls_ ABSL_GUARDED_BY(mutex_);
  // Tried in turn at each address. Made by the first attempt, because that starts gRPC's threads.
  std::vector<std::shared_ptr<grpc::ChannelCredentials>> transports_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<grpc::Channel> chosen_ ABSL_GUARDED_BY(mutex_);
  std::optional<AddressLookup> lookup_ ABSL_GUARDED_BY(mutex_);  // while it runs
  std::optional<Addresses> addresses_ ABSL_GUARDED_BY(mutex_);   // of the last lookup that has ended
  std::vector<std::shared_ptr<grpc::Channel>> racing_ ABSL_GUARDED_BY(mutex_);
  absl::Time next_address_ ABSL_GUARDED_BY(mutex_);
  absl::Time next_attempt_ ABSL_GUARDED_BY(mutex_) = absl::InfinitePast();
  int failures_ ABSL_GUARDED_BY(mutex_) = 0;  // since the last connection
  bool refused_ ABSL_GUARDED_BY(mutex_) = false;
  bool replaces_ ABSL_GUARDED_BY(mutex_) = false;  // `chosen_` serves only until there is a new connection
  absl::Time begun_ ABSL_GUARDED_BY(mutex_);       // the last attempt
  absl::Time next_replacement_ ABSL_GUARDED_BY(mutex_) = absl::InfinitePast();
  size_t first_address_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t chosen_address_ ABSL_GUARDED_BY(mutex_) = 0;
};

std::string Variable(const char* name, const char* other_name) {
  for (const char* one : {name, other_name}) {
    const char* value = std::getenv(one);
    if (value != nullptr && *value != '\0') return value;
  }
  return "";
}

}  // namespace

gpr_timespec GrpcDeadline(std::chrono::nanoseconds from_now) {
  return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_nanos(from_now.count(), GPR_TIMESPAN));
}

net::ProxySettings ProxyFromEnvironment() {
  net::ProxySettings settings;
  settings.https_proxy = Variable("HTTPS_PROXY", "https_proxy");
  settings.no_proxy = Variable("NO_PROXY", "no_proxy");
  return settings;
}

absl::StatusOr<std::unique_ptr<Connector>> Connector::Create(std::string_view endpoint,
                                                             const Options& options) {
  absl::StatusOr<Endpoint> server = ParseEndpoint(endpoint);
  if (!server.ok()) {
    return absl::InvalidArgumentError(
        base::StrCat("invalid endpoint \"", endpoint, "\": ", server.status().message()));
  }
  Route route;
  route.server = *std::move(server);
  if (route.server.UsesTls(options.credentials.tls)) {
    absl::StatusOr<std::shared_ptr<const TlsSetup>> tls = TlsSetup::Create(options.credentials, route.server);
    if (!tls.ok()) return tls.status();
    route.tls = *std::move(tls);
  }
  ChooseProxy(options.proxy, &route);
  return std::make_unique<RacingConnector>(std::move(route), options);
}

}  // namespace kvd::channel
