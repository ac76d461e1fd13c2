#include "common/formats/parse_request.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>

#include <limits>
#include <string>

#include "base/protobuf_wire.h"

namespace kvd {
namespace {

using base::WireType;

constexpr uint64_t kGroupStart = 3;
constexpr uint64_t kGroupEnd = 4;

uint64_t TypeOf(uint64_t tag) {
  return tag & 7;
}

bool SkipBytes(uint64_t bytes, std::string_view* from) {
  if (bytes > from->size()) return false;
  from->remove_prefix(bytes);
  return true;
}

// Removes the rest of the field that `tag` begins. As etcd's decoder, it counts the open groups, and does not
// compare their numbers.
bool SkipField(uint64_t tag, std::string_view* from) {
  uint64_t open_groups = 0;
  while (true) {
    uint64_t number = 0;
    switch (TypeOf(tag)) {
      case static_cast<uint64_t>(WireType::kVarint):
        if (!base::ReadVarint(from, &number)) return false;
        break;
      case static_cast<uint64_t>(WireType::kFixed64):
        if (!SkipBytes(8, from)) return false;
        break;
      case static_cast<uint64_t>(WireType::kLength):
        if (!base::ReadVarint(from, &number) || !SkipBytes(number, from)) return false;
        break;
      case static_cast<uint64_t>(WireType::kFixed32):
        if (!SkipBytes(4, from)) return false;
        break;
      case kGroupStart:
        ++open_groups;
        break;
      case kGroupEnd:
        if (open_groups == 0) return false;
        --open_groups;
        break;
      default:
        return false;
    }
    if (open_groups == 0) return true;
    if (!base::ReadVarint(from, &tag)) return false;
  }
}

// Writes one field of `size` bytes that protobuf skips. With a field of the same size, the messages around it
// keep their lengths. REQUIRES: size >= 2.
void WriteFiller(char* to, size_t size) {
  // No request has a field 15 with a length.
  constexpr uint32_t kFillerField = 15;
  *to++ = static_cast<char>(kFillerField << 3 | static_cast<uint32_t>(WireType::kLength));
  --size;
  // Some sizes need a length with more bytes than its value.
  size_t length_bytes = 1;
  while (size - length_bytes >= uint64_t{1} << (7 * length_bytes)) ++length_bytes;
  uint64_t length = size - length_bytes;
  for (size_t i = 1; i < length_bytes; ++i, length >>= 7) *to++ = static_cast<char>(length | 0x80);
  *to = static_cast<char>(length);
}

// Replaces the unknown fields of a message, which is changed in place.
bool ReplaceUnknownFields(const google::protobuf::Descriptor& type, int max_levels, char* message,
                          size_t size) {
  if (max_levels < 0) return false;
  std::string_view rest(message, size);
  while (!rest.empty()) {
    char* const field_start = message + (size - rest.size());
    uint64_t tag = 0;
    if (!base::ReadVarint(&rest, &tag) || tag >> 3 == 0) return false;
    std::string_view value = rest;
    if (!SkipField(tag, &rest)) return false;
    char* const field_end = message + (size - rest.size());
    const google::protobuf::FieldDescriptor* field = tag <= std::numeric_limits<uint32_t>::max()
                                                         ? type.FindFieldByNumber(static_cast<int>(tag >> 3))
                                                         : nullptr;
    if (field == nullptr || TypeOf(tag) == kGroupStart) {
      WriteFiller(field_start, static_cast<size_t>(field_end - field_start));
    } else if (field->message_type() != nullptr && TypeOf(tag) == static_cast<uint64_t>(WireType::kLength)) {
      uint64_t length = 0;
      base::ReadVarint(&value, &length);
      if (!ReplaceUnknownFields(*field->message_type(), max_levels - 1, field_end - length, length))
        return false;
    }
  }
  return true;
}

bool Parse(std::string_view bytes, int max_levels, google::protobuf::Message* out) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  in.SetRecursionLimit(max_levels);
  return out->ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

}  // namespace

bool ParseRequest(std::string_view request, google::protobuf::Message* out, int max_levels) {
  if (Parse(request, max_levels, out)) return true;
  std::string known(request);
  return ReplaceUnknownFields(*out->GetDescriptor(), max_levels, known.data(), known.size()) &&
         Parse(known, max_levels, out);
}

}  // namespace kvd
