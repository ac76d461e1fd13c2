// Decides when a member replaces its database by a snapshot of the leader, and runs that repair before the member
// starts (decision 29). It does nothing with --self-repair=false or --force-new-cluster.
//
//   SelfRepair repair(config, options);     from now on, damage that storage finds is recorded
//   repair.RunIfRequested();
//   if (the start fails && repair.RequestIfUnusable(error)) repair.RunIfRequested(), and start once more;
//   repair.OnStarted(members, background);
//   repair.WatchChecks(found_damage, background);
//
// Storage does not know whose database is damaged. So damage in a running member is recorded only if its process
// has no other member.
//
// Thread-safety: Collect on any thread; the rest on the thread that starts the member. Ownership: the
// executor of OnStarted must have stopped before this object is destroyed.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/metrics.h"
#include "server/config/config.h"
#include "server/disk/database_repair.h"
#include "server/disk/disk_options.h"
#include "server/disk/repair_record.h"
#include "server/member/member_server.h"
#include "server/membership/cluster.h"

namespace kvd::server {

class SelfRepair {
 public:
  SelfRepair(Config config, MemberServer::Options options);
  ~SelfRepair();
  SelfRepair(const SelfRepair&) = delete;
  SelfRepair& operator=(const SelfRepair&) = delete;

  // Blocks until a requested repair is done, or has been given up for a database that may still work. Errors:
  // kCancelled; otherwise why the member cannot be repaired, and the command that recovers it.
  absl::Status RunIfRequested();
  // After a start has failed with `error`: requests a repair if the database is at fault and the log is intact.
  bool RequestIfUnusable(const absl::Status& error);
  // The member runs. Keeps the list of members on the disk up to date, on `background`.
  void OnStarted(const Cluster& cluster, base::Executor& background);
  // Requests a repair for the next start once a background check has found damage. The member keeps running, because
  // the quorum may need it before a repair is done. `found_damage` is called on `background`.
  void WatchChecks(std::function<bool()> found_damage, base::Executor& background);
  void Collect(base::MetricSink& sink) const;

 private:
  static void OnDamage();
  bool Request(RepairCause cause);
  // The members as the disk or, failing that, --initial-cluster names them. In the second case IDs are 0.
  std::vector<Member> KnownMembers() const;
  std::vector<Member> OthersOf(const std::vector<Member>& members) const;
  bool CanOthersBeAMajority(const std::vector<Member>& members) const;
  absl::Status Run(const RepairRecord& record);
  absl::Status Transfer(const RepairRecord& record, DatabaseRepair& disk, base::ThreadExecutor& control);
  std::string Advice() const;
  void SavePeers(const Cluster& cluster, base::Executor& background, std::vector<Member> saved);

  const Config config_;
  const MemberServer::Options options_;
  const bool enabled_;
  base::FileSystem& fs_ = base::PosixFileSystem();
  const DiskOptions disk_options_;
  // What damage that is found now means.
  std::atomic<RepairCause> cause_of_damage_{RepairCause::kUnusable};
  std::atomic<int64_t> repairs_{0};
  std::atomic<int64_t> repaired_at_{0};  // Unix seconds
};

}  // namespace kvd::server
