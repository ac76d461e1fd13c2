// Hides the log lines of a replay, such as "added member", which would read like changes that a tool makes now.
//
// Thread-safety: it changes the log level of the whole process while it exists. In the library it does nothing,
// because that log belongs to the program.
#pragma once

#include "base/log.h"
#include "server/config/config.h"

namespace kvd::server {

class QuietReplay {
 public:
  // `shown`: the lowest level that is still logged.
  QuietReplay(const Config& settings, base::LogLevel shown)
      : hides_(!settings.library.is_embedded && base::LogEnabled(base::LogLevel::kInfo)) {
    if (hides_) base::SetLogLevel(shown);
  }
  ~QuietReplay() {
    if (hides_) base::SetLogLevel(base::LogLevel::kInfo);
  }
  QuietReplay(const QuietReplay&) = delete;
  QuietReplay& operator=(const QuietReplay&) = delete;

 private:
  const bool hides_;
};

}  // namespace kvd::server
