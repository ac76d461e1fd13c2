// Records every change that a member's state machine writes to its engine. Committed changes are final. So
// the first member that writes a revision determines its content, and a member that writes something else is
// a failure (reported as "agreement").
//
// Thread-compatible.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "kv_model.h"
#include "storage/engine/engine.h"
#include "verdict.h"

namespace kvd::sim {

class Truth {
 public:
  struct Change {
    bool is_delete = false;
    mvccpb::KeyValue kv;  // of a delete: key and mod_revision
  };
  struct LeaseEnd {
    base::Nanos at{0};
  };

  Truth(base::Clock& clock, Verdict& verdict) : clock_(clock), verdict_(verdict) {}

  // Wraps the engine of a member, to record its writes.
  std::unique_ptr<storage::Engine> Watch(size_t member, std::unique_ptr<storage::Engine> engine);

  // For a history that was recorded elsewhere: adds a whole revision, or the end of a lease. False if the
  // revision is known with other content.
  bool Record(int64_t revision, const std::vector<Change>& changes, base::Nanos at);
  void RecordLeaseEnd(int64_t lease, base::Nanos at) { ended_leases_.emplace(lease, at); }

  // The latest revision that a member has written; 1 if none.
  int64_t revision() const { return changes_.empty() ? 1 : changes_.rbegin()->first; }
  // The changes of a revision, in order; null if no member has written it.
  const std::vector<Change>* At(int64_t revision) const;
  // When a member first wrote the revision; Nanos::max() if none has.
  base::Nanos WrittenAt(int64_t revision) const;
  LiveKeys StateAt(int64_t revision) const;
  // The key at a revision; null if it did not exist.
  const mvccpb::KeyValue* KeyAt(const std::string& key, int64_t revision) const;
  const std::map<int64_t, base::Nanos>& ended_leases() const { return ended_leases_; }
  // Whether a revision from `from` to `to` changes a key of the range.
  bool Touched(const std::string& key, const std::string& range_end, int64_t from, int64_t to) const;
  // Checks that all members report the same HashKV for a revision and compaction (reported as "hash").
  void Hash(size_t member, int64_t revision, int64_t compact_revision, uint32_t hash);
  uint64_t Digest() const;

 private:
  friend class WatchedEngine;
  struct Batch {
    std::vector<std::pair<std::string, std::string>> puts;
    std::vector<std::string> deletes;
  };
  void OnWrite(size_t member, const Batch& batch);
  void OnRevision(size_t member, std::string_view key, const std::string& record);
  void OnState(size_t member, const std::string& state);
  // The membership of the consensus core, which a batch has written together with `state`.
  void OnMembership(size_t member, const std::string& state, const std::string& membership);

  base::Clock& clock_;
  Verdict& verdict_;
  std::map<int64_t, std::vector<Change>> changes_;
  std::map<int64_t, std::vector<std::string>> records_;  // encoded, by sub revision
  std::map<int64_t, base::Nanos> written_;
  struct Version {
    int64_t revision;
    bool is_delete;
    mvccpb::KeyValue kv;
  };
  std::map<std::string, std::vector<Version>> keys_;
  struct IndexState {
    uint64_t term;
    int64_t revision;
    size_t member;
  };
  std::map<uint64_t, IndexState> by_index_;
  std::map<uint64_t, std::pair<std::string, size_t>> memberships_;  // by applied index, with the first member
  std::map<int64_t, base::Nanos> ended_leases_;
  std::map<std::pair<int64_t, int64_t>, std::pair<uint32_t, size_t>> hashes_;
};

}  // namespace kvd::sim
