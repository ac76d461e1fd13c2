// etcd's KV and Watch API inside the process, for services that consist of several requests: locks, elections
// and the discovery service.
//
// Threads: used on `executor`, where the callbacks run too. Long reads run on Gate::lists. Ownership: borrows
// the gate and the executor. A LocalClient may be destroyed while its requests are under way.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "common/errors/error.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/auth/auth_store.h"
#include "server/requests/request_view.h"
#include "server/requests/requester.h"
#include "server/watch/watch_stream.h"

namespace kvd::server {

class Gate;

class LocalClient {
 public:
  using TxnCallback = absl::AnyInvocable<void(Error, etcdserverpb::TxnResponse)>;
  using RangeCallback = absl::AnyInvocable<void(Error, etcdserverpb::RangeResponse)>;
  using WatchCallback = std::function<void(Error, const etcdserverpb::WatchResponse&)>;

  // `caller` says in whose name each request is made. It is called on any thread. The callback of each Txn
  // must keep the call of `requester` alive.
  LocalClient(Gate& gate, base::Executor& executor, std::function<Caller()> caller, Requester requester = {});

  Caller caller() const { return caller_(); }

  // Txn and ReadTxn check the request as the KV service does (requests/kv_requests.h).

  // Through the log. The header of the response holds the revision, also if applying it has failed.
  void Txn(const etcdserverpb::TxnRequest& request, TxnCallback done);
  // Linearizable. REQUIRES: the request holds ranges only.
  void ReadTxn(const etcdserverpb::TxnRequest& request, TxnCallback done);
  // Linearizable.
  void Range(const etcdserverpb::RangeRequest& request, RangeCallback done);

  // A watch. It ends when the Subscription is destroyed, and the callback is not called after that.
  class Subscription;
  // `on_response` gets every response except the one that confirms the creation. It gets kStopped when the
  // member stops.
  std::unique_ptr<Subscription> Watch(const etcdserverpb::WatchCreateRequest& request,
                                      WatchCallback on_response);

  etcdserverpb::ResponseHeader Header(int64_t revision) const;

 private:
  bool Refuse(const RequestView& request, TxnCallback& done);

  Gate& gate_;
  base::Executor& executor_;
  const std::function<Caller()> caller_;
  const Requester requester_;
};

class LocalClient::Subscription {
 public:
  ~Subscription();

 private:
  friend class LocalClient;
  class Sink;
  Subscription() = default;

  std::shared_ptr<Sink> sink_;
  std::unique_ptr<WatchStream> stream_;
};

}  // namespace kvd::server
