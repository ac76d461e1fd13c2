#include "server/member/figure_relay.h"

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/executor.h"
#include "base/hex.h"
#include "base/metrics.h"
#include "net/front_door.h"
#include "net/http_call.h"
#include "server/gate/cluster_gate.h"
#include "server/node/peers/peer_link.h"
#include "server/node/peers/peer_paths.h"
#include "server/observability/metrics/recent_load.h"

namespace kvd::server {
namespace {

constexpr std::string_view kRelayPrefix = "/ui/members/";
constexpr std::string_view kMetricsPage = "/metrics";
constexpr std::string_view kRecentPage = "/ui/recent.json";
// The page asks every two seconds, and waits for all members.
constexpr base::Nanos kRelayTimeout = std::chrono::seconds(2);

void ReplyWithFigures(net::HttpCall& call, int status, std::string text) {
  call.Reply({.status = status,
              .headers = {{"Content-Type", "text/plain; charset=utf-8"},
                          {"X-Content-Type-Options", "nosniff"},
                          {"Cache-Control", "no-store"}},
              .body = std::move(text)});
}

void AskForFigures(const std::shared_ptr<net::HttpCall>& call, PeerLink& peers, const ClusterView& view) {
  const std::string_view rest = std::string_view(call->request().path).substr(kRelayPrefix.size());
  const std::string_view id_text = rest.substr(0, rest.find('/'));
  const std::string_view page = rest.substr(id_text.size());
  uint64_t id = 0;
  const Member* member = base::ParseHexId(id_text, &id) ? view.Find(id) : nullptr;
  if (member == nullptr || (page != kMetricsPage && page != kRecentPage))
    return ReplyWithFigures(*call, 404, "404 page not found\n");
  peers.Ask(member->peer_urls, {"POST", std::string(peer_path::kFigures), std::string(page), kRelayTimeout},
            [call](absl::StatusOr<PeerAnswer> answer) {
              if (answer.ok() && answer->status == 200)
                return ReplyWithFigures(*call, 200, std::move(answer->body));
              ReplyWithFigures(*call, 502, "the member gives no figures at its peer URLs\n");
            });
}

}  // namespace

void RelayFigures(net::FrontDoor& door, PeerLink& peers, const ClusterGate& cluster,
                  base::MetricRegistry& metrics, RecentLoad& load, base::Executor& worker) {
  door.RegisterHttp("GET", kRelayPrefix, [&peers, &cluster](const std::shared_ptr<net::HttpCall>& call) {
    AskForFigures(call, peers, *cluster.View());
  });
  peers.Handle(peer_path::kFigures, [&metrics, &load, &worker](const std::string& page,
                                                               PeerReceiver::Respond respond) {
    if (page != kMetricsPage && page != kRecentPage) return respond({404, "404 page not found\n"});
    worker.Post([&metrics, &load, is_metrics = page == kMetricsPage, reply = std::move(respond)]() mutable {
      reply({200, is_metrics ? metrics.Text() : load.Json()});
    });
  });
}

}  // namespace kvd::server
