// What members tell one another about the preferred leader (preferred_leader.h): the body of a POST to
// peer_path::kLeadership, and of its response. Members of etcd respond with 404.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

struct LeaderMessage {
  enum class Kind {
    kReport = 0,  // from a voter with a priority to each other voter, and every response
    kOffer = 1,   // from the leader: the receiver proves that it can write and apply an entry now
    kHold = 2,    // from the leader: an operator moves the leadership to the receiver
  };
  Kind kind = Kind::kReport;
  uint64_t cluster_id = 0;

  // The state of the sender.
  uint64_t from = 0;
  uint64_t term = 0;
  uint64_t applied = 0;
  uint64_t priority = 0;
  base::Nanos fit_for{0};              // how long it has been fit to lead; 0: it is not
  std::vector<uint64_t> reaches = {};  // the other voters that it reaches

  // As TransferBackoff::Record.
  uint64_t transfers = 0;
  base::Nanos debt{0};

  base::Nanos hold{0};  // with kHold
};

PeerRequest LeaderRequest(const LeaderMessage& message, base::Nanos timeout);
std::string EncodeLeaderMessage(const LeaderMessage& message);
// Nothing for a body that is malformed, too long, of an unknown kind, or from another cluster.
std::optional<LeaderMessage> DecodeLeaderMessage(std::string_view body, uint64_t cluster_id);
// Nothing unless `member` has responded with a message.
std::optional<LeaderMessage> LeaderResponse(const absl::StatusOr<PeerAnswer>& response, uint64_t cluster_id,
                                            uint64_t member);
// Whether the response is that of a member that does not know priorities.
inline bool LacksPriorities(const absl::StatusOr<PeerAnswer>& response) {
  return response.ok() && response->status == 404;
}

}  // namespace kvd::server
