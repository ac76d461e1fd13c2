// Hides the log lines of a member's parts while a tool opens or replays its data. Lines such as "added member" would
// read like changes that the tool makes now.
//
// Thread-safety: it changes the log level of the whole process while it exists.
#pragma once

#include "base/log.h"
#include "server/config/config.h"

namespace kvd::server {

class QuietLog {
 public:
  // `shown`: the lowest level that is still logged.
  explicit QuietLog(base::LogLevel shown)
      : hides_(shown > base::LogLevel::kInfo && base::LogEnabled(base::LogLevel::kInfo)) {
    if (hides_) base::SetLogLevel(shown);
  }
  // Does nothing in the library, because that log belongs to the program.
  QuietLog(const Config& settings, base::LogLevel shown)
      : QuietLog(settings.library.is_embedded ? base::LogLevel::kInfo : shown) {}
  ~QuietLog() {
    if (hides_) base::SetLogLevel(base::LogLevel::kInfo);
  }
  QuietLog(const QuietLog&) = delete;
  QuietLog& operator=(const QuietLog&) = delete;

 private:
  const bool hides_;
};

}  // namespace kvd::server
