// Asks a proxy for a connection to a server: with HTTP's CONNECT, or with SOCKS 5 (RFC 1928 and 1929). The
// proxy resolves the server's name.
//
// Thread: that of the event loop.
#pragma once

#include <functional>

#include "absl/status/status.h"
#include "base/cause.h"
#include "net/client/http_client.h"
#include "net/transport.h"

namespace kvd::net {

// The proxy has opened no tunnel. That tells neither whether the server runs, nor whether it accepts a certificate.
inline constexpr base::Cause kNoTunnel{"no-tunnel"};

// `socket` is connected to the proxy, and must exist until `done` is called or destroyed. Closing it ends the
// exchange. Errors: kPermissionDenied if the proxy refuses the user or the server, otherwise kUnavailable.
void OpenTunnel(StreamSocket& socket, const HttpProxy& proxy, const HttpUrl& server,
                std::function<void(absl::Status)> done);

}  // namespace kvd::net
