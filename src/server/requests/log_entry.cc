#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

constexpr uint32_t kEntryId = 1;
constexpr uint32_t kEntryHeader = 100;
// etcdserverpb.RequestHeader
constexpr uint32_t kHeaderId = 1;
constexpr uint32_t kHeaderUser = 2;
constexpr uint32_t kHeaderAuthRevision = 3;

// Whether the entry is a bare etcdserverpb.Request: an ID, then the method in capital letters. An
// InternalRaftRequest may also have an ID and a field 2, but this one is a message, which begins with a tag.
bool IsBareV2Request(std::string_view entry) {
  FieldReader fields(entry);
  if (!fields.Next() || fields.field() != kEntryId || fields.type() != WireType::kVarint) return false;
  if (!fields.Next() || fields.field() != static_cast<uint32_t>(RequestField::kV2Request)) return false;
  return !fields.bytes().empty() && fields.bytes().front() >= 'A' && fields.bytes().front() <= 'Z';
}

void ReadHeader(std::string_view bytes, LogRequest* out) {
  FieldReader header(bytes);
  while (header.Next()) {
    if (header.field() == kHeaderId && header.varint() != 0) out->id = header.varint();
    if (header.field() == kHeaderUser && header.type() == WireType::kLength)
      out->caller.user = std::string(header.bytes());
    if (header.field() == kHeaderAuthRevision) out->caller.auth_revision = header.varint();
  }
}

void AppendEntryHeader(std::string& out, uint64_t id, const Caller& caller) {
  if (caller.user.empty()) {
    AppendLength(out, kEntryHeader, 1 + base::VarintSize(id));
    AppendVarintField(out, kHeaderId, id);
    return;
  }
  std::string header;
  AppendVarintField(header, kHeaderId, id);
  AppendBytesField(header, kHeaderUser, caller.user);
  AppendUint64Field(header, kHeaderAuthRevision, caller.auth_revision);
  AppendBytesField(out, kEntryHeader, header);
}

}  // namespace

std::string EncodeLogEntry(uint64_t id, RequestField field, std::string_view request, const Caller& caller) {
  std::string out;
  out.reserve(request.size() + 32);
  // An encoder writes the fields in the order of their numbers.
  const auto number = static_cast<uint32_t>(field);
  if (number > kEntryHeader) AppendEntryHeader(out, id, caller);
  AppendBytesField(out, number, request);
  if (number < kEntryHeader) AppendEntryHeader(out, id, caller);
  return out;
}

bool DecodeLogEntry(std::string_view entry, LogRequest* out) {
  *out = {};
  if (IsBareV2Request(entry)) {
    out->field = RequestField::kV2Request;
    out->request = entry;
    return true;
  }
  FieldReader fields(entry);
  while (fields.Next()) {
    if (fields.field() == kEntryId && fields.type() == WireType::kVarint) {
      if (out->id == 0) out->id = fields.varint();  // the header's ID has precedence
    } else if (fields.field() == kEntryHeader && fields.type() == WireType::kLength) {
      ReadHeader(fields.bytes(), out);
    } else if (fields.type() == WireType::kLength) {
      out->field = static_cast<RequestField>(fields.field());
      out->request = fields.bytes();
    }
  }
  return fields.ok();
}

}  // namespace kvd::server
