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

}  // namespace

SegmentWriter::SegmentWriter(std::unique_ptr<base::File> file)
    : file_(std::move(file)),
      direct_io_(dynamic_cast<base::DirectIo*>(file_.get())),
      allocated_(file_->Size().value_or(0)) {}

absl::Status SegmentWriter::Write(uint64_t offset, std::string_view data, bool may_be_direct) {
  const bool fits =
      data.size() <= kMostDirectBytes && BlocksFor(offset + data.size()) * kDirectAlignment <= allocated_;
  was_direct_ = may_be_direct && fits && SetDirect(true) && LoadHead(offset);
  if (was_direct_) return WriteBlocks(offset, data);
  SetDirect(false);
  head_end_.reset();
  return file_->WriteAt(offset, data);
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

absl::Status SegmentWriter::WriteBlocks(uint64_t offset, std::string_view data) {
  KVD_PROBE("wal/direct write");
  const size_t head = offset % kDirectAlignment;
  const size_t used = head + data.size();
  const size_t count = BlocksFor(used);
  if (blocks_.size() < count) blocks_.resize(count);
  char* const bytes = reinterpret_cast<char*>(blocks_.data());
  std::copy(data.begin(), data.end(), bytes + head);
  std::fill(bytes + used, bytes + count * kDirectAlignment, '\0');
  absl::Status written = file_->WriteAt(offset - head, std::string_view(bytes, count * kDirectAlignment));
  if (!written.ok()) return written;
  const size_t next_head = used % kDirectAlignment;
  std::memmove(bytes, bytes + used - next_head, next_head);
  head_end_ = offset + data.size();
  return absl::OkStatus();
}

}  // namespace kvd::wal
