// The store's encodings: revisions in the form of etcd's keys, records as etcd's mvccpb.KeyValue messages,
// and the prefixes of the tables, which share one ordered map.
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvd::storage {

// Identifies one change. `main` is the number of the write transaction; `sub` numbers its changes from 0.
struct Revision {
  int64_t main = 0;
  int64_t sub = 0;
  friend bool operator==(const Revision&, const Revision&) = default;
  friend auto operator<=>(const Revision&, const Revision&) = default;
};

// The first byte of each engine key. Part of the disk format.
enum class Table : char {
  kAlarm = 'A',
  kMembers = 'B',
  kCluster = 'C',
  kMembersRemoved = 'D',
  kAuth = 'E',
  kAuthRoles = 'F',
  kAuthUsers = 'G',
  kLatest = 'L',    // user key -> latest record, for keys that exist (stored_record.h, latest_records.h)
  kMeta = 'M',      // the store's own state (meta.h)
  kRevision = 'R',  // revision -> record: the history (stored_record.h)
  kLease = 'T',
  kLarge = 'V',  // revision -> record, for records with a large value
};

// The fields of a mvccpb.KeyValue. `key` and `value` point into the decoded bytes.
struct KeyValueView {
  std::string_view key;
  int64_t create_revision = 0;
  int64_t mod_revision = 0;
  int64_t version = 0;
  std::string_view value;
  int64_t lease = 0;
};

// Appends the message exactly as etcd stores it: fields in order, without zero and empty ones.
void AppendKeyValue(std::string& out, const KeyValueView& kv);
// The number of bytes that AppendKeyValue appends.
size_t KeyValueSize(const KeyValueView& kv);
// False if the bytes are not a KeyValue message. Skips unknown fields.
bool DecodeKeyValue(std::string_view bytes, KeyValueView* kv);

// etcd's key for a revision: main (8 bytes, big-endian), '_', sub (8 bytes, big-endian), and 't' for a
// tombstone.
inline constexpr size_t kRevisionKeySize = 17;
void AppendRevisionKey(std::string& out, Revision revision, bool tombstone);
// False if `key` does not have this form.
bool DecodeRevisionKey(std::string_view key, Revision* revision, bool* tombstone);

// `etcdutl snapshot restore --bump-revision` raises the revision of a database with an empty record at the
// new revision. In etcd it is a version of the empty key, which no client can read or write. Here it belongs
// to no key: it is in the history, and HashKV counts it as etcd does.
inline bool IsRaisedRevision(std::string_view record, bool tombstone) {
  return record.empty() && !tombstone;
}

// Engine keys: the table's prefix, then the key within the table.
std::string TableKey(Table table, std::string_view key);
std::string RevisionTableKey(Revision revision, bool tombstone);
// The exclusive upper bound of the table's engine keys.
std::string TableEnd(Table table);

// etcd's buckets, in the order of their names.
struct Bucket {
  std::string_view name;
  Table table;
};
inline constexpr Bucket kBuckets[] = {
    {"alarm", Table::kAlarm},
    {"auth", Table::kAuth},
    {"authRoles", Table::kAuthRoles},
    {"authUsers", Table::kAuthUsers},
    {"cluster", Table::kCluster},
    {"key", Table::kRevision},
    {"lease", Table::kLease},
    {"members", Table::kMembers},
    {"members_removed", Table::kMembersRemoved},
    {"meta", Table::kMeta},
};

}  // namespace kvd::storage
