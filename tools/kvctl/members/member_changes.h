// Changes of members, for commands that need several of them in a row. After an interruption such a command
// continues where it was, so each change can be made again.
//
// Thread-compatible. Ownership: borrows the client.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "client.h"
#include "exit.h"

namespace kvd::ctl {

class MemberChanges {
 public:
  explicit MemberChanges(Client& client) : client_(client) {}

  // The members with their roles, as a majority knows them.
  Status List(etcdserverpb::MemberListResponse* response);
  // The member that has one of these peer URLs; null if there is none.
  static const etcdserverpb::Member* FindByUrls(const etcdserverpb::MemberListResponse& list,
                                                const std::vector<std::string>& urls);

  // Add and remove repeat the request for up to 15 s while the cluster refuses it because members have only
  // just connected.
  Status AddLearner(const std::vector<std::string>& urls, uint64_t* id, bool as_read_replica = false);
  Status Remove(uint64_t id);

  // Fails if the endpoint would add a plain learner in place of a read replica.
  Exit CheckKnowsReadReplicas();
  // Waits until the member with these peer URLs has started, under whichever ID.
  Exit AwaitStart(const std::vector<std::string>& urls, absl::Time deadline);

  // Clears the alarm CORRUPT of a member, and says whether it had one.
  Status ClearCorrupt(uint64_t id, bool* had_alarm);

  // Makes a learner a voter, if it has caught up with the leader. Otherwise *waiting says what it lacks.
  // `endpoint`: the member to ask; empty: any. Errors: those after which waiting does not help.
  Exit TryPromote(uint64_t id, std::string* waiting, const std::string& endpoint = "");
  // Repeats TryPromote, and calls `say` with each new reason.
  Exit Promote(uint64_t id, absl::Time deadline, absl::FunctionRef<void(const std::string&)> say);

  // --initial-cluster for the member `id`, which is called `name` and has not told the others so yet.
  // Leaves out the other read replicas.
  using Members = google::protobuf::RepeatedPtrField<etcdserverpb::Member>;
  static std::string InitialCluster(const Members& members, uint64_t id, const std::string& name);

 private:
  Client& client_;
};

}  // namespace kvd::ctl
