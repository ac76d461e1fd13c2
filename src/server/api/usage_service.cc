#include "server/api/usage_service.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/api/call_helpers.h"
#include "server/observability/usage/space_survey.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

void Set(const Load& from, kvdpb::Load* to) {
  to->set_reads(from.reads);
  to->set_writes(from.writes);
  to->set_received_bytes(from.received_bytes);
  to->set_sent_bytes(from.sent_bytes);
}

void Set(const storage::KeySpace& from, kvdpb::KeySpace* to) {
  to->set_keys(from.keys);
  to->set_bytes(from.bytes);
  to->set_old_versions(from.old_versions);
  to->set_old_bytes(from.old_bytes);
}

}  // namespace

// Answers one call of Space. It looks at the keys in slices, so that others who need the executor have their turn.
class UsageService::Survey : public std::enable_shared_from_this<Survey> {
 public:
  // `running` counts the surveys.
  Survey(Gate& gate, net::UnaryCall call, const kvdpb::SpaceRequest& request, std::atomic<int>& running)
      : gate_(gate),
        call_(std::move(call)),
        running_(running),
        prefix_(request.prefix()),
        keys_(prefix_, request.most() == 0 ? kParts : std::min(request.most(), kMostParts)) {}
  ~Survey() { running_.fetch_sub(1); }

  void PostSlice() {
    gate_.lists().Post([self = shared_from_this()] { self->RunSlice(); });
  }

 private:
  static constexpr uint32_t kParts = 20;
  static constexpr uint32_t kMostParts = 1000;
  static constexpr base::Nanos kSlice = std::chrono::milliseconds(5);

  void RunSlice() {
    const base::Clock& clock = gate_.lists().clock();
    const base::Nanos end = clock.Monotonic() + kSlice;
    // Users and permissions may change between two slices.
    const Caller caller = gate_.CallerOf(call_.context());
    const auto add = [this](std::string_view key, const storage::KeySpace& space) { keys_.Add(key, space); };
    do {
      if (call_.cancelled()) return;
      const ErrorOr<bool> at_end = gate_.keys().VisitSpace(caller, prefix_, &resume_, add);
      if (!at_end.ok()) return Fail(call_, at_end.error());
      if (*at_end) return Reply();
    } while (clock.Monotonic() < end);
    PostSlice();
  }
  void Reply() {
    kvdpb::SpaceResponse response;
    Set(keys_.total(), response.mutable_total());
    for (const SpaceSurvey::Part& part : keys_.TakeLargest()) {
      kvdpb::PartSpace* answer = response.add_parts();
      answer->set_name(part.name);
      Set(part.space, answer->mutable_space());
    }
    call_.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), response.SerializeAsString()));
  }

  Gate& gate_;
  const net::UnaryCall call_;
  std::atomic<int>& running_;
  const std::string prefix_;
  SpaceSurvey keys_;
  std::string resume_;
};

void UsageService::Register(Handlers& handlers) {
  handlers.AddUnary("/kvdpb.Usage/Top", AsBytes, std::bind_front(&UsageService::Top, this));
  handlers.AddUnary("/kvdpb.Usage/Space", As<kvdpb::SpaceRequest>,
                    std::bind_front(&UsageService::Space, this));
  handlers.AddUnary("/kvdpb.Usage/Limits", AsBytes, std::bind_front(&UsageService::Limits, this));
}

void UsageService::Limits(const net::UnaryCall& call, std::string_view, const Caller& caller) {
  if (const Error refused = gate_.CheckUser(caller); refused != Error::kOk) return Fail(call, refused);
  call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()),
                        gate_.keys().Limits(caller).SerializeAsString()));
}

void UsageService::Space(const net::UnaryCall& call, const kvdpb::SpaceRequest& request) {
  // Each one looks at every key, which takes about a second for some million keys.
  constexpr int kMostAtOnce = 4;
  if (surveys_.fetch_add(1) >= kMostAtOnce) {
    surveys_.fetch_sub(1);
    return Fail(call, Error::kTooManyRequests);
  }
  std::make_shared<Survey>(gate_, call, request, surveys_)->PostSlice();
}

void UsageService::Top(const net::UnaryCall& call, std::string_view, const Caller& caller) {
  if (const Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return Fail(call, refused);
  const UsageMeter::Report report = meter_.Read();
  kvdpb::TopResponse response;
  response.set_seconds(report.seconds);
  Set(report.total, response.mutable_total());
  for (const UsageMeter::Client& client : report.clients) {
    kvdpb::ClientLoad* load = response.add_clients();
    load->set_user(client.user);
    load->set_address(client.address);
    Set(client.load, load->mutable_load());
  }
  for (const UsageMeter::Prefix& prefix : report.prefixes) {
    kvdpb::PrefixLoad* load = response.add_prefixes();
    load->set_prefix(prefix.prefix);
    load->set_parts(static_cast<uint32_t>(prefix.parts));
    Set(prefix.load, load->mutable_load());
  }
  constexpr size_t kMostLags = 20;
  std::vector<WatchLag> lags = gate_.keys().WatchLags();
  response.set_clients_behind(static_cast<uint32_t>(lags.size()));
  lags.resize(std::min(lags.size(), kMostLags));
  for (const WatchLag& lag : lags) {
    kvdpb::WatchLag* behind = response.add_behind();
    behind->set_user(lag.client.user);
    behind->set_address(lag.client.address);
    behind->set_watches(lag.watches);
    behind->set_key(lag.key);
    behind->set_revisions(lag.revisions);
  }
  call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), response.SerializeAsString()));
}

}  // namespace kvd::server
