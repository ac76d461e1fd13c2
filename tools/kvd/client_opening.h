// What the TCP gateway can tell from the bytes that a client sends before it gets any.
//
// Thread-safety: pure functions.
#pragma once

#include <string_view>

namespace kvd::proxy {

// HTTP/2 without TLS, or a TLS handshake that offers HTTP/2 and not HTTP/1.1. With TLS this is a guess.
bool LooksLikeGrpc(std::string_view opening);

// Whether these bytes begin HTTP/2 and contain no request, so that a second member may get them too.
bool IsRepeatable(std::string_view opening);

}  // namespace kvd::proxy
