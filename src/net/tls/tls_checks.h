// Checks of a TlsContext between its handshakes: whether its files would serve a new connection, and whether they
// still admit the open ones. All functions but FileVersion first read the files that have changed.
//
// Thread-safety: thread-safe, except where a function says otherwise. Ownership: no argument is kept.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "net/tls/tls_context.h"

namespace kvd::net {

// False if a file on disk cannot be used, so that the context goes on with what it has read before.
bool FilesLoad(const TlsContext& context);

// Grows whenever the context has read a changed file. Does not block.
uint64_t FileVersion(const TlsContext& context);

// Whether a peer with the same settings would accept the context's certificate: as that of the server at `host`, or
// without a host as that of a client. OK if such a peer would not verify it.
// Errors, with the name of the file: kUnauthenticated if no trusted CA has issued it, kPermissionDenied if it lacks
// an allowed name, kInvalidArgument for a fault that does not depend on whom the peer trusts.
absl::Status CheckOwnCertificate(const TlsContext& context, const std::optional<std::string>& host);

// Ends the open connections whose peer's certificate is revoked, or whose CA is no longer trusted. A connection ends
// when three rounds in a row have refused it. A trusted file that cannot be read, or has a newly damaged block, ends none.
//
// Each call does a few milliseconds of a round, and returns true if the round has more to do. Call it on one thread,
// and pause between the calls: the owners of the connections have work with each one that ends.
bool CheckOpenConnections(const TlsContext& context);

}  // namespace kvd::net
