#include "sickness.h"

#include <algorithm>
#include <array>
#include <iostream>
#include <numeric>
#include <set>

#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "raft_checker.h"
#include "server/node/handover/handover.h"
#include "server/node/repair/repair.h"
#include "sim_cluster.h"
#include "verdict.h"

namespace kvd::sim {
namespace {

class SickRun {
  using Seconds = std::chrono::seconds;
  enum Sickness {
    kLogHangs,
    kDiskHangs,
    kDiskFull,
    kDatabaseHangs,
    kOldValueDamaged,
    kLiveValueDamaged,
    kDoesNotOpen,
    kWrongMinority,
    kWrongMajority,
    kAllStall,
    kSlowDiskHangsOnce,
    kBriefStall,
    kIoError,
    kLittleSpace,
    kReadsFail,
    kLogCallsFail,
    kDirectoryMoved
  };
  static constexpr std::array kNames = {"the log hangs",
                                        "the disk hangs",
                                        "the disk is full",
                                        "the database hangs",
                                        "an old value is damaged",
                                        "a live value is damaged",
                                        "the database does not open",
                                        "a minority is wrong",
                                        "a majority is wrong",
                                        "all members stall",
                                        "a slow disk hangs once",
                                        "a brief stall",
                                        "a write of the database fails",
                                        "little disk space",
                                        "reads of the database fail",
                                        "calls of the log fail",
                                        "the directory is moved"};
  enum Companion { kWell, kDown, kBehind, kReturnsAsAnotherDies };
  static constexpr int64_t kLease = 7;
  static constexpr base::Nanos kRound = std::chrono::milliseconds(250);

 public:
  SickRun(uint64_t seed, const RunOptions& options)
      : options_(options),
        random_(base::Random(seed).Split("sickness")),
        sickness_(static_cast<Sickness>(random_.Below(kNames.size()))),
        companion_(sickness_ == kBriefStall ? kWell : static_cast<Companion>(random_.Below(4))),
        raft_(verdict_),
        cluster_(Draw(seed)) {
    cluster_.SetOnFailed([this](size_t i, server::Node::End cause, const std::string& why) {
      const bool may_exit =
          sickness_ == kIoError || (passes() && !(sickness_ == kDirectoryMoved && disk_fails_));
      if (!may_exit || cause != server::Node::End::kIoError) return verdict_.Fail("quorum", why);
      exited_.insert(i);
    });
  }

  RunResult Run() {
    Prepare();
    if (!verdict_.failed()) FallSick();
    Load(Seconds(sickness_ == kDiskFull || sickness_ == kLittleSpace ? 25 : 15));
    // A member that has hung may need a snapshot, and is not ready until that has arrived.
    if (sickness_ == kSlowDiskHangsOnce) Load(snapshot_time_);
    Observe();
    if (!verdict_.failed()) ReplaceLeader();
    if (!verdict_.failed()) Cure();
    RunResult result;
    result.failed = verdict_.failed();
    result.checker = verdict_.checker();
    result.what = verdict_.what();
    result.trace = cluster_.scheduler().TraceHash();
    result.simulated = Now();
    return result;
  }

 private:
  bool is_damage() const { return sickness_ >= kOldValueDamaged && sickness_ <= kDoesNotOpen; }
  bool is_wrong() const { return sickness_ == kWrongMinority || sickness_ == kWrongMajority; }
  bool passes() const { return sickness_ >= kReadsFail; }
  bool IsSick(size_t i) const { return std::count(sick_.begin(), sick_.end(), i) > 0; }
  bool Serves(size_t i) {
    return cluster_.alive(i) && cluster_.node(i).service().phase() == kvd::ServicePhase::kServing;
  }
  base::Nanos Now() { return cluster_.scheduler().clock().Monotonic(); }
  void Expect(bool holds, const char* check, size_t member, const char* what) {
    if (holds || verdict_.failed()) return;
    verdict_.Fail(check,
                  base::StrCat(kNames[sickness_], ": member ", member, " ", what, "; ", cluster_.Describe()));
  }

  SimCluster::Options Draw(uint64_t seed) {
    // Without the absent member, the others must have working logs, or outvote the sick one.
    const bool needs_five = (sickness_ <= kDiskFull || is_wrong() || sickness_ == kSlowDiskHangsOnce) &&
                            companion_ != kWell && companion_ != kBehind;
    SimCluster::Options options{.members = needs_five || random_.Chance(0.2) ? 5U : 3U, .seed = seed};
    options.node.settings.corrupt_check_time = options.node.compact_hash_check_interval = {};
    options.node.settings.digest_check_interval = Seconds(2);
    options.node.settings.scrub_interval = Seconds(3);
    options.node.settings.self_repair = sickness_ == kDoesNotOpen || random_.Chance(0.6);
    options.node.settings.snapshot_count = 10;
    options.node.settings.catch_up_time = server::DefaultSettings().catch_up_time;
    options.flush_every_batches = random_.Between(1, 20);
    options.wal_segment_bytes = 1 << 10;
    // Two such segments do not cover a stall, and a snapshot hides the outcomes of a member's own writes.
    options.max_wals = random_.Chance(0.8) && sickness_ != kBriefStall ? 2 : 50;
    options.log_latency.max = std::chrono::milliseconds(random_.Below(20));
    options.other_latency.max = std::chrono::milliseconds(random_.Below(3));
    if (random_.Chance(0.5)) options.node.limits.max_log_bytes = 1000;
    options.checker = &raft_;
    repairs_itself_ = options.node.settings.self_repair;
    return options;
  }

  bool Await(base::Nanos limit, const std::function<bool()>& done) {
    for (const base::Nanos end = Now() + limit; !done();) {
      if (verdict_.failed() || Now() >= end || !cluster_.Step()) return false;
    }
    return true;
  }
  bool Succeeds(const std::shared_ptr<SimCluster::Result>& result) {
    return Await(Seconds(1), [&] { return result->finished; }) && result->outcome.error == Error::kOk;
  }
  bool AllServe() {
    return std::all_of(order_.begin(), order_.end(),
                       [this](size_t i) { return Serves(i) && !cluster_.node(i).repair().wanted(); });
  }

  // Clients choose any member that takes calls.
  void Load(base::Nanos time) {
    for (const base::Nanos end = Now() + time; Now() < end && !verdict_.failed();
         Await(kRound, [] { return false; })) {
      for (const size_t i : std::exchange(exited_, {})) cluster_.Kill(i);
      for (const size_t i : sick_) {
        if (!cluster_.alive(i) && disk_fails_) cluster_.TryRestart(i).IgnoreError();
        if (!cluster_.alive(i) && !disk_fails_) cluster_.Restart(i);
        if (fills_disks_) cluster_.SetDiskRoom(i, 0);
      }
      const size_t i = random_.Below(cluster_.size());
      if (!Serves(i)) continue;
      writes_.push_back(cluster_.Put(i, base::StrCat("key", writes_.size()), std::string(100, 'v')));
      cluster_.node(i).leases().Renew({kLease}, [](Error, const std::vector<int64_t>&) {});
    }
  }

  void Prepare() {
    order_.resize(cluster_.size());
    std::iota(order_.begin(), order_.end(), 0);
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(kLease);
    grant.set_ttl(10);
    const bool ready =
        Await(Seconds(30), [this] { return AllServe(); }) &&
        Succeeds(cluster_.Propose(0, server::RequestField::kLeaseGrant, grant.SerializeAsString())) &&
        Succeeds(cluster_.Put(0, "setting", "old-value")) &&
        Succeeds(cluster_.Put(0, "setting", "live-value"));
    Expect(ready, "quorum", 0, "does not begin");
    Load(Seconds(8));
    Expect(Await(Seconds(5), [this] { return cluster_.MembersInStep().has_value(); }), "quorum", 0,
           "does not settle");
    // The sick members come first, and the companion last.
    const size_t first = random_.Chance(0.4) ? cluster_.Leader().value_or(0) : random_.Below(order_.size());
    std::rotate(order_.begin(), order_.begin() + static_cast<ptrdiff_t>(first), order_.end());
    const bool two = companion_ == kWell && (is_damage() || sickness_ >= kIoError || order_.size() == 5) &&
                     random_.Chance(0.5);
    sick_.assign(order_.begin(), order_.begin() + (two ? 2 : 1));
    snapshot_time_ = std::chrono::milliseconds(random_.Below(random_.Chance(0.3) ? 20'000 : 1000));
    cluster_.SetSnapshotTime(snapshot_time_);
    if (options_.log_events)
      std::cout << kNames[sickness_] << ": " << sick_.size() << " of " << order_.size() << " from member "
                << first << ", companion " << companion_ << "\n";
  }

  std::string OwnerAt(size_t i) const {
    return IsSick(i) == (sickness_ == kWrongMinority) ? "wrong" : "right";
  }
  bool Has(size_t i, const std::string& key, const std::string& value) {
    std::string record;
    return cluster_.node(i).store().GetAt(key, 0, &record) && record.find(value) != std::string::npos;
  }

  void FallSick() {
    for (const size_t i : order_) {
      storage::Store& store = cluster_.node(i).store();
      if (is_wrong()) {
        storage::ApplyBatch batch = store.BeginApply();
        batch.Put({.key = "owner", .value = OwnerAt(i)});
        batch.Commit(store.applied());
      }
      store.Flush();
    }
    if (sickness_ == kAllStall) {
      const bool log = random_.Chance(0.5);
      for (const size_t i : order_) cluster_.Hang(i, log, !log);
      return;
    }
    if (sickness_ == kBriefStall) return StallBriefly();
    if (companion_ != kWell) cluster_.Kill(order_.back());
    Load(Seconds(3));
    if (passes()) FailForAWhile();
    for (const size_t i : sick_) Infect(i);
    Load(std::chrono::milliseconds(random_.Below(3000)));
    if (companion_ == kReturnsAsAnotherDies) cluster_.Kill(order_[1]);
    if (companion_ == kBehind || companion_ == kReturnsAsAnotherDies) cluster_.Restart(order_.back());
    if (is_damage() && companion_ == kWell) cluster_.CrashAtOp(sick_[0], random_.Between(1, 60), {});
    Load(Seconds(2));
    cluster_.CrashAtOp(sick_[0], 0, {});
    if (sickness_ != kSlowDiskHangsOnce) return;
    Load(Seconds(4));
    for (const size_t i : sick_) cluster_.SetLogLatency(i, {.max = std::chrono::milliseconds(400)});
  }

  // Each stall is shorter than the timeout of a request.
  void StallBriefly() {
    const bool log = random_.Chance(0.5);
    const base::Nanos stall = kRound * static_cast<int>(random_.Between(2, 22));
    const size_t first = writes_.size();
    for (const size_t i : sick_) cluster_.Hang(i, log, !log);
    for (const base::Nanos end = Now() + stall; Now() < end; Load(kRound)) {
      for (const size_t i : sick_) {
        Expect(Serves(i) || stall > Seconds(4), "patience", i, "has left");
        if (Serves(i)) writes_.push_back(cluster_.Put(i, base::StrCat("key", writes_.size()), "v"));
      }
    }
    for (const size_t i : sick_) cluster_.Hang(i, false, false);
    for (size_t k = first; k < writes_.size(); ++k)
      Expect(Succeeds(writes_[k]), "patience", sick_[0], "or another one has failed a write");
  }

  void Infect(size_t i) {
    if (sickness_ == kIoError) cluster_.FailDatabaseWrites(i);
    if (sickness_ == kLittleSpace) cluster_.SetDiskRoom(i, 10 << 20);
    cluster_.Hang(i, sickness_ <= kDiskHangs || sickness_ == kSlowDiskHangsOnce,
                  sickness_ == kDiskHangs || sickness_ == kDatabaseHangs);
    fills_disks_ = sickness_ == kDiskFull;
    if (is_damage()) cluster_.DamageValues(i, sickness_ == kLiveValueDamaged ? "live-value" : "old-value");
    if (sickness_ == kDoesNotOpen || (is_wrong() && random_.Chance(0.3))) cluster_.Kill(i);
    if (sickness_ == kLiveValueDamaged) CompareValue(i);
  }

  void FailForAWhile() {
    using Op = base::MemFileSystem::Op;
    constexpr std::array kCalls = {Op::kOpen,     Op::kWrite,  Op::kPreallocate,
                                   Op::kTruncate, Op::kRename, Op::kRemove};
    constexpr std::array kErrors = {EIO, EMFILE, ENOSPC};
    const Op call = kCalls[random_.Below(kCalls.size())];
    const int error = kErrors[random_.Below(kErrors.size())];
    const auto set = [&](bool fails) {
      disk_fails_ = fails;
      for (const size_t i : sick_) {
        if (sickness_ == kReadsFail) cluster_.DamageValues(i, fails ? "live-value" : "", error);
        if (sickness_ == kLogCallsFail) cluster_.FailLogCalls(i, call, fails ? error : 0);
        if (sickness_ == kDirectoryMoved) cluster_.SetDirectoryMoved(i, fails);
      }
    };
    set(true);
    if (sickness_ == kReadsFail && random_.Chance(0.7)) CompareValue(sick_[0]);
    if (sickness_ == kReadsFail && repairs_itself_ && random_.Chance(0.3)) cluster_.Kill(sick_.back());
    Load(Seconds(random_.Between(1, 6)));
    for (const size_t i : sick_)
      Expect(sickness_ != kDirectoryMoved || !Serves(i), "out of the way", i, "serves");
    set(false);
  }

  // A member that took an unreadable value for an equal one would get other data.
  void CompareValue(size_t i) {
    etcdserverpb::TxnRequest txn;
    etcdserverpb::Compare& compare = *txn.add_compare();
    compare.set_key("setting");
    compare.set_target(etcdserverpb::Compare::VALUE);
    compare.set_value("another");
    txn.add_success()->mutable_request_put()->set_key("never");
    cluster_.Propose(i, server::RequestField::kTxn, txn.SerializeAsString());
  }

  void Observe() {
    for (int round = 0; round < 8 && !verdict_.failed(); ++round, Load(kRound)) {
      for (const size_t i : order_) {
        if (cluster_.alive(i)) Check(i);
      }
    }
  }

  void Check(size_t i) {
    server::Node& node = cluster_.node(i);
    const bool damaged = (is_damage() || sickness_ == kReadsFail) && IsSick(i);
    Expect(damaged || node.repair().record().repairs == 0, "right copies", i, "has replaced its database");
    Expect(!is_wrong() || Has(i, "owner", OwnerAt(i)), "right copies", i, "has lost its data");
    if (sickness_ == kAllStall) return Expect(Serves(i), "out of the way", i, "has left");
    if (!IsSick(i)) {
      Expect(Succeeds(cluster_.Put(i, "probe", "v")), "quorum", i, "takes no write");
      Expect(Serves(i), "out of the way", i, "is healthy, and has left");
      Expect(node.lessor().Exists(kLease), "lease", i, "has lost the lease");
    } else if (sickness_ == kLittleSpace) {
      const auto have_space =
          std::ranges::count_if(order_, [this](size_t k) { return !IsSick(k) && cluster_.alive(k); });
      const bool should_leave = static_cast<size_t>(have_space) > order_.size() / 2;
      Expect(Serves(i) != should_leave, "out of the way", i,
             should_leave ? "serves" : "is needed, and has left");
    } else if (sickness_ > kAllStall) {
      // A member that has restarted before its repair first publishes itself after it.
      const auto is_back = [&] { return Serves(i) || (damaged && node.repair().running()); };
      Expect(Await(Seconds(node.repair().record().repairs > 0 ? 1 : 0), is_back), "patience", i,
             "has not returned");
    } else if (!damaged || node.repair().wanted()) {
      if (sickness_ > kDiskFull) CheckMemory(i);
      Expect(!node.replica().is_leader(), "out of the way", i, "leads");
      Expect(!Serves(i) || (damaged && !node.replica().applier().halted()), "out of the way", i, "serves");
    }
  }

  void ReplaceLeader() {
    const size_t leader = cluster_.Leader().value_or(sick_[0]);
    const auto is_well = [&](size_t i) { return i != leader && cluster_.alive(i) && !IsSick(i); };
    if (sickness_ == kAllStall || IsSick(leader) || std::ranges::none_of(order_, is_well)) return;
    const auto leads = [&](size_t i) {
      return i != leader && cluster_.alive(i) && cluster_.node(i).replica().is_leader();
    };
    const auto hands_over = [&] {
      cluster_.node(leader).handover().Replace(cluster_.id(leader), [](bool) {});
      return Await(Seconds(5), [&] { return std::ranges::any_of(order_, leads); });
    };
    // A disk can be too slow for one transfer, and yet count as fit. The next transfer avoids that member.
    Expect(hands_over() || (sickness_ == kSlowDiskHangsOnce && hands_over()), "successor", leader,
           "still leads");
    for (const size_t i : sick_)
      Expect(!leads(i) || Serves(i), "successor", i, "is out of service, and leads");
  }

  void CheckMemory(size_t i) {
    server::Node& node = cluster_.node(i);
    const uint64_t most = (server::kUnappliedLogFactor + 1) * node.options().limits.max_log_bytes;
    const bool applies = sickness_ != kDatabaseHangs && !node.replica().applier().halted();
    node.replica().driver().WithLog([this, i, most, applies](const raft::MemoryLog& log) {
      Expect(applies || log.bytes() <= most, "memory", i, "keeps its log in memory");
    });
  }

  void Recover(const std::function<bool()>& done) {
    for (int i = 0; i < 120 && !done(); ++i) Load(Seconds(1));
    Expect(done(), "recovery", sick_[0], "or another one does not return");
  }

  void Cure() {
    fills_disks_ = false;
    cluster_.Heal();
    cluster_.SetSnapshotTime({});
    for (const size_t i : order_) {
      cluster_.Hang(i, false, false);
      if (!cluster_.alive(i)) cluster_.Restart(i);
    }
    for (const size_t i : order_) {
      if (is_wrong() ? OwnerAt(i) == "right" : !is_damage() || !IsSick(i) || repairs_itself_) continue;
      const uint64_t source = sickness_ == kWrongMajority ? cluster_.id(sick_[0]) : 0;
      Expect(cluster_.node(i).repair().Request(source) == Error::kOk, "recovery", i, "refuses a repair");
      Recover([&] { return !cluster_.node(i).repair().wanted(); });
    }
    Load(Seconds(3));
    Recover([this] { return AllServe(); });
    if (verdict_.failed()) return;
    Expect(Await(Seconds(3), [this] { return cluster_.MembersInStep().has_value(); }) && cluster_.Converged(),
           "recovery", sick_[0], "or another one has other data");
    for (const size_t i : order_) {
      Expect(cluster_.node(i).lessor().Exists(kLease), "lease", i, "has lost the lease");
      Expect(!is_wrong() || Has(i, "owner", "right"), "recovery", i, "has the wrong value");
    }
    for (size_t k = 0; k < writes_.size(); ++k) {
      if (!writes_[k]->finished || writes_[k]->outcome.error != Error::kOk) continue;
      Expect(Has(sick_[0], base::StrCat("key", k), "v"), "recovery", sick_[0], "lacks an acknowledged write");
    }
  }

  const RunOptions options_;
  base::Random random_;
  const Sickness sickness_;
  const Companion companion_;
  base::Nanos snapshot_time_{0};
  bool repairs_itself_ = false;
  bool disk_fails_ = false;   // during FailForAWhile
  bool fills_disks_ = false;  // again and again, or a member could live on the segments that it removes
  Verdict verdict_;
  RaftChecker raft_;
  SimCluster cluster_;
  std::vector<size_t> order_;
  std::vector<size_t> sick_;
  std::set<size_t> exited_;  // for their supervisor
  std::vector<std::shared_ptr<SimCluster::Result>> writes_;
};

}  // namespace

RunResult RunWithSickness(uint64_t seed, const RunOptions& options) {
  return std::make_unique<SickRun>(seed, options)->Run();
}

}  // namespace kvd::sim
