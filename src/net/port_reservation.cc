#include "net/port_reservation.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "net/listen.h"

namespace kvd::net {

absl::StatusOr<std::unique_ptr<PortReservation>> PortReservation::Create(const std::string& host,
                                                                         uint16_t port,
                                                                         const ListenPolicy& policy) {
  boost::asio::io_context io;
  boost::asio::ip::tcp::acceptor acceptor(io);
  // SO_REUSEADDR ignores the connections of an earlier process. It also lets two sockets bind one address, and
  // only listen() finds that conflict. After shutdown() the socket is still bound.
  if (absl::Status listening = ListenTcp(acceptor, host, port, policy); !listening.ok()) return listening;
  boost::system::error_code error;
  acceptor.set_option(boost::asio::socket_base::reuse_address(false), error);
  if (error) return absl::UnavailableError(error.message());
  const int fd = acceptor.release(error);
  if (error) return absl::UnavailableError(error.message());
  std::unique_ptr<PortReservation> reservation(new PortReservation(fd));
  if (shutdown(fd, SHUT_RDWR) == 0) return reservation;
  return absl::UnavailableError(std::generic_category().message(errno));
}

PortReservation::~PortReservation() {
  close(fd_);
}

absl::Status CheckSocketPath(const std::string& path) {
  sockaddr_un address{};
  std::error_code ignored;
  if (path.empty() || path.size() >= sizeof address.sun_path ||
      std::filesystem::is_directory(path, ignored)) {
    return absl::InvalidArgumentError("not a socket path");
  }
  // A listener removes what is at its path.
  if (std::filesystem::is_regular_file(path, ignored) && !std::filesystem::is_empty(path, ignored))
    return absl::InvalidArgumentError("a file that is not a socket is at that path");
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return absl::UnavailableError(std::generic_category().message(errno));
  // EAGAIN: the server's backlog is full.
  const bool in_use =
      connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 || errno == EAGAIN;
  close(fd);
  return in_use ? absl::AlreadyExistsError(std::generic_category().message(EADDRINUSE)) : absl::OkStatus();
}

}  // namespace kvd::net
