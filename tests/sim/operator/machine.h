// A simulated machine: a disk, an address, the flags of kvd, and at most one process.
//
// Thread-compatible. Start, Kill and Reap must not be called from a task. Borrows the world, the network and
// the file system of the archive.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "operator/machine_disk.h"
#include "operator/member_process.h"

namespace kvd::sim {

class Machine {
 public:
  // The flags that the operator changes.
  struct Flags {
    std::string url;  // for peers
    std::string initial_cluster;
    std::string token;
    server::ClusterState state = server::ClusterState::kNew;
    bool force_new_cluster = false;
    bool despite_leader = false;  // --skip-start-checks=leader
    bool read_replica = false;
  };
  // What the operator knows of the machine, and wants from it.
  struct Care {
    bool held = false;        // nobody but the operator starts or ends the process
    bool suspect = false;     // the operator has done something after which the member may exit
    bool to_recover = false;  // it waits for `kvctl member recover`
    bool joining = false;     // it has been added to the cluster, and does not vote yet
    bool differs = false;     // its database is wrong, and the cluster still has time to notice that
    uint64_t lost_id = 0;     // which it had before its disk was wiped, and must not get again
    base::Nanos down_until{0};
  };
  struct Exit {
    MemberProcess::End end;
    bool was_suspect = false;  // when the process started
  };

  Machine(const ProcessSurroundings& surroundings, size_t number);

  size_t number() const { return number_; }
  const std::string& name() const { return name_; }
  // The settings that the flags give.
  server::Config Settings() const;

  // Starts a process. It may take simulated time until it runs or fails.
  void Start(const StartObstacle& obstacle = {});
  // Ends the process, if there is one. The disk keeps all that was written.
  void Kill();
  void LosePower();
  // Removes a process that has ended by itself.
  std::optional<Exit> Reap();

  // From now on any exit of the member is a false alarm.
  void Trust() {
    care = {};
    started_as_suspect_ = false;
  }

  bool has_process() const { return process_ != nullptr; }
  // Null unless the start has succeeded and the process has not ended.
  server::Node* node() const { return process_ == nullptr ? nullptr : process_->node(); }
  // The node, if it serves clients.
  server::Node* serving() const;
  // 0 if it is not known.
  uint64_t epoch() const { return node() == nullptr ? 0 : node()->epoch().id(); }
  // The last error of a process.
  const absl::Status& last_error() const { return last_error_; }
  std::string Describe() const;

  MachineDisk& disk() { return *disk_; }
  // REQUIRES: there is no process.
  void ReplaceDisk(std::unique_ptr<MachineDisk> other) { disk_ = std::move(other); }

  Flags flags;
  Care care;

 private:
  const ProcessSurroundings& surroundings_;
  const size_t number_;
  const std::string name_;
  base::Random random_;
  std::unique_ptr<MachineDisk> disk_ = std::make_unique<MachineDisk>();
  std::unique_ptr<MemberProcess> process_;
  bool started_as_suspect_ = false;
  absl::Status last_error_;
};

}  // namespace kvd::sim
