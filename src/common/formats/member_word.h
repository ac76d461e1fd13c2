// Names a member in a command that a message suggests.
//
// Thread-safety: a pure function.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "base/log.h"
#include "base/shell_word.h"

namespace kvd {

// Returns the name, quoted for a shell. Returns the ID instead if the name would be read as a flag, or has
// characters that might get lost when the operator copies the command from a terminal.
inline std::string MemberWord(std::string_view name, uint64_t id) {
  const bool is_usable =
      !name.empty() && !name.starts_with('-') && std::ranges::all_of(name, absl::ascii_isprint);
  return is_usable ? base::ShellWord(name) : base::HexId(id);
}

}  // namespace kvd
