// The queue behind Lock and Campaign. As in etcd's client-side recipes, each client has the key NAME/LEASE,
// and the oldest key holds the lock or leads.
//
// A client that gives up a call repeats it with the same lease, perhaps at another member. Both calls then
// have the same key, and their writes reach the log in any order. Two rules keep the key of a holder safe
// (docs/decisions/0049-one-holder-of-a-lock.md):
//
//   - A call succeeds only if its key is the first, and the call itself has written it last.
//   - A deletion names the mod_revision that it is meant for.
//
// Threads: call these functions in the handler of `call`. They go on in tasks of its I/O thread. Ownership:
// they borrow the gate. Errors: they end the call as FailRecipe does.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/gate/gate.h"

namespace kvd::server {

struct QueueRequest {
  std::string name;
  int64_t lease = 0;                 // 0: the call grants one
  std::optional<std::string> value;  // none: a key that exists keeps its value
  std::string_view key_is_gone;      // a constant: the error if the key is deleted while the call waits
};

struct QueuePlace {
  std::string key;
  int64_t lease = 0;
  int64_t create_revision = 0;
  etcdserverpb::ResponseHeader entered;  // of the call's first write
};

// Returns the encoded response. The key is the first at the revision of `now`.
using QueueResponse =
    std::function<std::string(const QueuePlace& place, const etcdserverpb::ResponseHeader& now)>;

// Writes the caller's key, and replies when it is the first. A call that fails or is cancelled removes the
// key, unless another call may have succeeded with it or has written it since.
void EnterQueue(Gate& gate, const net::UnaryCall& call, QueueRequest request, QueueResponse response);

// Deletes the key, and replies with a header. With `create_revision`, a key that was created at another
// revision stays. Errors: also kTooManyRequests, if others keep changing the key.
void LeaveQueue(Gate& gate, const net::UnaryCall& call, std::string key,
                std::optional<int64_t> create_revision);

}  // namespace kvd::server
