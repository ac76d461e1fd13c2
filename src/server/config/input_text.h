// Invisible characters and passwords in the values of settings.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

namespace kvd::server {

// Without white space at both ends. No-break spaces, zero-width spaces and byte order marks count as such.
std::string_view WithoutBlanks(std::string_view text);

// In double quotes, with escapes for what a terminal would not show.
std::string Quoted(std::string_view text);

// Replaces the password of each "user:password@host" in `text`.
std::string WithoutUrlPasswords(std::string text);

}  // namespace kvd::server
