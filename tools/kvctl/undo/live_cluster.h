// The running cluster, as `history` and `undo` read it.
//
// Thread-compatible. Ownership: borrows the client. Errors: those of the call, with their gRPC code.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client.h"
#include "undo/selection.h"

namespace kvd::ctl::undo {

absl::Status StatusOfCall(const Status& status);

class LiveCluster {
 public:
  // Also checks that the user may read the selection.
  static absl::StatusOr<LiveCluster> Ask(Client& client, const Selection& selection);

  Client& client() const { return *client_; }
  uint64_t id() const { return id_; }
  uint64_t epoch() const { return epoch_; }                // 0: not known
  const std::string& version() const { return version_; }  // of a member; empty: not known
  int64_t revision() const { return revision_; }           // at the time of Ask

  // As Selection::Read. Errors: kOutOfRange if the revision is compacted.
  absl::Status Read(const Selection& selection, int64_t at_revision,
                    absl::FunctionRef<void(const Change&)> visit) const;
  absl::StatusOr<std::set<uint64_t>> MemberIds() const;
  absl::StatusOr<bool> HasLease(int64_t lease) const;

 private:
  explicit LiveCluster(Client& client) : client_(&client) {}

  Client* client_;
  uint64_t id_ = 0;
  uint64_t epoch_ = 0;
  std::string version_;
  int64_t revision_ = 0;
};

}  // namespace kvd::ctl::undo
