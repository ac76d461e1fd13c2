// etcdserverpb.KV.
//
// Threads: see server/api/services.h. Ownership: borrows the gate and the executors.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

#include "base/executor_pool.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class KvService {
 public:
  // `lists` reads long responses and decodes long transactions. `max_txn_ops` bounds the operations of a
  // transaction, `max_chunk_bytes` the messages of a RangeStream.
  KvService(Gate& gate, base::ExecutorPool lists, int64_t max_txn_ops, uint64_t max_chunk_bytes)
      : gate_(gate), lists_(std::move(lists)), max_txn_ops_(max_txn_ops), max_chunk_bytes_(max_chunk_bytes) {}

  void Register(Handlers& handlers);

 private:
  struct StreamedRange;

  // They take the call by value because of kFitsInline (call_helpers.h).
  void Range(net::UnaryCall call, const RangeCall& range);
  std::shared_ptr<net::StreamHandler> RangeStream(const Handlers::Stream& call, const StreamedRange& request);
  void Read(const net::UnaryCall& call, const storage::RangeArgs& args);
  void Put(net::UnaryCall call, RequestView&& request, const Caller& caller);
  void DeleteRange(const net::UnaryCall& call, RequestView&& request, const Caller& caller);
  void ProposeDeletion(const net::UnaryCall& call, const RequestView& request, const Caller& caller);
  void Txn(net::UnaryCall call, RequestView request, const Caller& caller);
  Error Check(const RequestView& txn) const;
  // REQUIRES: Check has passed.
  void RunTxn(net::UnaryCall call, RequestView request, const Caller& caller);
  void ProposeTxn(const net::UnaryCall& call, const RequestView& request, const Caller& caller);

  Gate& gate_;
  const base::ExecutorPool lists_;
  const int64_t max_txn_ops_;
  const uint64_t max_chunk_bytes_;
};

}  // namespace kvd::server
