#include "net/port_reservation.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <system_error>

#include "net/localhost.h"

namespace kvd::net {
namespace {

bool SetAddressReuse(int fd, int reuse) {
  return setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse) == 0;
}

}  // namespace

absl::StatusOr<std::unique_ptr<PortReservation>> PortReservation::Create(const std::string& host,
                                                                         uint16_t port) {
  boost::asio::io_context io;
  boost::system::error_code error;
  const std::optional<boost::asio::ip::tcp::endpoint> address =
      ListenAddress(io, host.empty() ? "0.0.0.0" : host, port, error);
  if (!address) return absl::InvalidArgumentError("cannot resolve " + host + ": " + error.message());
  const int fd = socket(address->protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return absl::UnavailableError(std::generic_category().message(errno));
  std::unique_ptr<PortReservation> reservation(new PortReservation(fd));
  // SO_REUSEADDR ignores the connections of an earlier process. It also lets two sockets bind one address, and
  // only listen() finds that conflict. After shutdown() the socket is still bound.
  if (SetAddressReuse(fd, 1) && bind(fd, address->data(), static_cast<socklen_t>(address->size())) == 0 &&
      listen(fd, 0) == 0 && SetAddressReuse(fd, 0) && shutdown(fd, SHUT_RDWR) == 0) {
    return reservation;
  }
  const int cause = errno;
  return absl::Status(cause == EADDRINUSE ? absl::StatusCode::kAlreadyExists : absl::StatusCode::kUnavailable,
                      std::generic_category().message(cause));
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
