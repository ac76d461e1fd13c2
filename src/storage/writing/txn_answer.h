// The response to a transaction with long ranges, which are read when the response is sent. It is a sequence
// of parts: bytes that are known already, and ranges, each with the view that it has to read.
//
// Thread-compatible. Ownership: keeps the store alive, and pins the revisions of its views.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "storage/reading/range_reader.h"
#include "storage/store_impl.h"

namespace kvd::storage {

// Field numbers of TxnResponse and of ResponseHeader.
enum TxnResponseField { kHeader = 1, kHeaderRevision = 3, kSucceeded = 2, kResponses = 3 };
// Field numbers of ResponseOp and of RequestOp.
enum TxnOpField { kOpRange = 1, kOpPut = 2, kOpDeleteRange = 3, kOpTxn = 4 };

// The encoded header field of a response within a TxnResponse.
std::string OpHeader(int64_t revision);

class TxnAnswer : public AnswerCursor {
 public:
  explicit TxnAnswer(std::shared_ptr<const StoreImpl> store) : store_(std::move(store)) {}

  // These add the fields of the TxnResponse, in order. To be called before Prepare.
  void AddBytes(std::string bytes);
  void AddRange(const RangeArgs& args, View view);
  void SetRevision(int64_t revision) { revision_ = revision; }

  // Each call computes the size of one range.
  bool Prepare(StoreError* error) override;
  int64_t header_revision() const override { return revision_; }
  uint64_t total_bytes() const override { return total_; }
  bool done() const override { return at_ == parts_.size(); }
  void Read(size_t max_bytes, std::string* out) override;
  void AppendTail(std::string*) const override {}
  void ReleaseIterator() override;

 protected:
  const StoreImpl& store() const { return *store_; }

 private:
  // Bytes, and the range that follows them, if has_range.
  struct Part {
    std::string bytes = {};
    bool has_range = false;
    std::string key = {};
    std::string range_end = {};
    RangeArgs args = {};
    View view = {};
  };

  std::unique_ptr<RangeReader> Open(const Part& part) const;
  void Measure(Part& part);

  const std::shared_ptr<const StoreImpl> store_;
  std::vector<Part> parts_;
  size_t measured_ = 0;  // the parts whose size is known
  uint64_t total_ = 0;
  int64_t revision_ = 0;

  size_t at_ = 0;                        // the part that is read now
  size_t given_ = 0;                     // how many of its bytes have been read
  std::unique_ptr<RangeReader> reader_;  // of its range; null: not begun
};

}  // namespace kvd::storage
