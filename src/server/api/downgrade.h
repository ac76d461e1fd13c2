// etcdserverpb.Maintenance.Downgrade (ETCD: server/etcdserver/version/manager.go, v3.7): prepares the cluster
// for members that are one minor version older.
//
// Beyond etcd, the target may be the version that the cluster has from an older etcd. And a downgrade whose version is
// reached may be followed by the next, because kvd has no older program that would end the first.
//
// Thread-safety: thread-safe. Ownership: borrows the gate.
#pragma once

#include "net/grpc_call.h"
#include "server/gate/gate.h"

namespace etcdserverpb {
class DowngradeRequest;
}

namespace kvd::server {

// Answers the call. The gate has admitted it.
void ReplyDowngrade(Gate& gate, const net::UnaryCall& call, const Caller& caller,
                    const etcdserverpb::DowngradeRequest& request);

}  // namespace kvd::server
