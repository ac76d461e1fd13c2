#include "server/member/member_server.h"

#include <atomic>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "base/directory_lock.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/memory_budget.h"
#include "base/metrics.h"
#include "base/notification.h"
#include "base/strings.h"
#include "net/peer/peer_transport.h"
#include "server/bootstrap/own_urls.h"
#include "server/features/node_with_features.h"
#include "server/gate/gate.h"
#include "server/member/certificate_watch.h"
#include "server/member/client_dismissal.h"
#include "server/member/client_ports.h"
#include "server/member/compaction/automatic_compaction.h"
#include "server/member/compaction_facts.h"
#include "server/member/last_reclaim.h"
#include "server/member/lease_ends.h"
#include "server/member/member_threads.h"
#include "server/member/memory_watch.h"
#include "server/member/part_options.h"
#include "server/membership/renamed_data/renames.h"
#include "server/membership/version.h"
#include "server/node/failover/failover.h"
#include "server/node/peers/peer_link.h"
#include "server/node/problems.h"
#include "server/node/repair/repair.h"
#include "server/observability/metrics/digest_metrics.h"
#include "server/observability/metrics/metrics.h"
#include "server/observability/metrics/node_metrics.h"
#include "server/observability/metrics/peer_metrics.h"
#include "server/recovery/awaited_voters.h"
#include "server/recovery/failover/rejoin.h"
#include "server/start/credentials.h"
#include "server/start/member_start.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kHandOverLimit = std::chrono::milliseconds(1500);
// For the archive's thread, after the last entries have had their time.
constexpr base::Nanos kArchiveLimit = std::chrono::seconds(3);

}  // namespace

struct MemberServer::Impl {
  Impl(Config settings, Options given) : config(std::move(settings)), options(std::move(given)) {}
  ~Impl();

  // The parts of MemberServer::Start that follow MemberStart::Run.
  absl::Status AssembleNode(MemberStart::Opened opened);
  absl::Status AssembleServices(std::unique_ptr<archive::Target> backup_target);
  absl::Status Listen();
  void Serve();
  // As MemberServer::Stop, but the object stays.
  bool Stop();

  absl::Status ListenForPeers();
  void CollectRepairMetrics(base::MetricSink& sink) const;
  void CollectSizeMetrics(base::MetricSink& sink) const;
  void DescribeSize(kvdpb::Details& details) const;
  void AwaitVoters();
  void End(Node::End cause, const std::string& message);
  auto EndOfStep(const std::function<void()>& done) {
    return [this, done](Error error, const std::vector<Member>&) {
      refused_step.store(error);
      done();
    };
  }

  const Config config;
  const Options options;
  const std::shared_ptr<base::FileSystem> files = base::NewStoreFileSystem();
  base::FileSystem& fs = *files;
  base::MetricRegistry metrics;
  base::MemoryBudget memory{options.memory.limit};
  MemberThreads threads{config};
  Credentials credentials;
  std::optional<base::DirectoryLock> data_dir_lock;  // for the files beside `member`
  MemberDisk disk{DiskOptionsOf(config, options.descriptors, options.memory), fs, threads.background};
  // Destroyed after the node, which has the files open.
  MemberStart start{config, disk, threads.background.clock(), options.cancel_fd};
  uint64_t last_term = 0;  // of the log, when it was opened
  std::unique_ptr<PeerLink> peers;
  std::unique_ptr<NodeWithFeatures> node;
  std::unique_ptr<Gate> gate;
  std::unique_ptr<ClientPorts> clients;
  std::unique_ptr<ClientDismissal> dismissal;
  std::unique_ptr<MemoryWatch> memory_watch;
  std::unique_ptr<CertificateWatch> certificate_watch;
  std::shared_ptr<AutoCompactor> compactor;
  BackupWriter* backup = nullptr;  // null without --backup-to
  base::Notification ready;
  std::once_flag ended;
  std::atomic<bool> has_ended{false};
  std::atomic<bool> failed_over{false};
  std::atomic<bool> removed{false};             // from the cluster
  std::atomic<Error> refused_step{Error::kOk};  // of Prepare
  std::atomic<base::Nanos> next_leader_warning{base::Nanos::min()};
  AwaitedVoters awaited_voters{config, fs};
  bool has_started = false;
  bool stopped = false;
};

absl::Status MemberServer::Impl::ListenForPeers() {
  for (const Url& url : config.listen_peer_urls) {
    const absl::Status listening = url.IsUnix()
                                       ? peers->ListenUnix(url.host + url.path, url.IsSecure())
                                       : peers->Listen(url.Hostname(), url.Port(), url.IsSecure()).status();
    if (!listening.ok()) {
      return absl::Status(listening.code(), absl::StrCat("cannot listen for peers on ", url.ToString(), ": ",
                                                         listening.message()));
    }
    KVD_LOG(kInfo, "serving peer traffic", {"address", url.host + url.path});
  }
  return absl::OkStatus();
}

// Call it once the member is ready: before that, its view may have the voters that a recovery has removed.
void MemberServer::Impl::AwaitVoters() {
  const Succession succession = node->failover().succession();
  // A recovery that kvd 0.6 has stored has no ancestors. That release did not ask for voters without `auto`,
  // and an upgrade must not begin to.
  const bool counts = succession.ancestors_size() > 0 || awaited_voters.JoinsByItself();
  const bool are_back = awaited_voters.Update(node->cluster().View()->Members(), node->epoch().id(),
                                              counts ? static_cast<size_t>(succession.voters()) : 0);
  if (!are_back) threads.background.PostAfter(std::chrono::seconds(1), [this] { AwaitVoters(); });
}

void MemberServer::Impl::CollectSizeMetrics(base::MetricSink& sink) const {
  sink.Gauge("kvd_cluster_max_learners", "The value of --max-learners.",
             static_cast<double>(config.max_learners));
  sink.Gauge(
      "kvd_cluster_rival_side",
      "1 during a split brain: another epoch of this cluster takes writes too. `kvctl status` names it.",
      node->failover().Rival().empty() ? 0 : 1);
  if (const std::optional<size_t> awaited = awaited_voters.count()) {
    sink.Gauge(
        "kvd_cluster_awaited_voters",
        "The voters that the cluster should have, by the settings or before its last recovery; 0 once this "
        "member has seen that many.",
        static_cast<double>(*awaited));
  }
  if (config.HasClusterFile()) {
    sink.Gauge("kvd_cluster_file_members",
               "The members in this member's cluster file, or the initial members if they are more.",
               static_cast<double>(MembersInFile(config)));
  }
}

void MemberServer::Impl::DescribeSize(kvdpb::Details& details) const {
  const std::optional<size_t> awaited = awaited_voters.count();
  details.set_members_in_file(MembersInFile(config));
  details.set_max_learners(static_cast<uint64_t>(config.max_learners));
  details.set_counts_voters(awaited.has_value());
  details.set_awaited_voters(awaited.value_or(0));
  details.set_former_voters(static_cast<uint64_t>(node->failover().succession().voters()));
}

void MemberServer::Impl::CollectRepairMetrics(base::MetricSink& sink) const {
  if (node->integrity().scrub() != nullptr) node->integrity().scrub()->Collect(sink);
  const RepairRecord record = node->repair().record();
  sink.Counter("kvd_self_repairs_total",
               "How often this member has replaced its database in a repair. Survives restarts.",
               static_cast<double>(record.repairs));
  sink.Gauge("kvd_self_repair_last_timestamp_seconds",
             "When this member last replaced its database, in Unix seconds; 0 if never.",
             static_cast<double>(record.repaired_at));
  sink.Gauge("kvd_database_damaged", "1 while the database of this member is known to be damaged.",
             node->repair().damage().empty() ? 0 : 1);
  sink.Gauge("kvd_server_out_of_service",
             "1 while this member votes but serves no clients; `kvctl status` has the cause.",
             node->service().phase() == ServicePhase::kOutOfService ? 1 : 0);
}

void MemberServer::Impl::End(Node::End cause, const std::string& message) {
  absl::Status why;
  switch (cause) {
    case Node::End::kDiskFailed:
      KVD_LOG(kFatal, "the disk has failed; stopping", {"error", message});
      base::FlushLogging();
      std::abort();
    case Node::End::kRemoved:
      removed = true;
      break;
    case Node::End::kIoError:
      why = absl::AbortedError(message + "; no damage is known, and a new start applies the log again");
      break;
    case Node::End::kLostLog:
    case Node::End::kOtherEpoch:
      why = absl::FailedPreconditionError(
          absl::StrCat(message, "; to join them: `", CommandToJoin(config, fs), "`"));
      break;
    case Node::End::kFailover:
      failed_over = true;
      why = absl::UnavailableError(message + "; start it again with the same settings");
      break;
    case Node::End::kUnfit:
      why = absl::FailedPreconditionError(message);
  }
  has_ended = true;
  std::call_once(ended, [&] {
    if (options.on_end) options.on_end(why);
  });
}

namespace {

void ListTlsErrors(const Node& node, const PeerLink& peers, kvdpb::Details& details) {
  for (const Member& other : node.cluster().View()->Members()) {
    const std::optional<net::PeerCounters> probe = peers.Counters(other.id);
    if (!probe || probe->tls_error.empty()) continue;
    kvdpb::Details::TlsError& listed = *details.add_tls_errors();
    listed.set_peer(other.id);
    // It can have the names of a certificate, which may be any bytes.
    listed.set_error(absl::StrReplaceAll(absl::CHexEscape(probe->tls_error), {{"\\\"", "\""}, {"\\'", "'"}}));
  }
}

void ListClockDifferences(const Node& node, const PeerLink& peers, const Problems::Add& add) {
  for (const Member& other : node.cluster().View()->Members()) {
    const std::optional<net::PeerCounters> probe = peers.Counters(other.id);
    if (!probe || !peers.ActiveSince(other.id)) continue;
    // The other member has read its clock at an unknown time during the round trip.
    const base::Nanos difference = std::chrono::abs(probe->clock_difference);
    if (difference - probe->round_trip / 2 <= std::chrono::seconds(1)) continue;
    add("clockSkew",
        absl::StrCat("has a clock that is ", std::chrono::round<std::chrono::seconds>(difference).count(),
                     " s ", probe->clock_difference > base::Nanos(0) ? "behind" : "ahead of", " that of ",
                     other.name),
        "Synchronise the clocks. Point-in-time restores, failovers and certificates depend on them.");
  }
}

}  // namespace

absl::Status MemberServer::Impl::AssembleNode(MemberStart::Opened opened) {
  data_dir_lock.emplace(config.data_dir);
  MemberDisk::State* const state = &opened.state;
  credentials = std::move(opened.credentials);

  PeerLink::Options link = PeerOptionsOf(config, options.descriptors, options.memory);
  link.member_id = state->member_id;
  link.cluster_id = state->cluster_id;
  link.tls = credentials.peer_tls;
  peers = std::make_unique<PeerLink>(link, threads.peer_io.thread(0), threads.files,
                                     [this]() -> PeerReceiver& { return *node; });

  KVD_LOG(kInfo, "starting kvd server", {"etcd-version", kEtcdVersion}, {"kvd-version", KvdVersion()},
          {"local-member-id", base::HexId(state->member_id)}, {"cluster-id", base::HexId(state->cluster_id)},
          {"name", config.name}, {"data-dir", config.data_dir},
          {"revision", state->store->current_revision()});
  Node::Events events;
  events.on_ready = [this] {
    ready.Notify();
    clients->LogReady();
    threads.StartBeat();
    threads.background.Post([this] { AwaitVoters(); });
    if (options.on_ready) options.on_ready();
  };
  events.on_end = std::bind_front(&Impl::End, this);
  events.on_displacement = options.on_displacement;
  last_term = state->log->TermAt(state->log->LastIndex()).value_or(0);
  node =
      std::make_unique<NodeWithFeatures>(NodeOptionsOf(config, options.memory, memory), threads.ForNode(),
                                         disk, std::move(*state), opened.members, *peers, std::move(events));
  return node->Load();
}

absl::Status MemberServer::Impl::AssembleServices(std::unique_ptr<archive::Target> backup_target) {
  metrics.AddCollector(CollectProcessMetrics);
  metrics.AddCollector(CollectVersionMetrics);
  metrics.AddCollector([this](base::MetricSink& sink) { CollectNodeMetrics(*node, sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { node->Collect(sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectPeerMetrics(*node, *peers, sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectFeatureMetrics(config, sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectMemoryMetrics(memory, sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectDigestMetrics(*node, sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectRepairMetrics(sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectSizeMetrics(sink); });
  metrics.AddCollector([this](base::MetricSink& sink) { CollectProblemMetrics(*node, sink); });
  if (config.library.has_ports) threads.MeasureDelaysIn(metrics);
  const uint64_t capacity = std::min<uint64_t>(
      config.library.volume_bytes, config.quota_backend_bytes > 0 ? config.quota_backend_bytes : INT64_MAX);
  gate = std::make_unique<Gate>(
      *node, GateOptions{.users_by_certificate = config.client_tls.client_cert_auth,
                         .jwt = credentials.jwt.get(),
                         .keep_revisions = config.library.is_embedded ? config.auto_compaction_revisions : 0,
                         .compact_after_bytes = config.library.is_embedded ? capacity / 16 : 0,
                         .compaction_limit = options.compaction_limit});
  metrics.AddCollector([this](base::MetricSink& sink) { CollectRequestMetrics(*node, *gate, sink); });
  clients =
      std::make_unique<ClientPorts>(config, options.descriptors, memory, *gate, *peers, metrics, threads);
  dismissal = std::make_unique<ClientDismissal>(*node, *gate, *clients, threads.consensus,
                                                std::bind_front(&Impl::End, this, Node::End::kUnfit));
  if (!config.audit_log.empty()) {
    if (absl::Status opened = clients->OpenAuditLog(threads.audit.emplace("audit")); !opened.ok())
      return opened;
  }
  if (config.enable_distributed_tracing) clients->SendTraces(threads.tracing.emplace("tracing"), metrics);
  if (backup_target != nullptr) {
    backup = &node->AddBackupWriter(config, std::move(backup_target),
                                    threads.archive.emplace("archive", MemberThreads::kBulkyNice));
  }
  memory_watch = std::make_unique<MemoryWatch>(
      memory, options.memory,
      MemoryWatch::Events{
          .waiting_bytes = [this] { return static_cast<uint64_t>(node->watch_hub().stats().waiting_bytes); },
          .hold_history = [this](bool hold) { node->watch_hub().HoldHistory(hold); }},
      threads.background);
  memory_watch->Start();
  certificate_watch = std::make_unique<CertificateWatch>(config, credentials, threads.certificates);
  certificate_watch->Start();
  metrics.AddCollector([this](base::MetricSink& sink) { certificate_watch->Collect(sink); });
  node->problems().AddSource([this](const Problems::Add& add) { certificate_watch->List(add); });
  node->problems().AddSource([this](const Problems::Add& add) { ListClockDifferences(*node, *peers, add); });
  node->problems().SetDetails([this](kvdpb::Details& details) {
    DescribeSize(details);
    ListTlsErrors(*node, *peers, details);
  });
  return absl::OkStatus();
}

absl::Status MemberServer::Impl::Listen() {
  start.ports().ReleaseForPeers();
  if (absl::Status listening = ListenForPeers(); !listening.ok()) return listening;
  start.ports().ReleaseForClients();
  return clients->Listen(credentials.client_tls);
}

void MemberServer::Impl::Serve() {
  if (!config.library.has_ports && options.was_closed)
    node->lessor().Resume(ReadLeaseEnds(fs, config.MemberDir(), last_term));
  node->Start();
  has_started = true;
  // No port is served earlier: a message of the leader would make the node run before its start has finished.
  peers->Accept();
  clients->ServeMetrics();
  if (backup != nullptr) backup->Start();
  compactor =
      StartAutomaticCompaction(*gate, [this] { return CompactionFacts(*node, config.library.is_embedded); },
                               threads.periodic(), {fs, config.MemberDir(), threads.bulk});
}

// Also after a start that has failed half-way.
bool MemberServer::Impl::Stop() {
  if (std::exchange(stopped, true)) return threads.StopArchive(kArchiveLimit);
  // Only a leader knows when its leases end. The processes of a shared store often close while one of them takes over.
  if (has_started && !config.library.has_ports && !has_ended)
    ready.WaitForNotificationWithTimeout(kHandOverLimit);
  if (node != nullptr) node->HandOver(kHandOverLimit);
  if (compactor != nullptr) compactor->Stop();
  // The other processes of a shared store are still served meanwhile.
  if (node != nullptr && !has_ended && node->service().phase() == ServicePhase::kServing) {
    node->store().PrepareClose();
    if (IsStoreAlone(config)) ReclaimBeforeClose(node->store(), threads.bulk);
  }
  if (dismissal != nullptr) {
    using enum ClientDismissal::Cause;
    dismissal->BeforeStop(removed ? kRemoval : has_ended ? kFailure : kStop);
  }
  if (clients != nullptr && !has_ended) {
    // The first transfer may have failed, or another member that stops may have chosen this one meanwhile.
    node->HandOver(kHandOverLimit);
  }
  if (node != nullptr && !config.library.has_ports) {
    // A process that takes the store over ignores the file, and goes on from the log.
    node->RecordLeaseTime();
    WriteLeaseEnds(fs, config.MemberDir(), node->term(), node->lessor().Resign());
  }
  if (backup != nullptr) backup->Stop();
  if (node != nullptr) node->Stop();
  if (clients != nullptr) clients->Close();
  if (peers != nullptr) peers->Stop();
  // The log and the database are on disk now, so nothing depends on how long this takes.
  const bool archive_stopped = threads.StopArchive(kArchiveLimit);
  threads.StopExecutors();
  threads.StopIo();
  return archive_stopped;
}

MemberServer::Impl::~Impl() {
  // The thread uses the node and the disk.
  if (!Stop()) threads.archive->Stop();
}

MemberServer::MemberServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

MemberServer::~MemberServer() = default;

absl::StatusOr<std::unique_ptr<MemberServer>> MemberServer::Start(const Config& config,
                                                                  const Options& options) {
  // A crash may have interrupted the last stop while it renamed the data of a removed member.
  absl::Status status = FinishRenamingRemoved(base::PosixFileSystem(), config.data_dir, config.wal_dir);
  if (!status.ok()) return status;
  absl::StatusOr<Config> settings = WithStoredRole(config, base::PosixFileSystem());
  if (!settings.ok()) return settings.status();
  // After an error, its destructor removes what the start has created.
  auto member = std::make_unique<Impl>(*std::move(settings), options);

  absl::StatusOr<std::unique_ptr<archive::Target>> backup_target =
      archive::OpenTargetOf(member->config, base::PosixFileSystem());
  if (!backup_target.ok()) return backup_target.status();
  absl::StatusOr<MemberStart::Opened> opened = member->start.Run();
  if (!opened.ok()) return opened.status();

  status = member->AssembleNode(*std::move(opened));
  if (status.ok()) status = member->AssembleServices(*std::move(backup_target));
  if (status.ok()) status = member->Listen();
  if (status.ok()) status = member->start.Finish();
  if (!status.ok()) return status;
  member->Serve();
  return std::unique_ptr<MemberServer>(new MemberServer(std::move(member)));
}

const net::MethodTable& MemberServer::methods() const {
  return impl_->clients->methods();
}

bool MemberServer::RegisterPeerUrls(const std::function<void()>& done) {
  Gate& gate = *impl_->gate;
  const std::shared_ptr<const ClusterView> view = gate.cluster().View();
  const Member* const own = view->Find(view->local_id);
  const std::vector<std::string> urls = ToStrings(impl_->config.advertise_peer_urls);
  if (own == nullptr || std::ranges::is_permutation(own->peer_urls, urls) ||
      !RegistersPeerUrls(impl_->config, view->Members()))
    return false;
  gate.cluster().UpdateMember(gate.OwnIdentity(), own->id, urls, impl_->EndOfStep(done));
  return true;
}

bool MemberServer::Prepare(const std::function<void()>& done) {
  if (RegisterPeerUrls(done)) return true;
  const Config& config = impl_->config;
  Gate& gate = *impl_->gate;
  const bool is_learner = gate.maintenance().Health().is_learner;
  if (is_learner && !config.library.join.empty()) {
    gate.cluster().PromoteMember(gate.OwnIdentity(), impl_->node->member_id(), impl_->EndOfStep(done));
  } else if ((is_learner && config.initial_cluster_state == ClusterState::kAuto) ||
             impl_->node->lessor().HasOverdue()) {
    done();
  } else {
    return false;
  }
  return true;
}

std::string MemberServer::Obstacle() const {
  const Node& node = *impl_->node;
  if (std::string displacement = node.service().facts().displacement; !displacement.empty())
    return displacement;
  if (node.replica().has_leader()) {
    const Error refused = impl_->refused_step;
    return refused == Error::kOk ? "it is catching up" : std::string(ErrorText(refused));
  }
  std::string text = "it knows no leader";
  for (const Member& other : node.cluster().View()->Members()) {
    if (other.id == node.member_id() || other.is_learner || impl_->peers->ActiveSince(other.id)) continue;
    absl::StrAppend(&text, "; ", absl::StrJoin(other.peer_urls, ","), " is not connected");
  }
  return text +
         ". Start the other members. If a majority is lost for good, stop this member, and make it the only "
         "voter with Member::FailOver (kvd_fail_over in C, kvd.failover in Python)";
}

std::string MemberServer::CauseOfDelay() const {
  for (const health::Condition::Problem& problem : impl_->node->problems().Condition().problems) {
    if (problem.holds_calls_up) return "this member " + problem.what;
  }
  return "";
}

std::string MemberServer::ReportNoLeader() const {
  if (impl_->node->replica().has_leader()) return "";
  std::string cause = Obstacle();
  const base::Nanos now = impl_->threads.background.clock().Monotonic();
  if (impl_->gate->LacksLeader() && now >= impl_->next_leader_warning.load()) {
    impl_->next_leader_warning = now + std::chrono::minutes(1);
    KVD_LOG(kWarn, "calls wait for a leader", {"cause", cause});
  }
  return cause;
}

std::string_view MemberServer::RefusalOfRemoval() const {
  return ErrorText(impl_->node->members().CheckRemove(impl_->node->member_id()));
}

void MemberServer::Resign(const std::function<void()>& done) {
  impl_->gate->cluster().RemoveMember(impl_->gate->OwnIdentity(), impl_->node->member_id(),
                                      [done](Error, const std::vector<Member>&) { done(); });
}

void MemberServer::Halt() {
  impl_->threads.StopArchive(std::chrono::milliseconds(100));
  impl_->threads.StopExecutors();
  impl_->threads.StopIo();
}

bool MemberServer::Stop() {
  if (impl_ == nullptr) return true;
  if (!impl_->Stop()) return false;
  const Config config = impl_->config;
  const bool was_removed = impl_->removed;
  const bool may_rejoin = was_removed || impl_->failed_over;
  const std::vector<Member> members = impl_->node->cluster().View()->Members();
  const std::shared_ptr<base::FileSystem> files = impl_->files;
  impl_.reset();
  // The path of a displaced directory has other data, or none.
  if (!may_rejoin || absl::IsFailedPrecondition(files->CheckHeld())) return true;
  if (absl::Status moved = RenameDataToRejoin(config, base::PosixFileSystem(), was_removed, members);
      !moved.ok()) {
    KVD_LOG(kError, "cannot rename the data of the removed member", {"error", moved});
  }
  return true;
}

}  // namespace kvd::server
