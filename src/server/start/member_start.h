// The steps of a start that come before the member runs. They check everything, and then open or create the data
// directory (decision 26). MemberServer::Start calls them in the order of this header. Each step hands its result to
// the next one.
//
// If the object is destroyed before Finish, it removes the directories and certificates that it has created. They
// would override the corrected settings of the next start. The log and the store must be closed by then.
//
// Thread-compatible; the steps block on the disk and on other members. Ownership: borrows its arguments.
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
#include "server/recovery/failover_record.h"
#include "server/start/credentials.h"
#include "server/start/reserved_ports.h"

namespace kvd::server {

// An error if kvd or etcd runs on the data directory. Takes its locks for an instant, and creates no file.
absl::Status CheckNoMemberRuns(const Config& config, base::FileSystem& fs);

// Step 1. Completes the move of a removed member's data, and returns the settings with which a failover goes on.
absl::StatusOr<Config> FinishInterruptedMoves(const Config& config, base::FileSystem& fs);

class MemberStart {
 public:
  struct Facts {
    const MemberDisk::State* data = nullptr;  // belongs to the disk; null: the member has no data
  };

  struct Plan {
    BootstrapResult how = {};  // found, join or restart
    bool is_failover = false;  // which sets force_new_cluster without the operator
    // Set if the operator's --force-new-cluster makes a successor.
    std::optional<failover_event::Chosen> forced = {};
    raft::Index committed_before_force{0};
  };

  struct Opened {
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

  // Before Inspect.
  void Simulate(Simulation simulation) { simulation_ = std::move(simulation); }

  // Step 2. Checks the certificates and the paths, reserves the ports, and reads the data.
  absl::StatusOr<Facts> Inspect();
  // Step 3. Asks the other members, and may wait for them. Whatever can refuse a start belongs into steps 2 and 3.
  absl::StatusOr<Plan> Decide(const Facts& facts);
  // Step 4. Creates or opens the data.
  absl::StatusOr<Opened> Open(const Plan& plan);
  // In step 5, once nothing else can end the start. Keeps what Open has created, and moves the files of an etcd away.
  absl::Status Finish(const Plan& plan);

  // For --check-config, in place of the steps: whether the data are intact and this member's, or, if there are none,
  // whether the settings let the member found or join a cluster. Asks no other member.
  absl::Status CheckAlone();
  ReservedPorts& ports() { return ports_; }

 private:
  absl::Status CheckPathsAndPorts();
  absl::StatusOr<bool> HasData();
  absl::StatusOr<const MemberDisk::State*> InspectOwnData();
  absl::StatusOr<Plan> PlanRestart(const MemberDisk::State& state);
  absl::Status PlanForcedEntries(const MemberDisk::State& state, const storage::Store& store);
  absl::Status CheckStillWithoutData();
  absl::Status CompareWithPeers(const MemberDisk::State& state, const storage::Store& store) const;
  absl::Status WithAdvice(const absl::Status& status) const;
  absl::StatusOr<BootstrapResult> FindCluster(bool has_data);
  absl::StatusOr<MemberDisk::State> OpenDisk(const Plan& plan);

  const Config& config_;
  MemberDisk& disk_;
  base::Clock& clock_;
  const int cancel_fd_;
  std::optional<Simulation> simulation_;
  ReservedPorts ports_;
  Credentials credentials_;
  BootstrapEnvironment environment_;
  // To be removed after a failure.
  std::vector<NewFiles> new_files_;
  std::vector<NewFiles>
      new_directories_;  // only if they are empty: another process may have used them meanwhile
};

}  // namespace kvd::server
