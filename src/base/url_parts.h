// Splits [SCHEME://][USER@]HOST[:PORT][/PATH][?QUERY][#FRAGMENT]. Each caller decides which parts it demands.
//
// Thread-safety: a value. Ownership: points into the text.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace kvd::base {

struct UrlParts {
  explicit UrlParts(std::string_view text);

  enum class Flaw { kNone, kBrackets, kColons, kPort };  // kColons: an IPv6 address without brackets

  std::string_view scheme;
  std::string_view authority;            // from the user to the port
  std::optional<std::string_view> user;  // with the password
  std::string_view host;                 // without brackets; a zone is not decoded
  std::optional<uint16_t> port;
  std::string_view rest;  // from the path on
  Flaw flaw = Flaw::kNone;
};

}  // namespace kvd::base
