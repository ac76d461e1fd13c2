// The address of a member, in the forms that etcd's clients take and that `member list` prints:
//
//   HOST:PORT   [IPV6%ZONE]:PORT   http://HOST:PORT   https://HOST:PORT
//   unix:PATH   unix://PATH        unixs:PATH         unixs://PATH        (PATH "@NAME": an abstract socket)
//
// Thread-safety: pure functions and values. They resolve no names.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace kvd::channel {

struct Endpoint {
  enum class Tls { kNever, kAlways, kAsConfigured };

  Tls tls = Tls::kAsConfigured;
  // The name that the server's certificate must have: without brackets and zone. For a socket it is the name of
  // the file, up to a colon.
  std::string host;
  std::string zone;  // of an IPv6 address
  std::string port;
  bool has_port = true;     // false: `port` is the default of the scheme
  std::string socket_path;  // empty for TCP

  bool UsesTls(bool configured) const { return tls == Tls::kAsConfigured ? configured : tls == Tls::kAlways; }
  // HOST:PORT, with brackets around an IPv6 address.
  std::string Authority() const;
  // The same as a URL has it, with %25ZONE.
  std::string AuthorityWithZone() const;
};

// Errors: kInvalidArgument. The text says what is wrong, and does not repeat `text`.
absl::StatusOr<Endpoint> ParseEndpoint(std::string_view text);

// Splits each item at commas, removes white space around the parts, and drops empty ones.
std::vector<std::string> SplitEndpoints(const std::vector<std::string>& items);

}  // namespace kvd::channel
