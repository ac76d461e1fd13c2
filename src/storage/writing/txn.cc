// Evaluates transactions, both on the apply path and for reads.
//
// Three steps: evaluate all compares, nested ones included, on the state before the transaction, which
// decides the branches; check all operations of these branches; run them in order. No operation can fail in
// the third step, so a transaction takes effect as a whole or not at all.

#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/key_interval_set.h"
#include "base/protobuf_wire.h"
#include "storage/store_impl.h"
#include "storage/writing/txn_answer.h"
#include "storage/writing/txn_compare.h"
#include "storage/writing/writer.h"

namespace kvd::storage {
namespace {

// Field numbers of PutResponse and DeleteRangeResponse.
enum { kPutPrevKv = 2, kDeleted = 2 };

// Appends a ResponseOp. `body` is the operation's response without its header.
void AppendResponseOp(std::string* out, uint32_t op_field, int64_t header_revision, std::string_view body) {
  std::string response = OpHeader(header_revision);
  response.append(body);
  std::string op;
  base::AppendBytesField(op, op_field, response);
  base::AppendBytesField(*out, kResponses, op);
}

StoreError CheckRange(const View& view, const RangeArgs& r) {
  if (r.revision == 0) return StoreError::kNone;
  if (r.revision > view.current) return StoreError::kFutureRevision;
  return r.revision < view.compact ? StoreError::kCompacted : StoreError::kNone;
}

// For each operation of a branch: true if it is a range that can be read after the commit with the same
// result. That holds for a range of an old revision, for one before all writes of the branch, and for one
// after them. A nested transaction counts as a write.
std::vector<bool> ReadableLater(const TxnOps& ops) {
  size_t first = ops.size(), last = 0;
  for (size_t i = 0; i < ops.size(); ++i) {
    if (ops[i].range() != nullptr) continue;
    first = std::min(first, i);
    last = i;
  }
  std::vector<bool> later;
  later.reserve(ops.size());
  for (size_t i = 0; i < ops.size(); ++i) {
    const RangeArgs* range = ops[i].range();
    later.push_back(range != nullptr && (i < first || i > last || range->revision > 0));
  }
  return later;
}

// The cost of examining one key, in bytes of records that take as long to read.
constexpr int64_t kKeyCost = 64;

class Evaluator {
 public:
  // `writer` is null for a transaction that only reads. `view` is the state before the transaction.
  Evaluator(const StoreImpl& store, Writer* writer, const View& view, bool wants_answer)
      : store_(store), writer_(writer), view_(view), wants_answer_(wants_answer) {}

  StoreError Run(const TxnArgs& request, OpResult* result) {
    ChooseBranches(request);
    if (writer_ != nullptr && DamageProbe::Found()) writer_->Spoil();
    size_t next = 0;
    StoreError error = Check(request, &next);
    if (error != StoreError::kNone) return error;
    result->succeeded = path_[0];
    if (writer_ != nullptr && wants_answer_) later_ = ReadableLater(request.branch(path_[0]));
    next = 0;
    error = Execute(request, &next, &result->body);
    if (too_long_) {
      result->body.clear();
      return StoreError::kResponseTooLong;
    }
    if (late_ != nullptr) {
      late_->AddBytes(std::exchange(result->body, {}));
      late_->SetRevision(writer_->header_revision());
      result->late_body = std::move(late_);
    }
    return error;
  }

 private:
  bool Holds(const CompareArgs& c) const {
    store_.stats().ranges.Add();
    TxnCompare compare(store_, view_, c);
    while (!compare.Step()) {
    }
    return compare.holds();
  }

  // Evaluates the compares, and appends the chosen branches to path_: this transaction, then the nested ones
  // of its branch.
  void ChooseBranches(const TxnArgs& request) {
    bool success = true;
    for (const CompareArgs& c : request.compares) {
      if (!Holds(c)) {
        success = false;
        break;
      }
    }
    path_.push_back(success);
    for (const TxnOp& op : request.branch(success)) {
      if (op.txn() != nullptr) ChooseBranches(*op.txn());
    }
  }

  StoreError CheckPut(const PutArgs& p) {
    if (StoreError error = writer_->CheckLease(p.lease); error != StoreError::kNone) return error;
    // The API's check for duplicate keys misses a delete with an open end, as etcd's does. If the put then
    // keeps the value of a key that was deleted, members of etcd crash. Here it is an error.
    if ((p.ignore_value || p.ignore_lease) &&
        (deleted_.Contains(p.key) || !store_.index().FindLive(view_, p.key))) {
      return StoreError::kKeyNotFound;
    }
    return StoreError::kNone;
  }

  StoreError Check(const TxnArgs& request, size_t* next) {
    for (const TxnOp& op : request.branch(path_[(*next)++])) {
      StoreError error = StoreError::kNone;
      if (const RangeArgs* range = op.range()) {
        error = CheckRange(view_, *range);
      } else if (const PutArgs* put = op.put()) {
        KVD_CHECK(writer_ != nullptr, "a put in a transaction that only reads");
        error = CheckPut(*put);
      } else if (const DeleteRangeArgs* deletion = op.delete_range()) {
        deleted_.Add(base::KeyInterval::FromRequest(deletion->key, deletion->range_end));
      } else if (const TxnArgs* nested = op.txn()) {
        error = Check(*nested, next);
      }
      if (error != StoreError::kNone) return error;
    }
    return StoreError::kNone;
  }

  // Runs the operations, and appends the fields of the TxnResponse except for its header.
  StoreError Execute(const TxnArgs& request, size_t* next, std::string* out) {
    const bool outermost = *next == 0;
    bool success = path_[(*next)++];
    if (wants_answer_) base::AppendInt64Field(*out, kSucceeded, success ? 1 : 0);
    size_t at = 0;
    for (const TxnOp& op : request.branch(success)) {
      StoreError error = StoreError::kNone;
      const bool may_be_late = outermost && at < later_.size() && later_[at];
      ++at;
      if (const RangeArgs* range = op.range()) {
        error =
            may_be_late && IsLong(*range, out->size()) ? Postpone(*range, out) : ExecuteRange(*range, out);
      } else if (const PutArgs* put = op.put()) {
        ExecutePut(*put, out);
      } else if (const DeleteRangeArgs* deletion = op.delete_range()) {
        ExecuteDelete(*deletion, out);
      } else if (const TxnArgs* nested = op.txn()) {
        error = ExecuteTxn(*nested, next, out);
      } else if (wants_answer_) {
        base::AppendBytesField(*out, kResponses, {});
      }
      if (error != StoreError::kNone) return error;
    }
    return StoreError::kNone;
  }

  // True if the response would be too long with this range. `answered` is its present size.
  bool IsLong(const RangeArgs& args, size_t answered) const {
    int64_t work = static_cast<int64_t>(answered);
    if (!args.range_end.empty()) {
      const RangeCost cost = store_.index().CostOf(args, /*with_bytes=*/true);
      work += cost.bytes + kKeyCost * (cost.keys_before + cost.keys_given);
    }
    return work > static_cast<int64_t>(store_.options().late_range_bytes);
  }

  // Adds the range to the late response, to be read when the response is sent.
  StoreError Postpone(const RangeArgs& args, std::string* out) {
    StoreError error;
    std::optional<View> now = store_.ViewAt(writer_->ViewNow(), args.revision, &error);
    KVD_CHECK(now.has_value(), "a checked range was refused");
    if (late_ == nullptr) late_ = std::make_unique<TxnAnswer>(store_.shared_from_this());
    late_->AddBytes(std::exchange(*out, {}));
    late_->AddRange(args, store_.ViewAfterCommit(*now));
    return StoreError::kNone;
  }

  StoreError ExecuteRange(const RangeArgs& args, std::string* out) {
    store_.stats().ranges.Add();
    if (writer_ != nullptr) writer_->CountRange();
    if (!wants_answer_) return StoreError::kNone;
    StoreError error;
    std::optional<View> view = writer_ ? store_.ViewAt(writer_->ViewNow(), args.revision, &error)
                                       : store_.ViewAt(view_, args.revision, &error);
    // The revision has been checked. In a transaction that only reads, a compaction may have removed it
    // since.
    if (!view) {
      KVD_CHECK(writer_ == nullptr, "a checked range was refused");
      return error;
    }
    RangeReader reader(store_, {.view = *std::move(view)}, args);
    const bool is_single = args.range_end.empty();
    if (writer_ != nullptr && !is_single && !HasRoomFor(reader.total_bytes())) return StoreError::kNone;
    std::string body;
    reader.AppendAll(&body);
    if (writer_ != nullptr && is_single && !HasRoomFor(body.size())) return StoreError::kNone;
    AppendResponseOp(out, kOpRange, reader.header_revision(), body);
    return StoreError::kNone;
  }

  // Counts what the apply thread reads for the response. When that is too much, the rest of the transaction
  // takes effect without a response.
  bool HasRoomFor(uint64_t bytes) {
    read_bytes_ += bytes;
    if (read_bytes_ <= store_.options().max_apply_response_bytes) return true;
    too_long_ = true;
    wants_answer_ = false;
    return false;
  }

  void ExecutePut(const PutArgs& request, std::string* out) {
    std::string prev_kv, body;
    bool wants_prev = wants_answer_ && request.prev_kv;
    StoreError error = writer_->Put(request, wants_prev ? &prev_kv : nullptr);
    KVD_CHECK(error == StoreError::kNone, "a checked put was refused");
    if (!wants_answer_ || !HasRoomFor(prev_kv.size())) return;
    if (!prev_kv.empty()) base::AppendBytesField(body, kPutPrevKv, prev_kv);
    AppendResponseOp(out, kOpPut, writer_->header_revision(), body);
  }

  void ExecuteDelete(const DeleteRangeArgs& request, std::string* out) {
    KVD_CHECK(writer_ != nullptr, "a delete in a transaction that only reads");
    std::string prev_kvs, body;
    bool wants_prev = wants_answer_ && request.prev_kv;
    int64_t deleted = writer_->Delete(base::KeyInterval::FromRequest(request.key, request.range_end),
                                      wants_prev ? &prev_kvs : nullptr);
    if (!wants_answer_ || !HasRoomFor(prev_kvs.size())) return;
    base::AppendInt64Field(body, kDeleted, deleted);
    body.append(prev_kvs);
    AppendResponseOp(out, kOpDeleteRange, writer_->header_revision(), body);
  }

  StoreError ExecuteTxn(const TxnArgs& request, size_t* next, std::string* out) {
    std::string body;
    StoreError error = Execute(request, next, &body);
    // As in etcd, the header of a nested transaction has no revision.
    if (wants_answer_) AppendResponseOp(out, kOpTxn, 0, body);
    return error;
  }

  const StoreImpl& store_;
  Writer* const writer_;
  const View& view_;
  bool wants_answer_;
  std::vector<bool> path_;           // for each transaction, in preorder: it takes the branch `success`
  base::KeyIntervalSet deleted_;     // by the operations checked so far
  std::vector<bool> later_;          // ReadableLater of the outermost branch
  std::unique_ptr<TxnAnswer> late_;  // null if no range was postponed
  uint64_t read_bytes_ = 0;          // for the response, by the apply thread
  bool too_long_ = false;            // the response
};

// The response to a transaction of ranges only, in slices. Prepare first evaluates the compares, one after
// the other.
class TxnReader final : public TxnAnswer {
 public:
  TxnReader(std::shared_ptr<const StoreImpl> store, View view, std::shared_ptr<const TxnArgs> request)
      : TxnAnswer(std::move(store)), view_(std::move(view)), request_(std::move(request)) {
    SetRevision(view_.current);
  }

  bool Prepare(StoreError* error) override {
    if (decided_) return TxnAnswer::Prepare(error);
    *error = StoreError::kNone;
    if (compare_ == nullptr && compared_ < request_->compares.size()) {
      compare_ = std::make_unique<TxnCompare>(store(), view_, request_->compares[compared_]);
    }
    if (compare_ != nullptr) {
      if (!compare_->Step()) return false;
      const bool holds = compare_->holds();
      compare_.reset();
      ++compared_;
      if (holds && compared_ < request_->compares.size()) return false;
      success_ = holds;
    }
    decided_ = true;
    *error = AddRanges();
    return *error != StoreError::kNone;
  }

 private:
  StoreError AddRanges() {
    std::string succeeded;
    base::AppendBoolField(succeeded, kSucceeded, success_);
    AddBytes(std::move(succeeded));
    for (const TxnOp& op : request_->branch(success_)) {
      KVD_CHECK(op.range() != nullptr, "only ranges are read in slices");
      const RangeArgs& args = *op.range();
      StoreError error = CheckRange(view_, args);
      if (error != StoreError::kNone) return error;
      std::optional<View> view = store().ViewAt(view_, args.revision, &error);
      if (!view) return error;
      AddRange(args, *std::move(view));
    }
    return StoreError::kNone;
  }

  const View view_;
  const std::shared_ptr<const TxnArgs> request_;
  std::unique_ptr<TxnCompare> compare_;  // the compare that is evaluated now
  size_t compared_ = 0;                  // compares that are done
  bool success_ = true;
  bool decided_ = false;
};

void Add(const RangeCost& cost, RangeCost* sum) {
  sum->keys_before += cost.keys_before;
  sum->keys_given += cost.keys_given;
  sum->bytes += cost.bytes;
  sum->held_bytes += cost.held_bytes;
}

RangeCost CostOfCompare(const StoreImpl& store, const CompareArgs& c) {
  const bool reads = c.reads_records();
  return store.index().CostOf({.key = c.key, .range_end = c.range_end, .keys_only = !reads}, reads);
}

// What is read for prev_kv, and the memory that the deletion takes until it is committed.
RangeCost CostOfDeleting(const StoreImpl& store, const DeleteRangeArgs& request) {
  // The event for watchers, the index entry, and the engine's batch. Measured with small keys.
  constexpr int64_t kDeletedKeyBytes = 420;
  if (!request.prev_kv && request.range_end.empty()) return {.held_bytes = kDeletedKeyBytes};
  const RangeArgs keys{.key = request.key, .range_end = request.range_end, .keys_only = !request.prev_kv};
  const RangeCost found = store.index().CostOf(keys, /*with_bytes=*/request.prev_kv);
  RangeCost cost = request.prev_kv ? found : RangeCost();
  cost.held_bytes = kDeletedKeyBytes * found.keys_given;
  return cost;
}

// The greater value of each field.
RangeCost Max(const RangeCost& a, const RangeCost& b) {
  return {std::max(a.keys_before, b.keys_before), std::max(a.keys_given, b.keys_given),
          std::max(a.bytes, b.bytes), std::max(a.held_bytes, b.held_bytes)};
}

// The reads on the apply thread. Ranges of the outermost transaction do not count if they can be read later.
RangeCost CostOfApplying(const StoreImpl& store, const TxnArgs& txn, bool outermost) {
  RangeCost sum;
  for (const CompareArgs& c : txn.compares) {
    if (!c.range_end.empty()) Add(CostOfCompare(store, c), &sum);
  }
  RangeCost most;
  for (const TxnOps* ops : {&txn.success, &txn.failure}) {
    RangeCost branch;
    std::vector<bool> later;
    for (size_t i = 0; i < ops->size(); ++i) {
      const TxnOp& op = (*ops)[i];
      if (op.txn() != nullptr) Add(CostOfApplying(store, *op.txn(), false), &branch);
      if (const PutArgs* put = op.put(); put != nullptr && put->prev_kv) {
        Add(store.index().CostOf({.key = put->key}, /*with_bytes=*/true), &branch);
      }
      if (op.delete_range() != nullptr) Add(CostOfDeleting(store, *op.delete_range()), &branch);
      const RangeArgs* range = op.range();
      if (range == nullptr) continue;
      if (outermost && later.empty()) later = ReadableLater(*ops);
      const bool is_late = outermost && later[i];
      if (is_late && range->sort_target != SortTarget::kValue) continue;
      const RangeCost cost = store.index().CostOf(*range, /*with_bytes=*/true);
      if (is_late) {
        branch.held_bytes += cost.held_bytes;
      } else {
        Add(cost, &branch);
      }
    }
    most = Max(most, branch);
  }
  Add(most, &sum);
  return sum;
}

}  // namespace

OpResult ApplyBatch::Txn(const TxnArgs& request, Answer answer) {
  Writer& writer = impl_->writer();
  OpResult result;
  writer.Begin();
  View before = writer.ViewNow();
  Evaluator evaluator(*impl_, &writer, before, answer == Answer::kFull);
  const DamageProbe probe;
  result.error = evaluator.Run(request, &result);
  if (probe.found()) result.error = StoreError::kDamaged;
  result.revision = writer.End();
  return result;
}

std::unique_ptr<AnswerCursor> Store::OpenTxn(std::shared_ptr<const TxnArgs> request) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  View view = impl->OpenCurrentView();
  return std::make_unique<TxnReader>(std::move(impl), std::move(view), std::move(request));
}

RangeCost Store::EstimateTxn(const TxnArgs& request) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  RangeCost sum;
  for (const CompareArgs& c : request.compares) Add(CostOfCompare(*impl, c), &sum);
  RangeCost branches[2];
  for (bool success : {true, false}) {
    for (const TxnOp& op : request.branch(success)) {
      if (op.range() == nullptr) continue;
      Add(impl->index().CostOf(*op.range(), /*with_bytes=*/true), &branches[success]);
    }
  }
  Add(Max(branches[0], branches[1]), &sum);
  sum.keys_before += impl->index().unpublished();
  return sum;
}

RangeCost Store::EstimateApply(const TxnArgs& request) const {
  return CostOfApplying(*Impl(), request, /*outermost=*/true);
}

void Store::ReadTxn(const TxnArgs& request, OpResult* result) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  const View view = impl->OpenCurrentView();
  size_t before = result->body.size();
  Evaluator evaluator(*impl, nullptr, view, /*wants_answer=*/true);
  result->error = evaluator.Run(request, result);
  if (!result->ok()) result->body.resize(before);
  result->revision = view.current;
}

}  // namespace kvd::storage
