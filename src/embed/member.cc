// kvd::Member.
#include "kvd/member.h"

#include <sys/resource.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <functional>
#include <mutex>
#include <string>
#include <system_error>
#include <utility>

#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "base/fatal_line.h"
#include "base/log.h"
#include "client/client.h"
#include "embed/local_transport.h"
#include "embed/member_config.h"
#include "embed/member_events.h"
#include "embed/process_exit.h"
#include "server/member/descriptors.h"
#include "server/member/member_server.h"
#include "server/member/memory_shares.h"
#include "server/restore/restore_backup.h"

namespace kvd {
namespace embed {
namespace {

using server::MemberServer;

// How many files this process may open.
uint64_t OpenFiles() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

// A descriptor that is readable from a chosen time on. Thread-safe.
class Alarm {
 public:
  Alarm() = default;
  ~Alarm() {
    if (fd_ >= 0) close(fd_);
  }
  Alarm(const Alarm&) = delete;
  Alarm& operator=(const Alarm&) = delete;

  int fd() const { return fd_; }  // -1: see errno
  // Time::max(): never.
  void Set(Time at) const {
    itimerspec timer{};
    if (at != Time::max()) {
      const int64_t nanos = std::max<int64_t>(std::chrono::nanoseconds(at - Now()).count(), 1);
      timer.it_value = {nanos / 1'000'000'000, nanos % 1'000'000'000};
    }
    timerfd_settime(fd_, 0, &timer, nullptr);
  }

 private:
  const int fd_ = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
};

class MemberImpl final : public Member {
 public:
  MemberImpl(MemberConfig config, std::function<void(const Status&)> on_end)
      : config_(std::move(config)), events_(std::make_shared<MemberEvents>(std::move(on_end))) {}
  ~MemberImpl() override { Stop(); }

  Status Start(Options settings, const Limit& limit) {
    if (Status started = StartServer(limit); !started.ok()) return started;
    WatchForExit();
    if (Status ready = events_->AwaitReady(limit); !ready.ok()) return ready;
    LocalTransport* transport = nullptr;
    const auto make_transport = [this, &transport](base::Executor& loop, Waits& waits) {
      auto made =
          std::make_unique<LocalTransport>(server_->methods(), !config_.config.unsafe_no_fsync, loop, waits);
      transport = made.get();
      return made;
    };
    const auto connection =
        std::make_shared<Connection>(make_transport, std::move(settings.user), std::move(settings.password));
    transport_ = {connection, transport};
    client_ = std::make_unique<ClientImpl>(connection);
    events_->CloseAtEnd(connection);
    if (settings.history.revisions > 0) CompactOnce(limit);
    return {};
  }

  Client& client() override { return *client_; }
  void Stop() override {
    const std::lock_guard lock(mutex_);
    events_->Disconnect({Code::kUnavailable, "the member has stopped"});
    if (server_ != nullptr && IsProcessExiting()) return Abandon();
    if (transport_ != nullptr) transport_->FinishWrites();
    if (server_ != nullptr) server_->Stop();
    server_.reset();
    config_.memory = nullptr;
    config_.sockets = nullptr;
  }

 private:
  // The database cannot be closed any more. The log has every acknowledged write, as after a crash.
  void Abandon() {
    struct Remains {
      std::unique_ptr<MemberServer> server;
      std::unique_ptr<TemporaryDirectory> memory;
      std::shared_ptr<LocalTransport> transport;
      const Remains* next = nullptr;
    };
    static std::atomic<const Remains*> all{nullptr};  // keeps them from the reports of leak checkers
    auto* const remains = new Remains{std::move(server_), std::move(config_.memory), std::move(transport_)};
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
    if (kept > 0 && member.ok() && member->is_leader && member->revision > kept)
      done = admin.Compact(member->revision - kept, limit.Rest()).Get();
    if (!done.ok() && !done.is_compacted())
      KVD_LOG(kWarn, "the history was not compacted at the start", {"error", done.message()});
  }

  Status StartServer(const Limit& limit) {
    if (cancel_.fd() < 0)
      return {Code::kResourceExhausted, "cannot make a timer: " + std::generic_category().message(errno)};
    MemberServer::Options options;
    options.descriptors = server::ShareDescriptors(OpenFiles());
    if (config_.config.memory_limit) options.memory = server::PrepareMemory(config_.config.memory_limit);
    options.cancel_fd = cancel_.fd();
    options.on_ready = [events = events_] { events->OnReady(); };
    options.on_end = [events = events_](const absl::Status& why) { events->OnEnd(FromAbsl(why)); };
    absl::StatusOr<std::unique_ptr<MemberServer>> started;
    cancel_.Set(limit.deadline);
    {
      const std::stop_callback on_stop(limit.stop, [this] { cancel_.Set(Now()); });
      started = MemberServer::Start(config_.config, options);
    }
    cancel_.Set(Time::max());
    if (absl::IsCancelled(started.status()) && !limit.Check().ok())
      return GaveUpStart(limit, "found its cluster");
    if (!started.ok()) return FromAbsl(started.status());
    server_ = *std::move(started);
    return {};
  }

  MemberConfig config_;
  const std::shared_ptr<MemberEvents> events_;
  std::mutex mutex_;  // of Stop
  const Alarm cancel_;
  std::unique_ptr<MemberServer> server_;
  std::shared_ptr<LocalTransport> transport_;  // shares its connection
  std::unique_ptr<ClientImpl> client_;
};

}  // namespace
}  // namespace embed

void Member::OnFatalError(std::function<void(const std::string& what)> handler) {
  base::OnFatalLine(std::move(handler));
}

Result<std::unique_ptr<Member>> Member::Start(Options options) {
  const embed::Limit limit = embed::Limit::Of({options.start_timeout, options.stop});
  if (Status over = limit.Check(); !over.ok()) return over;
  Result<embed::MemberConfig> config = embed::ConfigOf(options);
  if (!config.ok()) return config.status();
  // As the program kvd does: the search takes time in every lock, and Debian's Abseil has it on.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  auto member = std::make_unique<embed::MemberImpl>(*std::move(config), std::move(options.on_end));
  if (Status status = member->Start(std::move(options), limit); !status.ok()) return status;
  return std::unique_ptr<Member>(std::move(member));
}

Future<Result<std::unique_ptr<Member>>> Member::StartAsync(Options options) {
  const auto worker = std::make_shared<embed::Worker>("kvd-start");
  const embed::Promise<Result<std::unique_ptr<Member>>> promise(worker);
  auto future = promise.future();
  worker->Run([worker, promise, settings = std::move(options)] {
    promise.Set(Start(settings));
    worker->Close();
  });
  return future;
}

Result<int64_t> Member::Restore(const std::string& snapshot, const Options& options,
                                const RestoreOptions& restore) {
  const embed::Limit limit = embed::Limit::Of({options.start_timeout, options.stop});
  if (restore.bump_revision.value_or(0) < 0)
    return Status(Code::kInvalidArgument, "bump_revision is negative");
  const Result<embed::MemberConfig> member = embed::ConfigOf(options);
  if (!member.ok()) return member.status();
  if (member->memory != nullptr) return Status(Code::kInvalidArgument, "a restore needs a data_dir");
  const server::Config& config = member->config;
  const absl::StatusOr<server::RestoredIdentity> identity = server::IdentityIn(config);
  if (!identity.ok()) return embed::FromAbsl(identity.status());
  const auto go_on = [&limit] {
    const Status over = limit.Check();
    return absl::Status(static_cast<absl::StatusCode>(over.code()), over.message());
  };
  const absl::StatusOr<server::RestoredRevisions> revisions = server::RestoreBackup(
      {snapshot, config.data_dir, config.wal_dir, restore.bump_revision, restore.skip_hash_check}, *identity,
      go_on);
  if (!revisions.ok()) return embed::FromAbsl(revisions.status());
  return revisions->restored;
}

}  // namespace kvd
