#include "net/connection_memory.h"

#include <algorithm>
#include <utility>

#include "net/connection.h"

namespace kvd::net {
namespace {

// How often a connection that is watched looks for a change.
constexpr base::Nanos kInterval = std::chrono::milliseconds(250);
// A client reads its responses if it takes this much within the time limit. Replies to its pings are less.
constexpr size_t kTakenBytes = size_t{64} << 10;
// The time limit is divided by this number when the process is close to its memory limit.
constexpr int kUrgency = 10;

// Whether other clients may be waiting for memory. Events and huge responses leave the shares of calls their room. But
// beyond half of the budget they stop the watchers that are behind (MemoryWatch), and later other huge responses. The
// client's own charge is left out, because one that pauses within a huge response may be the only client. It
// counts once an answer has been refused during that pause.
bool IsNeededByOthers(const base::MemoryCharge& own, uint64_t refused_before) {
  const base::MemoryBudget& budget = own.budget();
  const size_t left_out =
      budget.refusals(base::MemoryBudget::Refusal::kAnswer) == refused_before ? own.charged() : 0;
  return budget.IsUrgent() || budget.IsShort() || budget.used() > budget.limit() / 2 + left_out;
}

}  // namespace

EndedCall::EndedCall(base::MemoryBudget& budget, std::shared_ptr<std::atomic<size_t>> tally,
                     base::MemoryBytes bytes)
    : budget_(budget), tally_(std::move(tally)), bytes_(bytes) {
  *tally_ += bytes_.requests;
  budget_.AddEnded(bytes_);
}

EndedCall::~EndedCall() {
  *tally_ -= bytes_.requests;
  budget_.RemoveEnded(bytes_);
}

ConnectionMemory::ConnectionMemory(Connection& connection, base::MemoryBudget* budget)
    : connection_(connection),
      charge_(budget != nullptr ? *budget : base::MemoryBudget::Unlimited(), *connection.peer()),
      wait_(charge_.budget(), [&connection] { connection.EndTurn(); }),
      ended_(std::make_shared<std::array<std::atomic<size_t>, 2>>()) {}

void ConnectionMemory::Set(const ConnectionLoad& load) {
  charge_.Set(load.held);
  if (armed() || !IsWatched(load)) return;
  BeginInterval(load);
  connection_.thread().Arm(*this, begun_ + kInterval);
}

void ConnectionMemory::Release() {
  Disarm();
  wait_.End();
  charge_.Set({});
}

base::MemoryBudget& ConnectionMemory::Charged() {
  connection_.ChargeMemory();
  return budget();
}

std::unique_ptr<EndedCall> ConnectionMemory::ChargeEnded(CallKind kind, size_t request_bytes,
                                                         size_t response_bytes) {
  base::MemoryBytes bytes = AsResponse(response_bytes);
  bytes.requests = request_bytes;
  std::shared_ptr<std::atomic<size_t>> tally(ended_, &(*ended_)[static_cast<size_t>(kind)]);
  return std::make_unique<EndedCall>(budget(), std::move(tally), bytes);
}

bool ConnectionMemory::MayContinue(size_t held, size_t bytes) {
  if (held < kLittleBytes && bytes == wait_.bytes() && wait_.granted()) {
    spent_ = true;
    return true;
  }
  return MayRespond(held, bytes);
}

void ConnectionMemory::Settle() {
  if (!std::exchange(spent_, false)) return;
  connection_.ChargeMemory();
  wait_.End();
}

void ConnectionMemory::Await(size_t bytes) {
  if (bytes == wait_.bytes()) return;
  wait_.End();
  if (bytes == 0) return;
  wait_.Begin(bytes);
  connection_.ChargeMemory();
}

bool ConnectionMemory::IsWatched(const ConnectionLoad& load) const {
  return load.waiting >= kLittleBytes || wait_.bytes() != 0;
}

void ConnectionMemory::BeginInterval(const ConnectionLoad& load) {
  begun_ = connection_.thread().Now();
  taken_ = load.taken;
  refused_ = budget().refusals(base::MemoryBudget::Refusal::kAnswer);
  due_ = load.waiting < kLittleBytes ? 0 : std::min(load.waiting, kTakenBytes);
}

// A busy client can leave some of its streams unread for ever. It is disconnected only if the shortage has outlasted the
// time limit, in which the clients that read nothing have gone. A reset of the stream would spare its other calls, but
// there is no error code after which all clients resume a watch.
bool ConnectionMemory::HasStalledStream(base::Nanos now, bool is_needed) {
  if (!is_needed) {
    looked_at_.reset();
    return false;
  }
  if (looked_at_ && now - *looked_at_ < connection_.config().options.stall_limit + 2 * kInterval)
    return false;
  const bool found = connection_.FindStalledStream();
  return std::exchange(looked_at_, now).has_value() && found;
}

void ConnectionMemory::OnTimer() {
  const ConnectionLoad load = connection_.load();
  if (!IsWatched(load)) return;
  const base::Nanos now = connection_.thread().Now();
  const bool urgent = budget().IsUrgent();
  const base::Nanos stall_limit = connection_.config().options.stall_limit / (urgent ? kUrgency : 1);
  const bool is_needed = IsNeededByOthers(charge_, refused_);
  if (load.waiting < kLittleBytes || load.taken - taken_ >= due_) BeginInterval(load);
  if ((is_needed && now - begun_ >= stall_limit) || HasStalledStream(now, is_needed)) {
    budget().Refuse(base::MemoryBudget::Refusal::kConnection);
    return connection_.Close();
  }
  connection_.thread().Arm(*this, now + kInterval);
  connection_.OutputReady();  // and goes on with what had to wait, if the connection's share has grown
}

}  // namespace kvd::net
