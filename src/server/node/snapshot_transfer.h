// Snapshots between members. A leader sends its whole database to a follower that needs entries which the
// leader's log does not hold any more:
//
//   leader     the core asks for a snapshot -> Make asks the follower what it takes (peer_path::kFiles), and opens the
//              files of a checkpoint or an etcd database -> PeerLink sends that -> OnSent tells the core the result
//   follower   Write stores the bytes -> Receive opens or builds a new state machine, and checks it
//              -> the core takes the snapshot, the log records it -> Install replaces the state machine
//
// A *copy* is a snapshot for a repair (repair.h). Any voter can send one. Its message has the term 0, and no core sees it.
//
// server/disk/member_disk.h describes what is on the disk meanwhile.
//
// Thread-safety: every method may be called from any thread, except Install. Ownership: borrows everything;
// the executors must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "raft/types.h"
#include "server/disk/snapshot_files.h"
#include "server/disk/snapshot_images.h"
#include "server/node/node_options.h"
#include "server/node/peers/cluster_access.h"
#include "server/replica/raft_driver.h"
#include "server/replica/state_machine.h"

namespace kvd::server {

class IncomingFiles;
class MemberDisk;
class OutgoingFiles;

class SnapshotTransfer {
 public:
  // `message` names the index and the members that the image really holds.
  struct Outgoing {
    raft::Message message;
    uint64_t bytes = 0;
    absl::AnyInvocable<absl::StatusOr<std::string>(size_t max_bytes)>
        read;                     // uses the disk, also when it is destroyed
    std::string membership = {};  // for etcd: SnapshotImage::membership
    // The transfer must fail after this time, because the image keeps old records in the sender's database.
    std::optional<base::Nanos> time_limit = std::nullopt;
  };

  // A snapshot that arrives. Only the message is for callers. Its destruction uses the disk.
  struct Incoming {
    raft::Message message;
    uint64_t transfer = 0;  // of IncomingFiles, or else:
    std::shared_ptr<const SnapshotFiles::Temporary> target = nullptr;
    std::unique_ptr<base::File> file = nullptr;
    uint64_t bytes = 0;
  };
  struct Progress {
    uint64_t to;
    uint64_t sent;
    uint64_t bytes;
  };

  // `max_learners`: as for Cluster, to check a received database.
  SnapshotTransfer(MemberDisk& disk, const StateMachine& machine, int64_t max_learners,
                   SnapshotImages& images, RaftDriver& driver, ClusterAccess& cluster, PeerNetwork& network,
                   const NodeExecutors& executors);
  ~SnapshotTransfer();

  // Makes the image for a MsgSnap of the core. `done` runs on any thread. It gets kAborted
  // if the image has entries of a later term than the message.
  using Made = absl::AnyInvocable<void(absl::StatusOr<Outgoing>)>;
  void Make(raft::Message message, Made done);
  std::vector<Progress> Sending();
  // The follower has the snapshot, or the transfer has failed.
  void OnSent(uint64_t id, bool ok);
  // Sends a copy that is newer than all that was committed before the call. It is under way until OnSent.
  void SendCopy(uint64_t to);
  bool IsSendingCopy(uint64_t to);
  // Whether Receive takes copies.
  void ExpectCopy(bool expected) { expects_copy_ = expected; }
  // Of the last snapshot that Receive has taken.
  uint64_t received_from() const { return received_from_; }
  raft::Index received_index() const { return received_index_; }

  // peer_path::kFiles.
  void ServeFiles(PeerReceiver::Respond respond);
  // Removes the files of an interrupted transfer after ten minutes, or when writes need their disk space. To be
  // called several times a second.
  void RemoveAbandoned();
  // Stores the next bytes, on the caller's thread.
  absl::Status Write(Incoming& incoming, std::string_view bytes);
  // All bytes are written. `done` gets OK once its database has proved good and the core has the message. An
  // error makes the leader send another snapshot.
  void Receive(Incoming incoming, absl::AnyInvocable<void(absl::Status)> done);
  // Replaces the state machine by a received snapshot. Apply executor. After an error the member cannot go
  // on. `keep`: as for ReceivedSnapshots::Release.
  absl::Status Install(const raft::Snapshot& snapshot, bool keep);

  // For the metrics; any thread.
  struct Stats {
    base::Histogram built_seconds{base::ExponentialBounds(0.1, 2, 10)};     // databases of received snapshots
    base::Histogram synced_seconds{base::ExponentialBounds(0.001, 2, 14)};  // the same
    base::Gauge installing;                                                 // 1 while Install runs
  };
  const Stats& stats() const { return stats_; }

 private:
  // Stays after a success, because transfers to one receiver can overlap and each needs the index.
  struct Transfer {
    raft::Index index = 0;  // of the newest image
    int failures = 0;       // in a row
    bool copying = false;
    bool as_records = false;  // the next one, because the last checkpoint took too much disk space
    uint64_t sent = 0;
    uint64_t bytes = 0;  // 0: none is under way
  };

  void AskForFiles(uint64_t to, PeerNetwork::Done done);
  void MakeFor(const PeerAnswer& takes, raft::Message message, Made done);
  absl::StatusOr<std::string> ReadFiles(uint64_t to, OutgoingFiles& files, size_t max_bytes);
  absl::StatusOr<Outgoing> Announce(Outgoing outgoing, const raft::SnapshotMeta& meta);
  absl::Status Begin(Incoming& incoming);
  absl::Status Build(Incoming incoming);
  absl::Status Check(const raft::Message& message, const storage::Store& received) const;

  MemberDisk& disk_;
  const StateMachine machine_;
  const int64_t max_learners_;
  SnapshotImages& images_;
  RaftDriver& driver_;
  ClusterAccess& cluster_;
  PeerNetwork& network_;
  base::Executor& scans_;
  base::Executor& bulk_;
  base::Executor& background_;

  Stats stats_;
  const std::unique_ptr<IncomingFiles> incoming_;
  std::atomic<base::Nanos> abandoned_at_;       // for incoming_
  std::atomic<bool> files_have_failed_{false};  // they arrived, and did not open
  std::atomic<bool> expects_copy_{false};
  std::atomic<uint64_t> received_from_{0};
  std::atomic<raft::Index> received_index_{0};
  base::Mutex mutex_;
  std::map<uint64_t, Transfer> transfers_ ABSL_GUARDED_BY(mutex_);  // by receiver
};

}  // namespace kvd::server
