#include "server/api/range_response.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "base/log.h"
#include "base/protobuf_wire.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/front_door.h"
#include "server/api/call_helpers.h"
#include "server/requests/kv_requests.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A response that reads no more keys than this is made at once, if it fits into one slice.
constexpr int64_t kShortListKeys = KeyGate::kShortListKeys;
// How much one response reads before the next one has its turn.
constexpr size_t kSliceBytes = size_t{256} * 1024;
// A response stops reading while this much waits for its client.
constexpr size_t kAheadBytes = size_t{1} << 20;
static_assert(kAheadBytes >= net::FrontDoorOptions{}.stream_high_bytes, "OnWritable must follow");
// An open iterator keeps everything in memory that RocksDB has flushed since. So a response releases its
// iterator when the client has taken nothing for the first time, and whenever the second time has passed.
constexpr base::Nanos kReleaseWhenStalledFor = std::chrono::milliseconds(100);
constexpr base::Nanos kReleaseEvery = std::chrono::seconds(1);
// What a key takes in a response without its record, about.
constexpr int64_t kListedKeyBytes = 64;

std::string HeadOf(const Gate& gate, const storage::AnswerCursor& cursor) {
  std::string head;
  AppendResponseHeader(head, gate.Header(cursor.header_revision()));
  return head;
}

std::string TailOf(const storage::AnswerCursor& cursor) {
  std::string tail;
  cursor.AppendTail(&tail);
  return tail;
}

// Reads a response in slices while its client takes them. Start, Resume and Stop are called by the
// connection's thread; everything else runs on the executor.
class SlicedResponse : public std::enable_shared_from_this<SlicedResponse> {
 public:
  SlicedResponse(Gate& gate, const base::ExecutorPool& lists) : gate_(gate), executor_(lists.Take()) {}
  virtual ~SlicedResponse() = default;

  // Opening a cursor holds locks of the store that writes need, and the executor may have a low priority. So
  // the cursor is opened here, unless that takes long.
  void Start(const storage::RangeCost& cost) {
    if (cost.keys_before > kShortListKeys || Open()) StartWith(std::move(cursor_));
  }
  void StartWith(std::unique_ptr<storage::AnswerCursor> cursor) {
    cursor_ = std::move(cursor);
    Post(&SlicedResponse::Prepare);
  }
  // The client has taken enough for more slices.
  void Resume() { Post(&SlicedResponse::Continue); }
  void Stop() {
    closed_.store(true, std::memory_order_release);
    Post(&SlicedResponse::Release);
  }

 protected:
  virtual ErrorOr<std::unique_ptr<storage::AnswerCursor>> NewCursor() = 0;
  virtual bool cancelled() const = 0;
  virtual void Refuse(Error error) = 0;
  virtual void OnPrepared() {}
  virtual size_t queued_bytes() const = 0;
  virtual bool PauseForMemory() = 0;
  // Reads the next slice and writes it to the call. False after the last one.
  virtual bool WriteSlice() = 0;

  Gate& gate_;
  std::unique_ptr<storage::AnswerCursor> cursor_;  // null before Open, and after the last slice

 private:
  void Post(void (SlicedResponse::*step)()) {
    executor_->Post([self = shared_from_this(), step] { (self.get()->*step)(); });
  }

  bool Open() {
    ErrorOr<std::unique_ptr<storage::AnswerCursor>> cursor = NewCursor();
    if (!cursor.ok()) {
      Refuse(cursor.error());
      return false;
    }
    cursor_ = *std::move(cursor);
    return true;
  }
  void Prepare() {
    if (closed_.load(std::memory_order_acquire) || cancelled()) return Release();
    if (cursor_ == nullptr && !Open()) return;
    storage::StoreError error = storage::StoreError::kNone;
    const storage::DamageProbe probe;
    if (!cursor_->Prepare(&error) && !probe.found()) return Post(&SlicedResponse::Prepare);
    if (probe.found()) error = storage::StoreError::kDamaged;
    if (error != storage::StoreError::kNone) {
      Refuse(ToError(error));
      return Release();
    }
    OnPrepared();
    released_at_ = executor_->clock().Monotonic();
    WriteSlices();
  }
  void Continue() {
    if (std::exchange(stalled_, false)) WriteSlices();
  }
  void WriteSlices() {
    if (closed_.load(std::memory_order_acquire)) return;
    if (queued_bytes() >= kAheadBytes || PauseForMemory()) {
      stalled_ = true;
      ++stalls_;
      return WatchStall();
    }
    if (const base::Nanos now = executor_->clock().Monotonic(); now - released_at_ >= kReleaseEvery) {
      released_at_ = now;
      cursor_->ReleaseIterator();
    }
    if (WriteSlice()) {
      Post(&SlicedResponse::WriteSlices);
    } else {
      cursor_.reset();
    }
  }
  void Release() { cursor_.reset(); }
  // Releases the iterator if the client still takes nothing after kReleaseWhenStalledFor.
  void WatchStall() {
    if (std::exchange(watching_stall_, true)) return;
    executor_->PostAfter(kReleaseWhenStalledFor, [self = shared_from_this(), stall = stalls_] {
      self->watching_stall_ = false;
      if (!self->stalled_ || self->cursor_ == nullptr) return;
      if (self->stalls_ == stall) return self->cursor_->ReleaseIterator();
      self->WatchStall();
    });
  }

  const base::ExecutorPool::Job executor_;
  std::atomic<bool> closed_{false};
  bool stalled_ = false;  // until Resume
  uint64_t stalls_ = 0;   // how many there were
  bool watching_stall_ = false;
  base::Nanos released_at_{};
};

ErrorOr<std::unique_ptr<storage::AnswerCursor>> OpenRange(Gate& gate, const net::CallContext& call,
                                                          std::string_view request) {
  RangeCall range;
  ReadRange(request, &range);
  ErrorOr<std::unique_ptr<storage::RangeCursor>> cursor =
      gate.keys().OpenRange(gate.CallerOf(call), range.args);
  if (!cursor.ok()) return cursor.error();
  return std::unique_ptr<storage::AnswerCursor>(*std::move(cursor));
}

class UnaryResponse final : public SlicedResponse, public net::WriteEvents {
 public:
  // `txn` is the request if that is a transaction; null for a RangeRequest. `held_bytes`: what the cursor
  // holds in memory.
  UnaryResponse(Gate& gate, const base::ExecutorPool& lists, net::UnaryCall call,
                std::shared_ptr<const storage::TxnArgs> txn = nullptr, size_t held_bytes = 0)
      : SlicedResponse(gate, lists), call_(std::move(call)), txn_(std::move(txn)) {
    call_.Expect(kAheadBytes + held_bytes);
  }

  // Continues a response whose first fields, `first_slice`, have been read.
  void StartAfter(std::string first_slice, std::unique_ptr<storage::AnswerCursor> cursor) {
    slice_ = std::move(first_slice);
    StartWith(std::move(cursor));
  }

  void OnWritable() override { Resume(); }
  void OnClosed() override { Stop(); }

 private:
  ErrorOr<std::unique_ptr<storage::AnswerCursor>> NewCursor() override {
    if (txn_ != nullptr) return gate_.keys().OpenTxn(gate_.CallerOf(call_.context()), txn_);
    return OpenRange(gate_, call_.context(), call_.request());
  }
  bool cancelled() const override { return call_.cancelled(); }
  void Refuse(Error error) override { Fail(call_, error); }

  void OnPrepared() override {
    const std::string head = HeadOf(gate_, *cursor_);
    tail_ = TailOf(*cursor_);
    left_ = head.size() + cursor_->total_bytes() + tail_.size();
    slice_.insert(0, head);
    call_.ReplyInParts(left_, std::static_pointer_cast<UnaryResponse>(shared_from_this()));
  }

  size_t queued_bytes() const override { return call_.queued_bytes(); }
  bool PauseForMemory() override { return call_.PauseForMemory(); }

  bool WriteSlice() override {
    slice_.reserve(slice_.size() + expected_slice_bytes_);
    const storage::DamageProbe probe;
    cursor_->Read(kSliceBytes, &slice_);
    expected_slice_bytes_ = slice_.size() + slice_.size() / 8;
    const bool done = cursor_->done();
    if (done) slice_ += tail_;
    if (probe.found() || (done ? slice_.size() != left_ : slice_.size() >= left_)) {
      KVD_LOG(kError, "a list is not as long as the index says: the call is broken off",
              {"revision", cursor_->header_revision()}, {"expected-bytes", left_},
              {"made-bytes", slice_.size()});
      call_.BreakOff();
      return false;
    }
    left_ -= slice_.size();
    call_.WritePart(net::Message(std::exchange(slice_, {})));
    return !done;
  }

  const net::UnaryCall call_;
  const std::shared_ptr<const storage::TxnArgs> txn_;
  std::string tail_;
  uint64_t left_ = 0;  // bytes of the response that are not written yet
  std::string slice_;
  size_t expected_slice_bytes_ = 0;
};

class StreamedResponse final : public SlicedResponse, public RangeStreamHandler {
 public:
  StreamedResponse(Gate& gate, const base::ExecutorPool& lists, std::shared_ptr<net::StreamCall> call,
                   std::string request, uint64_t max_chunk_bytes)
      : SlicedResponse(gate, lists),
        call_(std::move(call)),
        request_(std::move(request)),
        max_chunk_bytes_(std::min<uint64_t>(max_chunk_bytes, kSliceBytes)) {}

  void Begin() override {
    RangeCall range;
    ReadRange(request_, &range);
    const size_t bytes = std::min(MemoryOfResponse(EstimateRead(gate_, range.args)), 2 * kAheadBytes);
    call_->Reserve(bytes, [self = shared_from_this(), this, args = range.args] {
      Start(gate_.keys().EstimateRange(args));
    });
  }
  void OnMessage(std::string_view) override {}
  void OnHalfClose() override {}
  void OnWritable() override { Resume(); }
  void OnClosed() override { Stop(); }

 private:
  static constexpr size_t kFirstChunkKeys = 10;

  ErrorOr<std::unique_ptr<storage::AnswerCursor>> NewCursor() override {
    return OpenRange(gate_, *call_, request_);
  }
  bool cancelled() const override { return call_->cancelled(); }
  void Refuse(Error error) override { Finish(*call_, error); }
  size_t queued_bytes() const override { return call_->queued_bytes(); }
  bool PauseForMemory() override { return call_->PauseForMemory(); }

  bool WriteSlice() override {
    std::string fields;
    fields.reserve(expected_chunk_bytes_);
    auto& cursor = static_cast<storage::RangeCursor&>(*cursor_);  // as NewCursor made it
    const storage::DamageProbe probe;
    const size_t keys = cursor.Next(chunk_keys_, max_chunk_bytes_, &fields);
    if (probe.found()) {
      Refuse(Error::kDamaged);
      return false;
    }
    expected_chunk_bytes_ = fields.size() + fields.size() / 8;
    if (fields.size() < max_chunk_bytes_ / 2) {
      chunk_keys_ *= 2;
    } else if (keys > 1) {
      chunk_keys_ = keys;
    }
    const bool done = cursor_->done();
    if (done) fields = HeadOf(gate_, *cursor_) + fields + TailOf(*cursor_);
    std::string head;  // RangeStreamResponse{range_response = 1}
    base::AppendLength(head, 1, fields.size());
    net::Message message(std::move(head));
    message.Append(net::Piece(std::move(fields)));
    call_->Write(std::move(message));
    if (done) call_->Finish(net::StatusCode::kOk, "");
    return !done;
  }

  const std::shared_ptr<net::StreamCall> call_;
  const std::string request_;
  const uint64_t max_chunk_bytes_;
  size_t chunk_keys_ = kFirstChunkKeys;
  size_t expected_chunk_bytes_ = 0;
};

// Reads up to one slice here. The executor reads the rest, if there is more.
void ReplyShortList(Gate& gate, const base::ExecutorPool& lists, const storage::RangeArgs& args,
                    const net::UnaryCall& call) {
  ErrorOr<std::unique_ptr<storage::RangeCursor>> opened =
      gate.keys().OpenRange(gate.CallerOf(call.context()), args);
  if (!opened.ok()) return Fail(call, opened.error());
  std::unique_ptr<storage::RangeCursor> cursor = *std::move(opened);
  std::string body;
  const storage::DamageProbe probe;
  if (!cursor->done()) cursor->Next(0, kSliceBytes, &body);
  if (probe.found()) return Fail(call, Error::kDamaged);
  if (RefuseForMemory(call, body.size())) return;
  if (!cursor->done()) {
    return std::make_shared<UnaryResponse>(gate, lists, call)->StartAfter(std::move(body), std::move(cursor));
  }
  body += TailOf(*cursor);
  call.Reply(WithHeader(gate.Header(cursor->header_revision()), std::move(body)));
}

}  // namespace

storage::RangeCost EstimateRead(Gate& gate, const storage::RangeArgs& args) {
  if (args.range_end.empty() && args.revision <= 0 && !args.keys_only && !args.count_only) {
    return {.keys_given = 1, .bytes = static_cast<int64_t>(gate.keys().RecordBytes(args.key))};
  }
  storage::TxnArgs txn;
  txn.success.push_back({.request = args});
  return gate.keys().EstimateTxn(txn);
}

size_t MemoryOfResponse(const storage::RangeCost& cost) {
  if (KeyGate::IsLong(cost)) return kAheadBytes + static_cast<size_t>(cost.held_bytes);
  return static_cast<size_t>(cost.bytes + kListedKeyBytes * cost.keys_given);
}

void ReplyRange(Gate& gate, const base::ExecutorPool& lists, const net::UnaryCall& call,
                const storage::RangeArgs& args) {
  // A client may cancel thousands of reads at once.
  if (call.cancelled()) return;
  const storage::RangeCost cost = gate.keys().EstimateRange(args);
  if (std::max(cost.keys_before, cost.keys_given) > kShortListKeys || cost.bytes > KeyGate::kShortReadBytes) {
    const auto held = static_cast<size_t>(cost.held_bytes);
    if (!args.count_only && RefuseForMemory(call, kAheadBytes + held)) return;
    return std::make_shared<UnaryResponse>(gate, lists, call, nullptr, held)->Start(cost);
  }
  if (!args.range_end.empty() && !args.count_only) return ReplyShortList(gate, lists, args, call);
  storage::OpResult result;
  const Error error = gate.keys().Range(gate.CallerOf(call.context()), args, &result);
  if (error != Error::kOk) return Fail(call, error);
  if (RefuseForMemory(call, result.body.size())) return;
  call.Reply(WithHeader(gate.Header(result.revision), std::move(result.body)));
}

void ReplyTxn(Gate& gate, const base::ExecutorPool& lists, const net::UnaryCall& call,
              const std::shared_ptr<const storage::TxnArgs>& txn) {
  if (call.cancelled()) return;
  const storage::RangeCost cost = gate.keys().EstimateTxn(*txn);
  if (KeyGate::IsLong(cost)) {
    const auto held = static_cast<size_t>(cost.held_bytes);
    if (RefuseForMemory(call, kAheadBytes + held)) return;
    return std::make_shared<UnaryResponse>(gate, lists, call, txn, held)->Start({});
  }
  storage::OpResult result;
  const Error error = gate.keys().ReadTxn(gate.CallerOf(call.context()), *txn, &result);
  if (error != Error::kOk) return Fail(call, error);
  if (RefuseForMemory(call, result.body.size())) return;
  call.Reply(WithHeader(gate.Header(result.revision), std::move(result.body)));
}

void ReplyLateBody(Gate& gate, const base::ExecutorPool& lists, const net::UnaryCall& call,
                   std::unique_ptr<storage::AnswerCursor> body) {
  call.executor().Post([&gate, &lists, call, body = std::move(body)]() mutable {
    std::make_shared<UnaryResponse>(gate, lists, call)->StartWith(std::move(body));
  });
}

std::shared_ptr<RangeStreamHandler> RangeStreamHandler::New(Gate& gate, const base::ExecutorPool& lists,
                                                            std::shared_ptr<net::StreamCall> call,
                                                            std::string request, uint64_t max_chunk_bytes) {
  return std::make_shared<StreamedResponse>(gate, lists, std::move(call), std::move(request),
                                            max_chunk_bytes);
}

}  // namespace kvd::server
