// Responses to Range, RangeStream and transactions that only read.
//
// A short response is read at once, on the connection's thread. A long one is read in slices on one executor of
// `lists`, no faster than the client takes them, while the connection's thread sends what is ready. Long responses on
// the same executor take turns slice by slice. A unary response starts with its length, which the store knows
// before it reads the records.
//
// Threads: all functions run on the connection's I/O thread, except ReplyLateBody.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/executor_pool.h"
#include "net/grpc_call.h"
#include "server/gate/gate.h"

namespace kvd::server {

// The cost of a range, with the bytes of its records.
storage::RangeCost EstimateRead(Gate& gate, const storage::RangeArgs& args);
// About how many bytes the response to a read takes in memory at a time. REQUIRES: `cost` has the bytes of the records.
size_t MemoryOfResponse(const storage::RangeCost& cost);

// Answers a Range. `args` are those of call.request().
void ReplyRange(Gate& gate, const base::ExecutorPool& lists, const net::UnaryCall& call,
                const storage::RangeArgs& args);

// Answers a transaction that holds ranges only.
void ReplyTxn(Gate& gate, const base::ExecutorPool& lists, const net::UnaryCall& call,
              const std::shared_ptr<const storage::TxnArgs>& txn);

// Answers a transaction that has been applied and whose response is still to be read. Any thread.
void ReplyLateBody(Gate& gate, const base::ExecutorPool& lists, const net::UnaryCall& call,
                   std::unique_ptr<storage::AnswerCursor> body);

// One RangeStream. Its messages start with few keys and grow up to `max_chunk_bytes`; a larger record has a
// message of its own.
class RangeStreamHandler : public net::StreamHandler {
 public:
  // REQUIRES: `request` is an encoded RangeRequest.
  static std::shared_ptr<RangeStreamHandler> New(Gate& gate, const base::ExecutorPool& lists,
                                                 std::shared_ptr<net::StreamCall> call, std::string request,
                                                 uint64_t max_chunk_bytes);
  virtual void Begin() = 0;  // once
};

}  // namespace kvd::server
