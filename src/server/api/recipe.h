// The base of calls that consist of several requests, one after the other: locks and elections.
//
// Threads: everything runs on the I/O thread of the call. Nothing blocks: waiting is a watch. Ownership:
// shared. Requests that are under way, and the watch, hold the recipe. Borrows the gate and the executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/gate/gate.h"
#include "server/gate/local_client.h"

namespace kvd::server {

class Recipe : public std::enable_shared_from_this<Recipe> {
 public:
  virtual ~Recipe() = default;

 protected:
  // `caller`: in whose name the requests are made.
  Recipe(Gate& gate, base::Executor& executor, std::function<Caller()> caller, Requester requester = {})
      : gate_(gate), client_(gate, executor, std::move(caller), requester) {}
  Recipe(Gate& gate, const net::UnaryCall& call)
      : Recipe(
            gate, call.executor(), [&gate, call] { return gate.CallerOf(call.context()); },
            Requester::Of(call.context())) {}

  Gate& gate() { return gate_; }
  LocalClient& client() { return client_; }

  // Opens a watch instead of the present one.
  void Watch(const etcdserverpb::WatchCreateRequest& request, LocalClient::WatchCallback on_response);
  void StopWatch();

 private:
  Gate& gate_;
  LocalClient client_;
  std::unique_ptr<LocalClient::Subscription> watch_;
};

// Sets the request to every key that starts with `prefix`, which ends in "/".
template <typename Request>
void SetPrefix(Request* request, const std::string& prefix) {
  std::string end = prefix;
  end.back() = static_cast<char>(end.back() + 1);
  request->set_key(prefix);
  request->set_range_end(end);
}

// Reads the oldest key under the prefix: its owner holds the lock, or leads.
etcdserverpb::RangeRequest FirstCreated(const std::string& prefix);
// Adds the condition that the key was created at `revision`; 0: that it does not exist.
void AddCreatedAt(etcdserverpb::TxnRequest* txn, const std::string& key, int64_t revision);

// Fails a call of locks and elections. Their errors have etcd's text, but always the code UNKNOWN.
void FailRecipe(const net::UnaryCall& call, Error error);
void FailRecipe(const net::UnaryCall& call, std::string_view text);

// Why a watch has ended that need not be opened again; empty if it goes on, or if its start revision is
// compacted: then the recipe begins again from the present state.
std::string_view EndOf(const etcdserverpb::WatchResponse& response);

}  // namespace kvd::server
