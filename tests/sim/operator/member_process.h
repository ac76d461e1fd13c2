// One process of kvd on a simulated machine. It starts with the code of MemberServer (member_start.h), and then
// runs a node and, with --backup-to, an archiver. Destroying it kills the process.
//
// Thread-compatible. Must not be constructed or destroyed in a task. Borrows the surroundings and the disk.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/memory_budget.h"
#include "member_executor.h"
#include "operator/address_network.h"
#include "operator/blocking_call.h"
#include "operator/machine_disk.h"
#include "operator/peer_endpoint.h"
#include "server/config/config.h"
#include "server/features/node_with_features.h"

namespace kvd::sim {

inline constexpr char kArchiveDirectory[] = "/archive";

struct ProcessSurroundings {
  AddressNetwork& network;
  base::FileSystem& archive;
  server::Config common;  // the settings that all members share
  int founding = 0;       // the choice (ledger.h) to which a directory belongs that an initial member creates
};

struct StartObstacle {
  bool port_in_use = false;
  uint64_t power_loss_at_write = 0;  // at this change of the disk, if the start makes so many; 0: never
};

class MemberProcess {
 public:
  struct End {
    enum class Kind {
      kRefused,    // the start has failed
      kPowerLoss,  // during the start
      kFailed,     // the member has stopped and names `kvctl member recover`
      kFailover,
      kRemoved,  // from the cluster
    };
    Kind kind = Kind::kFailed;
    absl::Status why;
  };

  MemberProcess(const ProcessSurroundings& surroundings, size_t machine, const server::Config& config,
                MachineDisk& disk, const StartObstacle& obstacle, uint64_t seed);
  ~MemberProcess();
  MemberProcess(const MemberProcess&) = delete;
  MemberProcess& operator=(const MemberProcess&) = delete;

  // Null unless the start has succeeded and the process has not ended.
  server::Node* node() const { return start_->finished() && !end_ ? node_.get() : nullptr; }
  // Whether it accepts clients.
  bool ready() const { return ready_; }
  // Once it is set, the process reaches nobody, and waits to be destroyed.
  const std::optional<End>& end() const { return end_; }

 private:
  base::Executor& AddExecutor(const std::string& name, const Latency& latency);
  void RunStart();
  absl::Status Start();
  server::Node::Events NodeEvents();
  void StartArchiver();
  absl::Status OnDiskOperation(base::MemFileSystem::Op op);
  void Finish(End::Kind kind, const absl::Status& why);
  void StopNode();

  const ProcessSurroundings& surroundings_;
  World& world_;
  const size_t machine_;
  const server::Config config_;
  MachineDisk& disk_;
  const StartObstacle obstacle_;
  const base::Random random_;
  const MemberTime time_;
  base::MemoryBudget memory_{0};

  uint64_t writes_ = 0;  // to the disk, during the start
  bool ready_ = false;
  std::optional<End> end_;
  std::vector<std::unique_ptr<MemberExecutor>> executors_;
  std::shared_ptr<PeerEndpoint> endpoint_;
  std::unique_ptr<server::MemberDisk> member_disk_;
  std::unique_ptr<server::NodeWithFeatures> node_;
  std::shared_ptr<BlockingCall> start_;
};

// How a simulated member opens its data directory.
server::DiskOptions SimulatedDiskOptions(const server::Config& config, MachineDisk& disk);

}  // namespace kvd::sim
