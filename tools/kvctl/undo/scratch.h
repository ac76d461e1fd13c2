// A temporary directory for the replay of an archive. Only its owner can read it, because it gets decrypted data.
//
// While it exists, SIGINT, SIGTERM and SIGHUP only make GoOn fail, so that it is removed. What a killed process has
// left is removed by the next one.
//
// Thread-compatible. At most one exists at a time.
#pragma once

#include <csignal>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "base/notification.h"

namespace kvd::ctl::undo {

class Scratch {
 public:
  Scratch() = default;
  Scratch(const Scratch&) = delete;
  Scratch& operator=(const Scratch&) = delete;
  ~Scratch();

  absl::Status Create(const std::string& parent);
  const std::string& path() const { return path_; }
  // Errors: kCancelled after a signal.
  static absl::Status GoOn();
  // Calls `interrupt` on another thread after a signal, for work that waits and cannot ask GoOn. At most once.
  void OnSignal(std::function<void()> interrupt);

 private:
  std::string path_;
  std::unique_ptr<base::FileLock> lock_;
  std::vector<std::pair<int, struct sigaction>> former_actions_;
  base::Notification ended_;
  std::thread watcher_;
};

}  // namespace kvd::ctl::undo
