#include "run.h"

#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/strings.h"
#include "history_checker.h"
#include "late_leases.h"
#include "nemesis.h"
#include "priorities.h"
#include "raft_checker.h"
#include "replica_joins.h"
#include "server/replica/alarms.h"
#include "server/replica/fence.h"
#include "service_phase.h"
#include "sim_sites.h"
#include "tables.h"
#include "truth.h"
#include "verdict.h"
#include "wgl_checker.h"
#include "workload.h"

namespace kvd::sim {
namespace {

using base::Nanos;

constexpr Nanos kHashEvery = std::chrono::milliseconds(500);

class OneRun {
 public:
  OneRun(const Swarm& swarm, const RunOptions& options)
      : swarm_(swarm),
        options_(options),
        sites_(base::Random(swarm.seed).Split("sites"), swarm.buggify, SiteCounters::Shared()),
        raft_(verdict_) {
    SimCluster::Options cluster = swarm.cluster;
    if (swarm.arbitrary_requests) cluster.spare = std::max<size_t>(cluster.spare, 1);
    cluster.wrap_engine = [this](size_t member, std::unique_ptr<storage::Engine> engine) {
      if (truth_ == nullptr) truth_ = std::make_unique<Truth>(clock_, verdict_);
      return truth_->Watch(member, std::move(engine));
    };
    cluster.checker = &raft_;
    cluster_ = std::make_unique<SimCluster>(cluster);
    clock_.world = &cluster_->scheduler().clock();
    auto note = [this](const std::string& what) { Note(what); };
    workload_ = std::make_unique<Workload>(*cluster_, swarm_, *truth_, verdict_, note);
    nemesis_ = std::make_unique<Nemesis>(*cluster_, swarm_, verdict_, note);
    priorities_ = std::make_unique<Priorities>(*cluster_, swarm_, verdict_, note);
    replicas_ = std::make_unique<ReplicaJoins>(*cluster_, swarm_, verdict_);
    late_leases_ = std::make_unique<LateLeases>(*cluster_, swarm_);
    cluster_->SetOnTearDown([this](size_t member) {
      workload_->OnTearDown(member);
      if (services_ != nullptr) services_->OnTearDown(member);
    });
  }

  RunResult Run() {
    Note(swarm_.Describe());
    workload_->Start();
    nemesis_->Start();
    replicas_->Start();
    Advance(options_.until.count() > 0 ? options_.until : swarm_.duration, nullptr);
    bool whole = options_.until.count() == 0;
    if (whole && !verdict_.failed()) Settle();
    if (!verdict_.failed()) CheckHistory(workload_->ops(), *truth_, verdict_);
    if (!verdict_.failed()) CheckLeases(workload_->ops(), *truth_, swarm_.cluster.max_drift, verdict_);
    if (!verdict_.failed()) late_leases_->Check(workload_->ops(), *truth_, verdict_);
    if (!verdict_.failed() && swarm_.registers_only) CheckGenerally();
    if (whole && !verdict_.failed() && swarm_.arbitrary_requests) CheckServices();
    if (whole && !verdict_.failed() && swarm_.seed % 4 == 0) CheckRot();
    return Result();
  }

 private:
  // The cluster's clock, for the engines, which are opened while the cluster is being constructed.
  class ClusterClock final : public base::Clock {
   public:
    Nanos Monotonic() const override { return world == nullptr ? Nanos(0) : world->Monotonic(); }
    Nanos Wall() const override { return world == nullptr ? Nanos(0) : world->Wall(); }
    base::Clock* world = nullptr;
  };

  Nanos Now() const { return clock_.Monotonic(); }

  void Note(const std::string& what) {
    if (options_.log_events)
      std::cout << absl::StrFormat("%12.3f ms  ", static_cast<double>(Now().count()) / 1e6) << what << "\n";
  }

  // Runs for at most `limit`, until `done` or the first failure. True if done.
  bool Advance(Nanos limit, const std::function<bool()>& done) {
    Nanos end = Now() + limit;
    while (!verdict_.failed() && Now() < end) {
      if (done && done()) return true;
      if (!cluster_->Step()) break;
      CheckStep();
    }
    return done && !verdict_.failed() && done();
  }

  // Checks that hold after every step.
  void CheckStep() {
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->alive(i)) continue;
      server::RaftDriver::State state = cluster_->node(i).replica().driver().state();
      if (state.role == raft::Role::kLeader) {
        auto [leader, added] = leaders_.try_emplace(state.term, i);
        if (leader->second != i) {
          verdict_.Fail("one leader",
                        base::StrCat("members ", leader->second, " and ", i, " lead in term ", state.term));
        }
        if (added) Note(base::StrCat("member ", i, " leads in term ", state.term));
      }
    }
    priorities_->Check();
    if (swarm_.lease_share > 0) late_leases_->Observe();
    if (Now() >= next_hash_) {
      next_hash_ = Now() + kHashEvery;
      Hash();
      replicas_->CheckRoles();
      if (services_ == nullptr) CheckAlarms();
    }
  }

  // Hash() finds every real difference, so the members must find none.
  void CheckAlarms() {
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->alive(i)) continue;
      server::Node& node = cluster_->node(i);
      const server::DigestCheck::Stats digests = node.integrity().stats();
      if (digests.differences > 0 || digests.disputed ||
          node.alarms().IsRaised(server::AlarmType::kCorrupt) ||
          server::IsFenced(node.lessor(), node.member_id()) || !node.store().damage().empty()) {
        verdict_.Fail("corruption", absl::StrCat("member ", i, " knows of a member whose data differ"));
      }
    }
  }

  // Skips a member whose store is as it was the last time.
  void Hash() {
    hashed_.resize(cluster_->size());
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->alive(i)) continue;
      const storage::Store& store = cluster_->node(i).store();
      const Hashed state{cluster_->life(i), store.current_revision(), store.compact_revision(),
                         store.sweeps()};
      if (std::exchange(hashed_[i], state) == state) continue;
      storage::HashResult hash = store.HashKv(0);
      if (hash.error == storage::StoreError::kNone)
        truth_->Hash(i, hash.hash_revision, hash.compact_revision, hash.hash);
    }
  }

  // Ends all faults. The cluster must then recover within a limited time.
  void Settle() {
    Note("the faults end");
    workload_->StopLoad();
    nemesis_->Stop();
    replicas_->Stop();
    sites_.Deactivate();
    cluster_->Heal();
    // Some seeds let one entry at a time be on its way. With a slow network a member that is far behind would take
    // too long.
    cluster_->SetNetwork(0, 0, swarm_.cluster.min_delay, swarm_.cluster.min_delay);
    Nanos budget = std::chrono::seconds(30) + 60 * swarm_.election();
    // Membership changes in progress end first.
    Advance(std::chrono::seconds(4), nullptr);
    cluster_->Heal();
    if (verdict_.failed()) return;
    nemesis_->RestoreAll({});
    if (!Advance(2 * budget, [&] { return nemesis_->Repaired(); })) {
      return verdict_.Fail("liveness", "a member whose disk is lost cannot be removed: " + WhatIsUnsettled());
    }
    // New members that replace lost ones may still be joining.
    Advance(std::chrono::seconds(4), nullptr);
    std::vector<uint64_t> members;
    bool led = Advance(budget, [&] {
      std::optional<std::vector<uint64_t>> known = cluster_->MembersInStep();
      if (known) members = *known;
      return known.has_value();
    });
    if (!led)
      return verdict_.Fail("liveness", "no leader that all follow within the budget: " + WhatIsUnsettled());
    nemesis_->RestoreAll(members);
    priorities_->AwaitPreferred(
        budget, [this](Nanos limit, const std::function<bool()>& done) { return Advance(limit, done); });
    CheckRequests(budget);
    if (verdict_.failed()) return;
    if (!Advance(budget, [&] { return Settled(); })) {
      return verdict_.Fail("liveness", absl::StrCat("not settled within the budget: ", WhatIsUnsettled()));
    }
    Hash();
    CompareTables(*cluster_, verdict_);
    CheckDurability();
  }

  // The history is checked by now, so its clients need not know what others write from here on.
  void CheckServices() {
    workload_->StopWatchers();
    services_ = std::make_unique<ServicePhase>(
        *cluster_, swarm_, verdict_, [this](const std::string& what) { Note(what); },
        [this](Nanos limit, const std::function<bool()>& done) { return Advance(limit, done); },
        nemesis_->damaged());
    services_->Run();
  }

  // Flips a bit in the synced part of a member's log. The member may refuse to start, or start if it does not
  // need the damaged part, but it must not cut off entries as if they were a torn write.
  void CheckRot() {
    size_t victim = swarm_.seed / 4 % cluster_->size();
    if (!cluster_->alive(victim)) return;
    // Applied entries are on disk. Later ones may not be.
    uint64_t last = cluster_->node(victim).replica().applier().applied_index();
    cluster_->Kill(victim);
    if (!cluster_->CorruptLog(victim)) return;
    Note(absl::StrCat("a bit of the log of member ", victim, " rots"));
    absl::Status started = cluster_->TryRestart(victim);
    if (started.ok() && cluster_->node(victim).replica().driver().state().last_index < last) {
      verdict_.Fail("rot", absl::StrCat("member ", victim, " came back with a shorter log"));
    } else if (!started.ok() && !absl::IsDataLoss(started)) {
      verdict_.Fail("rot", std::string(started.ToString()));
    }
  }

  // Every member serves a write and a read. One member after the other: some seeds let the leader have one
  // uncommitted entry at a time. It drops what others forward to it meanwhile, and those requests time out.
  void CheckRequests(Nanos budget) {
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->takes_requests(i)) continue;
      std::shared_ptr<Workload::Check> check;
      // A request can fail because of an election that is just ending, so try again. The pauses differ, because the
      // leader may have an uncommitted entry of its own at regular times.
      Nanos next = Now();
      Nanos pause{0};
      const bool done = Advance(budget, [&] {
        if (check != nullptr && check->done && !check->ok) {
          check = nullptr;
          pause += std::chrono::milliseconds(37);
          next = Now() + pause;
        }
        if (check == nullptr && Now() >= next) check = workload_->CheckMember(i);
        return check != nullptr && check->done && check->ok;
      });
      if (done) continue;
      const Op& last = workload_->ops().back();
      return verdict_.Fail("liveness", absl::StrCat("a request is not answered although all is well: ",
                                                    last.Describe(), "; ", WhatIsUnsettled()));
    }
  }

  std::string WhatIsUnsettled() {
    std::string out;
    for (const auto& watcher : workload_->watchers()) {
      if (!watcher->CaughtUp(truth_->revision())) absl::StrAppend(&out, watcher->Describe(), "; ");
    }
    out += cluster_->Describe();
    return out;
  }

  bool Settled() {
    std::optional<uint64_t> applied;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->alive(i)) continue;
      uint64_t index = cluster_->node(i).replica().applier().applied_index();
      if (applied.value_or(index) != index ||
          cluster_->node(i).store().current_revision() != truth_->revision())
        return false;
      applied = index;
    }
    return std::all_of(workload_->watchers().begin(), workload_->watchers().end(),
                       [&](const auto& w) { return w->CaughtUp(truth_->revision()); });
  }

  // Checks that every member has all keys of the last revision.
  void CheckDurability() {
    LiveKeys expected = truth_->StateAt(truth_->revision());
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->alive(i)) continue;
      storage::OpResult result;
      storage::RangeArgs all;
      std::string from(1, '\0');
      all.key = from;
      all.range_end = from;
      cluster_->node(i).store().Range(all, &result);
      etcdserverpb::RangeResponse answer;
      answer.ParseFromString(result.body);
      bool same = static_cast<size_t>(answer.kvs_size()) == expected.size();
      for (const mvccpb::KeyValue& kv : answer.kvs()) {
        auto it = expected.find(kv.key());
        same = same && it != expected.end() && it->second.SerializeAsString() == kv.SerializeAsString();
      }
      if (!same)
        verdict_.Fail("durability", absl::StrCat("member ", i, " does not hold the state of revision ",
                                                 truth_->revision()));
    }
  }

  void CheckGenerally() {
    std::optional<std::vector<RegisterOp>> ops = AsRegisterOps(workload_->ops());
    if (!ops) return;
    const WglResult found = CheckLinearizable(*ops, 200'000);
    if (found == WglResult::kGaveUp)
      std::cout << "gave up: the search for a linearizable order in seed " << swarm_.seed << "\n";
    if (found == WglResult::kNotLinearizable)
      verdict_.Fail("linearizable (general)", "no order of the operations explains their answers");
  }

  RunResult Result() {
    RunResult result;
    result.failed = verdict_.failed();
    result.checker = verdict_.checker();
    result.what = verdict_.what();
    result.trace = cluster_->scheduler().TraceHash() ^ truth_->Digest() ^ cluster_->random().Next();
    result.simulated = Now();
    result.requests = workload_->ops().size();
    result.answered = static_cast<uint64_t>(std::count_if(workload_->ops().begin(), workload_->ops().end(),
                                                          [](const Op& op) { return op.ok(); }));
    result.faults = nemesis_->faults();
    for (const auto& watcher : workload_->watchers()) result.events += watcher->events();
    result.revisions = truth_->revision();
    result.terms = leaders_.size();
    result.calls = services_ == nullptr ? 0 : services_->calls();
    return result;
  }

  const Swarm swarm_;
  const RunOptions options_;
  Verdict verdict_;
  SimSites sites_;
  RaftChecker raft_;
  ClusterClock clock_;
  std::unique_ptr<Truth> truth_;
  std::unique_ptr<SimCluster> cluster_;
  std::unique_ptr<Workload> workload_;
  std::unique_ptr<Nemesis> nemesis_;
  std::unique_ptr<Priorities> priorities_;
  std::unique_ptr<ReplicaJoins> replicas_;
  std::unique_ptr<LateLeases> late_leases_;
  std::unique_ptr<ServicePhase> services_;  // null before it begins
  std::map<uint64_t, size_t> leaders_;
  Nanos next_hash_{0};
  // The state of a member's store when it was last hashed.
  struct Hashed {
    uint64_t life = 0;
    int64_t revision = 0;
    int64_t compacted = 0;
    uint64_t sweeps = 0;
    friend bool operator==(const Hashed&, const Hashed&) = default;
  };
  std::vector<Hashed> hashed_;  // by member
};

}  // namespace

RunResult Run(const Swarm& swarm, const RunOptions& options) {
  return std::make_unique<OneRun>(swarm, options)->Run();
}

}  // namespace kvd::sim
