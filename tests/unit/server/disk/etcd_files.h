// Files as etcd writes them, for tests of data directories of etcd.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "raftpb/raft.pb.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/membership/cluster.h"
#include "server/membership/v2_store.h"
#include "server/requests/wire_codec.h"
#include "storage/image/image_writer.h"
#include "storage/records.h"
#include "support/mem_file_system.h"
#include "wal/wal.h"

namespace kvd::server {

inline std::string BigEndian(uint64_t number) {
  std::string out;
  base::AppendBigEndian64(out, number);
  return out;
}

// An etcd database file. Each key "key<revision>" has one revision.
struct EtcdDatabase {
  raft::Index index = 10;
  raft::Term term = 2;  // 0: etcd 3.4, which does not write it
  std::string cluster_version = "3.5.0";
  std::string storage_version = {};
  std::vector<Member> members = {};
  std::vector<uint64_t> removed = {};
  int64_t revision = 20;

  std::string Bytes() const {
    std::map<std::string, std::map<std::string, std::string>> buckets;
    buckets["cluster"]["clusterVersion"] = cluster_version;
    buckets["meta"]["consistent_index"] = BigEndian(index);
    if (term != 0) buckets["meta"]["term"] = BigEndian(term);
    if (!storage_version.empty()) buckets["meta"]["storageVersion"] = storage_version;
    for (const Member& member : members) buckets["members"][base::HexId(member.id)] = MemberToJson(member);
    for (uint64_t id : removed) buckets["members_removed"][base::HexId(id)] = "removed";
    for (int64_t i = 2; i <= revision; ++i) {
      std::string at;
      std::string record;
      storage::AppendRevisionKey(at, {i, 0}, false);
      storage::AppendKeyValue(record, {"key" + std::to_string(i), i, i, 1, "value", 0});
      buckets["key"][at] = record;
    }
    base::MemFileSystem fs;
    std::unique_ptr<base::File> file = *fs.Open("/db", base::FileSystem::Mode::kCreateNew);
    storage::image::ImageWriter writer(*file);
    absl::Status status;
    for (const auto& [name, records] : buckets) {
      status.Update(writer.BeginBucket(name));
      for (const auto& [key, value] : records) status.Update(writer.Put(key, value));
    }
    status.Update(writer.Finish().status());
    return status.ok() ? base::ReadFile(fs, "/db").value_or("") : "";
  }
};

// The content of a *.snap file.
inline std::string EtcdMembersFile(const raft::SnapshotMeta& at, const std::vector<Member>& members) {
  ClusterView view;
  for (const Member& member : members) view.members[member.id] = member;
  raftpb::Snapshot snapshot;
  snapshot.set_data(EncodeV2Store(view));
  snapshot.mutable_metadata()->set_index(at.index);
  snapshot.mutable_metadata()->set_term(at.term);
  ToWire(at.conf_state, snapshot.mutable_metadata()->mutable_conf_state());
  const std::string data = snapshot.SerializeAsString();
  std::string out;
  AppendUint64Field(out, 1, base::Crc32c(0, data));
  AppendBytesField(out, 2, data);
  return out;
}
inline std::string EtcdMembersFileName(const raft::SnapshotMeta& at) {
  return absl::StrFormat("%016x-%016x.snap", uint64_t{at.term}, uint64_t{at.index});
}

// A membership change as etcd proposes it.
inline raft::Entry EtcdChange(raft::Index index, raft::Term term, raft::ConfChangeType type,
                              const Member& member, bool is_promote = false) {
  raft::ConfChange change;
  change.type = type;
  change.node = member.id;
  if (type != raft::ConfChangeType::kRemoveNode)
    change.context = ConfChangeContextToJson({member, is_promote});
  return ChangeEntry(change, index, term);
}

}  // namespace kvd::server
