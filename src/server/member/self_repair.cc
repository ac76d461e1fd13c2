#include "server/member/self_repair.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/notification.h"
#include "base/strings.h"
#include "net/io_threads.h"
#include "net/startup/blocking_loop.h"
#include "server/bootstrap/member_tls.h"
#include "server/bootstrap/recovery.h"
#include "server/disk/data_version.h"
#include "server/member/part_options.h"
#include "server/member/repair_port.h"
#include "server/node/repair_client.h"
#include "server/node/snapshot_checks.h"
#include "storage/fail_stop.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kPeersInterval = std::chrono::milliseconds(500);
constexpr base::Nanos kRepairEndPoll = std::chrono::milliseconds(20);
// One fault can damage several members at once. If they all waited for a majority, none would ever return.
constexpr base::Nanos kPatienceIfDatabaseOpens = std::chrono::seconds(15);
// A disk that keeps failing gets this pause before each repair, from so many recurrences on.
constexpr int64_t kRecurrencesWithoutPause = 3;
constexpr base::Nanos kRecurrencePause = std::chrono::seconds(5);
constexpr base::Nanos kChecksPoll = std::chrono::milliseconds(500);

// The members of this process.
struct RepairRegistry {
  base::Mutex mutex;
  std::vector<SelfRepair*> members ABSL_GUARDED_BY(mutex);
};

RepairRegistry& TheRepairRegistry() {
  static auto* const registry = new RepairRegistry();
  return *registry;
}

}  // namespace

SelfRepair::SelfRepair(Config config, MemberServer::Options options)
    : config_(std::move(config)),
      options_(std::move(options)),
      // A restart with --force-new-cluster would remove the other members again.
      enabled_(config_.self_repair && !config_.force_new_cluster),
      disk_options_(DiskOptionsOf(config_, options_.descriptors, options_.memory)) {
  RepairRegistry& registry = TheRepairRegistry();
  const base::MutexLock lock(registry.mutex);
  registry.members.push_back(this);
  storage::SetDamageHandler(OnDamage);
}

SelfRepair::~SelfRepair() {
  RepairRegistry& registry = TheRepairRegistry();
  const base::MutexLock lock(registry.mutex);
  std::erase(registry.members, this);
}

// Other threads that find damage wait at the mutex for the end of this run.
void SelfRepair::OnDamage() {
  RepairRegistry& registry = TheRepairRegistry();
  const base::MutexLock lock(registry.mutex);
  if (registry.members.size() != 1) return;
  SelfRepair& member = *registry.members.front();
  if (member.Request(member.cause_of_damage_) && member.options_.restart) member.options_.restart();
  base::FlushLogging();
}

bool SelfRepair::Request(RepairCause cause) {
  if (!enabled_ || !CanOthersBeAMajority(KnownMembers())) return false;
  const absl::Status written = RequestRepair(fs_, disk_options_, cause, base::SystemClock().Wall());
  if (!written.ok()) KVD_LOG(kError, "cannot record that a self-repair is needed", {"error", written});
  return written.ok();
}

std::vector<Member> SelfRepair::KnownMembers() const {
  std::vector<Member> members = ReadPeers(fs_, disk_options_);
  if (!members.empty()) return members;
  for (const auto& [name, urls] : ParseInitialCluster(config_.initial_cluster).value_or(UrlsMap())) {
    Member& member = members.emplace_back();
    member.name = name;
    member.peer_urls = ToStrings(urls);
  }
  return members;
}

std::vector<Member> SelfRepair::OthersOf(const std::vector<Member>& members) const {
  const auto version = ReadDataVersion(fs_, disk_options_.member_dir);
  const uint64_t own_id = version.value_or(std::nullopt).value_or(DataVersion()).member_id;
  std::vector<Member> others = members;
  std::erase_if(others, [&](const Member& member) {
    return member.id != 0 ? member.id == own_id : member.name == config_.name;
  });
  return others;
}

bool SelfRepair::CanOthersBeAMajority(const std::vector<Member>& members) const {
  const auto voters = [](const std::vector<Member>& list) {
    return std::count_if(list.begin(), list.end(), [](const Member& member) { return !member.is_learner; });
  };
  const std::vector<Member> others = OthersOf(members);
  return others.size() < members.size() && voters(others) > voters(members) / 2;
}

std::string SelfRepair::Advice() const {
  return base::StrCat("to get the member back with a new ID instead: stop it, and run `",
                      RecoverCommand(config_, OthersOf(KnownMembers()), 0), "`");
}

bool SelfRepair::RequestIfUnusable(const absl::Status& error) {
  const bool of_data = absl::IsDataLoss(error) || absl::IsNotFound(error) || absl::IsInternal(error);
  if (!enabled_ || !of_data || !CanOthersBeAMajority(KnownMembers())) return false;
  base::ThreadExecutor background("repair");
  const auto disk = DatabaseRepair::Open(disk_options_, fs_, background);
  const bool unusable = disk.ok() && (*disk)->IsDatabaseUnusable([this](const storage::Store& store) {
    return CheckTables(store, config_.max_learners);
  });
  background.Stop();
  if (!unusable || !Request(RepairCause::kUnusable)) return false;
  KVD_LOG(kError, "the database of this member cannot be used, and its log is intact", {"error", error});
  return true;
}

absl::Status SelfRepair::RunIfRequested() {
  if (absl::Status finished = FinishRepair(fs_, disk_options_, base::SystemClock().Wall()); !finished.ok()) {
    return finished;
  }
  const RepairRecord record = ReadRepairRecord(fs_, disk_options_);
  if (!enabled_ || record.cause < RepairCause::kDamaged) return absl::OkStatus();
  // Damage in the new database says nothing about the old one.
  cause_of_damage_ = RepairCause::kDamaged;
  absl::Status status = Run(record);
  cause_of_damage_ = RepairCause::kUnusable;
  if (status.ok() || absl::IsCancelled(status)) return status;
  if (record.cause == RepairCause::kDamaged && !absl::IsFailedPrecondition(status)) {
    KVD_LOG(kError,
            "self-repair is not possible now; starting with the damaged database, and stopping again if a "
            "request reads a damaged part",
            {"reason", base::FromAbsl(status.message())}, {"advice", Advice()});
    return absl::OkStatus();
  }
  return {status.code(),
          base::StrCat("the database of this member is damaged, and self-repair is not possible: ",
                       status.message(), "; ", Advice())};
}

absl::Status SelfRepair::Run(const RepairRecord& record) {
  if (!CanOthersBeAMajority(KnownMembers())) {
    return absl::UnavailableError("the other members cannot be a majority");
  }
  base::ThreadExecutor control("repair");
  const auto disk = DatabaseRepair::Open(disk_options_, fs_, control);
  if (!disk.ok()) return disk.status();
  KVD_LOG(kWarn, "self-repair begins: this member asks the leader for a snapshot",
          {"cause", RepairCauseName(record.cause)}, {"recurrences", record.recurrences});
  absl::Status status;
  if (record.recurrences >= kRecurrencesWithoutPause) {
    KVD_LOG(kError, "the database keeps failing: check the disk. Self-repair pauses first",
            {"pause-seconds", std::chrono::duration<double>(kRecurrencePause).count()});
    status = net::BlockingLoop(options_.cancel_fd).Pause(kRecurrencePause);
  }
  if (status.ok()) status = Transfer(record, **disk, control);
  control.Stop();
  return status;
}

// Stops `control`.
absl::Status SelfRepair::Transfer(const RepairRecord& record, DatabaseRepair& disk,
                                  base::ThreadExecutor& control) {
  const auto tls = PeerTls(config_);
  if (!tls.ok()) return tls.status();
  PeerLink::Options link = PeerOptionsOf(config_, options_.descriptors, options_.memory);
  link.member_id = disk.log().version.member_id;
  link.cluster_id = disk.log().version.cluster_id;
  link.tls = *tls;
  net::IoThreads io(1, "peer");
  base::ThreadExecutor bulk("bulk");
  RepairPort port(link, io.thread(0), bulk, disk);

  base::Notification ended;
  absl::Status result;
  RepairClient::Options client_options;
  client_options.others = OthersOf(KnownMembers());
  client_options.max_learners = config_.max_learners;
  client_options.failed_attempts = record.attempts;
  if (record.cause == RepairCause::kDamaged) client_options.patience = kPatienceIfDatabaseOpens;
  client_options.advice = Advice();
  client_options.ask = [&port](std::vector<std::string> urls, PeerRequest request, PeerNetwork::Done done) {
    port.Ask(std::move(urls), std::move(request), std::move(done));
  };
  client_options.on_end = [&](const absl::Status& end) {
    result = end;
    ended.Notify();
  };
  RepairClient client(std::move(client_options), disk, control, bulk);

  absl::Status status = port.Listen(config_.listen_peer_urls, client);
  if (status.ok()) client.Start();
  net::BlockingLoop loop(options_.cancel_fd);
  while (status.ok() && !ended.HasBeenNotified()) status = loop.Pause(kRepairEndPoll);
  control.Stop();
  port.Stop();
  bulk.Stop();
  io.Stop();
  return status.ok() ? result : status;
}

void SelfRepair::OnStarted(const Cluster& cluster, base::Executor& background) {
  RepairRecord record = ReadRepairRecord(fs_, disk_options_);
  repairs_ = record.repairs;
  repaired_at_ = record.repaired_at;
  if (record.cause != RepairCause::kNone || record.attempts != 0) {
    record.cause = RepairCause::kNone;
    record.attempts = 0;
    if (absl::Status written = WriteRepairRecord(fs_, disk_options_, record); !written.ok()) {
      KVD_LOG(kWarn, "cannot record that no self-repair is needed", {"error", written});
    }
  }
  cause_of_damage_ = RepairCause::kDamaged;
  SavePeers(cluster, background, ReadPeers(fs_, disk_options_));
}

void SelfRepair::WatchChecks(std::function<bool()> found_damage, base::Executor& background) {
  if (!enabled_) return;
  background.PostAfter(kChecksPoll, [this, &background, found = std::move(found_damage)]() mutable {
    if (!found() || !Request(RepairCause::kDamaged)) return WatchChecks(std::move(found), background);
    KVD_LOG(kError,
            "the database of this member is damaged; to repair it, restart the member while the others are a "
            "healthy majority");
  });
}

void SelfRepair::SavePeers(const Cluster& cluster, base::Executor& background, std::vector<Member> saved) {
  const std::vector<Member> members = cluster.View()->Members();
  // After a failed write, as on a full disk, the next call tries again.
  if (!members.empty() && members != saved && WritePeers(fs_, disk_options_, members).ok()) saved = members;
  background.PostAfter(kPeersInterval, [this, &cluster, &background, last = std::move(saved)]() mutable {
    SavePeers(cluster, background, std::move(last));
  });
}

void SelfRepair::Collect(base::MetricSink& sink) const {
  sink.Counter(
      "kvd_self_repairs_total",
      "How often this member has replaced its database by a snapshot of the leader. Survives restarts.",
      static_cast<double>(repairs_));
  sink.Gauge("kvd_self_repair_last_timestamp_seconds",
             "When this member last replaced its database, in Unix seconds; 0 if never.",
             static_cast<double>(repaired_at_));
}

}  // namespace kvd::server
