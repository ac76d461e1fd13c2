// Keeps sockets from the children of a program with libkvd. Asio leaves that to its callers.
//
// Thread-safety: that of the socket.
#pragma once

#include <fcntl.h>
#include <sys/socket.h>

namespace kvd::net {

void CloseOnExec(auto& socket) {
  fcntl(socket.native_handle(), F_SETFD, FD_CLOEXEC);
}

// Frees the port, also if a child still has a copy of the descriptor.
void StopListening(auto& acceptor) {
  shutdown(acceptor.native_handle(), SHUT_RDWR);
}

}  // namespace kvd::net
