#include "storage/writing/txn_answer.h"

#include <algorithm>
#include <utility>

#include "base/protobuf_wire.h"

namespace kvd::storage {

std::string OpHeader(int64_t revision) {
  std::string header, field;
  base::AppendInt64Field(header, kHeaderRevision, revision);
  base::AppendBytesField(field, kHeader, header);
  return field;
}

void TxnAnswer::AddBytes(std::string bytes) {
  if (!bytes.empty()) parts_.push_back({.bytes = std::move(bytes)});
}

void TxnAnswer::AddRange(const RangeArgs& args, View view) {
  parts_.push_back({.has_range = true,
                    .key = std::string(args.key),
                    .range_end = std::string(args.range_end),
                    .args = args,
                    .view = std::move(view)});
}

std::unique_ptr<RangeReader> TxnAnswer::Open(const Part& part) const {
  IntervalView view{.view = part.view.Unpinned()};
  RangeArgs args = part.args;
  args.key = part.key;
  args.range_end = part.range_end;
  const base::KeyInterval interval = base::KeyInterval::FromRequest(args.key, args.range_end);
  view.size = store_->index().Measure(view.view, interval, ListsAllRecords(interval, args));
  return std::make_unique<RangeReader>(*store_, std::move(view), args);
}

// Appends the headers of the range's response to the bytes before it, since they contain its length.
void TxnAnswer::Measure(Part& part) {
  if (part.has_range) {
    const std::unique_ptr<RangeReader> reader = Open(part);
    const std::string header = OpHeader(reader->header_revision());
    std::string tail;
    reader->AppendTail(&tail);
    const uint64_t records = reader->total_bytes();
    const uint64_t response = header.size() + records + tail.size();
    base::AppendLength(part.bytes, kResponses, base::BytesFieldSize(response));
    base::AppendLength(part.bytes, kOpRange, response);
    part.bytes += header;
    total_ += records + tail.size();
  }
  total_ += part.bytes.size();
}

bool TxnAnswer::Prepare(StoreError* error) {
  *error = StoreError::kNone;
  if (measured_ < parts_.size()) Measure(parts_[measured_++]);
  return measured_ == parts_.size();
}

void TxnAnswer::Read(size_t max_bytes, std::string* out) {
  const size_t stop = out->size() + max_bytes;
  while (!done() && out->size() < stop) {
    Part& part = parts_[at_];
    if (given_ < part.bytes.size()) {
      const size_t n = std::min(part.bytes.size() - given_, stop - out->size());
      out->append(part.bytes, given_, n);
      given_ += n;
      continue;
    }
    if (part.has_range) {
      if (reader_ == nullptr) reader_ = Open(part);
      if (!reader_->done()) {
        reader_->Next(0, stop - out->size(), out);
        continue;
      }
      reader_->AppendTail(out);
      reader_.reset();
    }
    part = {};
    ++at_;
    given_ = 0;
  }
}

void TxnAnswer::ReleaseIterator() {
  if (reader_ != nullptr) reader_->ReleaseIterator();
}

}  // namespace kvd::storage
