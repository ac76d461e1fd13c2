// The data of a log entry: one request and who makes it, as an etcdserverpb.InternalRaftRequest (ETCD:
// api/etcdserverpb/raft_internal.proto). The request's bytes go into the log unchanged (canonical_request.h).
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/auth/caller.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {

// A decoded entry. `request` points into the entry's bytes.
struct LogRequest {
  uint64_t id = 0;                                // of the proposal (request_id.h); 0 if there is none
  RequestField field = RequestField::kNoRequest;  // any number: later versions have other requests
  std::string_view request;
  Caller caller;
};

// InternalRaftRequest{header{ID = id, username, auth_revision}, field = request}. The header has no username
// and no revision if `caller` is empty.
std::string EncodeLogEntry(uint64_t id, RequestField field, std::string_view request,
                           const Caller& caller = {});

// Reads what any member of the cluster may have written. False for bytes that are no protobuf message.
//
// Members of etcd 3.5 also write a bare etcdserverpb.Request, without the message around it, to publish
// themselves and the cluster version. It is returned as a kV2Request without an ID.
bool DecodeLogEntry(std::string_view entry, LogRequest* out);

}  // namespace kvd::server
