// Finds the running cluster of a member without data, and requests a new ID from it (cluster_wait.h). It
// remembers every member that it has learned of. Only this folder includes it.
//
// Thread-compatible; Survey and Join block. Ownership: borrows the settings and the environment.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/cluster_wait.h"
#include "server/config/config.h"

namespace kvd::server::bootstrap_internal {

class ClusterSearch {
 public:
  // What one running member reports. It may be out of date.
  struct View {
    std::string url;
    RemoteCluster cluster;
  };

  ClusterSearch(const Config& config, const Founding& founding, const BootstrapEnvironment& environment);

  // Adds peer URLs at which a member runs or has run.
  void Learn(const std::vector<std::string>& peer_urls);
  // The learned URLs, except those of the initial members that the settings still list as members.
  const std::set<std::string>& unlisted() const { return unlisted_; }

  // Why the members that have not responded to the last Survey did not.
  const std::string& silence() const { return silence_; }

  // Queries all known members, and learns the members that they name. Errors: kCancelled.
  absl::StatusOr<std::vector<View>> Survey();
  // Requests a new ID from the members of `views`, in turn. Errors: kCancelled; kFailedPrecondition if all of
  // them refuse because of their settings; kUnavailable if a later attempt can succeed. REQUIRES: `views` is
  // the result of the last Survey, and is not empty.
  absl::StatusOr<Admission> Join(const std::vector<View>& views);

 private:
  const Member* FindOwn(const RemoteCluster& cluster) const;
  absl::StatusOr<Admission> JoinAt(const View& view);

  const Config& config_;
  const BootstrapEnvironment& environment_;
  const std::vector<std::string> own_urls_;
  std::set<std::string> listed_;    // of the other initial members, unless the cluster file has dropped them
  std::set<std::string> skipped_;   // this member's own, as advertised and as listed
  std::set<std::string> unlisted_;  // never shrinks
  std::string silence_;
  std::set<uint64_t> used_ids_;  // that a view has had for this member's URLs
  uint64_t former_id_ = 0;       // the last new one of them
};

}  // namespace kvd::server::bootstrap_internal
