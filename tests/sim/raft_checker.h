// Checks the safety properties of Raft from the trace events and messages of all members. Failures are
// reported as:
//
//   one leader           two members lead in the same term
//   log matching         two logs have the same entry at an index, but differ before it
//   leader completeness  a new leader lacks a committed entry
//   leader's log         a leader removes its own entries
//   commit               a committed entry differs between members, or is lost
//   once                 a request is in two committed entries
//   own term             a leader commits an entry of an older term by counting members
//   one change           a leader proposes a second membership change before the first is applied
//   terms                a member's term decreases
//   pre-votes            a member raises its term without a majority of pre-votes, and not for a transfer
//   consent              a leader is suspected for its silence, although its heartbeats do not allow that
//   promises             a restarted member has lost its vote, its term or an acknowledged entry
//   read quorum          a read's request replaces a round, although it is of another term or makes no quorum
//   messages             a member refuses a message as malformed
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "raft/log_view.h"
#include "raft/trace.h"
#include "raft/types.h"
#include "verdict.h"

namespace kvd::sim {

class RaftChecker final : public raft::TraceSink {
 public:
  explicit RaftChecker(Verdict& verdict) : verdict_(verdict) {}

  // Call it when a member starts, with the state on its disk. False if the member has lost data that it has
  // acknowledged. With a disk that ignores syncs that can happen, and the member must then not rejoin the
  // cluster. Otherwise it is a failure.
  bool OnStart(raft::NodeId node, const raft::HardState& hard, const raft::LogView& log, bool disk_has_lied);
  void OnEvent(raft::NodeId node, const raft::trace::Event& event) override;
  // Records votes and acknowledgements, which the member must not forget.
  void OnSend(const raft::Message& message);

  raft::Index committed() const { return committed_.empty() ? raft::Index() : committed_.rbegin()->first; }

 private:
  struct Mark {
    raft::Term term = 0;
    uint32_t hash = 0;  // of type and data
    bool changes_members = false;
    uint64_t request = 0;  // its ID; 0 if the entry has none
    friend bool operator==(const Mark&, const Mark&) = default;
  };
  struct Member {
    raft::Term term = 0;
    raft::Role role = raft::Role::kFollower;
    raft::Index commit = 0;
    raft::Index before = 0;  // the index before the first entry of `log`
    raft::Term before_term = 0;
    std::deque<Mark> log;
    raft::ConfState membership;
    // Sent to other members since the member was created.
    raft::Term promised_term = 0;
    std::map<raft::Term, raft::NodeId> votes;
    std::set<std::pair<raft::Term, raft::NodeId>> pre_votes;  // granted
    std::pair<raft::Index, raft::Term> acknowledged = {0, 0};
    std::pair<raft::Index, raft::Term> led_commit = {0, 0};  // the last entry that it committed as leader

    raft::Index last() const { return before + log.size(); }
    bool Holds(raft::Index index) const { return index > before && index <= last(); }
    const Mark& At(raft::Index index) const { return log[index - before - 1]; }
    // First is false if the term is not known.
    std::pair<bool, raft::Term> TermAt(raft::Index index) const;
    void Keep(raft::Index last_kept);
  };
  struct Committed {
    Mark mark;
    raft::Term in_term = 0;  // committed in this term, so every later leader must have it
  };

  void Handle(raft::NodeId id, Member& m, const raft::trace::RoleChanged& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::EntriesAppended& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::LogTruncated& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::CommitAdvanced& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::SnapshotReceived& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::MessageRefused& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::ReadRequestCounted& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::Campaigned& e);
  void Handle(raft::NodeId id, Member& m, const raft::trace::LeaderSuspected& e);
  static void Handle(raft::NodeId, Member& m, const raft::trace::VoteCast& e) {
    if (e.pre && e.verdict == raft::trace::VoteVerdict::kGranted) m.pre_votes.emplace(e.term, e.candidate);
  }
  static void Handle(raft::NodeId, Member& m, const raft::trace::ConfChanged& e) {
    m.membership = e.conf_state;
  }
  template <class Other>
  void Handle(raft::NodeId, Member&, const Other&) {}

  void Lead(raft::NodeId id, raft::Term term);
  void SeeTerm(raft::NodeId id, Member& m, raft::Term term);
  void See(raft::NodeId id, const Member& m, raft::Index index);
  void Commit(raft::NodeId id, Member& m, raft::Index index, raft::Term in_term);
  void SeeRequest(raft::NodeId id, raft::Index index, const Mark& mark);
  static bool KeepsPromises(const Member& before, const raft::HardState& hard, const raft::LogView& log,
                            bool disk_has_lied, std::string* why_not);
  void Fail(const std::string& checker, raft::NodeId id, const std::string& what);
  static Mark MarkOf(const raft::Entry& entry);

  Verdict& verdict_;
  std::map<raft::NodeId, Member> members_;
  std::map<raft::Term, raft::NodeId> leaders_;
  std::set<raft::Term> consenting_;  // the terms whose leaders may be replaced early
  // Every entry that any log has contained, with the term of the entry before it.
  std::map<std::pair<raft::Index, raft::Term>, std::pair<Mark, raft::Term>> entries_;
  std::map<raft::Index, Committed> committed_;
  // The indexes of committed requests, by ID and hash.
  std::map<std::pair<uint64_t, uint32_t>, raft::Index> requests_;
};

}  // namespace kvd::sim
