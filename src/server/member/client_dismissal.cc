#include "server/member/client_dismissal.h"

#include <utility>

#include "base/log.h"
#include "server/gate/gate.h"
#include "server/member/client_ports.h"
#include "server/node/node.h"

namespace kvd::server {
namespace {

// With the other steps of a stop, this fits into the 10 seconds that `docker stop` allows.
constexpr base::Nanos kCallsLimitOfStop = std::chrono::seconds(5);

}  // namespace

ClientDismissal::ClientDismissal(Node& node, const Gate& gate, ClientPorts& ports, base::Executor& consensus,
                                 std::function<void(const std::string&)> on_failure)
    : node_(node),
      gate_(gate),
      ports_(ports),
      on_failure_(std::move(on_failure)),
      waits_("departure", 0, consensus) {
  const auto posted = [this](void (ClientDismissal::*step)()) {
    return [this, step](base::Task done) {
      waits_.Post([this, step, then = std::move(done)]() mutable {
        (this->*step)();
        then();
      });
    };
  };
  node.members().departure().SetClients(
      {.turn_away = posted(&ClientDismissal::TurnAway), .let_back = posted(&ClientDismissal::LetBack)});
}

void ClientDismissal::TurnAway() {
  const base::MutexLock lock(mutex_);
  if (stops_ || !ports_.has_opened()) return;
  is_away_ = true;
  ports_.TurnAway();
  // After the GOAWAY, so that clients resume their watches at another member.
  node_.watch_hub().EndStreams(absl::StatusCode::kUnavailable, ErrorText(Error::kStopped));
  // The call that asks for the removal may be among them, or a backup. Only writes need the cluster to finish.
  ports_.AwaitCalls(Departure::kCallsLimit,
                    [this] { return !stops_ && node_.replica().proposals().size() > 0; });
}

void ClientDismissal::LetBack() {
  const base::MutexLock lock(mutex_);
  if (stops_ || !std::exchange(is_away_, false)) return;
  if (const absl::Status opened = ports_.Reopen(); !opened.ok()) on_failure_(std::string(opened.message()));
}

void ClientDismissal::BeforeStop(Cause cause) {
  stops_ = true;
  const base::MutexLock lock(mutex_);
  ports_.PrepareStop();
  if (cause == Cause::kFailure) return;
  node_.watch_hub().Shutdown(absl::StatusCode::kUnavailable, ErrorText(Error::kStopped));
  // No leader responds to a removed member. Its other calls need none.
  if (cause == Cause::kRemoval) node_.replica().Stop();
  if (ports_.AwaitCalls(kCallsLimitOfStop, [&] { return cause == Cause::kRemoval || gate_.HasQuorum(); }))
    return;
  KVD_LOG(kWarn, "stopping while calls of clients are still running", {"connections", ports_.connections()});
}

}  // namespace kvd::server
