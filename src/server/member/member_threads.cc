#include "server/member/member_threads.h"

#include <algorithm>
#include <future>
#include <memory>

#include "server/member/cgroup.h"
#include "server/member/thread_delays.h"

namespace kvd::server {
namespace {

// The periods of the node's housekeeping and of the scan for expired leases are multiples of it.
constexpr base::Nanos kBeatPause = std::chrono::milliseconds(250);
// Shorter timers are pauses within some work.
constexpr base::Nanos kShortestPeriod = std::chrono::milliseconds(100);

// Eight threads read about 7 GB of lists a second, which is more than a network carries.
constexpr int kMostPoolThreads = 8;
// The CPUs belong to the program that contains the store.
constexpr int kMostThreadsInLibrary = 2;

// The log, apply and peer threads need the other half.
int HalfOfCpus(bool is_embedded, int most) {
  return std::clamp(AvailableCpus() / 2, 1, is_embedded ? kMostThreadsInLibrary : most);
}

int ClientThreadsOf(const Config& config) {
  if (config.client_threads != 0) return static_cast<int>(config.client_threads);
  if (std::ranges::all_of(config.ListenClientLists(), [](const Urls* urls) { return urls->empty(); }))
    return 1;
  return HalfOfCpus(config.library.is_embedded, static_cast<int>(net::IoThreads::kMaxThreads));
}

}  // namespace

MemberThreads::MemberThreads(const Config& config)
    : is_embedded_(config.library.is_embedded),
      is_alone_(IsStoreAlone(config)),
      client_io(ClientThreadsOf(config), "client"),
      // The first ticks after a write save its commit index.
      paced_consensus_(consensus, {.exact_after_task = config.ElectionTicks() + 1}),
      paced_background_(background, {.exact_below = kShortestPeriod}) {}

base::Executor& MemberThreads::Add(const char* name, int nice) {
  // The consensus thread never waits for a disk.
  if (is_embedded_) return on_demand_.emplace_back(name, nice, consensus);
  return permanent_.emplace_back(name, nice);
}

base::ExecutorPool MemberThreads::AddPool(const char* name) {
  base::ExecutorPool pool(Add(name, kBulkyNice));
  for (int more = HalfOfCpus(is_embedded_, kMostPoolThreads) - 1; more > 0; --more)
    pool.Add(Add(name, kBulkyNice));
  return pool;
}

NodeExecutors MemberThreads::ForNode() {
  return {is_alone_ ? paced_consensus_ : consensus,
          log,
          apply,
          watch,
          periodic(),
          bulk,
          scans,
          lists.first(),
          &scrub,
          &passwords.first()};
}

void MemberThreads::StartBeat() {
  if (is_alone_) background.Post([this] { Beat(); });
}

void MemberThreads::Beat() {
  // In this order, because a tick publishes what the housekeeping has found.
  paced_background_.Beat();
  paced_consensus_.Beat();
  background.PostAfter(kBeatPause, [this] { Beat(); });
}

void MemberThreads::MeasureDelaysIn(base::MetricRegistry& metrics) {
  MeasureDelays("consensus", consensus, metrics);
  MeasureDelays("log", log, metrics);
  MeasureDelays("apply", apply, metrics);
  MeasureDelays("background", background, metrics);
  // Each probe would start a thread.
  if (!is_embedded_) MeasureDelays("watch", watch, metrics);
  if (!is_alone_) MeasureDelays("peer", peer_io.executor(0), metrics);
  for (int i = 0; i < client_io.count(); ++i) MeasureDelays("client", client_io.executor(i), metrics);
}

bool MemberThreads::StopArchive(base::Nanos limit) {
  if (!archive || archive_stopped_) return true;
  auto idle = std::make_shared<std::promise<void>>();
  const std::future<void> reached = idle->get_future();
  archive->Post([idle] { idle->set_value(); });
  if (reached.wait_for(limit) != std::future_status::ready) return false;
  archive->Stop();
  archive_stopped_ = true;
  return true;
}

void MemberThreads::StopExecutors() {
  for (base::ThreadExecutor& executor : permanent_) executor.Stop();
  paced_consensus_.Stop();
  paced_background_.Stop();
  for (base::OnDemandExecutor& executor : on_demand_) executor.Stop();
  if (audit) audit->Stop();
  if (tracing) tracing->Stop();
}

void MemberThreads::StopIo() {
  peer_io.Stop();
  client_io.Stop();
}

}  // namespace kvd::server
