// WatchResponses for one stream, as lists of encoded pieces. Responses and streams share the pieces. The
// transport joins them when it sends them, so a batch for many watchers of one event takes little more memory
// than the event.
//
// Thread-safety: thread-compatible. A batch may be built on one thread and used on another.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "base/bytes.h"

namespace kvd::server {

class ResponseBatch {
 public:
  // The length of gRPC's prefix, which precedes each response.
  static constexpr size_t kPrefixBytes = 5;

  ResponseBatch() = default;
  // `header` is the header field of all responses (EncodeHeader). The batch holds `counter` until all responses
  // have been encoded.
  explicit ResponseBatch(base::SharedBytes header, std::shared_ptr<const void> counter = nullptr)
      : header_(std::move(header)), counter_(std::move(counter)) {}

  // An empty batch with the same counter.
  ResponseBatch WithHeader(base::SharedBytes header) const {
    return ResponseBatch(std::move(header), counter_);
  }

  // Starts the next response, for this watch.
  void Begin(int64_t watch_id);
  // Adds an encoded field to the last response. Takes no memory if the response before it has the same
  // pieces.
  void Append(const base::SharedBytes& piece);
  // Sets `fragment` in the last response: the next one has more events of the same revision.
  void MarkFragment();

  bool empty() const { return responses_.empty(); }
  size_t count() const { return responses_.size(); }
  // Bytes of all encoded responses, with their prefixes.
  size_t size() const { return size_; }

  // Bytes of response `i`, without its prefix.
  size_t SizeOf(size_t i) const { return responses_[i].size; }
  // Bytes of the longest piece of all responses.
  size_t longest_piece() const { return longest_piece_; }
  // Appends the part of response `i` before its pieces, without the prefix.
  void AppendHead(size_t i, std::string& out) const;
  // Appends the pieces of response `i`.
  void AppendPieces(size_t i, std::string& out) const;
  // Visits the pieces of response `i`.
  void ForEachPiece(size_t i, absl::FunctionRef<void(const base::SharedBytes&)> visit) const;
  // Visits each response as one string, without its prefix. For readers within the process.
  void ForEach(absl::FunctionRef<void(std::string_view)> visit) const;

 private:
  struct Response {
    int64_t watch_id;
    uint32_t first;  // index of its first piece
    uint32_t pieces;
    uint32_t size;
    bool fragment;
  };

  base::SharedBytes header_;
  std::shared_ptr<const void> counter_;
  absl::InlinedVector<Response, 1> responses_;
  absl::InlinedVector<base::SharedBytes, 1> pieces_;
  size_t size_ = 0;
  size_t longest_piece_ = 0;
};

}  // namespace kvd::server
