#include "wal/segment_writer.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

#include "base/sites.h"

namespace kvd::wal {
namespace {

using base::kDirectAlignment;

uint64_t BlocksFor(uint64_t bytes) {
  return (bytes + kDirectAlignment - 1) / kDirectAlignment;
}

uint64_t BlockEnd(uint64_t offset) {
  return BlocksFor(offset) * kDirectAlignment;
}

uint64_t BlockBegin(uint64_t offset) {
  return offset - offset % kDirectAlignment;
}

// Never written, so it takes no memory. A constant would take space in the program's file.
alignas(kDirectAlignment) char zero_blocks[SegmentWriter::kMostZeroBytes];

}  // namespace

SegmentWriter::SegmentWriter(std::unique_ptr<base::File> file)
    : file_(std::move(file)),
      direct_io_(dynamic_cast<base::DirectIo*>(file_.get())),
      allocated_(file_->Size().value_or(0)),
      overwrites_in_place_(SetDirect(true)) {
  SetDirect(false);
}

std::string_view SegmentWriter::ZerosAfter(uint64_t offset, size_t bytes) const {
  const uint64_t begin = std::max(prepared_, BlockEnd(offset));
  const uint64_t end = BlockBegin(std::min(offset + std::min(bytes, kMostZeroBytes), allocated_));
  return {zero_blocks, overwrites_in_place_ && end > begin ? end - begin : 0};
}

absl::Status SegmentWriter::Write(uint64_t offset, std::string_view data, bool may_be_direct,
                                  size_t zero_bytes) {
  const uint64_t end = offset + data.size();
  const std::string_view zeros = ZerosAfter(end, end > prepared_ ? zero_bytes : 0);
  if (!zeros.empty()) KVD_PROBE("wal/blocks prepared with a write");
  // Also if the write fails. Its repetition then needs no disk space for zeros.
  prepared_ = std::max(prepared_, BlockEnd(end) + zeros.size());
  const bool fits = data.size() <= kMostDirectBytes && BlockEnd(end) <= allocated_;
  was_direct_ = may_be_direct && fits && SetDirect(true) && LoadHead(offset);
  if (was_direct_) return WriteBlocks(offset, data, zeros);
  SetDirect(false);
  head_end_.reset();
  return file_->WriteAt(offset, {data, {zero_blocks, zeros.empty() ? 0 : BlockEnd(end) - end}, zeros});
}

bool SegmentWriter::Prepare(uint64_t offset, size_t zero_bytes) {
  const std::string_view zeros = ZerosAfter(offset, zero_bytes);
  if (zeros.empty()) return false;
  KVD_PROBE("wal/blocks prepared in a pause");
  const uint64_t begin = std::max(prepared_, BlockEnd(offset));
  prepared_ = begin + zeros.size();
  return file_->WriteAt(begin, zeros).ok();
}

void SegmentWriter::WriteBack(uint64_t end) {
  constexpr uint64_t kStepBytes = uint64_t{1} << 20;
  if (direct_io_ == nullptr || end < written_back_ + kStepBytes) return;
  // The next write changes the last block again, and might have to wait for it.
  written_back_ = BlockBegin(end);
  direct_io_->WriteBack(written_back_, /*paced=*/false).IgnoreError();
}

absl::Status SegmentWriter::Truncate(uint64_t size) {
  allocated_ = std::min(allocated_, size);
  return file_->Truncate(size);
}

bool SegmentWriter::LoadHead(uint64_t offset) {
  if (head_end_ == offset) return true;
  const size_t length = offset % kDirectAlignment;
  std::string head;
  SetDirect(false);
  if (!file_->ReadAt(offset - length, length, &head).ok() || head.size() != length) return false;
  std::copy(head.begin(), head.end(), blocks_.front().bytes);
  head_end_ = offset;
  return SetDirect(true);
}

absl::Status SegmentWriter::WriteBlocks(uint64_t offset, std::string_view data, std::string_view zeros) {
  KVD_PROBE("wal/direct write");
  const size_t head = offset % kDirectAlignment;
  const size_t used = head + data.size();
  const size_t count = BlocksFor(used);
  if (blocks_.size() < count) blocks_.resize(count);
  char* const bytes = reinterpret_cast<char*>(blocks_.data());
  std::copy(data.begin(), data.end(), bytes + head);
  std::fill(bytes + used, bytes + count * kDirectAlignment, '\0');
  absl::Status written = file_->WriteAt(offset - head, {{bytes, count * kDirectAlignment}, zeros});
  if (!written.ok()) return written;
  const size_t next_head = used % kDirectAlignment;
  std::memmove(bytes, bytes + used - next_head, next_head);
  head_end_ = offset + data.size();
  return absl::OkStatus();
}

}  // namespace kvd::wal
