// What `kvctl migrate` does next. The answer depends on nothing but the state of the cluster, so the command
// can be interrupted at any moment and called again.
//
// A member is replaced on its own machine and addresses: it is stopped, removed, added again as a learner,
// started there as the other program with an empty data directory, and promoted. So no member votes before it
// has the data.
//
// The old program must have stopped before the new member is added. Otherwise it gets messages for the new one,
// and refuses them with an answer that makes the sender end if that is a member of etcd.
//
// Thread-safety: pure functions of their arguments.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {

enum class ServerProgram { kUnknown, kEtcd, kKvd };
std::string_view ProgramName(ServerProgram program);

struct MigrateMember {
  etcdserverpb::Member listed;  // as the cluster lists it. The name is empty until it has started
  // The rest is what the member itself says.
  ServerProgram program = ServerProgram::kUnknown;  // kUnknown: it does not answer
  std::string endpoint;                             // the client URL that answers
  std::string version;                              // of etcd's API: "3.7.4"
  int64_t data_bytes = 0;
  std::string problem;  // why the cluster cannot rely on it; empty if it is healthy
};

// The member that is being replaced. The cluster keeps it under kReplacementKey from before the old member is
// removed until the new one votes, because the list of members does not have a removed member's name.
struct Replacement {
  ServerProgram to = ServerProgram::kKvd;
  etcdserverpb::Member old;
  // Where the record was written: a backup takes the key to other clusters. kvd 0.2.0 records none of these.
  uint64_t cluster_id = 0;
  uint64_t epoch = 0;               // also 0 while no member tells one, as in a cluster of etcd
  std::vector<uint64_t> members{};  // their IDs
};
inline constexpr std::string_view kReplacementKey = "/_kvctl/migrate";
std::string ReplacementToJson(const Replacement& replacement);
// Errors: kInvalidArgument.
absl::StatusOr<Replacement> ReplacementFromJson(std::string_view json);

struct MigrateState {
  std::vector<MigrateMember> members;
  uint64_t leader = 0;
  std::vector<std::string> alarms;  // one text for each
  std::string version;              // of the cluster: "3.6.0"; empty if no member tells it
  std::string downgrade_target;     // "3.6.0" while a downgrade is enabled
  std::optional<Replacement> replacement;
  uint64_t cluster_id = 0;
  uint64_t epoch = 0;   // 0 if no member tells one
  std::string refusal;  // why nothing may be done; `replacement` is empty then

  const MigrateMember* Find(uint64_t id) const;
  // The new member in the place of the one in `replacement`; null if it is not added yet.
  const MigrateMember* NewMember() const;
};

struct MigrateStep {
  enum class Kind {
    kDone,   // every member runs the wanted program
    kStop,   // the operator has to do something first: `reason`
    kWait,   // `reason` may go away by itself
    kBegin,  // remember `member` as the one to be replaced
    kForget,  // forget the replacement, for which nothing is done yet: it has the other direction, or is not needed
    kMoveLeader,   // from `member` to `target`
    kKeepVersion,  // keep the cluster's version, so that members of the old program can return
    kStopOld,      // `member` has to be stopped on its machine
    kRemove,       // remove `member`, which has stopped
    kDrop,         // remove the learner `member`, which is or was to be the wrong program
    kAdd,          // add the new member as a learner
    kStart,        // the new member `member` has to be started on its machine
    kPromote,      // let `member` vote once it has caught up
    kCatchUp,      // wait for the new member, which votes: `reason`
    kFinish,       // compare the members' data, and forget the replacement
    kFreeVersion,  // `member` runs etcd, which limits the version: it ends kKeepVersion
  };
  Kind kind;
  uint64_t member = 0;
  uint64_t target = 0;
  std::string reason{};
};

// The record for replacing `old` in this cluster.
Replacement ReplacementOf(const MigrateState& state, const etcdserverpb::Member& old, ServerProgram to);

// The next step towards a cluster whose members all run `to`.
MigrateStep NextMigrateStep(const MigrateState& state, ServerProgram to);

// The members that do not run `to`, in the order in which they are replaced: the leader is the last one.
std::vector<const MigrateMember*> MembersToReplace(const MigrateState& state, ServerProgram to);

// The flags for the program `to` in the place of `old`, besides those that the old program had.
std::vector<std::string> StartFlags(const MigrateState& state, const etcdserverpb::Member& old,
                                    ServerProgram to);

}  // namespace kvd::ctl
