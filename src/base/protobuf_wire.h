// Reads and writes protobuf's wire format without the protobuf library. For hot paths: log entries, stored
// records, and requests and responses whose bytes are passed on unchanged.
//
// Thread-safety: pure functions; a FieldReader is thread-compatible.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace kvd::base {

// As in protobuf's encoding specification.
enum class WireType : uint32_t { kVarint = 0, kFixed64 = 1, kLength = 2, kFixed32 = 5 };

inline constexpr size_t kMaxVarintBytes = 10;

inline size_t VarintSize(uint64_t value) {
  return value == 0 ? 1 : (static_cast<size_t>(64 - __builtin_clzll(value)) + 6) / 7;
}

// Writes VarintSize(value) bytes and returns the position after them.
inline char* PutVarint(char* to, uint64_t value) {
  while (value >= 0x80) {
    *to++ = static_cast<char>(value | 0x80);
    value >>= 7;
  }
  *to++ = static_cast<char>(value);
  return to;
}

inline void AppendVarint(std::string& out, uint64_t value) {
  char bytes[kMaxVarintBytes];
  out.append(bytes, static_cast<size_t>(PutVarint(bytes, value) - bytes));
}

// Removes a varint from the front of *from. False, with *from unchanged, if *from does not start with a
// varint of at most 64 bits. (Go's decoders refuse longer ones too.)
bool ReadVarint(std::string_view* from, uint64_t* value);

inline void AppendTag(std::string& out, uint32_t field, WireType type) {
  AppendVarint(out, uint64_t{field} << 3 | static_cast<uint32_t>(type));
}

// Up to kFields numbers and lengths of fields, encoded on the stack. One append of them all is cheaper than many.
template <size_t kFields>
class FieldHeads {
 public:
  FieldHeads& Varint(uint32_t field, uint64_t value) { return Add(field, WireType::kVarint, value); }
  FieldHeads& Length(uint32_t field, size_t bytes) { return Add(field, WireType::kLength, bytes); }
  std::string_view view() const { return {bytes_, size_}; }

 private:
  FieldHeads& Add(uint32_t field, WireType type, uint64_t value) {
    char* const at = PutVarint(bytes_ + size_, uint64_t{field} << 3 | static_cast<uint32_t>(type));
    size_ = static_cast<size_t>(PutVarint(at, value) - bytes_);
    return *this;
  }

  char bytes_[kFields * 2 * kMaxVarintBytes];
  size_t size_ = 0;
};

// Appends a field, also if its value is 0, as proto2 does for required fields.
inline void AppendVarintField(std::string& out, uint32_t field, uint64_t value) {
  out.append(FieldHeads<1>().Varint(field, value).view());
}

// Appends a field unless its value is 0, as proto3 does.
inline void AppendUint64Field(std::string& out, uint32_t field, uint64_t value) {
  if (value != 0) AppendVarintField(out, field, value);
}
inline void AppendInt64Field(std::string& out, uint32_t field, int64_t value) {
  AppendUint64Field(out, field, static_cast<uint64_t>(value));
}
inline void AppendBoolField(std::string& out, uint32_t field, bool value) {
  AppendUint64Field(out, field, value ? 1 : 0);
}

// Appends the tag and length of a field. The caller appends its `bytes` bytes.
inline void AppendLength(std::string& out, uint32_t field, size_t bytes) {
  out.append(FieldHeads<1>().Length(field, bytes).view());
}

// Appends a field of type bytes, string or message, also if it is empty.
inline void AppendBytesField(std::string& out, uint32_t field, std::string_view value) {
  AppendLength(out, field, value.size());
  out.append(value);
}

// The size of what AppendBytesField appends for `bytes` bytes, if the field number is at most 15.
inline size_t BytesFieldSize(size_t bytes) {
  return 1 + VarintSize(bytes) + bytes;
}

// Iterates over the fields of an encoded message. bytes() points into the message.
//
//   FieldReader reader(message);
//   while (reader.Next()) {
//     if (reader.field() == 1) key = reader.bytes();
//   }
//   if (!reader.ok()) return InvalidMessage();
class FieldReader {
 public:
  explicit FieldReader(std::string_view message) : rest_(message) {}

  // Moves to the next field. False at the end of the message, and at an encoding error: then ok() is false.
  bool Next() {
    if (rest_.empty() || !ok_) return false;
    ok_ = Read();
    return ok_;
  }
  bool ok() const { return ok_; }

  uint32_t field() const { return field_; }
  WireType type() const { return type_; }
  uint64_t varint() const { return number_; }        // kVarint, kFixed64, kFixed32
  std::string_view bytes() const { return bytes_; }  // kLength

 private:
  bool Read();

  std::string_view rest_;
  std::string_view bytes_;
  uint64_t number_ = 0;
  uint32_t field_ = 0;
  WireType type_ = WireType::kVarint;
  bool ok_ = true;
};

// The value of a field of type kLength; empty if the message does not have it. Of a field that occurs more than
// once the last value counts, as for protobuf's own parsers.
inline std::string_view BytesOf(std::string_view message, uint32_t field) {
  std::string_view last;
  for (FieldReader reader(message); reader.Next();) {
    if (reader.field() == field && reader.type() == WireType::kLength) last = reader.bytes();
  }
  return last;
}

}  // namespace kvd::base
