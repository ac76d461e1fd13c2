// kvd::Member and kvd::Client::Connect.
#include <stdlib.h>
#include <sys/resource.h>

#include <algorithm>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "base/fatal_line.h"
#include "base/log.h"
#include "base/notification.h"
#include "base/strings.h"
#include "embed/client.h"
#include "embed/local_transport.h"
#include "embed/remote_transport.h"
#include "kvd/kvd.h"
#include "server/config/config.h"
#include "server/member/descriptors.h"
#include "server/member/member_server.h"
#include "server/member/memory_shares.h"

namespace kvd {
namespace {

using server::MemberServer;

Status FromAbsl(const absl::Status& status) {
  return {static_cast<Code>(status.code()), std::string(status.message())};
}

// A directory that is removed with this object.
class TemporaryDirectory {
 public:
  static Result<TemporaryDirectory> Make(const std::string& parent) {
    std::string path = parent + "/kvd-XXXXXX";
    if (mkdtemp(path.data()) == nullptr)
      return Status(Code::kUnavailable, "cannot make a directory in " + parent);
    return TemporaryDirectory(std::move(path));
  }
  TemporaryDirectory(TemporaryDirectory&& other) noexcept : path_(std::exchange(other.path_, "")) {}
  TemporaryDirectory& operator=(TemporaryDirectory&&) = delete;
  ~TemporaryDirectory() {
    std::error_code ignored;
    if (!path_.empty()) std::filesystem::remove_all(path_, ignored);
  }
  const std::string& path() const { return path_; }

 private:
  explicit TemporaryDirectory(std::string path) : path_(std::move(path)) {}
  std::string path_;
};

// How many files this process may open.
uint64_t OpenFiles() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

// A directory in memory, if there is room for a member: 64 MB for the log, and a reserve.
std::string MemoryParent() {
  constexpr uint64_t kNeeded = uint64_t{512} << 20;
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space("/dev/shm", error);
  return !error && space.available >= kNeeded ? "/dev/shm" : "/tmp";
}

// The settings of a member that is alone. Other programs cannot reach its sockets, and nothing uses them.
std::vector<std::string> AloneFlags(const std::string& sockets) {
  return {"--name=embedded", "--listen-peer-urls=unix://" + sockets + "/peers",
          "--listen-client-urls=unix://" + sockets + "/clients",
          // The cluster remembers these, so they are the same at each start.
          "--initial-advertise-peer-urls=unix:///embedded/peers",
          "--initial-cluster=embedded=unix:///embedded/peers",
          "--advertise-client-urls=unix:///embedded/clients",
          // No other member can be slow.
          "--heartbeat-interval=10", "--election-timeout=100"};
}

class MemberImpl final : public Member {
 public:
  MemberImpl(std::optional<TemporaryDirectory> memory, std::optional<TemporaryDirectory> sockets)
      : memory_(std::move(memory)), sockets_(std::move(sockets)) {}
  ~MemberImpl() override { Stop(); }

  Status Start(server::Config config, Options settings) {
    on_end_ = std::move(settings.on_end);
    MemberServer::Options options;
    options.descriptors = server::ShareDescriptors(OpenFiles());
    if (config.memory_limit) options.memory = server::PrepareMemory(config.memory_limit);
    options.on_ready = [this] { Settle({}); };
    options.on_end = [this](const absl::Status& why) {
      const Status status = FromAbsl(why);
      if (!Settle(why.ok() ? Status(Code::kFailedPrecondition, "the member was removed") : status) && on_end_)
        on_end_(status);
    };
    absl::StatusOr<std::unique_ptr<MemberServer>> started = MemberServer::Start(config, options);
    if (!started.ok()) return FromAbsl(started.status());
    server_ = *std::move(started);
    settled_.WaitForNotification();
    if (!start_status_.ok()) return start_status_;
    auto transport = std::make_unique<embed::LocalTransport>(server_->methods());
    transport_ = transport.get();
    client_ = std::make_unique<embed::ClientImpl>(std::move(transport), std::move(settings.user),
                                                  std::move(settings.password));
    return {};
  }

  Client& client() override { return *client_; }
  void Stop() override {
    const std::lock_guard lock(mutex_);
    if (transport_ != nullptr) transport_->Close();
    if (server_ != nullptr) server_->Stop();
    server_.reset();
  }

 private:
  // The member is ready, or has ended before. False if the start has had a result already.
  bool Settle(Status status) {
    const std::lock_guard lock(settle_mutex_);
    if (settled_.HasBeenNotified()) return false;
    start_status_ = std::move(status);
    settled_.Notify();
    return true;
  }

  const std::optional<TemporaryDirectory> memory_;
  const std::optional<TemporaryDirectory> sockets_;
  std::function<void(const Status&)> on_end_;
  std::mutex settle_mutex_;
  base::Notification settled_;
  Status start_status_;
  std::mutex mutex_;  // of Stop
  std::unique_ptr<MemberServer> server_;
  std::unique_ptr<embed::ClientImpl> client_;
  embed::LocalTransport* transport_ = nullptr;  // of client_
};

}  // namespace

void Member::OnFatalError(std::function<void(const std::string& what)> handler) {
  base::OnFatalLine(std::move(handler));
}

Result<std::unique_ptr<Member>> Member::Start(Options options) {
  std::vector<std::string> flags;
  std::optional<TemporaryDirectory> memory, sockets;
  std::string data_dir = options.data_dir;
  if (data_dir.empty()) {
    Result<TemporaryDirectory> made = TemporaryDirectory::Make(MemoryParent());
    if (!made.ok()) return made.status();
    memory.emplace(*std::move(made));
    data_dir = memory->path() + "/data";
    flags.emplace_back("--unsafe-no-fsync");
  }
  flags.push_back("--data-dir=" + data_dir);
  if (options.flags.empty()) {
    Result<TemporaryDirectory> made = TemporaryDirectory::Make("/tmp");
    if (!made.ok()) return made.status();
    sockets.emplace(*std::move(made));
    for (std::string& flag : AloneFlags(sockets->path())) flags.push_back(std::move(flag));
  }
  flags.insert(flags.end(), options.flags.begin(), options.flags.end());
  server::ParseResult parsed = server::ParseCommandLine(flags, {});
  if (parsed.action != server::ParseResult::Action::kRun)
    return Status(Code::kInvalidArgument, parsed.err.empty() ? parsed.out : parsed.err);

  // As the program kvd does: the search takes time in every lock, and Debian's Abseil has it on.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  base::LogLevel level = base::LogLevel::kWarn;
  const bool has_level = std::any_of(options.flags.begin(), options.flags.end(),
                                     [](const std::string& flag) { return flag.starts_with("--log-level"); });
  if (has_level) base::ParseLogLevel(parsed.config.log_level, &level);
  base::SetLogLevel(level);

  auto member = std::make_unique<MemberImpl>(std::move(memory), std::move(sockets));
  if (Status status = member->Start(std::move(parsed.config), std::move(options)); !status.ok())
    return status;
  return std::unique_ptr<Member>(std::move(member));
}

Result<std::unique_ptr<Client>> Client::Connect(Options options) {
  if (options.endpoints.empty()) return Status(Code::kInvalidArgument, "there is no endpoint");
  auto transport = std::make_unique<embed::RemoteTransport>(options);
  return std::unique_ptr<Client>(std::make_unique<embed::ClientImpl>(
      std::move(transport), std::move(options.user), std::move(options.password)));
}

}  // namespace kvd
