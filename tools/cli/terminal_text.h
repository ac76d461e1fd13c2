// A stream that keeps a terminal from obeying control characters in names, keys and paths.
//
// Thread-safety: as the stream behind it; it has no buffer. Ownership: borrows that stream.
#pragma once

#include <ostream>
#include <streambuf>

namespace kvd::ctl {

class TerminalText final : private std::streambuf {
 public:
  // `descriptor`: the file that `to` writes to.
  TerminalText(std::ostream& to, int descriptor);

  // On a terminal, it writes control characters other than line feeds and tabs as \xNN. Otherwise it is `to`.
  std::ostream& stream() { return is_terminal_ ? escaping_ : to_; }

 private:
  std::streamsize xsputn(const char* text, std::streamsize size) override;
  int_type overflow(int_type character) override;
  int sync() override;

  std::ostream& to_;
  const bool is_terminal_;
  std::ostream escaping_{this};
};

}  // namespace kvd::ctl
