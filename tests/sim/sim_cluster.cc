#include "sim_cluster.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/io_error.h"
#include "base/strings.h"
#include "member_services.h"
#include "raft_checker.h"
#include "server/disk/log_records.h"
#include "server/membership/second_voter.h"
#include "sim_network.h"
#include "storage/engine/buffered_engine.h"
#include "support/model_engine.h"

namespace kvd::sim {

using server::Member;
using server::Node;

// Passes the events of a member's core to the checker, unless the member has ended in the middle of a task.
class SimCluster::TraceFilter final : public raft::TraceSink {
 public:
  TraceFilter(SimCluster& cluster, size_t self) : cluster_(cluster), self_(self) {}
  void OnEvent(raft::NodeId node, const raft::trace::Event& event) override {
    if (!cluster_.members_[self_].dying) cluster_.options_.checker->OnEvent(node, event);
  }

 private:
  SimCluster& cluster_;
  const size_t self_;
};

server::NodeOptions SimCluster::DefaultNode() {
  server::NodeOptions node;
  node.settings.snapshot_count = 200;
  node.settings.snapshot_catchup_entries = 100;
  node.settings.catch_up_time = base::Nanos(0);
  node.settings.corrupt_check_time = std::chrono::milliseconds(700);
  node.compact_hash_check_interval = std::chrono::milliseconds(500);
  return node;
}

SimCluster::SimCluster(const Options& options)
    : options_(options),
      random_(options.seed),
      network_random_(random_.Split("network")),
      crash_random_(random_.Split("crash")),
      scheduler_(options.seed),
      wire_(scheduler_.NewExecutor("wire")),
      loss_(options.loss),
      duplicate_(options.duplicate),
      min_delay_(options.min_delay),
      max_delay_(options.max_delay) {
  std::vector<uint64_t> ids;
  for (size_t i = 0; i < options.members; ++i) {
    Member member;
    member.peer_urls = {"http://127.0.0.1:" + std::to_string(10000 + i)};
    member.id = server::BootstrapMemberId(member.peer_urls, "sim");
    ids.push_back(member.id);
    initial_members_.push_back(member);
  }
  cluster_id_ = server::ClusterIdOf(ids);
  members_.resize(options.members + options.spare);
  base::Random clocks = random_.Split("clocks");
  for (size_t i = 0; i < members_.size(); ++i) {
    MemberState& m = members_[i];
    m.fs = std::make_unique<base::MemFileSystem>();
    m.time = std::make_unique<MemberTime>();
    m.time->rate = 1.0 + options.max_drift * (2 * clocks.Unit() - 1);
    if (options.max_drift > 0)
      m.time->wall_offset = base::Nanos(static_cast<int64_t>(clocks.Below(1u << 31)));
    m.clock = std::make_unique<MemberClock>(scheduler_.clock(), *m.time);
    m.log_latency = std::make_unique<Latency>(options.log_latency);
    m.apply_latency = std::make_unique<Latency>(options.other_latency);
    m.files_latency = std::make_unique<Latency>(options.other_latency);
    m.other_latency = std::make_unique<Latency>(options.other_latency);
    m.network = std::make_unique<Network>(*this, i);
    if (options.checker != nullptr) m.trace = std::make_unique<TraceFilter>(*this, i);
    if (i >= options.members) continue;
    m.id = ids[i];
    m.peer_urls = initial_members_[i].peer_urls;
    absl::Status booted = Boot(i, Start::kFound, initial_members_);
    KVD_CHECK(booted.ok(), std::string(booted.ToString()).c_str());
  }
}

SimCluster::~SimCluster() {
  on_tear_down_ = nullptr;
  for (size_t i = 0; i < members_.size(); ++i) TearDown(i);
}

std::optional<size_t> SimCluster::SlotOf(uint64_t id) const {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].id == id) return i;
  }
  return std::nullopt;
}

server::DiskOptions SimCluster::DiskOf(size_t i) {
  server::DiskOptions disk;
  disk.member_dir = "/data/member";
  disk.wal_dir = "/data/member/wal";
  disk.snap_dir = "/data/member/snap";
  disk.backend_dir = "/data/member/rocksdb";
  disk.wal_segment_bytes = options_.wal_segment_bytes;
  disk.settings.max_wals = options_.max_wals;
  disk.log_memory_bytes = server::kUnappliedLogFactor * options_.node.limits.max_log_bytes;
  disk.list_cache_bytes = 32 << 10;  // small, so that records are evicted
  disk.engine_format = (options_.seed + i) % 4 == 0 ? "other" : "model";
  disk.open_engine = [this, i](const std::string& path,
                               bool create) -> absl::StatusOr<std::unique_ptr<storage::Engine>> {
    // A received checkpoint may have the path of an earlier database.
    base::FileSystem& fs = *members_[i].fs;
    const std::string id = base::ReadFile(fs, path + "/ID").value_or("");
    std::shared_ptr<storage::ModelDisk>& engine = members_[i].engines[path + "#" + id];
    if (engine == nullptr || create) engine = storage::NewModelDisk(&fs, id.empty() ? "" : path);
    std::unique_ptr<storage::Engine> opened =
        storage::OpenModelEngine(engine, options_.flush_every_batches, &fs);
    if (options_.buffer_bytes > 0)
      opened = storage::BufferSmallBatches(std::move(opened), {.buffer_bytes = options_.buffer_bytes});
    return options_.wrap_engine ? options_.wrap_engine(i, std::move(opened)) : std::move(opened);
  };
  return disk;
}

base::Random SimCluster::RandomOfLife(size_t i) const {
  return random_.Split("member " + std::to_string(i) + " life " + std::to_string(members_[i].life));
}

base::Executor& SimCluster::AddExecutor(size_t i, const std::string& name) {
  MemberState& m = members_[i];
  const Latency& latency = name == "log"                            ? *m.log_latency
                           : name == "apply"                        ? *m.apply_latency
                           : name == "background" || name == "bulk" ? *m.files_latency
                                                                    : *m.other_latency;
  m.executors.push_back(std::make_unique<MemberExecutor>(scheduler_, name, *m.clock, *m.time, latency,
                                                         RandomOfLife(i).Split(name)));
  return *m.executors.back();
}

MemberServices& SimCluster::services(size_t i) {
  MemberState& m = members_[i];
  if (m.services == nullptr) {
    base::Executor& io = AddExecutor(i, "io");
    base::Executor& lists = AddExecutor(i, "lists");
    m.services = std::make_unique<MemberServices>(*m.node, io, lists, AddExecutor(i, "passwords"));
  }
  return *m.services;
}

absl::Status SimCluster::Boot(size_t i, Start start, std::vector<Member> members) {
  MemberState& m = members_[i];
  ++m.life;
  m.fs->SetFaultHook(
      [this, i](base::MemFileSystem::Op op, const std::string& path) { return OnDiskOp(i, op, path); });
  for (const char* name : {"consensus", "log", "apply", "watch", "background", "bulk"}) AddExecutor(i, name);
  server::NodeExecutors executors{*m.executors[0], *m.executors[1], *m.executors[2],
                                  *m.executors[3], *m.executors[4], *m.executors[5],
                                  *m.executors[5], *m.executors[5], m.executors[5].get()};
  m.disk = std::make_unique<server::MemberDisk>(DiskOf(i), *m.fs, executors.background);
  absl::StatusOr<server::MemberDisk::State> state =
      start == Start::kAgain
          ? m.disk->Open()
          : m.disk->Create(m.id, cluster_id_,
                           start == Start::kFound ? initial_members_ : std::vector<Member>());
  if (!state.ok()) {
    TearDown(i);
    return state.status();
  }
  m.created = true;
  if (options_.checker != nullptr &&
      !options_.checker->OnStart(m.id, state->hard, *state->log, m.disk_has_lied)) {
    state = absl::DataLossError("the disk has lost what the member has promised");
    TearDown(i);
    return state.status();
  }
  server::NodeOptions options = options_.node;
  options.name = "m" + std::to_string(i);
  options.client_urls = {"http://127.0.0.1:" + std::to_string(20000 + i)};
  options.seed = RandomOfLife(i).Split("raft").Next();
  if (m.trace != nullptr) options.trace = m.trace.get();
  options.apply_level = m.apply_level;
  if (i < options_.without_patience) options.patience_ticks = 0;
  if (i < options_.priorities.size()) options.settings.leader_priority = options_.priorities[i];
  options.settings.read_replica = m.read_replica;
  Node::Events events;
  events.on_ready = [] {};
  events.on_end = [this, i](Node::End cause, const std::string& why) {
    if (cause == Node::End::kDiskFailed) {
      members_[i].dying = true;
      if (on_disk_failure_) on_disk_failure_(i);
    } else if (cause == Node::End::kRemoved) {
      members_[i].removed = true;
    } else if (on_failed_) {
      on_failed_(i, cause, why);
    }
  };
  m.node = std::make_unique<server::NodeWithFeatures>(options, executors, *m.disk, std::move(*state),
                                                      std::move(members), *m.network, std::move(events));
  if (absl::Status loaded = m.node->Load(); !loaded.ok()) {
    TearDown(i);
    return loaded;
  }
  m.node->Start();
  return absl::OkStatus();
}

void SimCluster::TearDown(size_t i) {
  MemberState& m = members_[i];
  if (on_tear_down_) on_tear_down_(i);
  for (const auto& executor : m.executors) executor->Stop();
  m.services.reset();
  m.node.reset();
  m.disk.reset();
  m.executors.clear();
  ++m.life;
  if (m.after_crash != nullptr) m.fs = std::move(m.after_crash);
  m.dying = false;
  m.dies_in = m.sync_fails_in = 0;
}

bool SimCluster::Step() {
  if (!scheduler_.RunOne()) return false;
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].dying || (members_[i].removed && members_[i].node != nullptr)) TearDown(i);
  }
  return true;
}

void SimCluster::Kill(size_t i) {
  TearDown(i);
  for (size_t other = 0; other < members_.size(); ++other) {
    if (alive(other)) members_[other].network->ReportRefusal(i);
  }
}

void SimCluster::Crash(size_t i) {
  base::MemFileSystem::CrashOptions crash;
  crash.keep_write = random_.Unit();
  crash.keep_directory_op = random_.Unit();
  Crash(i, crash);
}

void SimCluster::Crash(size_t i, const base::MemFileSystem::CrashOptions& crash) {
  TearDown(i);
  members_[i].fs->SetFaultHook(nullptr);
  members_[i].fs = members_[i].fs->CrashClone(crash_random_, crash);
}

void SimCluster::CrashAtOp(size_t i, uint64_t n, const base::MemFileSystem::CrashOptions& crash) {
  members_[i].dies_in = n;
  members_[i].dies_how = crash;
}

absl::Status SimCluster::OnDiskOp(size_t i, base::MemFileSystem::Op op, const std::string& path) {
  using Op = base::MemFileSystem::Op;
  MemberState& m = members_[i];
  if (m.dying) return absl::OkStatus();
  if (op == Op::kRead && !m.unreadable.empty() && path == m.unreadable) {
    m.injected = true;
    return base::IoError("read " + path, EIO);
  }
  if (path.find("/wal/") != std::string::npos) {
    if (op == m.log_fault.first && m.log_fault.second != 0) return base::IoError(path, m.log_fault.second);
    if (absl::Status held = m.fs->CheckHeld(); !held.ok() && (op == Op::kRename || op == Op::kRemove))
      return held;
  }
  if (op == Op::kRead || op == Op::kList) return absl::OkStatus();
  if (m.node != nullptr && m.dies_in > 0 && --m.dies_in == 0) {
    m.after_crash = m.fs->CrashClone(crash_random_, m.dies_how);
    m.dying = true;
    return absl::OkStatus();
  }
  if (op == Op::kSync && m.sync_fails_in > 0 && --m.sync_fails_in == 0) {
    m.injected = true;
    return base::IoError("sync " + path, EIO);
  }
  return absl::OkStatus();
}

void SimCluster::LieAboutSync(size_t i, bool lies) {
  members_[i].fs->SetLyingSync(lies);
  members_[i].disk_has_lied |= lies;
}

bool SimCluster::LoseLogFile(size_t i) {
  const std::string dir = DiskOf(i).wal_dir;
  absl::StatusOr<std::vector<std::string>> names = members_[i].fs->List(dir);
  if (!names.ok()) return false;
  std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".wal"); });
  if (names->empty()) return false;
  members_[i].unreadable = base::JoinPath(dir, (*names)[crash_random_.Below(names->size())]);
  return true;
}

absl::Status SimCluster::TryRestart(size_t i) {
  return Boot(i, Start::kAgain, {});
}

void SimCluster::Restart(size_t i) {
  absl::Status booted = TryRestart(i);
  KVD_CHECK(booted.ok(), std::string(booted.ToString()).c_str());
}

absl::Status SimCluster::OpenDisk(size_t i, bool force_new_cluster,
                                  absl::FunctionRef<absl::Status(server::MemberDisk::State&)> use) {
  std::unique_ptr<base::Executor> background = scheduler_.NewExecutor("disk");
  server::DiskOptions options = DiskOf(i);
  options.force_new_cluster = force_new_cluster;
  server::MemberDisk disk(options, *members_[i].fs, *background);
  absl::StatusOr<server::MemberDisk::State> state = disk.Open();
  return state.ok() ? use(*state) : state.status();
}

absl::Status SimCluster::AppendToLog(size_t i, std::vector<raft::Entry> entries) {
  return OpenDisk(i, false, [&](server::MemberDisk::State& state) {
    raft::Index index = state.log->LastIndex();
    for (raft::Entry& entry : entries) {
      entry.index = ++index;
      entry.term = state.hard.term;
    }
    state.hard.commit = index;
    const wal::HardState hard = server::ToWal(state.hard);
    absl::Status written = state.wal->Append(&hard, server::ToWal(entries));
    return written.ok() ? state.wal->Sync() : written;
  });
}

absl::Status SimCluster::ForceNewCluster(size_t i) {
  return OpenDisk(i, true, [](server::MemberDisk::State&) { return absl::OkStatus(); });
}

Member SimCluster::Joining(size_t i, bool learner) {
  MemberState& m = members_[i];
  m.fs = std::make_unique<base::MemFileSystem>();
  m.engines.clear();
  m.created = m.removed = m.disk_has_lied = m.read_replica = false;
  m.unreadable.clear();
  m.snapshots_received = 0;
  m.peer_urls = {"http://127.0.0.1:" + std::to_string(10000 + i)};
  Member member;
  member.peer_urls = m.peer_urls;
  member.is_learner = learner;
  // In nanoseconds, because several members can join within a second.
  m.id = member.id = server::RuntimeMemberId(m.peer_urls, scheduler_.clock().Wall().count());
  // As MembershipChanges::NewMemberId does. Only the view of a sole voter changes the ID.
  for (size_t k = 0; k < size(); ++k) {
    if (alive(k)) m.id = member.id = server::MarkIfSecondVoter(*node(k).cluster().View(), member.id);
  }
  return member;
}

absl::Status SimCluster::BootJoined(size_t i, std::vector<Member> members) {
  return Boot(i, Start::kJoin, std::move(members));
}

void SimCluster::SetNetwork(double loss, double duplicate, base::Nanos min_delay, base::Nanos max_delay) {
  loss_ = loss;
  duplicate_ = duplicate;
  min_delay_ = min_delay;
  max_delay_ = max_delay;
}

void SimCluster::Pause(size_t i, base::Nanos duration) {
  members_[i].time->paused_until = scheduler_.clock().Monotonic() + duration;
}

void SimCluster::Hang(size_t i, bool log, bool database) {
  members_[i].log_latency->hangs = log;
  members_[i].apply_latency->hangs = database;
  members_[i].files_latency->hangs = log && database;
}

void SimCluster::DamageValues(size_t i, const std::string& text, int error) {
  for (const auto& [path, disk] : members_[i].engines) storage::DamageValues(*disk, text, error);
}

void SimCluster::FailDatabaseWrites(size_t i) {
  for (const auto& [path, disk] : members_[i].engines) storage::FailWrites(*disk);
}

void SimCluster::SetDiskRoom(size_t i, std::optional<uint64_t> bytes) {
  base::MemFileSystem& fs = *members_[i].fs;
  fs.SetCapacity(UINT64_MAX);
  if (!bytes) return;
  absl::StatusOr<uint64_t> free = fs.FreeBytes("/");
  KVD_CHECK(free.ok(), "FreeBytes of a file system in memory cannot fail");
  fs.SetCapacity(UINT64_MAX - *free + *bytes);
}

bool SimCluster::CorruptLog(size_t i) {
  const std::string dir = DiskOf(i).wal_dir;
  base::MemFileSystem& fs = *members_[i].fs;
  absl::StatusOr<std::string> mark = base::ReadFile(fs, base::JoinPath(dir, "synced"));
  absl::StatusOr<std::vector<std::string>> names = fs.List(dir);
  if (!mark.ok() || !names.ok() || mark->size() < 16) return false;
  std::string last;
  for (const std::string& name : *names) {
    if (name.ends_with(".wal")) last = name;
  }
  uint64_t synced = base::LoadLittleEndian64(mark->data() + 8);
  if (last.empty() || synced == 0) return false;
  uint64_t at = crash_random_.Below(synced);
  return fs.FlipBit(base::JoinPath(dir, last), at, static_cast<int>(crash_random_.Below(8))).ok();
}

void SimCluster::Heal() {
  isolated_.clear();
  cut_.clear();
  loss_ = duplicate_ = 0;
  damage_snapshots_ = 0;
  for (size_t i = 0; i < members_.size(); ++i) {
    MemberState& m = members_[i];
    m.dies_in = m.sync_fails_in = 0;
    m.fs->SetLyingSync(false);
    if (m.disk_has_lied) m.fs->MakeDurable();
    SetDiskRoom(i, std::nullopt);
    m.time->paused_until = base::Nanos(0);
    m.log_latency->stall_chance = m.apply_latency->stall_chance = m.files_latency->stall_chance =
        m.other_latency->stall_chance = 0;
  }
}

std::optional<size_t> SimCluster::Leader() {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (!alive(i) || !node(i).replica().is_leader() || isolated_.contains(i)) continue;
    size_t voters = 0;
    size_t followers = 0;
    for (const Member& member : node(i).cluster().View()->Members()) {
      if (member.is_learner) continue;
      ++voters;
      const std::optional<size_t> k = SlotOf(member.id);
      if (k && alive(*k) && node(*k).replica().driver().leader() == members_[i].id &&
          node(*k).term() == node(i).term())
        ++followers;
    }
    if (followers > voters / 2) return i;
  }
  return std::nullopt;
}

std::string SimCluster::Describe() {
  std::string out;
  for (size_t i = 0; i < members_.size(); ++i) {
    if (!alive(i)) continue;
    const server::RaftDriver::State state = node(i).replica().driver().state();
    std::string peers;
    for (const Member& member : node(i).cluster().View()->Members()) {
      const std::optional<size_t> slot = SlotOf(member.id);
      base::StrAppend(&peers, " ", slot ? std::to_string(*slot) : "unknown",
                      member.is_learner ? " (learner)" : "");
    }
    base::StrAppend(&out, "member ", i, " of", peers, " (", std::string(raft::RoleName(state.role)),
                    " in term ", state.term, ", last ", state.last_index, ") applied ",
                    node(i).replica().applier().applied_index(), " commit ",
                    node(i).replica().driver().commit(), " revision ", node(i).store().current_revision(),
                    "; ");
    if (state.role == raft::Role::kLeader) out += DescribeFollowers(i);
  }
  return out;
}

// Runs the simulation for a moment, because the driver answers on its executor.
std::string SimCluster::DescribeFollowers(size_t leader) {
  auto out = std::make_shared<std::string>();
  node(leader).replica().driver().GetStatus([this, out](const raft::Status& status) {
    for (const raft::PeerStatus& peer : status.peers) {
      const std::optional<size_t> slot = SlotOf(peer.id);
      base::StrAppend(out.get(), "to ", slot ? std::to_string(*slot) : "unknown", ": state ",
                      static_cast<int>(peer.state), " match ", peer.match, " next ", peer.next,
                      peer.paused ? " paused" : "", peer.recent_active ? " active" : "", "; ");
    }
  });
  RunFor(std::chrono::milliseconds(100));
  return *out;
}

std::optional<std::vector<uint64_t>> SimCluster::MembersInStep() {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (!alive(i) || !node(i).replica().is_leader()) continue;
    std::vector<uint64_t> ids;
    for (const Member& member : node(i).cluster().View()->Members()) ids.push_back(member.id);
    size_t followers = 0;
    for (size_t k = 0; k < members_.size(); ++k) {
      const bool member = std::find(ids.begin(), ids.end(), id(k)) != ids.end();
      if (!member || !alive(k)) continue;
      if (node(k).replica().driver().leader() == id(i) &&
          node(k).replica().applier().applied_index() == node(i).replica().applier().applied_index())
        ++followers;
    }
    if (followers > 0 && followers == ids.size()) return ids;
  }
  return std::nullopt;
}

bool SimCluster::WaitForLeader() {
  return RunUntil([this] { return Leader().has_value(); });
}

std::shared_ptr<SimCluster::Result> SimCluster::Propose(size_t i, server::RequestField field,
                                                        const std::string& request) {
  auto result = std::make_shared<Result>();
  node(i).replica().Propose(server::RequestView::FromClient(field, request), server::Caller{},
                            [result](server::ApplyOutcome&& outcome) {
                              result->outcome = std::move(outcome);
                              result->finished = true;
                            });
  return result;
}

std::shared_ptr<SimCluster::Result> SimCluster::Put(size_t i, const std::string& key,
                                                    const std::string& value, int64_t lease) {
  std::string request;
  server::AppendBytesField(request, 1, key);
  server::AppendBytesField(request, 2, value);
  server::AppendInt64Field(request, 3, lease);
  return Propose(i, server::RequestField::kPut, request);
}

std::shared_ptr<SimCluster::ReadResult> SimCluster::Get(size_t i, const std::string& key) {
  auto result = std::make_shared<ReadResult>();
  node(i).replica().LinearizableRead([this, i, key, result](Error error) {
    result->finished = true;
    result->error = error;
    if (error != Error::kOk) return;
    std::string record;
    result->found = node(i).store().GetAt(key, 0, &record);
    storage::KeyValueView kv;
    if (result->found && storage::DecodeKeyValue(record, &kv)) result->value = std::string(kv.value);
  });
  return result;
}

bool SimCluster::Converged() {
  std::optional<uint64_t> applied;
  std::optional<uint32_t> hash;
  for (size_t i = 0; i < members_.size(); ++i) {
    if (!alive(i)) continue;
    if (!applied) applied = node(i).replica().applier().applied_index();
    if (node(i).replica().applier().applied_index() != *applied) return false;
  }
  for (size_t i = 0; i < members_.size(); ++i) {
    if (!alive(i)) continue;
    uint32_t h = node(i).store().HashKv(0).hash;
    if (!hash) hash = h;
    if (h != *hash) return false;
  }
  return true;
}

}  // namespace kvd::sim
