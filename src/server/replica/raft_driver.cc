#include "server/replica/raft_driver.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "base/bytes.h"
#include "base/lent_thread.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "raft/membership.h"
#include "server/replica/log_writer.h"
#include "server/replica/replay_check.h"
#include "wal/entry_index.h"

namespace kvd::server {
namespace {

// Proposals given to the core in one call. The core accepts all of a call or none.
constexpr size_t kProposeChunk = 128;
// Between two log lines about refused messages: a faulty member may send very many.
constexpr base::Nanos kRefusalLogInterval = std::chrono::seconds(1);
// Between two log lines about late heartbeats: on a slow disk every one may be late.
constexpr base::Nanos kHeartbeatLogInterval = std::chrono::seconds(1);
// A commit index that no write has taken to disk gets a write of its own after so many ticks.
constexpr int kIdleTicksBeforeSave = 5;
// As in etcd. Without the entries that follow its snapshot, a follower under steady writes needs the next one.
constexpr base::Nanos kKeepAfterSnapshot = std::chrono::seconds(30);
constexpr uint64_t kUnappliedPageBytes = 64 << 10;

bool HasConfChange(const std::vector<raft::Entry>& entries) {
  return std::any_of(entries.begin(), entries.end(),
                     [](const raft::Entry& entry) { return entry.type != raft::EntryType::kNormal; });
}

}  // namespace

RaftDriver::RaftDriver(const raft::Config& config, std::unique_ptr<raft::MemoryLog> log, uint64_t seed,
                       Parts parts, Options options, StateCallback on_state_change)
    : options_(options),
      consensus_(parts.consensus),
      writer_(parts.writer),
      transport_(parts.transport),
      sink_(parts.sink),
      proposals_(parts.proposals),
      on_state_change_(std::move(on_state_change)),
      consensus_role_(parts.consensus),
      log_(std::move(log)),
      stored_(
          *log_, writer_.entries(), parts.reads,
          {options.catch_up_time > base::Nanos(0), options.snapshot_bytes, options.on_unreadable},
          [this](base::Task task) { Run([task = std::move(task)](raft::RaftCore&) mutable { task(); }); }),
      core_(std::make_unique<raft::RaftCore>(config, &stored_, base::Random(seed), options.trace)),
      absent_voter_(*core_, *log_, options.tick * config.election_ticks),
      held_(options.request_timeout, options.max_held_bytes),
      held_changes_(options.request_timeout, config.max_uncommitted_bytes),
      reads_(KVD_MUTANT("read_rounds_start_over") ? 0 : base::Random(seed).Split("read rounds").Next()),
      lost_log_(options.tick * config.election_ticks),
      inbox_(parts.consensus, [this] { ProcessInbox(); }) {
  applied_ = config.applied;
  reported_applied_ = config.applied;
  trimmed_at_ = log_->FirstIndex();
  no_leader_since_ = consensus_.clock().Monotonic().count();
  term_ = core_->term();
  commit_ = core_->commit();
  last_index_ = core_->last_index();
  stats_.patience = options_.tick * core_->patience();
}

RaftDriver::~RaftDriver() = default;

void RaftDriver::Start() {
  consensus_.Post([this] {
    consensus_role_.AssertHeld();
    for (int i = 0; i < options_.advance_ticks; ++i) core_->Tick();
    CampaignIfAlone();
    HandleReadys();
    consensus_.PostAfter(options_.tick, [this] { OnTick(); });
  });
}

// The only voter needs no other member's vote, so it does not wait for the election timeout.
void RaftDriver::CampaignIfAlone() {
  if (core_->role() != raft::Role::kFollower || core_->leader() != raft::kNoNode) return;
  const raft::Status status = core_->GetStatus();
  if (status.conf_state.voters == std::vector<raft::NodeId>{status.id}) core_->Campaign();
}

void RaftDriver::Stop() {
  Run([this](raft::RaftCore&) {
    consensus_role_.AssertHeld();
    stopped_ = true;
  });
}

// A lent thread runs the task itself. On the consensus thread, it would make the next writes pass all threads.
void RaftDriver::Run(Task task) {
  const base::Executor* const lent = base::LentThread::Current();
  const bool is_lent = lent != nullptr && lent == base::Executor::OfThisThread();
  inbox_.Put([&](Input& input) { input.tasks.push_back(std::move(task)); },
             is_lent ? RunMode::kInlineLater : RunMode::kPost);
}

void RaftDriver::Propose(Proposal proposal) {
  proposal.deadline = consensus_.clock().Monotonic() + options_.request_timeout;
  inbox_.Put([&](Input& input) { input.proposals.push_back(std::move(proposal)); }, RunMode::kInlineLater);
}

void RaftDriver::ReadIndex(ReadCallback done) {
  const base::Nanos deadline = consensus_.clock().Monotonic() + options_.request_timeout;
  inbox_.Put(
      [&](Input& input) {
        input.reads.push_back({std::move(done), deadline});
      },
      RunMode::kInlineLater);
}

// The core would give the same index at once. A new member is published here before the core knows of it.
std::optional<raft::Index> RaftDriver::ReadIndexIfAlone() const {
  const raft::Index from = alone_from_.load(std::memory_order_acquire);
  const raft::Index index = commit();
  return index >= from ? std::optional(index) : std::nullopt;
}

// With other members, their disks may commit the write while the thread still waits for this one. With other
// requests, the thread would do their work too.
base::Executor* RaftDriver::ThreadToBorrow() const {
  base::Executor* const lent = base::LentThread::Current();
  return lent != nullptr && ReadIndexIfAlone() && !writer_.is_slow() && proposals_.size() == 1 ? lent
                                                                                               : nullptr;
}

void RaftDriver::Step(std::vector<raft::Message> messages) {
  inbox_.Put(
      [&](Input& input) {
        if (input.messages.empty()) {
          input.messages = std::move(messages);
        } else {
          std::move(messages.begin(), messages.end(), std::back_inserter(input.messages));
        }
      },
      RunMode::kInlineNow);
}

void RaftDriver::OnPersisted(const raft::Persisted& ack) {
  inbox_.Put([&](Input& input) { input.persisted = ack; }, RunMode::kInlineNow);
}

void RaftDriver::ProposeConfChange(raft::ConfChange change,
                                   absl::AnyInvocable<void(raft::ProposeResult)> done) {
  Run([this, change = std::move(change), done = std::move(done)](raft::RaftCore& core) mutable {
    consensus_role_.AssertHeld();
    UpdateAbsentVoter();
    done(absent_voter_.Allows(change) ? core.ProposeConfChange(change)
                                      : raft::ProposeResult::kConfChangePending);
  });
}

void RaftDriver::ReportUnreachable(raft::NodeId id) {
  Run([id](raft::RaftCore& core) { core.ReportUnreachable(id); });
}

void RaftDriver::ReportStopped(raft::NodeId id) {
  Run([id](raft::RaftCore& core) { core.ReportStopped(id); });
}

void RaftDriver::ReportSnapshot(raft::NodeId id, bool ok) {
  Run([id, ok](raft::RaftCore& core) { core.ReportSnapshot(id, ok); });
}

void RaftDriver::ReplaceState(std::shared_ptr<const raft::Snapshot> snapshot) {
  Run([this, snapshot = std::move(snapshot)](raft::RaftCore&) {
    consensus_role_.AssertHeld();
    replacement_ = snapshot;
  });
}

void RaftDriver::SetReluctant(bool reluctant) {
  Run([reluctant](raft::RaftCore& core) { core.SetReluctant(reluctant); });
}

void RaftDriver::TransferLeadership(raft::NodeId to, absl::AnyInvocable<void(raft::TransferResult)> done) {
  Run([to, done = std::move(done)](raft::RaftCore& core) mutable { done(core.TransferLeadership(to)); });
}

void RaftDriver::Campaign() {
  Run([](raft::RaftCore& core) { core.Campaign(); });
}

void RaftDriver::ForgetLeader() {
  Run([](raft::RaftCore& core) { core.ForgetLeader(); });
}

void RaftDriver::ExpectSecondVoter(raft::NodeId voter) {
  if (absent_voter_.Expect(voter)) Run([](raft::RaftCore&) {});
}

void RaftDriver::GetStatus(absl::AnyInvocable<void(raft::Status)> done) {
  Run([done = std::move(done)](raft::RaftCore& core) mutable { done(core.GetStatus()); });
}

void RaftDriver::WithLog(absl::AnyInvocable<void(const raft::MemoryLog&)> read) {
  Run([this, read = std::move(read)](raft::RaftCore&) mutable {
    consensus_role_.AssertHeld();
    read(*log_);
  });
}

void RaftDriver::OnApplied(raft::Index index) {
  raft::Index before = applied_.exchange(index, std::memory_order_acq_rel);
  // The next run of ProcessInbox tells the core. One is started only where the log in memory may be trimmed, or a new
  // cluster may have its first leader.
  const bool has_leader = leader_.load(std::memory_order_acquire) != raft::kNoNode;
  if (!has_leader || before / options_.trim_every != index / options_.trim_every) Run([](raft::RaftCore&) {});
}

void RaftDriver::OnEarlierTermsOver(raft::Term term) {
  Run([this, term](raft::RaftCore&) {
    consensus_role_.AssertHeld();
    ProposalTable::Lost lost = proposals_.TakeLost(term, Error::kTimeoutDueToLeaderFail);
    if (lost.failed > 0) {
      KVD_PROBE("node/requests given to an earlier leader are lost");
      KVD_LOG(kWarn, "requests given to an earlier leader have failed", {"count", lost.failed},
              {"term", term});
    }
    if (lost.to_repeat.empty()) return;
    KVD_PROBE("node/requests are proposed again");
    KVD_LOG(kInfo, "requests given to an earlier leader are proposed again", {"count", lost.to_repeat.size()},
            {"term", term});
    pending_.insert(pending_.begin(), std::make_move_iterator(lost.to_repeat.begin()),
                    std::make_move_iterator(lost.to_repeat.end()));
    pending_have_waited_ = true;
  });
}

void RaftDriver::SetMembership(raft::Index index, raft::ConfState membership, base::Task done) {
  Run([this, index, membership = std::move(membership),
       done = std::move(done)](raft::RaftCore& core) mutable {
    consensus_role_.AssertHeld();
    alone_from_.store(raft::Index(UINT64_MAX));
    core.SetMembership(index, std::move(membership));
    absent_voter_.OnMembership(index);
    PublishWhetherAlone();
    done();
  });
}

void RaftDriver::SetSnapshotPoint(raft::SnapshotMeta meta) {
  Run([this, meta = std::move(meta)](raft::RaftCore& core) mutable {
    consensus_role_.AssertHeld();
    const std::optional<raft::SnapshotMeta> before = log_->SnapshotToSend();
    if ((before && meta.index < before->index) || meta.index > log_->LastIndex()) return;
    if (log_->FirstIndex() == 1 && NewMembersNeedSnapshot(*log_, meta, before)) {
      // Without the first entry, a member with an empty log gets a snapshot. The applier reports only whole batches.
      if (reported_applied_ == 0) core.OnApplied(++reported_applied_);
      log_->Compact(1);
    }
    log_->SetSnapshotToSend(std::move(meta));
  });
}

RaftDriver::State RaftDriver::state() const {
  return {leader_.load(std::memory_order_acquire),     role_.load(std::memory_order_acquire),
          term_.load(std::memory_order_acquire),       commit_.load(std::memory_order_acquire),
          last_index_.load(std::memory_order_acquire), leader_is_kvd_.load(std::memory_order_acquire)};
}

std::optional<base::Nanos> RaftDriver::no_leader_since() const {
  int64_t since = no_leader_since_.load(std::memory_order_acquire);
  if (since < 0) return std::nullopt;
  return base::Nanos(since);
}

void RaftDriver::OnTick() {
  consensus_role_.AssertHeld();
  if (stopped_) return;
  base::Nanos now = consensus_.clock().Monotonic();
  core_->Tick();
  UpdateFollowers(now);
  writer_.KeepAfter(Unneeded(now));
  if (std::exchange(applied_at_tick_, reported_applied_) != reported_applied_) applied_at_ = now;
  NoteLateHeartbeat(now);
  stats_.patience.store(options_.tick * core_->patience(), std::memory_order_relaxed);
  if (options_.on_tick) options_.on_tick();
  if (replacement_ != nullptr && !is_leader() && core_->applicable() >= replacement_->meta.index) {
    sink_.OnSnapshot(std::exchange(replacement_, nullptr));
  }
  DropExpired(now);
  held_.DropExpired(now);
  held_changes_.DropExpired(now);
  SaveCommitIfIdle();
  if (reads_.AwaitsResponse() && (reads_.IsOverdue(now) || KVD_BUGGIFY("node/ask again for a read")))
    reads_.AskAgain();
  ProcessInbox();
  consensus_.PostAfter(options_.tick, [this] { OnTick(); });
}

void RaftDriver::ProcessInbox() {
  consensus_role_.AssertHeld();
  Input& input = taken_;
  inbox_.Take(&input);
  const absl::Cleanup clear = [taken = &input] { taken->Clear(); };
  // After Take: a second proposal must count, or the first one could wait for its sync on the lent thread.
  const base::LentThread borrowed(ThreadToBorrow());
  if (stopped_) {
    for (Read& read : input.reads) read.done(Error::kStopped, 0);
    return;
  }
  if (input.persisted) Acknowledge(*input.persisted);
  // Before new proposals: the core refuses a change of the membership until the one before it is applied.
  raft::Index applied = applied_.load(std::memory_order_acquire);
  if (applied > reported_applied_) {
    reported_applied_ = applied;
    core_->OnApplied(applied);
    CampaignIfAlone();
    TrimLog();
  }
  for (raft::Message& message : input.messages) {
    if (message.type == raft::MessageType::kProp && !(held_.empty() && TakesProposals())) {
      held_.Add(std::move(message), consensus_.clock().Monotonic());
    } else {
      StepMessage(std::move(message));
    }
  }
  while (!held_changes_.empty() && TakesProposals() && !core_->ConfChangeAwaitsApply())
    StepMessage(held_changes_.Take());
  for (Task& task : input.tasks) task(*core_);
  std::move(input.proposals.begin(), input.proposals.end(), std::back_inserter(pending_));
  ProposePending();
  while (!held_.empty() && TakesProposals()) StepMessage(held_.Take());
  for (Read& read : input.reads) reads_.Add(std::move(read));
  StartRead();
  UpdateAbsentVoter();
  LeaveUnappliedOnDisk();
  if (stopped_) reads_.FailUntil(base::Nanos::max(), Error::kStopped);
}

// Also handles all Readys: AbsentVoter reads the log, which has new entries only after their Ready.
void RaftDriver::UpdateAbsentVoter() {
  HandleReadys();
  if (!absent_voter_.Update(consensus_.clock())) return;
  CampaignIfAlone();
  HandleReadys();
}

// A member that restarts without a quorum knows only the commit index on its disk. Its backup would lack the last
// write before a crash, however long ago that was.
void RaftDriver::SaveCommitIfIdle() {
  if (!unwritten_hard_ || !unacked_.empty() || idle_ticks_ > kIdleTicksBeforeSave) return;
  if (++idle_ticks_ > kIdleTicksBeforeSave) writer_.SaveCommit(unwritten_hard_->commit);
}

bool RaftDriver::TakesProposals() const {
  return core_->leader() != raft::kNoNode && core_->transferee() == raft::kNoNode &&
         !core_->TooMuchUncommitted();
}

void RaftDriver::StepMessage(raft::Message message) {
  // The core would drop the change, and its sender would wait for its timeout. A change that competes with an
  // uncommitted one is not held, because its sender has checked it against a membership without that one.
  if (message.type == raft::MessageType::kProp && HasConfChange(message.entries) &&
      core_->ConfChangeAwaitsApply()) {
    return held_changes_.Add(std::move(message), consensus_.clock().Monotonic());
  }
  if (message.type == raft::MessageType::kApp && OutrunsApplier(message)) return;
  if (!absent_voter_.OnMessage(message, consensus_.clock())) return;
  if (message.type == raft::MessageType::kTimeoutNow) transferred_term_ = message.term + 1;
  if (message.type == raft::MessageType::kVote && message.context == raft::kTransferCampaign)
    transferred_term_ = message.term;
  const raft::NodeId from = message.from;
  const raft::MessageType type = message.type;
  const raft::Term term = message.term;
  const raft::Index commit = message.commit;
  const raft::StepResult result = core_->Step(std::move(message));
  if (result == raft::StepResult::kOk || result == raft::StepResult::kIgnored) {
    if (type == raft::MessageType::kHeartbeat && term == core_->term() && commit <= core_->commit()) {
      lost_log_.OnAgreement();
    }
    return;
  }
  const uint64_t refused = refused_messages_.fetch_add(1, std::memory_order_relaxed) + 1;
  const base::Nanos now = consensus_.clock().Monotonic();
  const bool lost = result == raft::StepResult::kLostEntries;
  if (lost && lost_log_.OnSign(term, now) && options_.on_lost_log) {
    return options_.on_lost_log(from, core_->last_index());
  }
  if (now < next_refusal_log_) return;
  next_refusal_log_ = now + kRefusalLogInterval;
  if (lost) {
    KVD_LOG(kWarn, "the leader counts on entries that are not in the log of this member",
            {"leader", base::HexId(from)}, {"term", term}, {"last-index", core_->last_index()});
    return;
  }
  KVD_LOG(kError, "refused a raft message that no correct member sends",
          {"reason", raft::StepResultName(result)}, {"from", base::HexId(from)},
          {"type", raft::MessageTypeName(type)}, {"message-term", term}, {"term", core_->term()},
          {"last-index", core_->last_index()}, {"refused-so-far", refused});
}

void RaftDriver::ProposePending() {
  if (pending_.empty()) return;
  const raft::Term term = core_->term();
  const bool leads = core_->role() == raft::Role::kLeader;
  std::erase_if(pending_, [term, leads](const Proposal& p) {
    if (KVD_MUTANT("revocation_outlives_term")) return false;
    if (p.only_in && *p.only_in != term) KVD_PROBE("node/revocation of an older term dropped");
    return p.only_in && !(leads && *p.only_in == term);
  });
  const size_t count = CountProposable();
  const base::Nanos now = consensus_.clock().Monotonic();
  size_t at = 0;
  absl::InlinedVector<base::SharedBytes, 8> payloads;
  while (at < count) {
    absl::Span<Proposal> chunk = absl::MakeSpan(pending_).subspan(at, std::min(count - at, kProposeChunk));
    if (pending_have_waited_) {
      // A client that has given up may have made a newer write by now. The dropped ones go to the front.
      const auto kept = std::remove_if(chunk.rbegin(), chunk.rend(), [&](const Proposal& p) {
        return p.of_client && !proposals_.IsAwaited(p.id, now);
      });
      const auto dropped = static_cast<size_t>(chunk.rend() - kept);
      chunk.remove_prefix(dropped);
      at += dropped;
      if (chunk.empty()) continue;
    }
    payloads.clear();
    for (const Proposal& proposal : chunk) payloads.push_back(proposal.data);
    // The rest stays in pending_ until the core accepts it or its deadline passes.
    if (core_->Propose(absl::MakeSpan(payloads)) != raft::ProposeResult::kOk) break;
    proposals_.SetGiven(chunk, core_->BindsProposals() ? term : raft::Term(), now);
    at += chunk.size();
  }
  pending_.erase(pending_.begin(), pending_.begin() + static_cast<ptrdiff_t>(at));
  pending_have_waited_ = !pending_.empty();
}

// The number of proposals at the front of pending_ that may go to the core. A client's proposal must not overtake
// one of an earlier term that may be repeated. The member's own proposals pass, because its applier may wait for them.
size_t RaftDriver::CountProposable() {
  if (proposed_in_ == core_->term() || !proposals_.KeepsAny()) {
    proposed_in_ = core_->term();
    return pending_.size();
  }
  const auto of_clients =
      std::stable_partition(pending_.begin(), pending_.end(), [](const Proposal& p) { return !p.of_client; });
  return static_cast<size_t>(of_clients - pending_.begin());
}

void RaftDriver::DropExpired(base::Nanos now) {
  std::erase_if(pending_, [now](const Proposal& p) { return p.deadline <= now; });
  stats_.slow_reads.Add(reads_.FailUntil(now, Error::kTimeout));
}

void RaftDriver::StartRead() {
  if (!reads_.NeedsRound()) return;
  const base::Nanos now = consensus_.clock().Monotonic();
  const base::Nanos delay = reads_.TimeToNextRound(now);
  if (delay == base::Nanos(0)) {
    // Without a leader, the next tick tries again.
    if (core_->ReadIndex(reads_.NextToken())) reads_.OnStarted(now);
  } else if (reads_.AreResponsesSlow() && !std::exchange(read_timer_runs_, true)) {
    consensus_.PostAfter(delay, [this] {
      consensus_role_.AssertHeld();
      read_timer_runs_ = false;
      ProcessInbox();
    });
  }
}

void RaftDriver::HandleReadys() {
  while (core_->HasReady()) {
    raft::Ready ready = core_->TakeReady();
    // Published before any message leaves: a member that learned the commit index from this one may ask for
    // state at that index, such as the keys of a lease.
    commit_.store(core_->commit(), std::memory_order_release);
    last_index_.store(core_->last_index(), std::memory_order_release);
    HandleReady(ready);
    StartRead();
  }
}

void RaftDriver::HandleReady(raft::Ready& ready) {
  if (const bool binds = core_->BindsProposals(); binds != leader_is_kvd_.load(std::memory_order_relaxed))
    leader_is_kvd_ = binds;
  if (ready.soft) {
    PublishState();
    ProposePending();
  } else if (ready.hard && ready.hard->term != term_.load(std::memory_order_relaxed)) {
    PublishState();
  }
  if (ready.snapshot) log_->InstallSnapshot(ready.snapshot->meta);
  log_->Append(ready.append);
  // New entries are sent before this member writes them, since a commit waits for the writes of the
  // followers. Without new entries, committed ones go to the applier before anything is sent, since clients
  // wait for them.
  const bool entries = !ready.append.empty();
  if (entries && !ready.send_now.empty()) transport_.Send(std::exchange(ready.send_now, {}));

  // A new commit index alone causes no write: the next write includes it, and after a restart the leader
  // sends it again. After a membership change the old configuration may have no quorum to elect one.
  if (ready.hard) unwritten_hard_ = ready.hard;
  if (ready.hard || !ready.append.empty()) idle_ticks_ = 0;
  bool write = ready.must_sync || ready.snapshot != nullptr || !ready.append.empty() ||
               (unwritten_hard_ && HasConfChange(ready.committed));
  if (write) {
    LogWriter::Job job;
    job.hard = std::exchange(unwritten_hard_, std::nullopt);
    job.snapshot = ready.snapshot;
    job.entries = std::move(ready.append);
    job.must_sync = true;
    job.send_after = std::move(ready.send_after_persist);
    job.ack = ready.ack;
    unacked_.push_back({ready.ack, true, {}});
    writer_.Submit(std::move(job));
  } else {
    unacked_.push_back({ready.ack, false, std::move(ready.send_after_persist)});
  }
  if (ready.snapshot) {
    applied_.store(ready.snapshot->meta.index, std::memory_order_release);
    reported_applied_ = ready.snapshot->meta.index;
    // The state machine replaces its database only once the log has the snapshot's marker. After a crash in
    // between, a state machine ahead of the log would look like lost entries.
    if (KVD_MUTANT("snapshot_before_log")) {
      sink_.OnSnapshot(ready.snapshot);
    } else {
      unwritten_snapshots_.emplace_back(ready.number, ready.snapshot);
    }
  }
  if (!ready.committed.empty()) sink_.OnCommitted(std::move(ready.committed));
  if (!ready.send_now.empty()) transport_.Send(std::move(ready.send_now));
  for (const raft::ReadState& read : ready.reads) reads_.OnResponse(read, consensus_.clock().Monotonic());
  AckUnwritten();
  if (ready.suspected) NoteSuspicion(*ready.suspected);
}

void RaftDriver::Acknowledge(const raft::Persisted& ack) {
  auto covered = std::find_if(unacked_.begin(), unacked_.end(),
                              [&](const UnackedReady& r) { return r.ack.number > ack.number; });
  for (auto it = unacked_.begin(); it != covered; ++it) {
    if (!it->send.empty()) transport_.Send(std::move(it->send));
  }
  unacked_.erase(unacked_.begin(), covered);
  while (!unwritten_snapshots_.empty() && unwritten_snapshots_.front().first <= ack.number) {
    sink_.OnSnapshot(std::move(unwritten_snapshots_.front().second));
    unwritten_snapshots_.pop_front();
  }
  core_->OnPersisted(ack);
  AckUnwritten();
}

// A Ready with nothing to write is acknowledged as soon as all Readys before it are.
void RaftDriver::AckUnwritten() {
  size_t n = 0;
  while (n < unacked_.size() && !unacked_[n].written) {
    if (!unacked_[n].send.empty()) transport_.Send(std::move(unacked_[n].send));
    ++n;
  }
  if (n == 0) return;
  raft::Persisted last = unacked_[n - 1].ack;
  unacked_.erase(unacked_.begin(), unacked_.begin() + static_cast<ptrdiff_t>(n));
  core_->OnPersisted(last);
}

void RaftDriver::PublishState() {
  raft::NodeId leader = core_->leader();
  bool changed = leader != leader_.load(std::memory_order_relaxed) ||
                 core_->role() != role_.load(std::memory_order_relaxed) ||
                 core_->term() != term_.load(std::memory_order_relaxed);
  if (leader == raft::kNoNode && leader_.load(std::memory_order_relaxed) != raft::kNoNode) {
    no_leader_since_ = consensus_.clock().Monotonic().count();
  } else if (leader != raft::kNoNode) {
    no_leader_since_ = -1;
  }
  term_.store(core_->term(), std::memory_order_release);
  role_.store(core_->role(), std::memory_order_release);
  leader_.store(leader, std::memory_order_release);
  commit_.store(core_->commit(), std::memory_order_release);
  PublishWhetherAlone();
  if (!changed) return;
  if (reads_.AwaitsResponse()) {  // the response of the old leader will not come
    reads_.AskAgain();
    stats_.failed_reads.Add();
    KVD_PROBE("node/reads outlive their leader");
  }
  on_state_change_(state());
}

// Only a leader has peers. It has appended an entry, so its last one is of its term. AbsentVoter shows a second voter as a
// learner, which is a peer too.
void RaftDriver::PublishWhetherAlone() {
  const raft::Status status = core_->GetStatus();
  const bool alone = status.peers.size() == 1 && status.peers.front().id == status.id;
  alone_from_.store(alone ? core_->last_index() : raft::Index(UINT64_MAX));
}

// A follower keeps the log for an absent voter too, because it may be the leader when that one returns.
void RaftDriver::UpdateFollowers(base::Nanos now) {
  const raft::Status status = core_->GetStatus();
  std::erase_if(followers_,
                [&](const auto& follower) { return !raft::IsMember(status.conf_state, follower.first); });
  const base::Nanos until = now + options_.catch_up_time;
  std::vector<Lag> lags;
  for (const raft::NodeId id : status.conf_state.voters) {
    if (id == status.id || !status.peers.empty()) continue;
    Follower& voter = followers_.try_emplace(id, Follower{0, until}).first->second;
    if (!transport_.ActiveSince(id)) {
      voter = {voter.needs_after, voter.needs_until, 0, now};
    } else if (voter.needs_after == 0 || voter.behind_since == base::Nanos(0) ||
               now - voter.behind_since >= options_.request_timeout) {
      // One that has just returned is still behind, and the leader may fail before it has caught up.
      voter = {status.applied, until};
    }
  }
  for (const raft::PeerStatus& peer : status.peers) {
    if (peer.id == status.id) continue;
    Follower& follower = followers_.try_emplace(peer.id, Follower{0, until}).first->second;
    // While entries come without a pause, a follower is always a little behind. What counts is that it gets ahead.
    if (peer.match >= status.last_index || peer.match > follower.match) {
      const bool is_close = peer.match + options_.catch_up_entries >= status.last_index;
      follower = {peer.match, is_close ? until : std::max(until, follower.needs_until), peer.match};
    }
    if (peer.state == raft::ProgressState::kSnapshot) {
      follower.needs_after =
          KVD_MUTANT("log_trimmed_under_snapshot") ? raft::Index(UINT64_MAX) : peer.next - 1;
      follower.needs_until = std::max(until, now + kKeepAfterSnapshot);
    }
    const bool behind = peer.match < status.last_index;
    if (behind && follower.behind_since == base::Nanos(0)) follower.behind_since = now;
    lags.push_back(behind ? Lag{peer.id, status.last_index - peer.match, now - follower.behind_since}
                          : Lag{peer.id});
  }
  base::MutexLock lock(lags_mutex_);
  lags_ = std::move(lags);
}

std::vector<RaftDriver::Lag> RaftDriver::Lags() const {
  base::MutexLock lock(lags_mutex_);
  return lags_;
}

void RaftDriver::NoteSuspicion(const raft::LeaderSuspected& suspected) {
  stats_.suspicions.Add();
  const base::Nanos silence = options_.tick * suspected.silent_ticks;
  KVD_LOG(kInfo, "asking the other members for an early election",
          {"reason", raft::SuspicionCauseName(suspected.cause)}, {"leader", base::HexId(suspected.leader)},
          {"term", suspected.term}, {"silence", absl::FormatDuration(absl::Nanoseconds(silence.count()))});
}

// As etcd does: a leader whose heartbeats leave a whole interval late may lose its followers.
void RaftDriver::NoteLateHeartbeat(base::Nanos now) {
  const base::Nanos took = now - std::exchange(last_tick_, now);
  if (core_->role() != raft::Role::kLeader || followers_.empty() || took <= 2 * options_.tick || took == now)
    return;
  stats_.late_heartbeats.Add(followers_.size());
  if (now < next_heartbeat_log_) return;
  next_heartbeat_log_ = now + kHeartbeatLogInterval;
  const auto text = [](base::Nanos time) { return absl::FormatDuration(absl::Nanoseconds(time.count())); };
  KVD_LOG(kWarn,
          "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow "
          "disk",
          {"followers", followers_.size()}, {"heartbeat-interval", text(options_.tick)},
          {"expected-duration", text(2 * options_.tick)},
          {"exceeded-duration", text(took - 2 * options_.tick)},
          {"late-so-far", stats_.late_heartbeats.value()});
}

raft::Index RaftDriver::Unneeded(base::Nanos now) const {
  const raft::Index first = std::min(log_->FirstIndex(), writer_.entries().first_index());
  raft::Index unneeded(UINT64_MAX);
  // Index 0 means that the position is unknown. A reader whose next entry is gone cannot use later entries.
  // The archive asks for one entry more than it needs.
  const auto keep_after = [&](raft::Index index) {
    if (index < unneeded && (index == 0 || index + 2 >= first)) unneeded = index;
  };
  keep_after(keep_after_.load(std::memory_order_relaxed));
  for (const auto& [id, follower] : followers_) {
    if (now < follower.needs_until &&
        (transport_.ActiveSince(id) || !stored_.SnapshotIsSmaller(follower.needs_after))) {
      keep_after(follower.needs_after);
    }
  }
  return unneeded;
}

// Entries stay in memory until they are applied, and a leader can send gigabytes of old ones faster than that. It
// repeats a dropped append. A member that applies nothing takes all, because the quorum may need it, and leaves them on
// disk.
//
// The appends after a dropped one are dropped too. The core would reject them, and the leader would send everything
// again at once.
bool RaftDriver::OutrunsApplier(const raft::Message& append) {
  drops_appends_ = (drops_appends_ || append.commit > append.index + append.entries.size()) &&
                   log_->bytes() > 2 * options_.max_log_bytes && core_->commit() > reported_applied_ &&
                   last_tick_ - applied_at_ < options_.request_timeout / 2;
  return drops_appends_;
}

// The core reads them back when the applier goes on. A change of the membership stays in memory, and so does what
// follows it, because elections depend on it.
void RaftDriver::LeaveUnappliedOnDisk() {
  if (log_->bytes() <= kUnappliedLogFactor * options_.max_log_bytes) return;
  const raft::Index last = core_->applicable();
  raft::Index end = std::max<raft::Index>(core_->applied(), log_->FirstIndex() - 1);
  for (std::vector<raft::Entry> page; end < last; page.clear()) {
    log_->Entries(end + 1, last + 1, kUnappliedPageBytes, &page);
    const auto change = std::ranges::find_if(
        page, [](const raft::Entry& entry) { return entry.type != raft::EntryType::kNormal; });
    end = end + static_cast<uint64_t>(change - page.begin());
    if (change != page.end()) break;
  }
  if (end <= core_->applied() || end < log_->FirstIndex()) return;
  KVD_PROBE("node/unapplied entries left on disk");
  log_->Compact(end);
  trimmed_bytes_ = log_->bytes();
}

void RaftDriver::TrimLog() {
  const bool hard = KVD_BUGGIFY("node/trim hard");
  const uint64_t max_bytes_alone = options_.max_log_bytes / 8;
  // If the last trim had to leave a large log, the next one waits until the log has grown noticeably.
  const bool grown = log_->bytes() > std::max(max_bytes_alone, trimmed_bytes_ + options_.max_log_bytes / 16);
  if (!hard && !grown && reported_applied_ < trimmed_at_ + options_.trim_every) return;
  trimmed_at_ = reported_applied_;
  trimmed_bytes_ = log_->bytes();
  const bool too_large = hard || log_->bytes() > options_.max_log_bytes;
  // A single member has no follower that could catch up. A short log still spares a new member the snapshot.
  const bool large_and_alone = log_->bytes() > max_bytes_alone && core_->role() == raft::Role::kLeader &&
                               core_->GetStatus().peers.size() == 1;
  uint64_t keep = hard || large_and_alone ? 0 : options_.catch_up_entries;
  if (too_large) keep = std::min<uint64_t>(keep, log_->size() / 2);
  if (reported_applied_ <= keep) return;
  raft::Index end = reported_applied_ - keep;
  const base::Nanos now = consensus_.clock().Monotonic();
  UpdateFollowers(now);
  if (!too_large) end = std::min(end, Unneeded(now));
  // A snapshot must cover everything that is trimmed.
  std::optional<raft::SnapshotMeta> snapshot = log_->SnapshotToSend();
  if (!snapshot) return;
  log_->Compact(std::min({end, snapshot->index, log_->LastIndex()}));
  trimmed_bytes_ = log_->bytes();
}

}  // namespace kvd::server
