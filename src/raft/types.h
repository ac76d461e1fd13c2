// The data types of the consensus core: entries, messages, persistent state and membership. Each has the
// fields of the raftpb message of the same name, so that a driver can convert them one to one. The core does
// not know their encoding, except that of membership changes (raft/conf_change.h).
//
// Thread-safety: plain values. Copying an entry does not copy its payload, which is a base::SharedBytes.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/log_position.h"

namespace kvd::raft {

using base::Index;
using base::Term;
using NodeId = uint64_t;  // a member's ID

inline constexpr NodeId kNoNode = 0;
inline constexpr uint64_t kNoLimit = UINT64_MAX;  // of bytes, or of indexes

enum class EntryType : uint8_t { kNormal = 0, kConfChange = 1, kConfChangeV2 = 2 };

struct Entry {
  Term term = 0;
  Index index = 0;
  EntryType type = EntryType::kNormal;
  base::SharedBytes data = {};  // empty in the first entry of a new leader
  friend bool operator==(const Entry&, const Entry&) = default;
};

// The size of an entry for all limits in bytes: its payload and an upper bound for its other fields.
inline uint64_t EntryBytes(const Entry& e) {
  return e.data.size() + 24;
}

// The numbers are those of raftpb.MessageType.
enum class MessageType : uint8_t {
  kHup = 0,
  kBeat = 1,
  kProp = 2,
  kApp = 3,
  kAppResp = 4,
  kVote = 5,
  kVoteResp = 6,
  kSnap = 7,
  kHeartbeat = 8,
  kHeartbeatResp = 9,
  kUnreachable = 10,
  kSnapStatus = 11,
  kCheckQuorum = 12,
  kTransferLeader = 13,
  kTimeoutNow = 14,
  kReadIndex = 15,
  kReadIndexResp = 16,
  kPreVote = 17,
  kPreVoteResp = 18,
  kStorageAppend = 19,
  kStorageAppendResp = 20,
  kStorageApply = 21,
  kStorageApplyResp = 22,
  kForgetLeader = 23,
};
inline constexpr int kMessageTypes = 24;
std::string_view MessageTypeName(MessageType type);  // "MsgApp"

// The membership at one index of the log. Each list is sorted.
//
// A change of several members goes through a joint configuration. In it a decision needs a majority of the
// new voters (`voters`) and a majority of the old ones (`voters_outgoing`).
struct ConfState {
  std::vector<NodeId> voters = {};
  std::vector<NodeId> learners = {};
  std::vector<NodeId> voters_outgoing = {};  // empty unless the configuration is joint
  std::vector<NodeId> learners_next = {};    // old voters that become learners when the configuration is left
  bool auto_leave = false;                   // the leader leaves the joint configuration without being asked
  friend bool operator==(const ConfState&, const ConfState&) = default;
};

struct SnapshotMeta {
  Index index = 0;
  Term term = 0;
  ConfState conf_state = {};
  friend bool operator==(const SnapshotMeta&, const SnapshotMeta&) = default;
};

struct Snapshot {
  SnapshotMeta meta;
  base::SharedBytes data = {};  // not used by the core
};

// A message between members, with the fields of raftpb.Message. Fields that a type does not use are zero.
struct Message {
  MessageType type = MessageType::kHup;
  bool reject = false;
  NodeId to = kNoNode;
  NodeId from = kNoNode;
  Term term = 0;  // 0 in MsgReadIndex, and in a MsgProp that is not bound (RaftCore::BindsProposals)
  // Positions in the log:
  //
  //   MsgApp                       index, log_term: the entry before `entries`
  //   MsgAppResp                   index: the last entry that the follower has on disk
  //   MsgAppResp, rejected         index: that of the MsgApp
  //                                reject_hint, log_term: the last entry at which the logs can agree
  //   MsgVote, MsgPreVote          index, log_term: the last entry of the candidate
  //   their responses, rejected    commit, log_term: the last entry that the voter knows to be committed
  //   MsgHeartbeat                 reject_hint: 1 unless a member is known to lack a Config::patience_ticks
  //   MsgHeartbeatResp             reject_hint: 1 if the sender has one
  //   MsgReadIndex                 log_term: the term of the sender; 0 from etcd
  Term log_term = 0;
  Index index = 0;
  Index commit = 0;
  Index reject_hint = 0;
  // MsgApp, MsgHeartbeat: the sender, which thereby says that it takes bound proposals. Not from etcd
  NodeId vote = kNoNode;
  std::vector<Entry> entries = {};
  std::shared_ptr<const Snapshot> snapshot = {};  // MsgSnap; the driver adds its `data`
  std::string context = {};  // heartbeats: the number of a read round; votes: one of the two below, or empty
};

// The context of vote requests in a leadership transfer. Voters answer them although they have a leader.
// etcd's members use the same text.
inline constexpr std::string_view kTransferCampaign = "CampaignTransfer";
// The context of the requests for pre-votes and votes in an early election. It means nothing to etcd.
inline constexpr std::string_view kEarlyCampaign = "CampaignEarly";

// What must survive a restart, beside the log.
struct HardState {
  Term term = 0;
  NodeId vote = kNoNode;
  Index commit = 0;
  friend bool operator==(const HardState&, const HardState&) = default;
};

enum class Role : uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };
std::string_view RoleName(Role role);  // "Follower", "PreCandidate", "Candidate", "Leader"

struct SoftState {
  NodeId leader = kNoNode;
  Role role = Role::kFollower;
  friend bool operator==(const SoftState&, const SoftState&) = default;
};

// The answer to RaftCore::ReadIndex(token): the read may be served once `index` is applied.
struct ReadState {
  Index index = 0;
  std::string token = {};
  friend bool operator==(const ReadState&, const ReadState&) = default;
};

enum class ConfChangeType : uint8_t { kAddNode = 0, kRemoveNode = 1, kUpdateNode = 2, kAddLearnerNode = 3 };

enum class ConfChangeTransition : uint8_t {
  kAuto = 0,           // as kJointImplicit for several changes; without a joint configuration for one
  kJointImplicit = 1,  // joint; the leader proposes to leave the joint configuration
  kJointExplicit = 2,  // joint until the application proposes an empty ConfChangeV2
};

// A change of one member, in the form that etcd's members propose.
struct ConfChange {
  uint64_t id = 0;  // for the proposer; not used by the core
  ConfChangeType type = ConfChangeType::kAddNode;
  NodeId node = kNoNode;
  std::string context = {};
  friend bool operator==(const ConfChange&, const ConfChange&) = default;
};

struct ConfChangeSingle {
  ConfChangeType type = ConfChangeType::kAddNode;
  NodeId node = kNoNode;
  friend bool operator==(const ConfChangeSingle&, const ConfChangeSingle&) = default;
};

// Several changes at once. One without changes, and with kAuto, leaves a joint configuration.
struct ConfChangeV2 {
  ConfChangeTransition transition = ConfChangeTransition::kAuto;
  std::vector<ConfChangeSingle> changes = {};
  std::string context = {};
  friend bool operator==(const ConfChangeV2&, const ConfChangeV2&) = default;
};

}  // namespace kvd::raft
