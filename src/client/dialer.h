// Chooses the member that a remote client uses, and connects to it. When a member fails, the next one is
// tried. An endpoint may be a load balancer, so its connection is replaced too.
//
// A member that is out of service refuses ordinary gRPC connections, including the dialer's. If no endpoint
// accepts one, the dialer uses Endpoints::ConnectMarked. It gives that connection up at the first refusal.
//
// Threads: for the client's loop, except Stop. Connecting blocks, so it has a thread of its own.
// Ownership: borrows the loop, which must have stopped before Stop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "base/executor.h"
#include "client/endpoints.h"
#include "client/transport.h"
#include "client/waits.h"
#include "client/worker.h"
#include "kvd/client.h"

namespace kvd::embed {

class Dialer {
 public:
  using Connected = std::function<void(const std::shared_ptr<grpc::Channel>& channel, uint64_t route)>;

  Dialer(RemoteOptions options, std::vector<std::string> endpoints, base::Executor& loop)
      : options_(std::move(options)),
        endpoints_(std::move(endpoints)),
        loop_(loop),
        faults_(endpoints_.size()) {}

  // `connected` runs as soon as there is a connection, perhaps at once. Returns a ticket for Forget.
  uint64_t WhenConnected(Connected connected);
  void Forget(uint64_t ticket) { waiting_.erase(ticket); }
  // The member of this route has failed. Does nothing if the route has changed since.
  void Avoid(uint64_t failed);
  uint64_t route() const { return route_; }
  size_t size() const { return endpoints_.size(); }
  bool requires_leader() const { return options_.requires_leader; }
  // Each endpoint has failed since the last connection.
  bool has_failed() const { return failures_ >= size(); }
  // As Transport::Reachability.
  Status Reachability() const;
  void Stop();

 private:
  void Dial();
  void Connect(uint64_t dialed, bool ends_round);
  void OnDialed(uint64_t dialed, uint64_t reached, std::shared_ptr<grpc::Channel> connected);
  void Diagnose();

  RemoteOptions options_;  // only Stop changes it
  const std::vector<std::string> endpoints_;
  base::Executor& loop_;
  const std::shared_ptr<Worker> dialing_ = std::make_shared<Worker>("kvd-connect");
  const std::shared_ptr<Worker> diagnosing_ = std::make_shared<Worker>("kvd-diagnose");
  std::stop_source stop_;

  uint64_t route_ = 0;                      // modulo the number of endpoints: the one in use
  std::shared_ptr<grpc::Channel> channel_;  // of that endpoint; null: not connected
  std::map<uint64_t, Connected> waiting_;
  uint64_t tickets_ = 0;
  bool is_dialing_ = false;
  size_t failures_ = 0;              // since the last connection
  std::vector<std::string> faults_;  // of each endpoint; empty: not known
  Time next_diagnosis_ = Time::min();
  uint64_t diagnoses_ = 0;  // since the last connection
};

}  // namespace kvd::embed
