// Judges whether a cluster is healthy, from what its members say: what is wrong, and what to do next.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/care.pb.h"
#include "output/tree.h"

namespace kvd::ctl {

struct MemberFacts {
  uint64_t id = 0;
  std::string name;  // empty: the member has never started
  std::string endpoint;
  std::vector<std::string> peer_urls;
  bool is_learner = false;
  std::optional<etcdserverpb::StatusResponse> status;  // nothing: it did not answer
  std::string error;                                   // why it did not
  uint64_t history = 0;                                // 0: it tells none
  std::string program;                                 // "kvd 0.3.0" or "etcd"; empty: unknown
  bool is_read_replica = false;                        // it is a learner too
  // From its metrics, if they can be read. The first two count for kvd 0.3, which has no report.
  bool is_disputed = false;  // its data differ from those of another member, and no majority agrees
  bool is_damaged = false;
  std::vector<uint64_t> unreached = {};  // voters that respond to this command, but not to this voter
  bool has_failed = false;               // `error` does not show that it is down
  size_t members_in_file = 0;            // 0: it has no cluster file, or is of kvd 0.4
  // The voters in its settings, or 0 once it has seen that many. Nothing if it does not join by itself.
  std::optional<size_t> awaited_voters = {};
};

// The name, or the ID if the member has never started.
std::string NameOf(const MemberFacts& member);
const char* RoleForScripts(const MemberFacts& member);

struct ClusterReport {
  enum class State { kWell, kNeedsAttention, kDown };
  struct Problem {
    std::string what;
    std::string next;                      // what to do
    std::string code = {};                 // listed in docs/scripts.md; it never changes
    uint64_t member = 0;                   // 0: the whole cluster, or a machine that is no member yet
    State state = State::kNeedsAttention;  // of the cluster, if this were its only problem
  };

  State state = State::kWell;
  std::string summary;
  std::optional<size_t> spare_voters;  // how many more may fail; nothing without a quorum
  std::vector<Problem> problems;       // the most urgent first
  bool copies_are_back = false;        // after a recovery
};

struct ClusterFacts {
  std::vector<MemberFacts> members;
  std::vector<etcdserverpb::AlarmMember> alarms;
  std::string read_error;                          // of a linearizable read; empty: it succeeded
  std::map<uint64_t, kvdpb::Report> reports = {};  // by member; none of etcd or of kvd before 0.4
  // Servers that respond at a given endpoint, but not as one of `members`. The endpoint is their name.
  std::vector<MemberFacts> unlisted = {};
  // From the cluster file of this machine (file_facts.h).
  std::vector<ClusterReport::Problem> waiting = {};
  std::vector<std::string> listed_peers = {};
};

ClusterReport Judge(const ClusterFacts& facts);
// The summary, a table of the members, and the problems.
void Print(const ClusterFacts& facts, const ClusterReport& report, std::ostream& out);
// The same for scripts. Without members, the state is "unknown".
std::vector<Node> StatusFields(const ClusterFacts& facts, const ClusterReport& report);

}  // namespace kvd::ctl
