#include "server/api/kv_service.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/strings.h"
#include "server/api/call_helpers.h"
#include "server/api/range_response.h"
#include "server/requests/kv_requests.h"
#include "server/requests/txn_codec.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// How much one transaction may make the apply thread of every member read: about a quarter of a second. Each
// key that is looked at counts as kKeyReadCost bytes.
constexpr int64_t kMaxApplyReadBytes = int64_t{256} << 20;
constexpr int64_t kKeyReadCost = 64;

// The memory for the response to a write, and for what it deletes. `applied`: from EstimateApply, which leaves out the
// ranges that may be read after the transaction.
size_t MemoryOfWrite(Gate& gate, const storage::TxnArgs& txn, const storage::RangeCost& applied) {
  size_t ranges = 0;
  for (const bool success : {true, false}) {
    storage::RangeCost sum;
    for (const storage::TxnOp& op : txn.branch(success)) {
      if (op.range() == nullptr) continue;
      const storage::RangeCost cost = EstimateRead(gate, *op.range());
      sum.keys_given += cost.keys_given;
      sum.bytes += cost.bytes;
    }
    ranges = std::max(ranges, MemoryOfResponse(sum));
  }
  return static_cast<size_t>(applied.bytes + applied.held_bytes) + ranges;
}

size_t MemoryOfWrite(Gate& gate, const storage::TxnArgs& txn) {
  return MemoryOfWrite(gate, txn, gate.keys().EstimateApply(txn));
}

// Ends the call if applying the transaction would read too much, or if there is no memory for what it reads
// and deletes. Otherwise it reserves that memory, because the response to a write cannot wait.
bool RefuseToApply(Gate& gate, const net::UnaryCall& call, const Caller& caller,
                   const storage::TxnArgs& txn) {
  const storage::RangeCost reads = gate.keys().EstimateApply(txn);
  const int64_t bytes = reads.bytes + kKeyReadCost * (reads.keys_before + reads.keys_given);
  if (bytes <= kMaxApplyReadBytes) {
    const size_t memory = MemoryOfWrite(gate, txn, reads);
    if (RefuseForMemory(call, memory)) return true;
    call.Expect(memory);
    return false;
  }
  // The text has the size of data.
  if (Error refused = gate.keys().CheckTxn(caller, txn); refused != Error::kOk) {
    Fail(call, refused);
    return true;
  }
  call.Fail(
      net::StatusCode::kResourceExhausted,
      base::StrCat("etcdserver: the request would hold up all others that write with what it compares, reads "
                   "between its writes or in nested transactions, or returns for prev_kv (",
                   bytes, " vs. ", kMaxApplyReadBytes, " bytes)"));
  return true;
}

template <typename Args>
storage::TxnArgs TxnOf(const Args& args) {
  storage::TxnArgs txn;
  txn.success.push_back({.request = args});
  return txn;
}

std::optional<RangeCall> AsRange(std::string_view bytes) {
  std::optional<RangeCall> range(std::in_place);
  if (!ReadRange(bytes, &*range)) range.reset();
  return range;
}

auto AsView(RequestField field, const TxnLimits& limits = {}) {
  return [field, limits](std::string_view bytes) -> std::optional<RequestView> {
    RequestView view = RequestView::FromClient(field, bytes, limits);
    if (view.result() == Decoded::kMalformed) return std::nullopt;
    return view;
  };
}

// CheckTxn finds the lists that are only a little too long, in etcd's order of errors.
TxnLimits LimitsOfTxn(int64_t max_ops, int64_t total) {
  return {.depth = kMaxTxnDepth, .list = std::max(max_ops, kMostOpsAtOnce), .total = total};
}

// The call keeps the bytes that the view points into.
struct ReadingTxn {
  net::UnaryCall call;
  RequestView request;
};

}  // namespace

struct KvService::StreamedRange {
  RangeCall range;
  std::string_view bytes;
};

void KvService::Register(Handlers& handlers) {
  handlers.AddUnary("/etcdserverpb.KV/Range", AsRange, std::bind_front(&KvService::Range, this));
  handlers.AddUnary("/etcdserverpb.KV/Put", AsView(RequestField::kPut),
                    std::bind_front(&KvService::Put, this));
  handlers.AddUnary("/etcdserverpb.KV/DeleteRange", AsView(RequestField::kDeleteRange),
                    std::bind_front(&KvService::DeleteRange, this));
  handlers.AddUnary("/etcdserverpb.KV/Txn",
                    AsView(RequestField::kTxn, LimitsOfTxn(max_txn_ops_, kMostOpsAtOnce)),
                    std::bind_front(&KvService::Txn, this));
  handlers.AddUnary("/etcdserverpb.KV/Compact", As<etcdserverpb::CompactionRequest>,
                    [this](const net::UnaryCall& call, const auto&, const Caller& caller) {
                      ProposeAndReply(gate_, call, caller,
                                      RequestView::FromClient(RequestField::kCompaction, call.request()));
                    });
  handlers.AddServerStream(
      "/etcdserverpb.KV/RangeStream",
      [](std::string_view bytes) {
        const std::optional<RangeCall> range = AsRange(bytes);
        return range ? std::optional(StreamedRange{*range, bytes}) : std::nullopt;
      },
      [this](const Handlers::Stream& call, const StreamedRange& request, const Caller&) {
        return RangeStream(call, request);
      });
}

void KvService::Range(net::UnaryCall call, const RangeCall& range) {
  if (Error error = CheckRange(range.args); error != Error::kOk) return Fail(call, error);
  if (range.serializable) return Read(call, range.args);
  auto read = [this, call](Error error) {
    if (error != Error::kOk) return Fail(call, error);
    // The store is read on the connection's thread, not on the one that calls this.
    call.executor().Post([this, call] {
      RangeCall again;
      ReadRange(call.request(), &again);  // cheaper than to carry the arguments along
      Read(call, again.args);
    });
  };
  static_assert(kFitsInline<decltype(read)>, "each read would allocate");
  gate_.LinearizableRead(std::move(read));
}

void KvService::Read(const net::UnaryCall& call, const storage::RangeArgs& args) {
  if (call.AskForRoom()) return ReplyRange(gate_, lists_, call, args);
  call.WhenRoom(MemoryOfResponse(EstimateRead(gate_, args)),
                [this, call, args] { ReplyRange(gate_, lists_, call, args); });
}

std::shared_ptr<net::StreamHandler> KvService::RangeStream(const Handlers::Stream& call,
                                                           const StreamedRange& request) {
  const RangeCall& range = request.range;
  if (Error error = CheckRange(range.args); error != Error::kOk) {
    Finish(*call, error);
    return nullptr;
  }
  if (const std::string_view refused = RefusedAsStream(range.args); !refused.empty()) {
    call->Finish(net::StatusCode::kUnimplemented, std::string(refused));
    return nullptr;
  }
  std::shared_ptr<RangeStreamHandler> stream =
      RangeStreamHandler::New(gate_, lists_, call, std::string(request.bytes), max_chunk_bytes_);
  if (range.serializable) {
    call->executor().Post([stream] { stream->Begin(); });
  } else {
    gate_.LinearizableRead([stream, call](Error error) {
      if (error != Error::kOk) return Finish(*call, error);
      call->executor().Post([stream] { stream->Begin(); });
    });
  }
  return stream;
}

void KvService::Put(net::UnaryCall call, RequestView&& request, const Caller& caller) {
  const storage::PutArgs& args = *request.put();
  if (Error error = CheckPut(args); error != Error::kOk) return Fail(call, error);
  if (!args.prev_kv) return ProposeAndReply(gate_, std::move(call), caller, request);
  const size_t bytes = gate_.keys().RecordBytes(args.key);
  if (call.AskForRoom()) {
    call.Expect(bytes);
    return ProposeAndReply(gate_, std::move(call), caller, request);
  }
  call.WhenRoom(bytes, [this, call, bytes, put = std::move(request)] {
    call.Expect(bytes);
    ProposeAndReply(gate_, call, gate_.CallerOf(call.context()), put);
  });
}

void KvService::DeleteRange(const net::UnaryCall& call, RequestView&& request, const Caller& caller) {
  const storage::DeleteRangeArgs& args = *request.delete_range();
  if (Error error = CheckDeleteRange(args); error != Error::kOk) return Fail(call, error);
  if (call.AskForRoom()) return ProposeDeletion(call, request, caller);
  const size_t bytes = MemoryOfWrite(gate_, TxnOf(args));
  call.WhenRoom(bytes, [this, call, deletion = std::move(request)] {
    ProposeDeletion(call, deletion, gate_.CallerOf(call.context()));
  });
}

void KvService::ProposeDeletion(const net::UnaryCall& call, const RequestView& request,
                                const Caller& caller) {
  const storage::DeleteRangeArgs& args = *request.delete_range();
  if ((args.prev_kv || !args.range_end.empty()) && RefuseToApply(gate_, call, caller, TxnOf(args))) return;
  ProposeAndReply(gate_, call, caller, request);
}

Error KvService::Check(const RequestView& txn) const {
  return txn.result() == Decoded::kOk ? CheckTxn(*txn.txn(), max_txn_ops_) : Error::kTooManyOps;
}

void KvService::Txn(net::UnaryCall call, RequestView request, const Caller& caller) {
  if (request.result() != Decoded::kLong) {
    if (Error error = Check(request); error != Error::kOk) return Fail(call, error);
    return RunTxn(std::move(call), std::move(request), caller);
  }
  lists_.first().Post([this, call = std::move(call)] {
    const std::optional<int64_t> ops = CountTxnOps(call.request(), max_txn_ops_);
    if (!ops) return Fail(call, Error::kTooManyOps);
    // Lists have spare capacity, and protobuf may have to decode the operations too.
    if (RefuseForMemory(call, static_cast<size_t>(*ops) * 2 * sizeof(storage::TxnOp))) return;
    RequestView whole =
        RequestView::FromClient(RequestField::kTxn, call.request(), LimitsOfTxn(max_txn_ops_, INT64_MAX));
    if (whole.result() == Decoded::kMalformed) return FailMalformed(call);
    if (Error error = Check(whole); error != Error::kOk) return Fail(call, error);
    call.executor().Post([this, call, checked = std::move(whole)]() mutable {
      RunTxn(call, std::move(checked), gate_.CallerOf(call.context()));
    });
  });
}

void KvService::ProposeTxn(const net::UnaryCall& call, const RequestView& request, const Caller& caller) {
  if (RefuseToApply(gate_, call, caller, *request.txn())) return;
  gate_.Propose(
      caller, request,
      [this, call](ApplyOutcome&& outcome) {
        if (outcome.error != Error::kOk) return Fail(call, outcome);
        if (outcome.late_body != nullptr)
          return ReplyLateBody(gate_, lists_, call, std::move(outcome.late_body));
        call.Reply(WithHeader(gate_.Header(outcome.revision), std::move(outcome.body)));
      },
      Requester::Of(call.context()));
}

void KvService::RunTxn(net::UnaryCall call, RequestView request, const Caller& caller) {
  if (!IsReadOnly(*request.txn())) {
    if (call.AskForRoom()) return ProposeTxn(call, request, caller);
    const size_t bytes = MemoryOfWrite(gate_, *request.txn());
    return call.WhenRoom(bytes, [this, call, txn = std::move(request)] {
      ProposeTxn(call, txn, gate_.CallerOf(call.context()));
    });
  }
  const auto reading = std::make_shared<const ReadingTxn>(ReadingTxn{call, std::move(request)});
  const std::shared_ptr<const storage::TxnArgs> txn(reading, reading->request.txn());
  const auto count = [this, &clock = call.executor().clock(), begun = call.executor().clock().Monotonic()](
                         bool ok) { gate_.keys().CountReadTxn(ok, clock.Monotonic() - begun); };
  const auto reply = [this, call, txn, count] {
    ReplyTxn(gate_, lists_, call, txn);
    count(true);
  };
  auto read = [this, call, txn, reply] {
    if (call.AskForRoom()) return reply();
    call.WhenRoom(MemoryOfResponse(gate_.keys().EstimateTxn(*txn)), reply);
  };
  if (IsSerializable(*txn)) return read();
  gate_.LinearizableRead([call, read, count](Error error) {
    if (error != Error::kOk) {
      count(false);
      return Fail(call, error);
    }
    call.executor().Post(read);
  });
}

}  // namespace kvd::server
