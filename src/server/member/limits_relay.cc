#include "server/member/limits_relay.h"

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/executor.h"
#include "base/log.h"
#include "base/mutex.h"
#include "kvdpb/usage.pb.h"
#include "net/front_door.h"
#include "net/http_call.h"
#include "server/gate/gate.h"
#include "server/http/gateway/go_json.h"
#include "server/http/gateway/json_response.h"
#include "server/http/gateway/status_json.h"
#include "server/node/peers/peer_link.h"
#include "server/node/peers/peer_paths.h"
#include "server/observability/metrics/limit_metrics.h"

namespace kvd::server {
namespace {

// The page calls its figures old if they take much longer.
constexpr base::Nanos kPeerLimitsTimeout = std::chrono::milliseconds(1500);

// As often as one page asks. So many open pages cost the other members about as much as one.
constexpr base::Nanos kPeerLimitsLifetime = std::chrono::seconds(4);

// The responses of the other members, with all limits. Until it is complete, it belongs to the I/O thread of the request that
// began it. Then it no longer changes.
struct LimitsRound {
  base::Nanos begun{0};
  std::vector<kvdpb::LimitsResponse> responses;
  std::vector<std::string> missing;
  size_t unanswered = 0;
};

// The last complete round. Thread-safe.
class LastLimitsRound {
 public:
  // Null if it is too old.
  std::shared_ptr<const LimitsRound> Get(base::Nanos now) {
    base::MutexLock lock(mutex_);
    return round_ && now - round_->begun < kPeerLimitsLifetime ? round_ : nullptr;
  }
  void Set(std::shared_ptr<const LimitsRound> round) {
    base::MutexLock lock(mutex_);
    round_ = std::move(round);
  }

 private:
  base::Mutex mutex_;
  std::shared_ptr<const LimitsRound> round_ ABSL_GUARDED_BY(mutex_);
};

// Leaves out the limits that `all` lacks, because the caller may not see them.
void AddLimitsOfPeer(const kvdpb::LimitsResponse& peer, kvdpb::LimitsResponse& all) {
  std::map<std::pair<std::string_view, std::string_view>, const kvdpb::LimitUse*> theirs;
  for (const kvdpb::LimitUse& use : peer.limits()) theirs[{use.user(), use.prefix()}] = &use;
  for (kvdpb::LimitUse& sum : *all.mutable_limits()) {
    const auto found = theirs.find({sum.user(), sum.prefix()});
    if (found == theirs.end()) continue;
    const kvdpb::LimitUse& use = *found->second;
    sum.set_refusals(sum.refusals() + use.refusals());
    sum.set_waiting(sum.waiting() + use.waiting());
    sum.set_watches_behind(sum.watches_behind() + use.watches_behind());
    if (use.state() <= sum.state()) continue;
    sum.set_state(use.state());
    sum.set_reason(use.reason());
  }
  all.set_history_counts(all.history_counts() || peer.history_counts());
}

// `all` begins as this member's limits that the caller may see.
void ReplyWithLimits(net::HttpCall& call, kvdpb::LimitsResponse all, const LimitsRound& round) {
  for (const kvdpb::LimitsResponse& peer : round.responses) AddLimitsOfPeer(peer, all);
  const std::string encoded = all.SerializeAsString();
  std::string_view rest = encoded;
  std::string json = "{\"all\":";
  JsonEncoder encoder(*kvdpb::LimitsResponse::descriptor(), /*for_html=*/false);
  encoder.Begin(encoded.size());
  const bool is_valid = encoder.Add(&rest, &json);
  KVD_CHECK(is_valid && encoder.done(), "a serialized message is valid and complete");
  json += ",\"missing\":[";
  for (const std::string& name : round.missing) {
    if (!json.ends_with('[')) json += ',';
    AppendGoJsonString(&json, name, /*for_html=*/false);
  }
  call.Reply(OkResponse(json + "]}"));
}

void AskForLimits(const std::shared_ptr<net::HttpCall>& call, PeerLink& peers, Gate& gate,
                  const std::shared_ptr<LastLimitsRound>& last) {
  const Caller caller = ScraperOf(gate, *call);
  if (const Error refused = gate.auth_in_doubt() ? gate.Refusal() : gate.CheckUser(caller);
      refused != Error::kOk)
    return call->Reply(ErrorResponse(static_cast<net::StatusCode>(ErrorCode(refused)), ErrorText(refused)));
  const auto own = std::make_shared<const kvdpb::LimitsResponse>(gate.keys().Limits(caller));
  if (own->limits().empty()) return ReplyWithLimits(*call, *own, LimitsRound());
  const base::Nanos now = call->executor().clock().Monotonic();
  if (const auto recent = last->Get(now)) return ReplyWithLimits(*call, *own, *recent);
  const auto round = std::make_shared<LimitsRound>();
  round->begun = now;
  const std::shared_ptr<const ClusterView> view = gate.cluster().View();
  for (const auto& [id, member] : view->members) {
    if (id == view->local_id) continue;
    ++round->unanswered;
    const auto take = [call, own, last, round, name = member.name.empty() ? base::HexId(id) : member.name](
                          const absl::StatusOr<PeerAnswer>& answer) {
      if (kvdpb::LimitsResponse peer;
          answer.ok() && answer->status == 200 && peer.ParseFromString(answer->body)) {
        round->responses.push_back(std::move(peer));
      } else {
        round->missing.push_back(name);
      }
      if (--round->unanswered > 0) return;
      last->Set(round);
      ReplyWithLimits(*call, *own, *round);
    };
    peers.Ask(member.peer_urls, {"POST", std::string(peer_path::kLimits), {}, kPeerLimitsTimeout},
              [call, take](absl::StatusOr<PeerAnswer> answer) {
                call->executor().Post([take, result = std::move(answer)] { take(result); });
              });
  }
  if (round->unanswered == 0) ReplyWithLimits(*call, *own, *round);
}

}  // namespace

void RelayLimits(net::FrontDoor& door, PeerLink& peers, Gate& gate, base::Executor& worker) {
  const auto last = std::make_shared<LastLimitsRound>();
  door.RegisterHttp("POST", "/ui/limits", [&peers, &gate, last](const std::shared_ptr<net::HttpCall>& call) {
    AskForLimits(call, peers, gate, last);
  });
  peers.Handle(peer_path::kLimits, [&gate, &worker](const std::string&, PeerReceiver::Respond respond) {
    worker.Post([&gate, reply = std::move(respond)]() mutable {
      reply({200, gate.keys().Limits(gate.OwnIdentity()).SerializeAsString()});
    });
  });
}

}  // namespace kvd::server
