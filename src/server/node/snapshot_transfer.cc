#include "server/node/snapshot_transfer.h"

#include <functional>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "base/backoff.h"
#include "base/log.h"
#include "base/sites.h"
#include "server/disk/etcd_members.h"
#include "server/disk/incoming_files.h"
#include "server/disk/member_disk.h"
#include "server/disk/outgoing_files.h"
#include "server/lease/lessor.h"
#include "server/membership/read_replicas.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/snapshot_checks.h"
#include "storage/engine/disk_budget.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Between two attempts to send a snapshot to one member; doubled after each failure.
constexpr base::Nanos kFirstRetry = std::chrono::milliseconds(100);
constexpr base::Nanos kLongestRetry = std::chrono::seconds(8);
// A read replica gets this time to receive a snapshot, and one more second for each MiB.
constexpr base::Nanos kReplicaSnapshotTime = std::chrono::minutes(5);
// After a restart, the receiver reads the files that it has.
constexpr base::Nanos kFilesTimeout = std::chrono::seconds(30);
constexpr base::Nanos kKeepIncomingFiles = std::chrono::minutes(10);
// A running transfer checks the disk space by itself.
constexpr base::Nanos kLeastIncomingIdle = std::chrono::seconds(1);
// The files of a small, busy database can be many times its records. Below this, sending records does not pay.
constexpr uint64_t kFewGarbageBytes = 8 << 20;
// A checkpoint may always keep this part of the reserve. Giving it up would not help.
constexpr uint64_t kFewReplacedPart = 16;
// Begins the context of a message whose snapshot consists of files. Their listing follows.
constexpr std::string_view kFilesContext = "files=";

}  // namespace

SnapshotTransfer::SnapshotTransfer(MemberDisk& disk, const StateMachine& machine, int64_t max_learners,
                                   SnapshotImages& images, RaftDriver& driver, ClusterAccess& cluster,
                                   PeerNetwork& network, const NodeExecutors& executors)
    : disk_(disk),
      machine_(machine),
      max_learners_(max_learners),
      images_(images),
      driver_(driver),
      cluster_(cluster),
      network_(network),
      scans_(executors.scans),
      bulk_(executors.bulk),
      background_(executors.background),
      incoming_(std::make_unique<IncomingFiles>(disk)),
      abandoned_at_(bulk_.clock().Monotonic() + kKeepIncomingFiles) {}

SnapshotTransfer::~SnapshotTransfer() = default;

// --- The sender. ---

void SnapshotTransfer::AskForFiles(uint64_t to, PeerNetwork::Done done) {
  const std::shared_ptr<const ClusterView> view = machine_.cluster.View();
  const Member* const receiver = view->Find(to);
  if (receiver == nullptr || disk_.databases().format().empty()) return done(PeerAnswer{404, ""});
  network_.Ask(receiver->peer_urls, {"GET", std::string(peer_path::kFiles), {}, kFilesTimeout},
               std::move(done));
}

void SnapshotTransfer::Make(raft::Message message, Made done) {
  const uint64_t to = message.to;
  AskForFiles(to, [this, message = std::move(message),
                   done = std::move(done)](absl::StatusOr<PeerAnswer> takes) mutable {
    if (!takes.ok()) return done(takes.status());
    scans_.Post([this, takes = *std::move(takes), message = std::move(message),
                 done = std::move(done)]() mutable { MakeFor(takes, std::move(message), std::move(done)); });
  });
}

void SnapshotTransfer::MakeFor(const PeerAnswer& takes, raft::Message message, Made done) {
  kvdpb::DatabaseFiles has;
  const storage::EngineSizes sizes = machine_.store.engine_sizes();
  const bool mostly_garbage =
      sizes.disk_bytes + sizes.memory_bytes > 2 * machine_.store.size_bytes() + kFewGarbageBytes;
  bool as_records = false;
  {
    base::MutexLock lock(mutex_);
    as_records = std::exchange(transfers_[message.to].as_records, false);
  }
  // An image needs neither the damaged parts that no record uses, nor disk space.
  if (!as_records && takes.status == 200 && has.ParseFromString(takes.body) &&
      has.format() == disk_.databases().format() && machine_.store.damage().empty() &&
      (!mostly_garbage || !has.files().empty())) {
    absl::StatusOr<OutgoingFiles> files = OutgoingFiles::Make(disk_, machine_.store, has);
    if (files.ok()) {
      KVD_PROBE("node/snapshot sent as files");
      message.context = std::string(kFilesContext) + files->listing().SerializeAsString();
      const raft::SnapshotMeta meta = files->meta();
      const uint64_t bytes = files->size_bytes();
      auto read = std::bind_front(&SnapshotTransfer::ReadFiles, this, message.to, *std::move(files));
      auto outgoing = Announce({message, bytes, std::move(read)}, meta);
      // That can take a minute. If the receiver is etcd by now, it would take the files for its database.
      return AskForFiles(message.to, [outgoing = std::move(outgoing), done = std::move(done)](
                                         const absl::StatusOr<PeerAnswer>& again) mutable {
        done(again.ok() && again->status == 200 ? std::move(outgoing)
                                                : absl::AbortedError("the receiver has stopped"));
      });
    }
    KVD_LOG(kWarn, "cannot send the files of the database; sending its records", {"error", files.status()});
  }
  const raft::Index at_least = message.snapshot->meta.index;
  images_.Get(at_least, SnapshotImages::For::kMember, nullptr,
              [this, message = std::move(message),
               done = std::move(done)](const absl::StatusOr<std::shared_ptr<SnapshotImage>>& made) mutable {
                if (!made.ok()) return done(made.status());
                const SnapshotImage& image = **made;
                message.context = ChecksumContext(image.crc32c().value_or(0));
                auto read = std::bind_front(&SnapshotImage::Reader::Read,
                                            std::make_unique<SnapshotImage::Reader>(*made));
                done(Announce({std::move(message), image.size_bytes(), std::move(read), image.membership()},
                              image.meta()));
              });
}

// A checkpoint takes no disk space at first. It grows with each file that the database replaces.
absl::StatusOr<std::string> SnapshotTransfer::ReadFiles(uint64_t to, OutgoingFiles& files, size_t max_bytes) {
  if (disk_.databases().budget().Surplus() >= 0 ||
      files.ReplacedBytes(machine_.store) <= disk_.ReserveBytes() / kFewReplacedPart)
    return files.Read(max_bytes);
  base::MutexLock lock(mutex_);
  transfers_[to].as_records = true;
  return absl::ResourceExhaustedError("writes need the disk space of the checkpoint that was being sent");
}

absl::StatusOr<SnapshotTransfer::Outgoing> SnapshotTransfer::Announce(Outgoing outgoing,
                                                                      const raft::SnapshotMeta& meta) {
  raft::Message& message = outgoing.message;
  // No receiver takes entries of a later term than that of the message.
  if (message.term != 0 && meta.term > message.term)
    return absl::AbortedError("the term in which this member led has ended");
  message.snapshot = std::make_shared<raft::Snapshot>(raft::Snapshot{.meta = meta});
  if (IsReadReplica(*machine_.cluster.View(), message.to))
    outgoing.time_limit = kReplicaSnapshotTime + std::chrono::seconds(outgoing.bytes >> 20);
  outgoing.read = [this, to = message.to, read = std::move(outgoing.read)](size_t max_bytes) mutable {
    absl::StatusOr<std::string> bytes = read(max_bytes);
    base::MutexLock lock(mutex_);
    if (bytes.ok()) transfers_[to].sent += bytes->size();
    return bytes;
  };
  base::MutexLock lock(mutex_);
  Transfer& transfer = transfers_[message.to];
  transfer.index = meta.index;
  transfer.sent = 0;
  transfer.bytes = outgoing.bytes;
  return outgoing;
}

std::vector<SnapshotTransfer::Progress> SnapshotTransfer::Sending() {
  std::vector<Progress> all;
  base::MutexLock lock(mutex_);
  for (const auto& [to, transfer] : transfers_) {
    if (transfer.bytes > 0) all.push_back({to, transfer.sent, transfer.bytes});
  }
  return all;
}

void SnapshotTransfer::SendCopy(uint64_t to) {
  {
    base::MutexLock lock(mutex_);
    if (std::exchange(transfers_[to].copying, true)) return;
  }
  cluster_.Propose(RequestField::kAlarm, {}, std::nullopt, [this, to](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return OnSent(to, false);
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->meta.index = raft::Index(machine_.store.applied().index);
    network_.Send({{.type = raft::MessageType::kSnap,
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
    transfer.bytes = 0;
  }
  if (failures > 1) {
    const base::Nanos wait = base::Backoff{kFirstRetry, kLongestRetry}.Nth(failures);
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

void SnapshotTransfer::ServeFiles(PeerReceiver::Respond respond) {
  if (files_have_failed_.exchange(false)) return respond({});
  abandoned_at_ = bulk_.clock().Monotonic() + kKeepIncomingFiles;
  bulk_.Post([this, respond = std::move(respond)]() mutable {
    respond({200, incoming_->Held().SerializeAsString()});
  });
}

void SnapshotTransfer::RemoveAbandoned() {
  const base::Nanos due = abandoned_at_;
  if (due == base::Nanos::max()) return;
  const base::Nanos idle = bulk_.clock().Monotonic() - (due - kKeepIncomingFiles);
  if (idle < kKeepIncomingFiles && (idle < kLeastIncomingIdle || disk_.databases().budget().Surplus() >= 0))
    return;
  abandoned_at_ = base::Nanos::max();
  bulk_.Post([this] { incoming_->Discard(); });
}

absl::Status SnapshotTransfer::Begin(Incoming& incoming) {
  const raft::Message& message = incoming.message;
  if (message.snapshot == nullptr) return absl::InvalidArgumentError("a snapshot message without a snapshot");
  if (message.term == 0 && !expects_copy_)
    return absl::FailedPreconditionError("this member has asked for no copy");
  if (incoming.transfer != 0 || incoming.file != nullptr) return absl::OkStatus();
  if (message.context.starts_with(kFilesContext)) {
    kvdpb::DatabaseFiles listing;
    if (!listing.ParseFromString(message.context.substr(kFilesContext.size())))
      return absl::DataLossError("a damaged list of files");
    const absl::StatusOr<uint64_t> transfer = incoming_->Begin(std::move(listing));
    incoming.transfer = transfer.value_or(0);
    return transfer.status();
  }
  incoming_->Discard();
  // The file is not synced: after a crash the leader sends another snapshot.
  incoming.target = disk_.snapshots().NewFile();
  auto file = disk_.file_system().Open(incoming.target->path(), base::FileSystem::Mode::kCreateNew);
  if (!file.ok()) return file.status();
  incoming.file = *std::move(file);
  return absl::OkStatus();
}

absl::Status SnapshotTransfer::Write(Incoming& incoming, std::string_view bytes) {
  abandoned_at_ = bulk_.clock().Monotonic() + kKeepIncomingFiles;
  if (absl::Status begun = Begin(incoming); !begun.ok()) return begun;
  if (incoming.transfer != 0) return incoming_->Write(incoming.transfer, bytes);
  // The database that is built from the file needs about as much disk space as the file.
  const uint64_t needed = incoming.bytes + bytes.size();
  if (absl::Status space = disk_.databases().budget().CheckSnapshot(needed); !space.ok()) return space;
  return incoming.file->WriteAt(std::exchange(incoming.bytes, incoming.bytes + bytes.size()), bytes);
}

void SnapshotTransfer::Receive(Incoming incoming, absl::AnyInvocable<void(absl::Status)> done) {
  bulk_.Post([this, incoming = std::move(incoming), done = std::move(done)]() mutable {
    if (absl::Status begun = Begin(incoming); !begun.ok()) return done(begun);
    raft::Message message = incoming.message;
    const raft::SnapshotMeta meta = message.snapshot->meta;
    const base::Nanos begun = bulk_.clock().Monotonic();
    absl::Status built = Build(std::move(incoming));
    const base::Nanos took = bulk_.clock().Monotonic() - begun;
    stats_.built_seconds.Observe(took);
    stats_.synced_seconds.Observe(took);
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
absl::Status SnapshotTransfer::Build(Incoming incoming) {
  const raft::Message& message = incoming.message;
  const auto check = [&](const storage::Store& received) { return Check(message, received); };
  if (incoming.transfer == 0) {
    incoming.file.reset();
    const std::string& path = incoming.target->path();
    if (absl::Status whole = CheckSnapshotFile(disk_.file_system(), message, path); !whole.ok()) return whole;
    const raft::Snapshot& snapshot = *message.snapshot;
    ImportOptions import;
    if (!snapshot.meta.conf_state.voters.empty()) {
      absl::StatusOr<ImportedMembers> members = ReadMemberRows(disk_.file_system(), path);
      if (members.ok()) members = TrueMembers(snapshot.meta.conf_state, snapshot.data.view(), {}, *members);
      if (!members.ok()) return members.status();
      import.members = *std::move(members);
    }
    return disk_.received().Receive(path, snapshot.meta, check, std::move(import));
  }
  absl::Status arrived;
  absl::Status built =
      disk_.received().Receive(message.snapshot->meta, check, [&](const std::string& number) {
        return arrived = incoming_->MoveTo(incoming.transfer, disk_.databases().PathOf(number));
      });
  files_have_failed_ = arrived.ok() && !built.ok();
  return built;
}

absl::Status SnapshotTransfer::Check(const raft::Message& message, const storage::Store& received) const {
  if (absl::Status loaded = CheckTables(received, max_learners_); !loaded.ok()) return loaded;
  if (received.applied().index != message.snapshot->meta.index ||
      received.applied().term != message.snapshot->meta.term)
    return absl::DataLossError("the database is not at the index and term of the snapshot");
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
