#include "server/requests/canonical_request.h"

#include "etcdserverpb/raft_internal.pb.h"
#include "server/requests/parse_request.h"

namespace kvd::server {

std::optional<std::string_view> CanonicalRequest(const RequestView& request, std::string* buffer) {
  const RequestField field = request.field();
  if (field == RequestField::kPut || request.txn() != nullptr) return request.bytes();
  if (field == RequestField::kTxn) return std::nullopt;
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
