#include "password_prompt.h"

#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include <array>

#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "base/user_text.h"
#include "base/utf8.h"

namespace kvd::ctl {
namespace {

constexpr std::array kEndingSignals = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};

termios g_shown;  // the terminal's settings before a prompt

void EndWithEcho(int signal_number) {
  tcsetattr(STDIN_FILENO, TCSANOW, &g_shown);
  signal(signal_number, SIG_DFL);
  raise(signal_number);
}

// The terminal does not show what is typed while this object exists.
class HiddenInput {
 public:
  HiddenInput() : terminal_(tcgetattr(STDIN_FILENO, &g_shown) == 0) {
    if (!terminal_) return;
    for (size_t i = 0; i < kEndingSignals.size(); ++i) {
      struct sigaction action = {};
      action.sa_handler = EndWithEcho;
      sigaction(kEndingSignals[i], &action, &before_[i]);
    }
    termios hidden = g_shown;
    hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
  }
  ~HiddenInput() {
    if (!terminal_) return;
    tcsetattr(STDIN_FILENO, TCSANOW, &g_shown);
    for (size_t i = 0; i < kEndingSignals.size(); ++i) sigaction(kEndingSignals[i], &before_[i], nullptr);
  }
  HiddenInput(const HiddenInput&) = delete;
  HiddenInput& operator=(const HiddenInput&) = delete;

 private:
  const bool terminal_;
  std::array<struct sigaction, kEndingSignals.size()> before_;
};

}  // namespace

std::string AskPassword(std::istream& in, std::ostream& out, std::string_view prompt) {
  std::string line;
  {
    const HiddenInput hidden;  // before the prompt, so that nothing that is typed after it is shown
    out << prompt << std::flush;
    base::ReadLine(in, line);
  }
  out << std::endl;
  return std::string(absl::StripAsciiWhitespace(line));
}

Exit CheckNewPassword(std::ostream& warnings, const std::string& password) {
  if (!base::IsUtf8(password)) return Fail(kExitBadArgs, "the password is not UTF-8");
  if (base::BareLine(password) != password)
    warnings << "Warning: a byte order mark or a line end becomes a part of the password.\n";
  return Success();
}

Exit AskNewPassword(std::istream& in, std::ostream& out, std::string_view user, std::string* password) {
  *password = AskPassword(in, out, base::StrCat("Password of ", user, ": "));
  if (password->empty()) return Fail(kExitBadArgs, "empty password");
  if (AskPassword(in, out, base::StrCat("Type password of ", user, " again for confirmation: ")) !=
      *password) {
    return Fail(kExitBadArgs, "given passwords are different");
  }
  return Success();
}

}  // namespace kvd::ctl
