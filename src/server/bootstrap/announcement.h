// Tells the other members of a new cluster that this one is there and has no data (cluster_wait.h). Until the member runs,
// this serves its peer URLs. Only this folder includes it.
//
// Threads: has one of its own. The constructor and the destructor block for a moment.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "net/front_door.h"
#include "server/config/config.h"

namespace kvd::server::bootstrap_internal {

inline constexpr char kAnnouncementPath[] = "/members/forming";

class Announcement {
 public:
  // GET kAnnouncementPath answers `cluster`. Errors: an address of --listen-peer-urls cannot be used.
  static absl::StatusOr<std::shared_ptr<Announcement>> Create(const Config& config,
                                                              std::shared_ptr<const net::TlsContext> tls,
                                                              std::string cluster);

 private:
  Announcement() : door_(threads_, {.max_connections = 64}) {}

  net::IoThreads threads_{1, "form"};
  net::FrontDoor door_;
};

}  // namespace kvd::server::bootstrap_internal
