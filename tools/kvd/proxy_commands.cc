#include "proxy_commands.h"

#include <signal.h>

#include <iostream>
#include <utility>

#include "absl/time/time.h"
#include "base/log.h"
#include "base/strings.h"
#include "flag_set.h"
#include "gateway_endpoints.h"
#include "server/config/sd_notify.h"
#include "tcp_gateway.h"

namespace kvd::proxy {
namespace {

constexpr const char* kGatewayUsage =
    "Usage:\n  kvd gateway start [flags]\n\n"
    "Forwards TCP connections to the members of a cluster, so that clients need only one "
    "address.\n\nFlags:\n";

constexpr const char* kGrpcProxyAdvice =
    "kvd has no gRPC proxy of its own. etcd's works in front of kvd:\n\n"
    "  etcd grpc-proxy start --endpoints=MEMBER:2379,... --listen-addr=127.0.0.1:23790\n\n"
    "To give clients one address for all members, `kvd gateway start` is enough.\n";

struct GatewaySettings {
  std::string listen_address = "127.0.0.1:23790";
  std::vector<std::string> endpoints = {"127.0.0.1:2379"};
  absl::Duration retry_delay = absl::Minutes(1);
  Discovery discovery;
  bool help = false;

  void AddTo(ctl::FlagSet& flags) {
    flags.String("listen-addr", &listen_address, "host:port to listen on");
    flags.StringList("endpoints", &endpoints, "client addresses or URLs of the members");
    flags.Duration("retry-delay", &retry_delay, "time between attempts to reach an endpoint that has failed");
    flags.String("discovery-srv", &discovery.domain, "domain whose SRV records name the endpoints");
    flags.String("discovery-srv-name", &discovery.service_name,
                 "suffix of the service's name in those records");
    flags.StringList("discovery-dns-servers", &discovery.dns_servers, "DNS servers to ask for those records");
    flags.Bool("insecure-discovery", &discovery.insecure,
               "use all records, also without TLS, and check none");
    flags.String("trusted-ca-file", &discovery.trusted_ca_file,
                 "CA that must have signed the discovered endpoints");
    flags.Bool("help", &help, "show this text", 'h');
  }
};

absl::StatusOr<std::vector<Endpoint>> EndpointsOf(const GatewaySettings& settings) {
  if (!settings.discovery.domain.empty()) {
    absl::StatusOr<std::vector<Endpoint>> discovered = DiscoverEndpoints(settings.discovery);
    if (!discovered.ok() || !discovered->empty()) return discovered;
    KVD_LOG(kWarn, "no discovered endpoint is usable; using --endpoints", {"endpoints", settings.endpoints});
  }
  std::vector<Endpoint> endpoints;
  for (const std::string& text : settings.endpoints) {
    absl::StatusOr<Endpoint> endpoint = ParseEndpoint(text);
    if (!endpoint.ok())
      return absl::InvalidArgumentError(base::StrCat("--endpoints: ", endpoint.status().message()));
    endpoints.push_back(*std::move(endpoint));
  }
  if (endpoints.empty()) return absl::InvalidArgumentError("no endpoints found");
  return endpoints;
}

// Returns OK after SIGTERM or SIGINT.
absl::Status StartGateway(const GatewaySettings& settings) {
  if (settings.retry_delay < absl::ZeroDuration())
    return absl::InvalidArgumentError("--retry-delay is negative");
  // As in etcd.
  const absl::Duration delay =
      settings.retry_delay == absl::ZeroDuration() ? absl::Minutes(5) : settings.retry_delay;
  const absl::StatusOr<Endpoint> own = ParseEndpoint(settings.listen_address);
  if (!own.ok()) return absl::InvalidArgumentError(base::StrCat("--listen-addr: ", own.status().message()));
  absl::StatusOr<std::vector<Endpoint>> endpoints = EndpointsOf(settings);
  if (!endpoints.ok()) return endpoints.status();
  std::vector<std::string> addresses;
  for (const Endpoint& endpoint : *endpoints) {
    if (absl::Status checked = CheckEndpoint(endpoint, *own); !checked.ok()) return checked;
    addresses.push_back(endpoint.Address());
  }
  return RunTcpGateway(*own, *std::move(endpoints), absl::ToChronoNanoseconds(delay), [&addresses] {
    if (absl::Status notified = server::SdNotify("READY=1"); !notified.ok()) {
      KVD_LOG(kWarn, "failed to notify systemd for readiness", {"error", notified});
    }
    KVD_LOG(kInfo, "ready to proxy client requests", {"endpoints", addresses});
  });
}

int RunGateway(const std::vector<std::string>& args) {
  GatewaySettings settings;
  ctl::FlagSet flags;
  settings.AddTo(flags);
  const std::string usage = kGatewayUsage + flags.Usage();
  const absl::StatusOr<std::vector<std::string>> words = flags.Parse(args);
  if (words.ok() && (settings.help || args.size() == 1)) {
    std::cout << usage;
    return 0;
  }
  if (!words.ok() || *words != std::vector<std::string>{"gateway", "start"}) {
    std::cerr << "Error: "
              << (words.ok() ? "the command is `gateway start`, without arguments" : words.status().message())
              << "\n"
              << usage;
    return 1;
  }
  signal(SIGPIPE, SIG_IGN);
  KVD_LOG(kInfo, "Running: ", {"args", args});
  const absl::Status ended = StartGateway(settings);
  if (!ended.ok()) KVD_LOG(kFatal, base::FromAbsl(ended.message()));
  return ended.ok() ? 0 : 1;
}

}  // namespace

std::optional<int> RunProxyCommand(const std::vector<std::string>& args) {
  if (args.empty()) return std::nullopt;
  if (args.front() == "gateway") return RunGateway(args);
  if (args.front() != "grpc-proxy") return std::nullopt;
  const bool asks_for_help = args.back() == "--help" || args.back() == "-h";
  (asks_for_help ? std::cout : std::cerr) << kGrpcProxyAdvice;
  return asks_for_help ? 0 : 1;
}

}  // namespace kvd::proxy
