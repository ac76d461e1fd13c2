// kvd::Member.
#include "kvd/member.h"

#include <sys/resource.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <functional>
#include <future>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "base/backoff.h"
#include "base/fatal_line.h"
#include "base/file_system.h"
#include "base/free_descriptors.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/threads.h"
#include "client/client.h"
#include "client/prefix_transport.h"
#include "client/program_signals.h"
#include "embed/cluster_steps.h"
#include "embed/fork_guard.h"
#include "embed/member_config.h"
#include "embed/member_events.h"
#include "embed/member_transport.h"
#include "embed/process_exit.h"
#include "embed/serving_sign.h"
#include "embed/shared_options.h"
#include "embed/socket_transport.h"
#include "server/member/descriptors.h"
#include "server/member/member_server.h"
#include "server/member/memory_shares.h"
#include "server/membership/member_entry.h"

namespace kvd {
namespace embed {
namespace {

using server::MemberServer;
using Stage = MemberEvents::Stage;

constexpr int kDescriptorsToStart = 32;
constexpr std::chrono::milliseconds kMemberPoll{25};
// In a takeover, of a process with more tuning than this one.
constexpr std::chrono::seconds kHeadStart{1};
// After a takeover, for the other processes to resume their watches before the history is compacted.
constexpr std::chrono::seconds kTimeToResume{1};
constexpr std::chrono::seconds kQuietWait{
    6};  // longer than an election, or a change of the membership, usually takes

// How many files this process may open.
uint64_t OpenFiles() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

// A descriptor that is readable from a chosen time on. Thread-safe.
class Alarm {
 public:
  int fd() const { return timer_.fd; }  // -1: see errno
  // Time::max(): never.
  void Set(Time at) const {
    itimerspec timer{};
    if (at != Time::max()) {
      const int64_t nanos = std::max<int64_t>(std::chrono::nanoseconds(at - Now()).count(), 1);
      timer.it_value = {nanos / 1'000'000'000, nanos % 1'000'000'000};
    }
    timerfd_settime(fd(), 0, &timer, nullptr);
  }

 private:
  const Descriptor timer_{timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)};
};

class MemberImpl final : public Member {
 public:
  MemberImpl(MemberConfig config, std::optional<SharedOptions> shared,
             std::function<void(const Status&)> on_end)
      : config_(std::move(config)),
        shared_(std::move(shared)),
        events_(std::make_shared<MemberEvents>(std::move(on_end))) {}
  ~MemberImpl() override { Stop(); }

  Status Start(Options settings, const Limit& limit) {
    MakeClient(settings);
    if (Status asked = shared_ ? shared_->Ask(SharedDir(config_.config), config_.config, limit) : Status();
        !asked.ok())
      return asked;
    Result<bool> serves = TryToServe(limit);
    // A process that is killed releases its locks and ports one after the other.
    for (const Limit patience{After(std::chrono::seconds(1)), limit.stop};
         shared_ && !serves.ok() && patience.Pause(kMemberPoll).ok();)
      serves = TryToServe(limit);
    if (!serves.ok()) return serves.status();
    const bool compacts = *serves && settings.history.revisions > 0;
    const bool compacts_later = compacts && !was_closed_;
    {
      const base::SignalsBlocked blocked;
      tender_ = std::jthread(
          [this, compacts_later](const std::stop_token& stop) { Tend({.stop = stop}, compacts_later); });
    }
    if (settings.wait) {
      const Status ready = Explained(limit, [&](const Limit& slice) {
        return *serves ? events_->Await(Stage::kWrites, slice) : AwaitWrites(slice);
      });
      if (!ready.ok() && limit.Check().ok()) return ready;
      if (!ready.ok())
        return GaveUpStart(limit, serves_ ? "reached a majority of its cluster" : "been served", Obstacle());
      if (compacts && !compacts_later) CompactOnce(limit);
    }
    if (settings.on_leader) FollowLeader(client_->LibraryConnection(), std::move(settings.on_leader));
    return events_->FinishStart();
  }

  Client& client() override { return *client_; }
  std::string client_url() const override { return RealUrl(config_.config.advertise_client_urls); }
  std::string peer_url() const override { return RealUrl(config_.config.advertise_peer_urls); }

  void Stop() override {
    const std::lock_guard lock(mutex_);
    const bool has_ended =
        has_left_ || events_->Await(Stage::kEnded, {Now()}).code() != Code::kDeadlineExceeded;
    events_->Disconnect({Code::kUnavailable, "the member has stopped"});
    tender_ = {};
    if (server_ != nullptr && IsProcessExiting()) return Abandon();
    if (transport_ != nullptr) transport_->FinishWrites();
    if (server_ != nullptr && config_.memory != nullptr && !config_.config.library.join.empty() && !has_ended)
      Resign();
    StopServing();
    shared_.reset();
    files_ = nullptr;
    fork_guard_.reset();
    config_.memory = nullptr;
    config_.shared_dir = nullptr;
  }

 private:
  static std::string RealUrl(const server::Urls& urls) {
    const std::string url = urls.front().ToString();
    return url.starts_with(server::kNoUrl) ? "" : url;
  }

  Status AwaitMajority(const CallOptions& options) override {
    const Limit limit = Limit::Of(options);
    Status ready = Explained(limit, std::bind_front(&MemberImpl::AwaitWrites, this));
    if (ready.code() != Code::kDeadlineExceeded) return ready;
    return {ready.code(), ready.message() + ": " + Obstacle()};
  }

  Status AwaitWrites(const Limit& limit) {
    const Status led = AwaitLeader(client_->LibraryConnection(), limit);
    return led.ok() && serves_ ? events_->Await(Stage::kWrites, limit) : led;
  }

  // Repeats `wait` in slices, and logs what it waits for.
  Status Explained(const Limit& limit, const std::function<Status(const Limit&)>& wait) {
    for (std::string logged;;) {
      Status result = wait({std::min(limit.deadline, After(kQuietWait)), limit.stop});
      if (result.code() != Code::kDeadlineExceeded || !limit.Check().ok()) return result;
      if (const std::string cause = Obstacle(); std::exchange(logged, cause) != cause)
        KVD_LOG(kWarn, "the member keeps waiting", {"cause", cause});
    }
  }

  std::string Obstacle() {
    if (const std::lock_guard lock(server_mutex_); server_ != nullptr) return server_->Obstacle();
    if (const Status known = transport_->obstacle(); !known.ok()) return known.message();
    return "the process that serves " + config_.config.data_dir +
           " does not respond, or has no majority of its cluster; it may be suspended";
  }

  Status RefusalOfRemoval() {
    const std::lock_guard lock(server_mutex_);
    if (server_ == nullptr) return {Code::kUnavailable, "the member does not run"};
    const std::string_view refusal = server_->RefusalOfRemoval();
    return refusal.empty() ? Status() : StatusOf(ErrorFromText(refusal));
  }

  // A member in memory never returns, so it should not stay in the list of members.
  void Resign() {
    const auto done = std::make_shared<std::promise<void>>();
    const std::future<void> answered = done->get_future();
    server_->Resign([done] { done->set_value(); });
    answered.wait_for(std::chrono::seconds(2));
  }

  void StopServing() {
    halt_ = nullptr;
    std::unique_ptr<MemberServer> server;
    {
      const std::lock_guard lock(server_mutex_);
      server.swap(server_);
    }
    if (server != nullptr) server->Stop();
    server = nullptr;
    if (turn_ != nullptr) {
      sign_->RemoveName();
      shared_->EndServing();
    }
    turn_ = nullptr;
    sign_->Show(false);
  }

  Status LeaveCluster(const CallOptions& options) override {
    if (!config_.socket.empty())
      return {Code::kFailedPrecondition, "a shared store cannot leave; open it without `shared` for that"};
    const Limit limit = Limit::Of(options);
    Status left = RemoveOwnMember(
        client_->LibraryConnection(), [this] { return RefusalOfRemoval(); }, limit);
    // The others may need its vote to learn of the removal, so the member goes on for a second.
    if (events_->Await(Stage::kEnded, left.ok() ? limit : Limit{Now()}).ok()) left = {};
    has_left_ = left.ok();
    if (left.ok()) Stop();
    return left;
  }

  void MakeClient(const Options& settings) {
    MemberTransport* transport = nullptr;
    const auto make_transport = [&](base::Executor& loop, Waits& waits) {
      std::unique_ptr<Transport> remote;
      if (!config_.socket.empty())
        remote = MakeSocketTransport(config_.shared_dir->fd, config_.socket, loop, waits);
      auto made = std::make_unique<MemberTransport>(std::move(remote), loop, waits);
      transport = made.get();
      return WithPrefix(settings.prefix, std::move(made));
    };
    const auto connection = std::make_shared<Connection>(make_transport, settings.user, settings.password);
    transport_ = {connection, transport};
    client_ = std::make_unique<ClientImpl>(connection);
    events_->CloseAtEnd(connection);
  }

  // False while another process serves the shared store, or has to.
  Result<bool> TryToServe(const Limit& limit, bool may_yield = true) {
    is_damaged_ = false;
    if (shared_) {
      absl::StatusOr<std::unique_ptr<base::FileLock>> turn =
          files_->Lock(SharedDir(config_.config) + "/lock");
      // If the directory was replaced, the socket at its path is that of another store.
      if (absl::IsFailedPrecondition(turn.status())) transport_->UseSocket(false);
      if (absl::IsUnavailable(turn.status())) {
        transport_->UseSocket(true);
        if (!had_data_) HoldData();
        transport_->SetObstacle({});
        return false;
      }
      if (!turn.ok()) return FromAbsl(turn.status());
      if (may_yield && shared_->OthersHaveMoreTuning()) {
        turn->reset();
        if (!limit.Pause(kHeadStart).ok()) return false;
        return TryToServe(limit, /*may_yield=*/false);
      }
      if (!shared_->BeginServing()) {
        transport_->SetObstacle(
            {Code::kUnavailable,
             "this process cannot become the server, because another one has an option that it lacks"});
        return false;
      }
      turn_ = *std::move(turn);
    }
    if (shared_) was_closed_ = !shared_->presence().HasStayedOpen();
    const Status started = StartServer(limit);
    config_.ports.clear();
    if (!started.ok()) {
      StopServing();
      return started;
    }
    config_.config.force_new_cluster = false;  // for a later start of this object
    HoldData();
    if (shared_) shared_->presence().NoteServing();
    sign_->Show(true);
    WatchForExit();
    serves_ = true;
    transport_->Attach(*server_, !config_.config.unsafe_no_fsync);
    return true;
  }

  // A shared store has no data until its first process has created them.
  void HoldData() {
    had_data_ =
        had_data_ || (HasLog(config_.config).value_or(false) && files_->Hold(config_.config.data_dir).ok());
  }

  // Takes a shared store over, brings the member to the point where it can write, and opens it again after an I/O error.
  void Tend(const Limit& limit, bool compacts) {
    while (AwaitTurn(limit)) {
      PrepareWrites(limit);
      // The former serving process may have let the history grow beyond the quota.
      compacts |= shared_ && shared_->TakeMissedTuning() && config_.config.auto_compaction_revisions > 0;
      if (std::exchange(compacts, false) && limit.Pause(kTimeToResume).ok()) CompactOnce(limit);
      if (!events_->Await(Stage::kFails, limit).ok()) return;
      const ExitDelay delay;
      if (delay.is_too_late()) return;
      const Status failure = events_->failure();
      KVD_LOG(kWarn, "opening the store again", {"cause", failure.message()});
      serves_ = false;
      was_closed_ = false;
      transport_->Detach({Code::kUnavailable, "the store is being opened again after: " + failure.message()});
      StopServing();
      // A member that is displaced fails only when its own data are at the path again, on another device.
      if (is_displaced_->exchange(false)) {
        files_->Release(config_.config.data_dir);
        files_->Hold(config_.config.data_dir).IgnoreError();
      }
      events_->StartAgain();
    }
  }

  // False if the member stops or ends first.
  bool AwaitTurn(const Limit& limit) {
    constexpr base::Backoff kAttempts{kMemberPoll, std::chrono::seconds(2)};
    std::string logged;
    for (int failures = 0; !serves_;) {
      const bool has_waited = had_data_ && failures == 0 && sign_->AwaitEnd(limit.stop);
      if (!has_waited && !limit.Pause(kAttempts.Nth(failures)).ok()) return false;
      const ExitDelay delay;
      if (delay.is_too_late()) return false;
      const Status tried = TryToServe(limit).status();
      failures = tried.ok() ? 0 : failures + 1;
      if (tried.ok() || !limit.Check().ok()) continue;
      if (is_damaged_) {
        events_->OnEnd(tried);
        return false;
      }
      transport_->SetObstacle({Code::kUnavailable, "this process cannot open the store: " + tried.message()});
      if (std::exchange(logged, tried.message()) != tried.message())
        KVD_LOG(kWarn, "cannot open the store; trying again", {"error", tried.message()});
    }
    return true;
  }

  void PrepareWrites(const Limit& limit) {
    const auto is_busy = std::make_shared<std::atomic<bool>>(false);
    const auto end_step = [is_busy] { *is_busy = false; };
    for (;;) {
      const Status serves = events_->Await(Stage::kServes, {After(std::chrono::seconds(1)), limit.stop});
      if (serves.ok()) break;
      if (serves.code() != Code::kDeadlineExceeded) return;
      if (!is_busy->exchange(true) && !server_->RegisterPeerUrls(end_step)) end_step();
    }
    constexpr base::Backoff kSteps{std::chrono::milliseconds(2), std::chrono::milliseconds(500)};
    for (int round = 0; is_busy->exchange(true) || server_->Prepare(end_step); ++round) {
      const Status failed = events_->Await(Stage::kFails, {Now() + kSteps.Nth(round), limit.stop});
      if (failed.code() != Code::kDeadlineExceeded) return;
    }
    events_->Reach(Stage::kWrites);
  }

  // The database cannot be closed any more. The log has every acknowledged write, as after a crash.
  void Abandon() {
    struct Remains {
      std::unique_ptr<MemberServer> server;
      std::unique_ptr<TemporaryDirectory> memory;
      std::shared_ptr<MemberTransport> transport;
      std::unique_ptr<base::FileLock> turn;
      std::optional<SharedOptions> shared;
      std::unique_ptr<HaltAtExit> halt;
      const Remains* next = nullptr;
    };
    static std::atomic<const Remains*> all{nullptr};  // keeps them from the reports of leak checkers
    auto* const remains = new Remains{std::move(server_), std::move(config_.memory), std::move(transport_),
                                      std::move(turn_),   std::move(shared_),        std::move(halt_)};
    remains->next = all.exchange(remains);
  }

  // The server first compacts after minutes, and the program may always exit sooner. After a failure, such as
  // a missing permission, that later compaction still runs.
  void CompactOnce(const Limit& start) {
    const int64_t kept = config_.config.auto_compaction_revisions;
    const Limit limit{std::min(start.deadline, After(CallOptions().timeout)), start.stop};
    const Admin admin = client_->admin();
    const Result<MemberStatus> member = admin.GetStatus(limit.Rest()).Get();
    Status done = member.status();
    if (kept > 0 && member.ok() && member->is_leader && member->revision > kept) {
      const server::PlannedCompaction plan{member->revision - kept, member->revision};
      const int64_t oldest = shared_ ? shared_->history().OldestWanted(plan) : plan.revision;
      if (oldest > 0) done = admin.Compact(oldest, limit.Rest()).Get();
    }
    if (!done.ok() && !done.is_compacted())
      KVD_LOG(kWarn, "the history was not compacted at the start", {"error", done.message()});
  }

  Status StartServer(const Limit& limit) {
    if (cancel_.fd() < 0)
      return {Code::kResourceExhausted, "cannot make a timer: " + std::generic_category().message(errno)};
    if (const absl::Status there = files_->CheckHeld(); !there.ok()) return FromAbsl(there);
    if (IsOfOtherUser(config_.config)) return RefusalOfRoot(config_.config);
    if (Status has_data = CheckFoundsNoStore(config_, had_data_); !has_data.ok()) return has_data;
    if (const absl::Status free = base::CheckFreeDescriptors(kDescriptorsToStart, "cannot start the member");
        !free.ok())
      return FromAbsl(free);
    MemberServer::Options options;
    options.descriptors = server::ShareDescriptors(OpenFiles());
    if (config_.config.memory_limit) options.memory = server::PrepareMemory(config_.config.memory_limit);
    options.memory.owns_process = false;
    options.cancel_fd = cancel_.fd();
    options.was_closed = was_closed_;
    if (shared_) options.compaction_limit = &shared_->history();
    options.on_ready = [events = events_] { events->Reach(Stage::kServes); };
    options.on_end = [events = events_](const absl::Status& why) {
      absl::IsAborted(why) ? events->OnFailure(FromAbsl(why)) : events->OnEnd(FromAbsl(why));
    };
    options.on_displacement = [transport = transport_.get(), sign = sign_,
                               is_displaced = is_displaced_](const std::string& what) {
      *is_displaced = !what.empty();
      sign->Show(what.empty());  // the other processes have to notice it too
      transport->SetObstacle(what.empty() ? Status() : Status(Code::kUnavailable, what));
    };
    absl::StatusOr<std::unique_ptr<MemberServer>> started;
    cancel_.Set(limit.deadline);
    {
      const std::stop_callback on_stop(limit.stop, [this] { cancel_.Set(Now()); });
      started = MemberServer::Start(config_.config, options);
    }
    cancel_.Set(Time::max());
    if (absl::IsCancelled(started.status()) && !limit.Check().ok())
      return GaveUpStart(limit, "joined its cluster", base::FromAbsl(started.status().message()));
    is_damaged_ = absl::IsDataLoss(started.status()) && !base::CanPass(started.status());
    if (!started.ok()) return FromAbsl(started.status());
    halt_ = std::make_unique<HaltAtExit>([server = started->get()] { server->Halt(); });
    const std::lock_guard lock(server_mutex_);
    server_ = *std::move(started);
    return {};
  }

  MemberConfig config_;
  std::optional<SharedOptions> shared_;  // belongs to tender_ while it runs
  const std::shared_ptr<MemberEvents> events_;
  std::mutex mutex_;  // of Stop
  const Alarm cancel_;
  const std::shared_ptr<ServingSign> sign_ = std::make_shared<ServingSign>(config_.shared_dir.get());
  std::optional<ForkGuard> fork_guard_{std::in_place, config_.config};
  // Holds the data directory, so that a later start of this object finds no other store there, and founds none.
  std::unique_ptr<base::FileSystem> files_ = base::NewStoreFileSystem();
  // These five belong to tender_ while it runs.
  bool was_closed_ = true;   // no process had the store open before the last start
  bool is_damaged_ = false;  // the last start found damaged data
  bool had_data_ = false;
  const std::shared_ptr<std::atomic<bool>> is_displaced_ = std::make_shared<std::atomic<bool>>(false);
  std::unique_ptr<base::FileLock> turn_;  // to serve a shared store
  std::unique_ptr<MemberServer> server_;
  std::unique_ptr<HaltAtExit> halt_;  // of server_
  std::mutex server_mutex_;           // for changes of server_, and for its use by other threads
  std::atomic<bool> serves_{false};
  std::atomic<bool> has_left_{false};
  std::shared_ptr<MemberTransport> transport_;  // shares its connection
  std::unique_ptr<ClientImpl> client_;
  std::jthread tender_;
};

// For the thread of the program that asks for the start.
Member::Options BindCallbacks(Member::Options options) {
  NoteHandlersSignalMask();
  options.on_end = WithCallersSignals(std::move(options.on_end));
  options.on_leader = WithCallersSignals(std::move(options.on_leader));
  return options;
}

Result<std::unique_ptr<Member>> StartMember(Member::Options options) {
  const Limit limit = Limit::Of({options.start_timeout, options.stop});
  if (Status over = limit.Check(); !over.ok()) return over;
  Result<MemberConfig> config = ConfigOf(options);
  if (!config.ok()) return config.status();
  std::optional<SharedOptions> asked;
  if (options.shared) asked.emplace(options, config->config);
  if (Status shared = options.shared ? AddSharedSocket(&*config) : Status(); !shared.ok()) return shared;
  // As the program kvd does: the search takes time in every lock, and Debian's Abseil has it on.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  auto member = std::make_unique<MemberImpl>(*std::move(config), std::move(asked), std::move(options.on_end));
  if (Status status = member->Start(std::move(options), limit); !status.ok()) return status;
  return std::unique_ptr<Member>(std::move(member));
}

}  // namespace
}  // namespace embed

void Member::OnFatalError(std::function<void(const std::string& what)> handler) {
  base::OnFatalLine(embed::WithHandlersSignals(std::move(handler)));
}

Result<std::unique_ptr<Member>> Member::Start(Options options) {
  return embed::StartMember(embed::BindCallbacks(std::move(options)));
}

Future<Result<std::unique_ptr<Member>>> Member::StartAsync(Options options) {
  const auto worker = std::make_shared<embed::Worker>("kvd-start");
  const embed::Promise<Result<std::unique_ptr<Member>>> promise(worker);
  auto future = promise.future();
  worker->Run([worker, promise, settings = embed::BindCallbacks(std::move(options))] {
    promise.Set(embed::StartMember(settings));
    worker->Close();
  });
  return future;
}

}  // namespace kvd
