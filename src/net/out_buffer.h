// The output of a connection or stream. Short pieces are copied into one buffer; long ones are kept as
// references.
//
// Thread-safety: thread-compatible.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "net/message.h"

namespace kvd::net {

class OutBuffer {
 public:
  // Pieces of at least this length are referenced, not copied.
  static constexpr size_t kReferenceBytes = 4096;

  void AppendCopy(std::string_view bytes) { copied_.append(bytes); }
  void Append(const Piece& piece, std::string_view part);
  void Append(Message message);

  size_t size() const { return copied_.size() + referenced_bytes_ - taken_bytes_; }
  bool empty() const { return size() == 0; }
  // The memory for copied bytes, which an empty buffer keeps.
  size_t capacity() const { return copied_.capacity(); }

  // Bytes that have been removed, here or from the buffer before, and are not freed yet, because the rest of their
  // message is here. Pieces that messages may share do not count.
  size_t pinned_bytes() const {
    return pinned_bytes_ + (part_taken_ > 0 && references_[references_taken_].is_own ? part_taken_ : 0);
  }

  // Stores the next bytes as at most `max` ranges and returns the number of ranges. They are valid until the
  // buffer changes. REQUIRES: max >= 2
  int Ranges(iovec* ranges, int max) const;
  // Removes the first `bytes` bytes.
  void Take(size_t bytes);
  // Moves the first `bytes` bytes to the end of `to`.
  void MoveTo(OutBuffer& to, size_t bytes);
  void Clear();
  // Frees the memory of an empty buffer, unless it is little.
  void Shrink();

 private:
  struct Reference {
    size_t at;  // after this many copied bytes
    Piece piece;
    std::string_view part;
    bool is_own = false;  // `part` is the end of a piece that no other message has
  };
  void Refer(const Piece& piece, std::string_view part, bool is_own);

  std::string copied_;
  std::vector<Reference> references_;
  size_t referenced_bytes_ = 0;
  size_t pinned_bytes_ = 0;  // of own pieces, before their `part`
  // Removed bytes stay in the members above until there are enough of them to clean up.
  size_t taken_bytes_ = 0;       // in all
  size_t copied_taken_ = 0;      // bytes of copied_
  size_t references_taken_ = 0;  // complete elements of references_
  size_t part_taken_ = 0;        // bytes of the next element of references_
};

}  // namespace kvd::net
