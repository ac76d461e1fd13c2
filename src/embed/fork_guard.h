// Makes a forked child give up the lock files and the sockets of a member. Otherwise they would outlive a crash of the parent:
// no process could take the directory over, and clients would wait on dead connections.
//
// Thread-safety: thread-safe.
#pragma once

#include <set>
#include <string>

#include "server/config/config.h"

namespace kvd::embed {

class ForkGuard {
 public:
  explicit ForkGuard(const server::Config& config);
  ~ForkGuard();
  ForkGuard(const ForkGuard&) = delete;
  ForkGuard& operator=(const ForkGuard&) = delete;

 private:
  static void InChild();
  bool Owns(int fd) const;

  std::set<std::string> directories_;  // each ends with a slash
  server::Urls urls_;
};

}  // namespace kvd::embed
