// The members that a database will have after it has applied further entries of the log. It follows the rules of
// Applier::ApplyConfChange, and changes no store.
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "raft/memory_log.h"
#include "raft/types.h"
#include "server/disk/database_import.h"
#include "server/membership/member_entry.h"

namespace kvd::server {

// The members and former members in the tables of a store. Skips rows that cannot be read.
ImportedMembers MembersIn(const storage::Store& store);

// The entries of the log after the index `after`, up to `last`.
std::vector<raft::Entry> EntriesBetween(const raft::MemoryLog& log, raft::Index after, raft::Index last);

struct PublishedAttributes {
  uint64_t member = 0;
  MemberAttributes attributes;
};
// What a member publishes with this entry, also in the form of etcd 3.5. Nothing for any other entry.
std::optional<PublishedAttributes> AttributesIn(const raft::Entry& entry);

class LogMembership {
 public:
  // `conf` and `stored` are those of the database. `max_learners`: --max-learners.
  LogMembership(raft::ConfState conf, const ImportedMembers& stored, int64_t max_learners);

  // A change that cannot be read or made has no effect.
  void Apply(const raft::Entry& entry);

  const raft::ConfState& conf() const { return conf_; }
  std::vector<Member> Members() const;    // sorted by ID
  const Member* Find(uint64_t id) const;  // null if unknown
  bool WasRemoved(uint64_t id) const { return removed_.contains(id); }

 private:
  bool IsAllowed(const raft::ConfChange& change) const;
  void ChangeMember(const raft::ConfChange& change);

  raft::ConfState conf_;
  std::map<uint64_t, Member> members_;
  std::set<uint64_t> removed_;
  int64_t max_learners_;
};

}  // namespace kvd::server
