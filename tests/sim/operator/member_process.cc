#include "operator/member_process.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "operator/start_environment.h"
#include "server/member/part_options.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/failover/rejoin.h"
#include "server/recovery/founding_check.h"
#include "server/start/member_start.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::sim {
namespace {

constexpr Latency kNoLatency;
constexpr Latency kDiskLatency{.max = std::chrono::milliseconds(4)};

}  // namespace

server::DiskOptions SimulatedDiskOptions(const server::Config& config, MachineDisk& disk) {
  server::DiskOptions options = server::DiskOptionsOf(config, {}, server::ShareMemory(0));
  options.wal_segment_bytes = 8 << 10;
  options.list_cache_bytes = 0;
  options.keep_removed = {};
  options.open_engine = disk.EngineOpener();
  return options;
}

MemberProcess::MemberProcess(const ProcessSurroundings& surroundings, size_t machine,
                             const server::Config& config, MachineDisk& disk, const StartObstacle& obstacle,
                             uint64_t seed)
    : surroundings_(surroundings),
      world_(surroundings.network.world()),
      machine_(machine),
      config_(server::WithStoredRole(config, disk.fs()).value()),
      disk_(disk),
      obstacle_(obstacle),
      random_(seed),
      start_(std::make_shared<BlockingCall>([this] { RunStart(); })) {
  KVD_CHECK(server::FinishRenamingRemoved(disk.fs(), config.data_dir, config.wal_dir).ok(), "the disk works");
  start_->Resume();
}

MemberProcess::~MemberProcess() {
  start_->Cancel();
  const bool has_stopped = end_ && node_ != nullptr;
  const std::vector<server::Member> members =
      has_stopped ? node_->cluster().View()->Members() : std::vector<server::Member>();
  Finish(End::Kind::kFailed, absl::CancelledError());
  StopNode();
  if (has_stopped)
    KVD_CHECK(
        server::RenameDataToRejoin(config_, disk_.fs(), end_->kind == End::Kind::kRemoved, members).ok(),
        "the disk works");
}

void MemberProcess::StopNode() {
  for (const std::unique_ptr<MemberExecutor>& executor : executors_) executor->Stop();
  node_.reset();
  member_disk_.reset();
}

base::Executor& MemberProcess::AddExecutor(const std::string& name, const Latency& latency) {
  base::SimScheduler& scheduler = world_.scheduler();
  return *executors_.emplace_back(std::make_unique<MemberExecutor>(scheduler, name, scheduler.clock(), time_,
                                                                   latency, random_.Split(name)));
}

void MemberProcess::Finish(End::Kind kind, const absl::Status& why) {
  if (!end_) end_ = End{kind, why};
  if (endpoint_ != nullptr) endpoint_->Close();
}

absl::Status MemberProcess::OnDiskOperation(base::MemFileSystem::Op op) {
  using Op = base::MemFileSystem::Op;
  if (op == Op::kRead || op == Op::kList || op == Op::kOpen) return absl::OkStatus();
  if (++writes_ < obstacle_.power_loss_at_write) return absl::OkStatus();
  Finish(End::Kind::kPowerLoss, absl::UnavailableError("the power fails"));
  return end_->why;
}

void MemberProcess::RunStart() {
  const std::string before = disk_.Fingerprint("/");
  if (obstacle_.power_loss_at_write > 0) {
    disk_.fs().SetFaultHook(
        [this](base::MemFileSystem::Op op, const std::string&) { return OnDiskOperation(op); });
  }
  // Only an initial member can begin an epoch on an empty disk. For a member that joins, Start corrects the number.
  if (before.empty()) disk_.choice = surroundings_.founding;
  const absl::Status started = Start();
  if (!started.ok() || end_) StopNode();
  disk_.fs().SetFaultHook(nullptr);
  if (end_ || started.ok()) return;
  Finish(End::Kind::kRefused, started);
  if (absl::IsCancelled(started) || absl::StrContains(started.message(), "was cancelled, because")) return;
  // A quorum leaves the file member/forced.
  if (absl::StrContains(started.message(), "would split")) return;
  if (const std::string after = disk_.Fingerprint("/"); after != before) {
    world_.Note(absl::StrCat("before the start:\n", before, "after it:\n", after));
    world_.verdict().Fail(
        "refused start",
        absl::StrCat(config_.name, " has changed its disk before it failed with: ", started.message()));
  }
}

absl::Status MemberProcess::Start() {
  base::Executor& background = AddExecutor("background", kNoLatency);
  server::DiskOptions disk_options = SimulatedDiskOptions(config_, disk_);
  disk_options.seed = random_.Split("disk").Next();
  member_disk_ = std::make_unique<server::MemberDisk>(std::move(disk_options), disk_.fs(), background);
  server::MemberStart start(config_, *member_disk_, background.clock(), /*cancel_fd=*/-1);
  server::BootstrapEnvironment environment =
      SimulatedEnvironment(surroundings_.network, machine_, config_, disk_.fs(), start_);
  environment.check_founding = [this](uint64_t cluster, uint64_t member) {
    return server::CheckArchiveBeforeFounding(
        config_, *server::archive::MakeFileTarget(surroundings_.archive, kArchiveDirectory, 0, 0), cluster,
        member);
  };
  start.Simulate({std::move(environment),
                  obstacle_.port_in_use ? absl::UnavailableError("a port is in use") : absl::OkStatus()});
  absl::StatusOr<server::MemberStart::Opened> opened = start.Run();
  if (!opened.ok()) return opened.status();

  const bool is_auto = config_.initial_cluster_state == server::ClusterState::kAuto;
  if (start.kind() == server::StartKind::kFound) {
    world_.Count(is_auto ? Occurrence::kFoundedAuto : Occurrence::kFounded, config_.name);
  } else if (start.kind() == server::StartKind::kJoin) {
    disk_.choice = -1;
    world_.Count(is_auto ? Occurrence::kJoinedAuto : Occurrence::kJoined, config_.name);
  }

  server::NodeOptions options = server::NodeOptionsOf(config_, server::ShareMemory(0), memory_);
  options.patience_ticks = 3;  // the fleet's longer ticks would turn it off
  options.seed = random_.Split("node").Next();
  options.limits.snapshot_point_every = options.limits.trim_every = 5;
  options.settings.catch_up_time = {};
  options.scrub_rate = 0;  // a pause would block the simulation
  base::Executor& bulk = AddExecutor("bulk", kDiskLatency);
  const server::NodeExecutors executors{AddExecutor("consensus", kNoLatency),
                                        AddExecutor("log", kDiskLatency),
                                        AddExecutor("apply", kNoLatency),
                                        AddExecutor("watch", kNoLatency),
                                        background,
                                        bulk,
                                        bulk,
                                        bulk,
                                        &bulk};
  endpoint_ = std::make_shared<PeerEndpoint>(surroundings_.network, machine_,
                                             config_.advertise_peer_urls.front().ToString(), disk_.fs());
  node_ = std::make_unique<server::NodeWithFeatures>(std::move(options), executors, *member_disk_,
                                                     std::move(opened->state), opened->members, *endpoint_,
                                                     NodeEvents());
  if (absl::Status loaded = node_->Load(); !loaded.ok()) return loaded;
  if (absl::Status finished = start.Finish(); !finished.ok()) return finished;
  if (end_) return end_->why;
  endpoint_->Open(*node_);
  if (!config_.backup_to.empty()) StartArchiver();
  node_->Start();
  return absl::OkStatus();
}

server::Node::Events MemberProcess::NodeEvents() {
  server::Node::Events events;
  events.on_ready = [this] {
    ready_ = true;
    world_.Note(absl::StrCat(config_.name, " is ready"));
  };
  events.on_end = [this](server::Node::End cause, const std::string& why) {
    KVD_CHECK(cause != server::Node::End::kDiskFailed, "no disk fails while a member runs");
    if (cause == server::Node::End::kRemoved)
      return Finish(End::Kind::kRemoved, absl::NotFoundError("the member was removed"));
    if (cause == server::Node::End::kFailover)
      return Finish(End::Kind::kFailover, absl::UnavailableError(why));
    Finish(End::Kind::kFailed, absl::FailedPreconditionError(why));
  };
  return events;
}

void MemberProcess::StartArchiver() {
  // The executors that respond have no latency, so no time passes in this wait.
  const auto run_others = [this](const base::Notification& response) {
    while (!response.HasBeenNotified()) world_.scheduler().RunOne();
  };
  server::BackupWriter& archiver =
      node_->AddBackupWriter(config_,
                             server::archive::MakeFileTarget(surroundings_.archive, kArchiveDirectory, 0,
                                                             random_.Split("target").Next()),
                             AddExecutor("archive", kNoLatency), run_others);
  archiver.Start();
}

}  // namespace kvd::sim
