// A node with all its features. The program, the library and the simulation build their nodes only with this class, and
// differ only in the disk, the executors and the network that they pass.
//
// Each feature has a folder here. It gets the parts of the node that it uses, never the node. The constructor registers
// its checks, peer paths and problems.
//
// Thread-safety and ownership: as for Node.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/features/archive_writer/archive_handover.h"
#include "server/features/archive_writer/backup_writer.h"
#include "server/features/joining/initial_member_notices.h"
#include "server/features/joining/join_requests.h"
#include "server/features/limits/write_limits.h"
#include "server/features/preferred_leader/preferred_leader.h"
#include "server/features/shared_settings/shared_settings.h"
#include "server/node/node.h"

namespace kvd::server {

class NodeWithFeatures final : public Node {
 public:
  NodeWithFeatures(NodeOptions options, NodeExecutors executors, MemberDisk& disk, MemberDisk::State state,
                   std::vector<Member> members, PeerNetwork& network, Events events);

  // For a member with --backup-to: call it once, before Start. The caller starts and stops the writer.
  BackupWriter& AddBackupWriter(const Config& config, std::unique_ptr<archive::Target> target,
                                base::Executor& executor, BackupWriter::BeforeWait before_wait = nullptr);
  // The metrics of the features. Those of the limits depend on who asks (observability/metrics/limit_metrics.h).
  void Collect(base::MetricSink& sink) const;

  WriteLimits& limits() { return limits_; }
  SharedSettings& shared_settings() { return shared_settings_; }
  const ArchiveHandover& archive_handover() const { return archive_handover_; }
  PreferredLeader& preferred_leader() { return preferred_leader_; }

 private:
  LeaderHealth HealthForPriority();

  void LoadFeatures() override { limits_.Load(); }
  void WithdrawFeatures() override {
    preferred_leader_.Withdraw();
    limits_.StopWaiting();
  }
  void DescribeFeatures(kvdpb::Details& details) const override {
    *details.mutable_duties() = shared_settings_.Own();
  }
  uint64_t PriorityOf(uint64_t voter) const override { return preferred_leader_.StablePriority(voter); }
  void OnUserWrite(std::string_view user, int64_t revision) override { limits_.OnUserWrite(user, revision); }
  void OnMachineWithoutData(const std::string& url) override { notices_.SendTo(url); }

  const NodeCore core_ = core();
  WriteLimits limits_;
  SharedSettings shared_settings_;
  ArchiveHandover archive_handover_;
  JoinRequests joins_;
  InitialMemberNotices notices_;
  PreferredLeader preferred_leader_;
  std::unique_ptr<BackupWriter> backup_writer_;  // null without --backup-to
};

}  // namespace kvd::server
