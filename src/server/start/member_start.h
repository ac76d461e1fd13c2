// The steps of a start that come before the member runs, for the server, the library and the simulation. They
// check everything first, and then open or create the data directory (decision 26).
//
// If the object is destroyed before Finish, it removes the directories and certificates that it has created,
// because they would override the corrected settings of the next start. The log and the store must be closed
// by then.
//
// Thread-compatible; the calls block on the disk and on other members. Ownership: borrows its arguments.
// Errors: the message says what is wrong with the settings, the data directory or the cluster, and what to
// do; kCancelled.
#pragma once

#include "server/disk/new_files.h"
#include "server/start/credentials.h"
#include "server/start/plan.h"
#include "server/start/reserved_ports.h"

namespace kvd::server {

class MemberStart {
 public:
  struct Opened {
    MemberDisk::State state;
    Credentials credentials;
    std::vector<Member> members;  // of a cluster that the member founds or joins; otherwise empty
  };

  // What a simulation puts in the place of the machine.
  struct Simulation {
    BootstrapEnvironment environment;
    absl::Status paths_and_ports;  // the result of their checks
  };

  // `config` comes from WithStoredRole (facts.h). `cancel_fd` is as in MemberServer::Options.
  MemberStart(const Config& config, MemberDisk& disk, base::Clock& clock, int cancel_fd);
  ~MemberStart();
  MemberStart(const MemberStart&) = delete;
  MemberStart& operator=(const MemberStart&) = delete;

  // Before Run.
  void Simulate(Simulation simulation) { simulation_ = std::move(simulation); }

  // Checks the machine, inspects the data, asks the others, decides, and opens the data. It may wait for
  // others.
  absl::StatusOr<Opened> Run();
  // Call it once nothing else can end the start. It keeps what Run has created, clears the marks of earlier
  // runs, and moves the files of an etcd away.
  absl::Status Finish();

  // For --check-config, in place of Run: whether the data are intact, are this member's and allow this start,
  // or, if there are none, whether the settings let the member found or join a cluster. Asks no other member.
  absl::Status CheckAlone();
  ReservedPorts& ports() { return ports_; }
  StartKind kind() const { return plan_.kind; }  // after Run

 private:
  absl::Status CheckMachine();
  absl::Status CheckPathsAndPorts();
  absl::Status InspectOwnData();
  absl::Status CheckStillWithoutData();
  absl::StatusOr<StartAnswers> FindCluster();
  absl::StatusOr<Opened> Open();
  absl::StatusOr<MemberDisk::State> OpenOwnData();

  const Config& config_;
  MemberDisk& disk_;
  base::Clock& clock_;
  const int cancel_fd_;
  std::optional<Simulation> simulation_;
  ReservedPorts ports_;
  Credentials credentials_;
  BootstrapEnvironment environment_;
  StartFacts facts_;
  StartPlan plan_;
  // To be removed after a failure. A directory goes only if it is empty, because another process may use it.
  std::vector<NewFiles> new_files_;
  std::vector<NewFiles> new_directories_;
};

}  // namespace kvd::server
