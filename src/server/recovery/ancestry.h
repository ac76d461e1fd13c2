// What backups, archives and data directories show of the earlier epochs of a cluster. A recovery begins
// beyond all of it (decision 48).
//
// Thread-safety: values, and functions of their arguments. They block, and change no file.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/archive/catalogue.h"
#include "server/config/config.h"
#include "server/disk/disk_options.h"
#include "server/membership/renamed_data/old_data.h"
#include "server/recovery/failover_record.h"
#include "server/recovery/offline_machine.h"

namespace kvd::server {

struct Ancestry {
  // The union. The cluster ID stays if there is one, and so do three or more voters: add newer facts first.
  void Add(const Ancestry& other);
  void Add(const Succession& succession);
  void Add(const FailoverRecord& record);
  void Add(const std::vector<Member>& members);

  uint64_t cluster_id = 0;               // 0: unknown
  std::set<uint64_t> epochs = {};        // they may still run
  std::set<uint64_t> superseded = {};    // by earlier recoveries
  std::set<std::string> peer_urls = {};  // of the members of both
  int64_t revision = 0;                  // the highest one
  uint64_t term = 0;                     // likewise
  int64_t voters = 0;                    // as in Succession
  bool is_elsewhere = false;             // likewise
  std::set<std::string> home_urls = {};  // likewise, but also without is_elsewhere
  // Those of `epochs` and `superseded` that a restore has listed on a machine which its source had dropped.
  // It may have been a rehearsal.
  std::set<uint64_t> listed_at_dropped = {};
  bool has_lost_id = false;     // no fact shows the ID of the member's own cluster; Add leaves it alone
  kvdpb::Standing source = {};  // epoch and record of the backup that is restored; Add leaves it alone
};

bool HasAuthOn(const storage::Store& store);

struct BackupFacts {
  Ancestry ancestry;  // without the revision, which takes a read of all keys
  std::vector<Member> members;
  std::set<uint64_t> member_ids;  // also of removed members
  uint64_t epoch = 0;
  uint64_t auth_revision = 0;
  bool has_auth_on = false;
  Succession succession;
};
// Errors: kDataLoss if the file is not an intact database; I/O errors.
absl::StatusOr<BackupFacts> ReadBackupFacts(const base::File& backup);

// The epochs of this cluster, and the highest revision of all clusters. Leaves out an epoch with a rival,
// which may be another cluster with the same ID.
Ancestry AncestryInArchive(const std::vector<const archive::Timeline*>& timelines, uint64_t cluster_id);

// A stopped member, after all entries of its log. An entry that is not known to be committed may have been
// acknowledged.
struct MemberFacts {
  std::string member_dir;
  Ancestry ancestry;
  std::vector<Member> members;
  uint64_t member_id = 0;
  uint64_t epoch = 0;
  int64_t revision = 0;
  int64_t committed_revision = 0;  // after the entries that are known to be committed
  uint64_t auth_revision = 0;
  bool has_auth_on = false;
  Succession succession;
  bool is_superseded = false;  // and knows it
  absl::Status failure;        // why a part of the data cannot be read; the member may then have had more
};
// What the file member/failover adds to the ancestry of its member.
void AddOwnRecord(const FailoverRecord& record, Ancestry& ancestry);
// Nothing if there are no data, or only data of a restore that has never served. Holds the member's locks
// meanwhile: `failure` is kUnavailable while the member runs.
std::optional<MemberFacts> ReadMemberFacts(const DiskOptions& disk, base::FileSystem& fs,
                                           const RecoveryExecutors& executors);
// The data on which the member of this directory has last served. They may have been renamed for any
// reason (membership/renamed_data/renames.h). Except in the library, the process logs only errors meanwhile.
std::optional<MemberFacts> ReadLastData(const OldData& old, const Config& settings);

}  // namespace kvd::server
