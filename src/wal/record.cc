#include "wal/record.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/protobuf_wire.h"

namespace kvd::wal {
namespace {

constexpr size_t kKeptBufferBytes = 4 << 20;
constexpr uint64_t kLengthMask = (uint64_t{1} << 56) - 1;

using base::AppendLength;
using base::AppendVarintField;
using base::FieldReader;
using base::WireType;

// Stores the current field if it has this number and type; otherwise returns false.
template <class Integer>
bool Varint(const FieldReader& reader, uint32_t field, Integer* out) {
  if (reader.field() != field || reader.type() != WireType::kVarint) return false;
  *out = Integer(reader.varint());
  return true;
}
bool Bytes(const FieldReader& reader, uint32_t field, std::string_view* out) {
  if (reader.field() != field || reader.type() != WireType::kLength) return false;
  *out = reader.bytes();
  return true;
}

}  // namespace

bool ParseFrameHeader(std::string_view bytes, FrameHeader* header) {
  const uint64_t field = base::LoadLittleEndian64(bytes.data());
  const uint64_t top = field >> 56;
  header->record_bytes = field & kLengthMask;
  header->padding_bytes = top & 0x7;
  return top == 0 || (top & ~uint64_t{0x7}) == 0x80;
}

bool DecodeRecord(std::string_view bytes, Record* record) {
  *record = Record();
  uint64_t type = 0;
  uint64_t crc = 0;
  FieldReader reader(bytes);
  while (reader.Next()) {
    Varint(reader, 1, &type) || Varint(reader, 2, &crc) || Bytes(reader, 3, &record->data);
  }
  record->type = static_cast<RecordType>(type);
  record->crc = static_cast<uint32_t>(crc);
  return reader.ok();
}

bool DecodeEntry(std::string_view bytes, Entry* entry) {
  *entry = Entry();
  uint64_t type = 0;
  std::string_view data;
  FieldReader reader(bytes);
  while (reader.Next()) {
    Varint(reader, 1, &type) || Varint(reader, 2, &entry->term) || Varint(reader, 3, &entry->index) ||
        Bytes(reader, 4, &data);
  }
  entry->type = static_cast<int32_t>(type);
  entry->data = base::SharedBytes::Copy(data);
  return reader.ok();
}

bool DecodeEntryPosition(std::string_view bytes, Index* index, Term* term) {
  *index = 0;
  *term = 0;
  FieldReader reader(bytes);
  while (reader.Next()) Varint(reader, 2, term) || Varint(reader, 3, index);
  return reader.ok();
}

bool DecodeHardState(std::string_view bytes, HardState* state) {
  *state = HardState();
  FieldReader reader(bytes);
  while (reader.Next()) {
    Varint(reader, 1, &state->term) || Varint(reader, 2, &state->vote) || Varint(reader, 3, &state->commit);
  }
  return reader.ok();
}

bool DecodeSnapshotMarker(std::string_view bytes, SnapshotMarker* marker) {
  *marker = SnapshotMarker();
  std::string_view conf_state;
  FieldReader reader(bytes);
  while (reader.Next()) {
    Varint(reader, 1, &marker->index) || Varint(reader, 2, &marker->term) || Bytes(reader, 3, &conf_state);
  }
  marker->conf_state = std::string(conf_state);
  return reader.ok();
}

bool DecodeWriteStart(const Record& record, uint64_t* offset) {
  if (record.type != RecordType::kCrc || record.data.size() != sizeof *offset) return false;
  *offset = base::LoadLittleEndian64(record.data.data());
  return true;
}

void RecordEncoder::AppendFrame(RecordType type, std::string_view head, std::string_view tail) {
  // The checksum in a crc record does not cover the record's own data.
  if (type != RecordType::kCrc) crc_ = base::Crc32c(base::Crc32c(crc_, head), tail);
  const size_t data_bytes = head.size() + tail.size();
  base::FieldHeads<3> fields;
  fields.Varint(1, static_cast<uint64_t>(type)).Varint(2, crc_);
  if (data_bytes > 0) fields.Length(3, data_bytes);
  const uint64_t length = fields.view().size() + data_bytes;
  const uint64_t padding = (kFrameAlignment - length % kFrameAlignment) % kFrameAlignment;
  char header[kFrameHeaderBytes];
  base::StoreLittleEndian64(header, padding == 0 ? length : length | (0x80 | padding) << 56);
  buffer_.append(header, sizeof header).append(fields.view()).append(head).append(tail).append(padding, '\0');
}

void RecordEncoder::AppendWriteStart(uint64_t offset) {
  char data[sizeof offset];
  base::StoreLittleEndian64(data, offset);
  AppendFrame(RecordType::kCrc, std::string_view(data, sizeof data), {});
}

void RecordEncoder::AppendEntry(const Entry& entry) {
  base::FieldHeads<4> head;
  // A negative type is sign-extended, as protobuf's int32 is.
  head.Varint(1, static_cast<uint64_t>(int64_t{entry.type})).Varint(2, entry.term).Varint(3, entry.index);
  if (!entry.data.empty()) head.Length(4, entry.data.size());
  AppendFrame(RecordType::kEntry, head.view(), entry.data.view());
}

void RecordEncoder::AppendHardState(const HardState& state) {
  base::FieldHeads<3> data;
  data.Varint(1, state.term).Varint(2, state.vote).Varint(3, state.commit);
  AppendFrame(RecordType::kState, data.view(), {});
}

void RecordEncoder::AppendSnapshotMarker(const SnapshotMarker& marker) {
  std::string data;
  AppendVarintField(data, 1, marker.index);
  AppendVarintField(data, 2, marker.term);
  if (!marker.conf_state.empty()) AppendLength(data, 3, marker.conf_state.size());
  AppendFrame(RecordType::kSnapshot, data, marker.conf_state);
}

void RecordEncoder::ClearBuffer() {
  buffer_.clear();
  if (buffer_.capacity() > kKeptBufferBytes) buffer_.shrink_to_fit();
}

}  // namespace kvd::wal
