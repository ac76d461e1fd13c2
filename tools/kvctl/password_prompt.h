// Asks for passwords as etcdctl does: prompts go to stdout, and passwords come from stdin, which may be a pipe.
//
// Thread-compatible: one prompt at a time, because the process has one terminal.
#pragma once

#include <istream>
#include <ostream>
#include <string>
#include <string_view>

#include "exit.h"

namespace kvd::ctl {

// Returns a line of `in` without the white space around it; empty if there is none. If stdin is a terminal, it
// does not show the line. A signal that ends the program makes the terminal show input again.
std::string AskPassword(std::istream& in, std::ostream& out, std::string_view prompt);

// Warns of a BOM or a line end in it. Errors: kExitBadArgs if it is not UTF-8.
Exit CheckNewPassword(std::ostream& warnings, const std::string& password);

// Asks twice for a new password of `user`. Errors: kExitBadArgs for an empty password, and for two different
// ones.
Exit AskNewPassword(std::istream& in, std::ostream& out, std::string_view user, std::string* password);

}  // namespace kvd::ctl
