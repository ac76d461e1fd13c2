// The part of a start that comes before the member runs: it checks everything, and then opens or creates the
// data directory (decision 26).
//
//   MemberStart start(config, disk, clock, cancel_fd);
//   start.Check();  // reads only
//   start.Open();   // decides how a member without data starts, and writes
//   ...             // build the member, release the ports, listen
//   start.Finish();
//
// If the object is destroyed before Finish, it removes the directories and certificates that it has created. They
// would override the corrected settings of the next start. The log and the store must be closed by then.
//
// Thread-compatible; Check and Open block on the disk and on other members. Ownership: borrows its arguments.
// Errors: the message says what is wrong with the settings, the data directory or the cluster, and what to do;
// kCancelled.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"
#include "server/disk/member_disk.h"
#include "server/disk/new_files.h"
#include "server/member/credentials.h"
#include "server/member/reserved_ports.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

// An error if kvd or etcd runs on the data directory. Takes its locks for an instant, and creates no file.
absl::Status CheckNoMemberRuns(const Config& config, base::FileSystem& fs);

class MemberStart {
 public:
  struct Opened {
    BootstrapResult how;
    MemberDisk::State state;
    Credentials credentials;
  };

  // What a simulation puts in the place of the machine.
  struct Simulation {
    BootstrapEnvironment environment;
    absl::Status paths_and_ports;  // the result of their checks
  };

  // `cancel_fd`: as in MemberServer::Options.
  MemberStart(const Config& config, MemberDisk& disk, base::Clock& clock, int cancel_fd);
  ~MemberStart();
  MemberStart(const MemberStart&) = delete;
  MemberStart& operator=(const MemberStart&) = delete;

  // Before Check.
  void Simulate(Simulation simulation) { simulation_ = std::move(simulation); }
  // Checks the certificates, the paths and the ports, then the data and the other members.
  absl::Status Check();
  // For --check-config, in place of Check: whether the data are intact and this member's, or, if there are none,
  // whether the settings let the member found or join a cluster. Asks no other member.
  absl::Status CheckAlone();
  // REQUIRES: Check was OK.
  absl::StatusOr<Opened> Open();
  ReservedPorts& ports() { return ports_; }
  // The last step, once nothing else can end the start. Moves the files of an etcd away.
  absl::Status Finish();

 private:
  absl::Status CheckPathsAndPorts();
  absl::StatusOr<bool> HasData();
  absl::StatusOr<const MemberDisk::State*> InspectOwnData();
  absl::Status CheckData();
  absl::Status PlanForcedEntries(const MemberDisk::State& state, const storage::Store& store);
  absl::Status CheckStillWithoutData();
  absl::Status CompareWithPeers(const MemberDisk::State& state, const storage::Store& store) const;
  absl::Status WithAdvice(const absl::Status& status) const;
  absl::StatusOr<BootstrapResult> DecideHowToStart();
  absl::StatusOr<MemberDisk::State> OpenDisk(const BootstrapResult& how);

  const Config& config_;
  MemberDisk& disk_;
  base::Clock& clock_;
  const int cancel_fd_;
  std::optional<Simulation> simulation_;
  ReservedPorts ports_;
  Credentials credentials_;
  BootstrapEnvironment environment_;
  bool has_data_ = false;
  bool founds_alone_ = false;
  bool is_failover_ = false;  // which sets force_new_cluster without the operator
  std::optional<failover_event::Chosen> forced_;
  raft::Index committed_before_force_{0};
  // To be removed after a failure.
  std::vector<NewFiles> new_files_;
  std::vector<NewFiles>
      new_directories_;  // only if they are empty: another process may have used them meanwhile
};

}  // namespace kvd::server
