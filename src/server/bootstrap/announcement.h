// The peer port of a member that has no data (cluster_wait.h). It tells the other initial members
// the state of this one, and notes the running members that connect. Only this folder includes it.
//
// Threads: has one of its own. Create and the destructor block briefly. The other methods are thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "net/front_door.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"

namespace kvd::server::bootstrap_internal {

// A GET of each path returns the text of --initial-cluster in these states, and 404 in the others.
inline constexpr char kWaitingPath[] = "/members/waiting";  // kWaiting and kReady
inline constexpr char kReadyPath[] = "/members/forming";    // kReady

class Announcement final : public Announcer {
 public:
  // The arguments are those of BootstrapEnvironment::announce. Errors: an address of --listen-peer-urls
  // cannot be used.
  static absl::StatusOr<std::shared_ptr<Announcement>> Create(const Config& config,
                                                              std::shared_ptr<const net::TlsContext> tls,
                                                              const std::string& cluster,
                                                              uint64_t cluster_id);

  void SetState(InitialMemberState state) override { state_.store(state); }
  void SetObstacle(const std::string& obstacle) override;
  std::vector<std::string> Callers() const override;

 private:
  Announcement(uint64_t cluster_id, bool unix_peers, bool has_own_ca, const net::ListenPolicy& listen)
      : cluster_id_(cluster_id),
        unix_peers_(unix_peers),
        has_own_ca_(has_own_ca),
        door_(threads_, {.listen = listen, .max_connections = 64}) {}

  void Publish(const char* path, InitialMemberState from, const std::string& cluster);
  void NoteCaller(const net::HttpRequest& request);

  const uint64_t cluster_id_;  // 0: it notes the members of any cluster
  const bool unix_peers_;      // this member has a peer URL on a Unix domain socket
  const bool has_own_ca_;      // so each caller is of this cluster, whichever initial members its file has
  std::atomic<InitialMemberState> state_{InitialMemberState::kNone};
  mutable base::Mutex mutex_;
  std::set<std::string> callers_ ABSL_GUARDED_BY(mutex_);
  std::string obstacle_ ABSL_GUARDED_BY(mutex_);
  net::IoThreads threads_{1, "form"};
  net::FrontDoor door_;
};

}  // namespace kvd::server::bootstrap_internal
