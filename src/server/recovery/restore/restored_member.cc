#include "server/recovery/restore/restored_member.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/bytes.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/data_version.h"
#include "server/disk/databases.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/lease/lease_record.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/version.h"
#include "server/recovery/restore/staged_directory.h"
#include "server/replica/succession_row.h"
#include "server/requests/alarm.h"
#include "storage/engine/rocks_engine.h"
#include "storage/image/image_reader.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using storage::image::ImageReader;

constexpr std::string_view kDatabaseNumber = "1";
constexpr raft::Term kFirstTerm = 1;
// A full disk makes RocksDB wait for room, or ends the process. So a restore ends before the disk is full.
constexpr uint64_t kReserveBytes = 64 << 20;
constexpr uint32_t kAlarmTypeField = 2;  // of etcdserverpb.AlarmMember

// The index up to which the new log counts as applied: that of the entries which would add the members (ETCD:
// etcdutl's saveWALAndSnap). The log does not have these entries: with them it would seem to hold all data,
// and a member that has lost its database would build an empty one from it.
raft::Index FirstIndex(const RestoredIdentity& identity) {
  return raft::Index(identity.members.size());
}

raft::ConfState VotersOf(const RestoredIdentity& identity) {
  raft::ConfState conf;
  for (const Member& member : identity.members) conf.voters.push_back(member.id);
  std::sort(conf.voters.begin(), conf.voters.end());
  return conf;
}

// Refuses databases of other programs, and of versions of etcd that this program does not know.
absl::Status CheckOrigin(const ImageReader& reader, const std::vector<std::string>& buckets,
                         const std::string& path) {
  const auto has = [&](std::string_view name) {
    return std::find(buckets.begin(), buckets.end(), name) != buckets.end();
  };
  if (!has("key") || !has("meta")) {
    return absl::FailedPreconditionError(
        absl::StrCat(path, " is a bbolt database, but not one of etcd or kvd"));
  }
  std::string newer;
  const auto look = [&](std::string_view key, std::string_view value) {
    if (key != "clusterVersion" && key != "storageVersion") return absl::OkStatus();
    const absl::StatusOr<Version> version = ParseVersion(value);
    if (version.ok() && version->Cluster() > ServerVersion().Cluster()) newer = std::string(value);
    return absl::OkStatus();
  };
  for (const std::string bucket : {"cluster", "meta"}) {
    if (!has(bucket)) continue;
    if (absl::Status read = reader.ForEach(bucket, look); !read.ok()) return read;
  }
  if (newer.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      path, " was written by a cluster of version ", newer, ", and this program knows versions up to ",
      ServerVersion().Cluster().ToString(), ": restore it with a newer one"));
}

// Whether a record says that the data of a member differ: a fence (replica/fence.h) or a CORRUPT alarm. All
// restored members have the same data, and may have the IDs of the former ones.
bool BlamesAMember(std::string_view bucket, std::string_view key) {
  if (bucket == "lease") {
    if (key.size() != sizeof(int64_t)) return false;
    const uint64_t id = base::LoadBigEndian64(key.data());
    return IsFenceLease(static_cast<int64_t>(id));
  }
  base::FieldReader alarm(key);
  while (alarm.Next()) {
    if (alarm.field() == kAlarmTypeField) return alarm.varint() == static_cast<uint64_t>(AlarmType::kCorrupt);
  }
  return false;
}

// Holds back the records that depend on the FirstState.
absl::Status ReadSmallBucket(const ImageReader& reader, const std::string& bucket,
                             storage::StoreBuilder& builder, std::vector<LeaseRecord>& epochs, GoOn go_on) {
  if (absl::Status on = go_on(); !on.ok()) return on;
  return reader.ForEach(bucket, [&](std::string_view key, std::string_view value) {
    if (bucket == "cluster")
      return key == kSuccessionKey ? absl::OkStatus() : builder.Add(bucket, key, value);
    const LeaseRecord lease =
        bucket == "lease" ? DecodeLeaseRecord(value).value_or(LeaseRecord()) : LeaseRecord();
    if (IsEpochLease(lease.id)) {
      epochs.push_back(lease);
      return absl::OkStatus();
    }
    if (!BlamesAMember(bucket, key)) return builder.Add(bucket, key, value);
    KVD_LOG(kWarn,
            "the backup was made while the data of a member differed; the restore drops this CORRUPT alarm. "
            "Make sure that the backup is not from that member");
    return absl::OkStatus();
  });
}

absl::Status AddEpoch(const FirstState& state, std::vector<LeaseRecord> leases,
                      storage::StoreBuilder& builder) {
  if (state.epoch != 0) leases = {{LeaseOfGeneration(GenerationOf(state.epoch)), TtlOfEpoch(state.epoch)}};
  absl::Status added;
  for (const LeaseRecord& lease : leases)
    added.Update(builder.Add("lease", EncodeLeaseKey(lease.id), EncodeLeaseRecord(lease)));
  if (!state.succession.empty()) added.Update(builder.Add("cluster", kSuccessionKey, state.succession));
  return added;
}

struct BuiltDatabase {
  RestoredRevisions revisions;
  FirstState state;
};

absl::StatusOr<BuiltDatabase> BuildDatabase(const base::File& backup, const RestoredIdentity& identity,
                                            ChooseFirstState choose, const DiskOptions& options,
                                            const std::string& data_dir, base::FileSystem& fs,
                                            base::Executor& background, GoOn go_on) {
  const absl::StatusOr<std::unique_ptr<ImageReader>> reader = ImageReader::Open(backup);
  if (!reader.ok()) return reader.status();
  const absl::StatusOr<std::vector<std::string>> buckets = (*reader)->Buckets();
  if (!buckets.ok()) return buckets.status();
  if (absl::Status known = CheckOrigin(**reader, *buckets, backup.path()); !known.ok()) return known;

  Databases databases(options, fs, background);
  const std::string number(kDatabaseNumber);
  absl::StatusOr<std::unique_ptr<storage::Engine>> engine = databases.OpenEngine(number, /*create=*/true);
  if (!engine.ok()) return engine.status();
  storage::StoreBuilder builder(**engine);
  const auto check = [&]() -> absl::Status {
    const absl::StatusOr<uint64_t> free = fs.FreeBytes(options.member_dir);
    if (free.ok() && *free < kReserveBytes + (*engine)->Sizes().memory_bytes) {
      return absl::ResourceExhaustedError(absl::StrCat("no space left on the disk of ", data_dir));
    }
    return go_on();
  };
  std::vector<LeaseRecord> epochs;
  for (const std::string& bucket : *buckets) {
    if (bucket == "members" || bucket == "members_removed") continue;
    absl::Status read = bucket == "lease" || bucket == "alarm" || bucket == "cluster"
                            ? ReadSmallBucket(**reader, bucket, builder, epochs, check)
                            : ReadBucket(**reader, bucket, builder, check);
    if (!read.ok()) return read;
  }
  for (const Member& member : identity.members) {
    absl::Status added = builder.Add("members", base::HexId(member.id), MemberToJson(member));
    if (!added.ok()) return added;
  }
  RestoredRevisions revisions;
  revisions.in_backup = builder.revision();
  absl::StatusOr<FirstState> state = choose(revisions.in_backup);
  if (!state.ok()) return state.status();
  if (absl::Status added = AddEpoch(*state, std::move(epochs), builder); !added.ok()) return added;
  const int64_t raise = state->raise;
  constexpr int64_t kRevisionsToSpare = 1'000'000'000'000'000;  // 30 years of a million writes a second
  if (raise > 0 && raise > INT64_MAX - kRevisionsToSpare - revisions.in_backup) {
    return absl::InvalidArgumentError(absl::StrCat("the revision ", revisions.in_backup,
                                                   " cannot be raised by ", raise,
                                                   ": too few revisions would be left"));
  }
  if (raise > 0) builder.RaiseRevision(raise);
  revisions.restored = builder.revision();
  builder.SetApplied({FirstIndex(identity), kFirstTerm});
  builder.SetConfState(ConfStateToJson(VotersOf(identity)));
  if (absl::Status room = check(); !room.ok()) return room;
  if (absl::Status finished = builder.Finish(); !finished.ok()) return finished;
  engine->reset();
  const std::string record = base::JoinPath(options.backend_dir, "restored");
  if (absl::Status written = base::WriteFileAtomically(fs, record, number); !written.ok()) return written;
  if (absl::Status active = databases.Activate(number, record); !active.ok()) return active;
  return BuiltDatabase{revisions, *std::move(state)};
}

absl::Status BuildLog(const RestoredIdentity& identity, raft::Term term, const std::string& dir,
                      base::FileSystem& fs) {
  const raft::Index applied = FirstIndex(identity);
  absl::StatusOr<std::unique_ptr<wal::Wal>> wal =
      wal::Wal::Create(fs, dir, EncodeLogMetadata(identity.member_id, identity.cluster_id), wal::Options());
  if (!wal.ok()) return wal.status();
  const wal::HardState hard = ToWal(raft::HardState{term, raft::kNoNode, applied});
  absl::Status written = (*wal)->Append(&hard, {});
  if (written.ok()) {
    written = (*wal)->SaveSnapshot({applied, kFirstTerm, EncodeConfState(VotersOf(identity))});
  }
  return written;
}

}  // namespace

absl::StatusOr<RestoredRevisions> BuildRestoredMember(const base::File& backup,
                                                      const RestoredIdentity& identity,
                                                      ChooseFirstState choose, StagedDirectory& target,
                                                      base::FileSystem& fs, base::Executor& sorting,
                                                      base::Executor& syncing, GoOn go_on,
                                                      const OpenEngineFunction& open_engine) {
  DiskOptions options;
  options.member_dir = target.member_dir();
  options.wal_dir = target.wal_dir();
  options.backend_dir = base::JoinPath(target.member_dir(), file_name::kDatabases);
  options.open_engine = [&sorting, &syncing](const std::string& path, bool) {
    return storage::CreateRocksEngineForLoading(path, storage::RocksOptions(), sorting, syncing);
  };
  if (open_engine) options.open_engine = open_engine;
  if (absl::Status made = fs.CreateDirs(options.backend_dir); !made.ok()) return made;
  const absl::StatusOr<BuiltDatabase> built =
      BuildDatabase(backup, identity, choose, options, target.data_dir(), fs, sorting, go_on);
  if (!built.ok()) return built.status();
  const FirstState& state = built->state;
  if (absl::Status log = BuildLog(identity, raft::Term(state.term), options.wal_dir, fs); !log.ok())
    return log;
  const std::string failover = base::JoinPath(options.member_dir, file_name::kFailover);
  if (absl::Status saved = base::WriteFileAtomically(fs, failover, state.failover); !saved.ok()) return saved;
  if (identity.has_cluster_file) {
    if (absl::Status saved = WritePeers(fs, options.member_dir, identity.members); !saved.ok()) return saved;
  }
  DataVersion version;
  version.kvd = std::string(KvdVersion());
  version.member_id = identity.member_id;
  version.cluster_id = identity.cluster_id;
  if (state.epoch != 0) version.epoch = EpochState{.id = state.epoch};
  version.is_restored = true;
  if (absl::Status saved = WriteDataVersion(fs, options.member_dir, version); !saved.ok()) return saved;
  return built->revisions;
}

}  // namespace kvd::server
