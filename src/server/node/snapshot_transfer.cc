#include "server/node/snapshot_transfer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/sites.h"
#include "server/disk/member_disk.h"
#include "server/lease/lessor.h"
#include "server/membership/read_replicas.h"
#include "server/node/snapshot_checks.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Between two attempts to send a snapshot to one member; doubled after each failure.
constexpr base::Nanos kFirstRetry = std::chrono::milliseconds(100);
constexpr base::Nanos kLongestRetry = std::chrono::seconds(8);
// A read replica gets this time to receive a snapshot, and one more second for each MiB.
constexpr base::Nanos kReplicaSnapshotTime = std::chrono::minutes(5);

}  // namespace

SnapshotTransfer::SnapshotTransfer(MemberDisk& disk, const StateMachine& machine, int64_t max_learners,
                                   SnapshotImages& images, RaftDriver& driver, ClusterAccess& cluster,
                                   base::Executor& bulk, base::Executor& background)
    : disk_(disk),
      machine_(machine),
      max_learners_(max_learners),
      images_(images),
      driver_(driver),
      cluster_(cluster),
      bulk_(bulk),
      background_(background) {}

SnapshotFiles& SnapshotTransfer::files() {
  return disk_.snapshots();
}
const SnapshotFiles& SnapshotTransfer::files() const {
  return disk_.snapshots();
}

// --- The sender. ---

void SnapshotTransfer::Make(raft::Message message, absl::AnyInvocable<void(absl::StatusOr<Outgoing>)> done) {
  const raft::Index at_least = message.snapshot->meta.index;
  const bool limited = IsReadReplica(*machine_.cluster.View(), message.to);
  images_.Get(
      at_least, SnapshotImages::For::kMember, nullptr,
      [this, limited, message = std::move(message),
       done = std::move(done)](absl::StatusOr<std::shared_ptr<SnapshotImage>> image) mutable {
        if (!image.ok()) return done(image.status());
        // No receiver takes entries of a later term than that of the message.
        if (message.term != 0 && (*image)->meta().term > message.term) {
          return done(absl::AbortedError("the term in which this member led has ended"));
        }
        auto snapshot = std::make_shared<raft::Snapshot>();
        snapshot->meta = (*image)->meta();
        message.snapshot = std::move(snapshot);
        message.context = ChecksumContext((*image)->crc32c());
        const base::Nanos limit = kReplicaSnapshotTime + std::chrono::seconds((*image)->size_bytes() >> 20);
        {
          base::MutexLock lock(mutex_);
          transfers_[message.to].index = (*image)->meta().index;
        }
        done(Outgoing{std::move(message), *std::move(image), limited ? std::optional(limit) : std::nullopt});
      });
}

void SnapshotTransfer::SendCopy(uint64_t to, RaftTransport& transport) {
  {
    base::MutexLock lock(mutex_);
    if (std::exchange(transfers_[to].copying, true)) return;
  }
  cluster_.Propose(RequestField::kAlarm, {}, std::nullopt, [this, to, &transport](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return OnSent(to, false);
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->meta.index = raft::Index(machine_.store.applied().index);
    transport.Send({{.type = raft::MessageType::kSnap,
                     .to = to,
                     .from = machine_.cluster.local_id(),
                     .snapshot = snapshot}});
  });
}

bool SnapshotTransfer::IsSendingCopy(uint64_t to) {
  base::MutexLock lock(mutex_);
  return transfers_[to].copying;
}

// When a transfer fails, the core asks for the next one at once. A receiver whose disk is full would make
// this member write and send its whole database again and again, so the core learns of repeated failures
// later each time.
void SnapshotTransfer::OnSent(uint64_t id, bool ok) {
  int failures = 0;
  raft::Index index = 0;
  {
    base::MutexLock lock(mutex_);
    Transfer& transfer = transfers_[id];
    failures = transfer.failures = ok ? 0 : transfer.failures + 1;
    index = transfer.index;
    transfer.copying = false;
  }
  if (failures > 1) {
    const base::Nanos wait =
        std::min<base::Nanos>(kFirstRetry * (1 << std::min(failures, 10)), kLongestRetry);
    background_.PostAfter(wait, [this, id] { driver_.ReportSnapshot(id, false); });
    return;
  }
  driver_.ReportSnapshot(id, ok);
  // A member of etcd that has replaced its data by a snapshot refuses requests with "too many requests", and does
  // not become ready, until it applies an entry (ETCD: server/etcdserver/server.go, setAppliedIndex). An idle
  // cluster has none. This one has no effect: it asks for alarms.
  // If a later entry is not committed, the first entry of the next leader takes its place.
  if (ok && driver_.state().last_index <= index) cluster_.Propose(RequestField::kAlarm, {});
}

// --- The receiver. ---

void SnapshotTransfer::Receive(raft::Message message, std::shared_ptr<const SnapshotFiles::Temporary> file,
                               absl::AnyInvocable<void(absl::Status)> done) {
  if (message.snapshot == nullptr) {
    return done(absl::InvalidArgumentError("a snapshot message without a snapshot"));
  }
  if (message.term == 0 && !expects_copy_)
    return done(absl::FailedPreconditionError("this member has asked for no copy"));
  bulk_.Post([this, message = std::move(message), file = std::move(file), done = std::move(done)]() mutable {
    const raft::SnapshotMeta meta = message.snapshot->meta;
    const base::Nanos begun = bulk_.clock().Monotonic();
    absl::Status built = Build(message, file->path());
    const base::Nanos took = bulk_.clock().Monotonic() - begun;
    stats_.built_seconds.Observe(took);
    stats_.synced_seconds.Observe(took);
    file.reset();
    if (!built.ok()) {
      KVD_PROBE("node/received snapshot refused");
      KVD_LOG(kWarn, "a received snapshot cannot be used; the leader is told to send another",
              {"remote-id", base::HexId(message.from)}, {"incoming-snapshot-index", meta.index},
              {"error", built});
      return done(built);
    }
    KVD_LOG(kInfo, "received and saved database snapshot", {"remote-id", base::HexId(message.from)},
            {"incoming-snapshot-index", meta.index});
    received_from_ = message.from;
    received_index_ = meta.index;
    if (message.term == 0) {
      // A damaged database may have stopped its writes for good.
      machine_.store.StopWaiting();
      driver_.ReplaceState(message.snapshot);
      return done(absl::OkStatus());
    }
    std::vector<raft::Message> messages;
    messages.push_back(std::move(message));
    driver_.Step(std::move(messages));
    // After the step, the commit index covers a snapshot that the core has taken, and one that it does not
    // need.
    driver_.GetStatus([this, meta](const raft::Status& status) {
      if (status.hard.commit < meta.index) disk_.received().Refuse(meta);
    });
    done(absl::OkStatus());
  });
}

// Builds the new state machine from the file and checks it before the core gets the message: once the log has
// the snapshot, the member cannot return to its old state.
absl::Status SnapshotTransfer::Build(const raft::Message& message, const std::string& path) {
  if (absl::Status whole = CheckSnapshotFile(disk_.file_system(), message, path); !whole.ok()) return whole;
  return disk_.received().Receive(path, message.snapshot->meta,
                                  [&](const storage::Store& received) { return Check(message, received); });
}

absl::Status SnapshotTransfer::Check(const raft::Message& message, const storage::Store& received) const {
  if (absl::Status loaded = CheckTables(received, max_learners_); !loaded.ok()) return loaded;
  // Read before the applied index, since this member goes on applying entries.
  const int64_t revision = machine_.store.current_revision();
  // A copy may replace wrong data.
  if (message.term != 0 && machine_.store.applied().index < message.snapshot->meta.index &&
      received.current_revision() < revision) {
    return absl::DataLossError(absl::StrCat("the database of the snapshot ends at revision ",
                                            received.current_revision(), ", but this member is at ",
                                            revision));
  }
  return absl::OkStatus();
}

absl::Status SnapshotTransfer::Install(const raft::Snapshot& snapshot, bool keep) {
  KVD_LOG(kInfo, "applying snapshot", {"current-applied-index", machine_.store.applied().index},
          {"incoming-leader-snapshot-index", snapshot.meta.index});
  stats_.installing.Set(1);
  const absl::Cleanup installed = [this] { stats_.installing.Set(0); };
  absl::StatusOr<ReceivedSnapshots::Activated> active = disk_.received().Activate(snapshot.meta);
  if (!active.ok()) {
    KVD_LOG(kError, "the received snapshot cannot be adopted", {"error", active.status()});
    return active.status();
  }
  machine_.store.ReplaceWith(std::move(active->store),
                             [&disk = disk_, keep, replaced = std::move(active->replaced)] {
                               disk.received().Release(replaced, keep);
                             });
  machine_.lessor.Clear();
  if (absl::Status loaded = LoadTables(machine_); !loaded.ok()) {
    KVD_LOG(kError, "the received snapshot cannot be read", {"error", loaded});
    return loaded;
  }
  KVD_PROBE("node/snapshot installed");
  KVD_LOG(kInfo, "applied snapshot", {"snapshot-index", snapshot.meta.index},
          {"revision", machine_.store.current_revision()});
  return absl::OkStatus();
}

}  // namespace kvd::server
