// The rules of a start: what bars it, what the others are asked, and which kind of start follows.
//
// Thread-safety: pure functions. They use no disk, network, clock or log.
#pragma once

#include "server/start/facts.h"

namespace kvd::server {

// Why the data directory alone forbids a start. refusals.h has the texts.
enum class StartBar {
  kNone,
  kNothingToForce,    // a forced start has no data, and would not found a cluster alone
  kRemoved,           // the member was removed from a cluster with a cluster file
  kUnreadableRecord,  // member/failover
  kShutDown,          // it has shut down for another side, or its recovery was cancelled
  kLostLog,           // --skip-start-checks can lift this one
};
StartBar BarOf(const Config& config, const StartFacts& facts);

// What a member with data looks for among the others, as its last check.
enum class StartSearch {
  kNone,
  kOtherSide,  // a recovery or a copy that serves at the address of a member
  kOldQuorum,  // a quorum of the cluster that its recorded recovery replaces
  kAnyQuorum,  // a quorum at any address that its data know, before it forces a new cluster
};
StartSearch SearchFor(const Config& config, const StartFacts& facts);

struct StartAnswers {
  BootstrapResult cluster = {};  // without data: the cluster to found or to join
  std::string quorum_url = {};   // with data: where the search has found a quorum; empty if nowhere
};

enum class StartKind {
  kFound,           // no data: the member creates a cluster, alone or with the other initial members
  kJoin,            // no data: it joins a running cluster
  kRestart,         // it goes on from its log and its database
  kFirstService,    // the same, but the data come from a recovery, and have not served yet
  kFailover,        // its record says that it is chosen, so it becomes the only voter of a new epoch
  kForcedRecovery,  // --force-new-cluster chooses it now
  kForcedCopy,      // the same with --skip-start-checks=leader: the new cluster supersedes nobody
  kStillForced,     // the flag is left from the last start, and the member is still alone: it keeps its epoch
};

// Why a start of that kind must not go on. --skip-start-checks=leader turns the first two into warnings.
enum class StartObjection {
  kNone,
  kFlagLeftOver,  // --force-new-cluster is left from the last start, and would stop other members
  kWouldSplit,    // --force-new-cluster, although the others have a quorum
  kCancelled,     // the old cluster has a quorum, which cancels the recovery
};

struct StartPlan {
  StartKind kind = StartKind::kRestart;
  StartObjection objection = StartObjection::kNone;
  StartAnswers answers = {};
  std::optional<bool> marks_forced = {};  // whether member/forced exists after the start; nothing: unchanged
};
// REQUIRES: no bar holds.
StartPlan Decide(const Config& config, const StartFacts& facts, const StartAnswers& answers);

}  // namespace kvd::server
