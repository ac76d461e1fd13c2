// Reports the state of the process to systemd, like sd_notify(3): one datagram to $NOTIFY_SOCKET.
#pragma once

#include <string_view>

#include "absl/status/status.h"

namespace kvd::server {

// Sends `state` ("READY=1", "STOPPING=1") to the socket named `socket_path` (a path, or an abstract name that
// begins with '@'). With an empty path it sends nothing and returns OK. Errors: kUnavailable.
absl::Status SdNotify(std::string_view socket_path, std::string_view state);

// Sends to the socket in $NOTIFY_SOCKET, if it is set. Thread-safe unless another thread changes the
// environment.
absl::Status SdNotify(std::string_view state);

// Whether $NOTIFY_SOCKET is set. As thread-safe as the above.
bool HasServiceManager();

}  // namespace kvd::server
