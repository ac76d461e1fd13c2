// The limits at which nghttp2 ends a stream or a connection by itself. Each one is set on purpose, because the defaults
// differ between its versions, and ordinary gRPC clients reach some of them.
//
// Thread-safety: thread-safe. Ownership: borrows the options during the call.
#pragma once

#include <nghttp2/nghttp2.h>

namespace kvd::net {

void SetHttp2Limits(nghttp2_option* options);

}  // namespace kvd::net
