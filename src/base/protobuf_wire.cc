// The readers are too long to be inlined. Of a copy in each unit the linker would keep the first, which can be that
// of a unit with little optimisation (kvd_optimize_less).
#include "base/protobuf_wire.h"

namespace kvd::base {
namespace {

constexpr uint64_t kMaxTag = UINT32_MAX;

}  // namespace

bool ReadVarint(std::string_view* from, uint64_t* value) {
  // Most tags and lengths have one byte.
  if (!from->empty() && static_cast<unsigned char>(from->front()) < 0x80) {
    *value = static_cast<unsigned char>(from->front());
    from->remove_prefix(1);
    return true;
  }
  uint64_t result = 0;
  for (size_t i = 0; i < kMaxVarintBytes && i < from->size(); ++i) {
    const uint64_t byte = static_cast<unsigned char>((*from)[i]);
    result |= (byte & 0x7f) << (7 * i);
    if (byte < 0x80) {
      if (i + 1 == kMaxVarintBytes && byte > 1) return false;
      from->remove_prefix(i + 1);
      *value = result;
      return true;
    }
  }
  return false;
}

bool FieldReader::Read() {
  uint64_t tag = 0;
  if (!ReadVarint(&rest_, &tag) || tag >> 3 == 0 || tag > kMaxTag) return false;
  field_ = static_cast<uint32_t>(tag >> 3);
  type_ = static_cast<WireType>(tag & 7);
  bytes_ = {};
  switch (type_) {
    case WireType::kVarint:
      return ReadVarint(&rest_, &number_);
    case WireType::kFixed64:
      if (rest_.size() < 8) return false;
      number_ = LoadLittleEndian64(rest_.data());
      rest_.remove_prefix(8);
      return true;
    case WireType::kFixed32:
      if (rest_.size() < 4) return false;
      number_ = LoadLittleEndian32(rest_.data());
      rest_.remove_prefix(4);
      return true;
    case WireType::kLength:
      if (!ReadVarint(&rest_, &number_) || number_ > rest_.size()) return false;
      bytes_ = rest_.substr(0, number_);
      rest_.remove_prefix(number_);
      return true;
  }
  return false;  // a group, which no message of etcd has
}

}  // namespace kvd::base
