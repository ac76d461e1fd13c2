#include "server/features/node_with_features.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/memory_budget.h"
#include "server/node/peers/peer_paths.h"
#include "server/replica/fence.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

// So little of the budget that the calls of others do not notice it. A write of the largest size always fits, with its copy.
size_t MemoryOfWaitingWrites(const NodeOptions& options) {
  // The responses that they reserve stay below what one connection may have unsent, so that its reads go on.
  constexpr uint64_t kMostBytes = 24 << 20;
  const uint64_t share = options.memory == nullptr ? kMostBytes : options.memory->limit() / 16;
  return std::max<uint64_t>(std::min(kMostBytes, share), 4 * options.settings.max_request_bytes);
}

}  // namespace

NodeWithFeatures::NodeWithFeatures(NodeOptions options, NodeExecutors executors, MemberDisk& disk,
                                   MemberDisk::State state, std::vector<Member> members, PeerNetwork& network,
                                   Events events)
    : Node(std::move(options), executors, disk, std::move(state), std::move(members), network,
           std::move(events)),
      limits_(store(), executors.background, [this] { return MemoryOfWaitingWrites(core_.options); }),
      shared_settings_(core_, voter_reports()),
      archive_handover_(core_, {shared_settings_, voter_reports(), service(), problems(), handover()}),
      joins_(core_.options.initial_members, cluster(), network, core_.access, Node::members(), failover(),
             auth(), executors.passwords != nullptr ? *executors.passwords : executors.lists),
      notices_(core_.options.initial_members, cluster(), network, executors.background),
      preferred_leader_(core_.options.settings, core_.options.ElectionTimeout(), HealthForPriority(),
                        std::bind_front(&ArchiveHandover::WritesAsWell, &archive_handover_),
                        {cluster(), replica(), network, core_.access, executors.background}) {
  store().AddObserver(limits_);
  AddCheck(CheckPoint::kAfterSpace, [this] {
    // The lowest quota counts, because the alarm of one member stops the writes of all.
    limits_.SetCapacity(std::min(space().capacity(), shared_settings_.LowestQuota().value_or(UINT64_MAX)));
  });

  AddCheck(CheckPoint::kHeartbeat, [this] { archive_handover_.Check(); });
  problems().AddUrgentSource(std::bind_front(&ArchiveHandover::ListProblems, &archive_handover_));

  AddCheck(CheckPoint::kAfterMembership, [this] { notices_.Send(); });
  AddPeerPath(peer_path::kJoin, std::bind_front(&JoinRequests::Serve, &joins_));
  AddPeerPath(kJoinAsReplicaPath, std::bind_front(&JoinRequests::Serve, &joins_));
  AddPeerPath(kBecomeReplicaPath, std::bind_front(&JoinRequests::ServeBecomeReplica, &joins_));

  AddCheck(CheckPoint::kAfterIntegrity, [this] { preferred_leader_.Check(); });
  AddPeerPath(peer_path::kLeadership, std::bind_front(&PreferredLeader::Serve, &preferred_leader_));
}

LeaderHealth NodeWithFeatures::HealthForPriority() {
  LeaderHealth health;
  health.flaw = [this]() -> std::string_view {
    return archive_handover_.KnowsBetterWriter() ? "it cannot write the archive" : service().condition().flaw;
  };
  health.data_in_doubt = [this] {
    return integrity().trust() != Trust::kTrusted || IsFenced(lessor(), member_id()) ||
           alarms().IsRaised(AlarmType::kCorrupt);
  };
  return health;
}

BackupWriter& NodeWithFeatures::AddBackupWriter(const Config& config, std::unique_ptr<archive::Target> target,
                                                base::Executor& executor,
                                                BackupWriter::BeforeWait before_wait) {
  const BackupWriter::Parts parts{epoch(), failover(), integrity(), service(),
                                  space(), hashes(),   problems(),  shared_settings_};
  backup_writer_ = std::make_unique<BackupWriter>(config, std::move(target), core_, parts, executor,
                                                  std::move(before_wait));
  return *backup_writer_;
}

void NodeWithFeatures::Collect(base::MetricSink& sink) const {
  preferred_leader_.Collect(sink);
  if (backup_writer_ != nullptr) backup_writer_->Collect(sink);
}

}  // namespace kvd::server
