#include "server/member/client_ports.h"

#include <algorithm>
#include <boost/asio/ip/host_name.hpp>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/memory_budget.h"
#include "base/metrics.h"
#include "server/http/access_control.h"
#include "server/http/signposts.h"
#include "server/http/ui/ui_pages.h"
#include "server/member/figure_relay.h"
#include "server/member/limits_relay.h"
#include "server/member/memory_shares.h"
#include "server/member/part_options.h"
#include "server/node/peers/peer_link.h"
#include "server/observability/metrics/call_metrics.h"
#include "server/observability/metrics/limit_metrics.h"
#include "server/observability/metrics/metrics.h"
#include "server/observability/profiling/profile_pages.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kClientGrace = std::chrono::milliseconds(500);

// A URL of this member's HTTP endpoints that other machines can reach.
std::string PublicHttpUrl(const Config& config) {
  const bool separate = !config.listen_client_http_urls.empty();
  for (const Url& url : separate ? config.listen_client_http_urls : config.advertise_client_urls) {
    if (!url.IsUnix()) return url.ToString();
  }
  return ToStrings(config.advertise_client_urls).front();
}

AccessRules AccessRulesOf(const Config& config) {
  boost::system::error_code ignored;
  AccessRules rules{config.host_whitelist, config.cors, {boost::asio::ip::host_name(ignored)}};
  for (const Urls* urls : {&config.advertise_client_urls, &config.advertise_peer_urls}) {
    for (const Url& url : *urls) {
      if (!url.IsUnix()) rules.own_names.push_back(url.Hostname());
    }
  }
  return rules;
}

// An address that is listed both with and without TLS gets one socket that serves both.
absl::Status ListenOn(net::FrontDoor& door, const Urls& urls, const net::ListenOptions& common) {
  for (const Url& url : urls) {
    net::ListenOptions options = common;
    options.also_plaintext = std::any_of(urls.begin(), urls.end(), [&url](const Url& other) {
      return other.host == url.host && other.path == url.path && other.IsUnix() == url.IsUnix() &&
             other.IsSecure() != url.IsSecure();
    });
    if (!url.IsSecure() && options.also_plaintext) continue;
    if (!url.IsSecure()) options.tls = nullptr;
    const absl::Status status = url.IsUnix() ? door.ListenUnix(url.host + url.path, options)
                                             : door.Listen(url.Hostname(), url.Port(), options).status();
    if (status.ok()) continue;
    return absl::Status(
        status.code(), absl::StrCat("cannot listen for clients on ", url.ToString(), ": ", status.message()));
  }
  return absl::OkStatus();
}

size_t MostClients(const DescriptorShares& descriptors, const base::MemoryBudget& memory) {
  return std::min(descriptors.client_connections, ShareMemory(memory.process_limit()).Connections());
}

}  // namespace

ClientPorts::ClientPorts(const Config& config, const DescriptorShares& descriptors,
                         base::MemoryBudget& memory, Gate& gate, PeerLink& peers,
                         base::MetricRegistry& metrics, MemberThreads& threads)
    : config_(config),
      gate_(gate),
      services_(gate, {threads.periodic(), threads.lists, threads.passwords}, {.settings = config}),
      http_(gate, metrics),
      door_(threads.client_io, DoorOptionsOf(config, MostClients(descriptors, memory), memory)),
      metrics_door_(threads.client_io, DoorOptionsOf(config, descriptors.metrics_connections, memory)),
      v2_members_(gate, methods_, /*may_change=*/config.enable_grpc_gateway),
      v2_stats_(gate, methods_, peers.appends(), threads.background.clock(), config.name) {
  gate.ObservePhase([this](Gate::Phase phase) { OnPhase(phase); });
  door_.SetGrpcFilter([this](const net::CallContext& call, std::string_view request) {
    return LetsIn(gate_, call, request);
  });
  services_.Register(door_.methods());
  http_.Register(door_);
  http_.RegisterVariables(door_, descriptors.limit);
  ControlAccess(door_, AccessRulesOf(config), gate.cluster());
  RefuseForeignPages(metrics_door_, AccessRulesOf(config));
  if (config.enable_grpc_gateway) {
    gateway_ = std::make_unique<Gateway>(door_.methods(), threads.lists.first(),
                                         GatewayOptions{config.MaxReceiveBytes(), config.cors});
    gateway_->Register(door_);
    recent_load_ = std::make_unique<RecentLoad>(methods_, gate.maintenance().LogSyncs(), threads.periodic());
    RegisterUiPages(door_, [&load = *recent_load_] { return load.Json(); });
    RelayFigures(door_, peers, gate.cluster(), metrics, *recent_load_, threads.lists.first());
    RelayLimits(door_, peers, gate, threads.lists.first());
  }
  v2_members_.Register(door_);
  v2_stats_.Register(door_);
  RegisterSignposts(door_, config.enable_grpc_gateway);
  http_.RegisterHealth(metrics_door_);
  if (config.enable_discovery_service) {
    discovery_ = std::make_unique<DiscoveryEndpoints>(gate, PublicHttpUrl(config));
    discovery_->Register(door_);
  }
  metrics.AddCollector([&methods = door_.methods(), &gate, extensive = config.metrics == "extensive"](
                           base::MetricSink& sink) { CollectCallMetrics(methods, gate, extensive, sink); });
  slow_requests_.ReportCallsOf(door_.methods(), config.warning_unary_request_duration);
  if (config.enable_pprof) RegisterProfilePages(door_, threads.lists.first());
  // Tenants reach the client port, and must learn nothing about one another.
  RegisterMetrics(door_, metrics,
                  [&gate](const net::HttpCall& call) { return LimitMetrics(gate, ScraperOf(gate, call)); });
  RegisterMetrics(metrics_door_, metrics,
                  [&gate](const net::HttpCall&) { return LimitMetrics(gate, gate.OwnIdentity()); });
}

absl::Status ClientPorts::Listen(std::shared_ptr<const net::TlsContext> tls) {
  tls_ = std::move(tls);
  if (absl::Status status = ListenForClients(); !status.ok()) return status;
  return ListenOn(metrics_door_, config_.listen_metrics_urls, {.grpc = false, .tls = tls_});
}

absl::Status ClientPorts::ListenForClients() {
  const bool separate_http = !config_.listen_client_http_urls.empty();
  absl::Status status = ListenOn(door_, config_.listen_client_urls, {.http = !separate_http, .tls = tls_});
  if (status.ok()) status = ListenOn(door_, config_.listen_client_http_urls, {.grpc = false, .tls = tls_});
  return status;
}

absl::Status ClientPorts::OpenAuditLog(base::Executor& writer) {
  const auto requests =
      config_.audit_log_requests == "writes" ? AuditLog::Requests::kWrites : AuditLog::Requests::kAll;
  auto log = AuditLog::Open(config_.audit_log, requests, gate_, door_.methods(), writer);
  if (!log.ok()) return log.status();
  audit_log_ = *std::move(log);
  door_.methods().Observe(*audit_log_);
  services_.RecordWatchesIn(*audit_log_);
  return absl::OkStatus();
}

void ClientPorts::SendTraces(base::Executor& exporter, base::MetricRegistry& metrics) {
  constexpr double kMillion = 1'000'000;
  tracer_ = std::make_unique<Tracer>(
      SpanExporter::Options{.collector = config_.distributed_tracing_address,
                            .service_name = config_.distributed_tracing_service_name,
                            .instance_id = config_.distributed_tracing_instance_id},
      static_cast<double>(config_.distributed_tracing_sampling_rate) / kMillion, exporter);
  metrics.AddCollector([&spans = tracer_->exporter()](base::MetricSink& sink) { spans.Collect(sink); });
  door_.methods().ReportCalls([&tracer = *tracer_](const net::FinishedCall& call) { tracer.Add(call); });
}

void ClientPorts::TurnAway() {
  door_.Drain();
  services_.EndLastingStreams();
}

absl::Status ClientPorts::Reopen() {
  return door_.Reopen([this] { return ListenForClients(); });
}

void ClientPorts::PrepareStop() {
  door_.Drain();
  services_.Shutdown();
}

bool ClientPorts::AwaitCalls(base::Nanos limit, absl::FunctionRef<bool()> goes_on) {
  return door_.AwaitCalls(kClientGrace, [] { return true; }) ||
         door_.AwaitCalls(limit - kClientGrace, goes_on);
}

void ClientPorts::OnPhase(Gate::Phase phase) {
  const bool shuns = gate_.leaves_clients_to_others();
  door_.ShunGrpcClients(shuns);
  door_.DelayConnections(shuns || phase == Gate::Phase::kServing ? base::Nanos(0) : kConnectionDelay);
  if (opened_) return;
  if (recent_load_ != nullptr) recent_load_->Start();
  door_.Start();
  opened_ = true;
}

void ClientPorts::LogReady() const {
  for (const Url& url : config_.listen_client_urls) {
    if (url.IsSecure()) {
      KVD_LOG(kInfo, "serving client traffic securely", {"address", url.host});
    } else {
      KVD_LOG(kInfo, "serving client traffic insecurely; this is strongly discouraged!",
              {"address", url.host});
    }
  }
  KVD_LOG(kInfo, "ready to serve client requests");
}

void ClientPorts::Close() {
  door_.Shutdown(kClientGrace);
  metrics_door_.Shutdown(base::Nanos(0));
  if (tracer_ != nullptr) tracer_->exporter().Stop();
}

}  // namespace kvd::server
