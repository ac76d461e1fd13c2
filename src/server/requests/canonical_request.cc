#include "server/requests/canonical_request.h"

#include "common/formats/parse_request.h"
#include "etcdserverpb/raft_internal.pb.h"

namespace kvd::server {
namespace {

// Protobuf would copy the value three times.
std::string EncodePlainPut(const storage::PutArgs& put) {
  using etcdserverpb::PutRequest;
  std::string out;
  if (!put.key.empty()) AppendBytesField(out, PutRequest::kKeyFieldNumber, put.key);
  if (!put.value.empty()) AppendBytesField(out, PutRequest::kValueFieldNumber, put.value);
  AppendInt64Field(out, PutRequest::kLeaseFieldNumber, put.lease);
  AppendBoolField(out, PutRequest::kPrevKvFieldNumber, put.prev_kv);
  AppendBoolField(out, PutRequest::kIgnoreValueFieldNumber, put.ignore_value);
  AppendBoolField(out, PutRequest::kIgnoreLeaseFieldNumber, put.ignore_lease);
  return out;
}

}  // namespace

std::optional<std::string_view> CanonicalRequest(const RequestView& request, std::string* buffer) {
  const RequestField field = request.field();
  if (request.result() != Decoded::kOk) return std::nullopt;
  if (field == RequestField::kTxn) return request.bytes();
  if (field == RequestField::kPut) {
    if (IsPlainPut(request.bytes())) return request.bytes();
    *buffer = EncodePlainPut(*request.put());
    return *buffer;
  }
  // All other requests are small, so protobuf encodes them again.
  etcdserverpb::InternalRaftRequest entry;
  std::string bytes;
  AppendBytesField(bytes, static_cast<uint32_t>(field), request.bytes());
  if (!ParseRequest(bytes, &entry)) return std::nullopt;
  entry.DiscardUnknownFields();
  bytes = entry.SerializeAsString();
  FieldReader fields(bytes);
  if (!fields.Next() || fields.field() != static_cast<uint32_t>(field)) return std::nullopt;
  *buffer = std::string(fields.bytes());
  return *buffer;
}

}  // namespace kvd::server
