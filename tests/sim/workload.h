// The clients of a run. Each sends one request at a time to a random member and records the response.
// Thread-compatible.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "history.h"
#include "sim_cluster.h"
#include "swarm.h"
#include "truth.h"
#include "verdict.h"
#include "watch_client.h"

namespace kvd::sim {

class Workload {
 public:
  using Note = std::function<void(const std::string&)>;
  Workload(SimCluster& cluster, const Swarm& swarm, const Truth& truth, Verdict& verdict, Note note);

  void Start();
  // Sends no new requests. Requests in progress can still be answered.
  void StopLoad();
  // Sends a put and a linearizable read to one member. `ok` if both succeed.
  struct Check {
    bool done = false;
    bool ok = false;
  };
  std::shared_ptr<Check> CheckMember(size_t member);
  // Must be called before the process of a member ends.
  void OnTearDown(size_t member);
  void StopWatchers();
  // Starts watchers that have lost their member on another one.
  void ReviveWatchers();

  const Ops& ops() const { return ops_; }
  const std::vector<std::unique_ptr<WatchClient>>& watchers() const { return watchers_; }

 private:
  void Next(size_t client);
  void NextSoon(size_t client);
  std::optional<size_t> PickMember();
  void Fill(Op& op);
  void FillTxn(Op& op);
  void FillLease(Op& op);
  void Submit(Op& op, std::function<void()> done);
  void SubmitRange(Op& op, std::function<void(Error, const storage::OpResult*)> done);
  std::function<void(server::ApplyOutcome&&)> Apply(Op& op, std::function<void()> done);
  std::string Key() { return "k" + std::to_string(random_.Below(swarm_.keys)); }
  std::string Value(const Op& op, int n);
  int64_t SomeLease();

  SimCluster& cluster_;
  const Swarm& swarm_;
  const Truth& truth_;
  Verdict& verdict_;
  const Note note_;
  base::Random random_;
  base::Random watch_random_;
  Ops ops_;
  std::vector<int64_t> leases_;
  int64_t next_lease_ = 1000;
  bool stopping_ = false;
  bool watching_ = true;
  std::vector<uint64_t> current_request_;  // the current request of each client
  std::vector<std::unique_ptr<WatchClient>> watchers_;
};

}  // namespace kvd::sim
