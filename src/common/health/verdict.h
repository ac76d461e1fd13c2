// The one rule for the health of a cluster: its state, what is wrong, and what to do next (decision 56). `kvctl status`
// gives it what a client sees. A member gives it what it sees itself, for the page and the metrics.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/care.pb.h"

namespace kvd::health {

struct MemberFacts {
  uint64_t id = 0;
  std::string name;  // empty: the member has never started
  std::string endpoint;
  std::vector<std::string> peer_urls;
  bool is_learner = false;
  std::optional<etcdserverpb::StatusResponse> status;  // nothing: it did not answer
  std::string error;                                   // why it did not
  uint64_t epoch = 0;                                  // 0: it reports none
  std::string program;                                 // "kvd 0.8.0" or "etcd"; empty: unknown
  bool is_read_replica = false;                        // it is a learner too
  bool has_failed = false;                             // `error` does not show that it is down
  std::string unread = {};  // why its report is missing, although it responds; empty if it has none to give
  // These come from its report, or for etcd from its metrics.
  bool lacks_metrics = false;            // they were needed, and could not be read
  std::vector<uint64_t> unreached = {};  // voters that do not respond to this voter
  size_t members_in_file = 0;            // 0: it has no cluster file
  // The voters that the cluster should have, or 0 once it has seen that many. Nothing if it does not know.
  std::optional<size_t> awaited_voters = {};
  size_t former_voters = 0;  // before the last recovery; 0: unknown

  void Take(const kvdpb::Details& details);
};

// The name, or the ID if the member has never started.
std::string NameOf(const MemberFacts& member);

struct ClusterReport {
  enum class State { kWell, kNeedsAttention, kDown };
  struct Problem {
    std::string what;
    std::string next;                      // what to do
    std::string code = {};                 // listed in docs/kvctl.md; it never changes
    uint64_t member = 0;                   // 0: the whole cluster, or a machine that is no member yet
    State state = State::kNeedsAttention;  // of the cluster, if this were its only problem
  };

  State state = State::kWell;
  std::string summary;
  std::optional<size_t> spare_voters;  // how many more may fail; nothing if the cluster is down
  std::vector<Problem> problems;       // the most urgent first
  bool copies_are_back = false;        // after a recovery
};

struct ClusterFacts {
  std::vector<MemberFacts> members;
  std::vector<etcdserverpb::AlarmMember> alarms;
  std::string read_error;                          // of a linearizable read; empty: it succeeded
  std::map<uint64_t, kvdpb::Report> reports = {};  // by member; none of etcd
  // Servers that respond at a given endpoint, but not as one of `members`. The endpoint is their name.
  std::vector<MemberFacts> unlisted = {};
  // From the cluster file of this machine (kvctl's file_facts.h).
  std::vector<ClusterReport::Problem> waiting = {};
  std::vector<std::string> listed_peers = {};
  std::string alarms_error = {};  // why `alarms` may be incomplete
  uint64_t refuser = 0;           // a member that refuses another one because of its epoch
};

ClusterReport Judge(const ClusterFacts& facts);
// "healthy", "needsAttention" or "down".
const char* StateName(ClusterReport::State state);

}  // namespace kvd::health
