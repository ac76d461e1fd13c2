// Reads and watches of keys. Each function checks whether its caller may read the keys.
//
// Thread-safety: thread-safe. Ownership: borrows the node.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/metrics.h"
#include "common/errors/error.h"
#include "server/auth/auth_store.h"
#include "server/watch/watch_stream.h"
#include "storage/requests.h"
#include "storage/writing/txn_args.h"

namespace kvdpb {
class LimitsResponse;
}
namespace kvd::storage {
struct KeySpace;
class RangeCursor;
struct RangeCost;
}  // namespace kvd::storage

namespace kvd {
struct WriteLimit;
}

namespace kvd::server {

class NodeWithFeatures;

class KeyGate {
 public:
  explicit KeyGate(NodeWithFeatures& node) : node_(node) {}

  // --- Reads of the state that this member has applied. ---
  // For a linearizable read call them from the callback of Gate::LinearizableRead.
  // Errors: kCompacted, kFutureRevision, kUserEmpty, kPermissionDenied, kAuthOldRevision.

  Error Range(const Caller& caller, const storage::RangeArgs& args, storage::OpResult* result) const;
  // The result reads one revision, in slices.
  ErrorOr<std::unique_ptr<storage::RangeCursor>> OpenRange(const Caller& caller,
                                                           const storage::RangeArgs& args) const;
  // REQUIRES: the transaction holds ranges only.
  Error ReadTxn(const Caller& caller, const storage::TxnArgs& txn, storage::OpResult* result) const;
  ErrorOr<std::unique_ptr<storage::AnswerCursor>> OpenTxn(const Caller& caller,
                                                          std::shared_ptr<const storage::TxnArgs> txn) const;

  // The room that the keys with a prefix take, some hundred keys at a time: see storage::Store::VisitSpace.
  // REQUIRES: `visit` does not use the gate.
  ErrorOr<bool> VisitSpace(
      const Caller& caller, std::string_view prefix, std::string* resume,
      absl::FunctionRef<void(std::string_view key, const storage::KeySpace& space)> visit) const;

  // Whether the caller may know the limit's use (usage.proto).
  bool MaySee(const Caller& caller, const WriteLimit& limit) const;
  // Those limits, without a header.
  kvdpb::LimitsResponse Limits(const Caller& caller) const;

  // Whether the caller has the permission for every operation of the transaction.
  Error CheckTxn(const Caller& caller, const storage::TxnArgs& txn) const;

  // --- What a request would cost, in O(log n) (storage/store.h). ---

  storage::RangeCost EstimateRange(const storage::RangeArgs& args) const;
  size_t RecordBytes(std::string_view key) const;
  storage::RangeCost EstimateTxn(const storage::TxnArgs& txn) const;
  storage::RangeCost EstimateApply(const storage::TxnArgs& txn) const;

  // A connection's thread makes reads of no more keys and bytes: to use another thread would cost more.
  // kShortReadBytes fits two records of the largest size that is allowed by default.
  static constexpr int64_t kShortListKeys = 1024;
  static constexpr int64_t kShortReadBytes = int64_t{3} << 20;
  static bool IsLong(const storage::RangeCost& cost);

  int64_t current_revision() const;
  int64_t compact_revision() const;  // -1: never compacted

  // --- Watches. ---

  // Opens a stream of watches (watch_stream.h). `caller` is called for each watch that the client creates, on
  // the watch executor, since users and roles may change while the stream is open. A watch ends when its user
  // loses the permission for it. When authentication is turned on, the stream ends unless `caller` may have all
  // its watches.
  // `on_watch`: is told there which keys the caller wants to watch, and why it may not, if so.
  using OnWatch = std::function<void(const Caller&, const base::KeyInterval& keys, Error refused)>;
  std::unique_ptr<WatchStream> Watch(std::function<Caller()> caller, std::shared_ptr<WatchSink> sink,
                                     OnWatch on_watch = nullptr);
  // Only for an administrator.
  std::vector<WatchLag> WatchLags() const;
  // A stream of watches gets no events while its sink has more queued bytes than this.
  size_t max_queued_watch_bytes() const;

  // --- For the metrics: transactions that only read, and how long they took. ---

  void CountReadTxn(bool ok, base::Nanos took) { (ok ? read_txns_ : failed_read_txns_).Observe(took); }
  const base::Histogram& read_txns(bool ok) const { return ok ? read_txns_ : failed_read_txns_; }

 private:
  NodeWithFeatures& node_;
  base::Histogram read_txns_{base::ExponentialBounds(0.001, 2, 14)};
  base::Histogram failed_read_txns_{base::ExponentialBounds(0.001, 2, 14)};
};

}  // namespace kvd::server
