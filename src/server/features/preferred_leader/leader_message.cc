#include "server/features/preferred_leader/leader_message.h"

#include <algorithm>
#include <chrono>

#include "kvdpb/peers.pb.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxLeaderMessageBytes = 4096;
// Keeps sums of times far from an overflow.
constexpr base::Nanos kLongestInMessage = std::chrono::hours(24 * 365 * 10);

base::Nanos TimeInMessage(uint64_t nanoseconds) {
  return base::Nanos(static_cast<int64_t>(std::min<uint64_t>(nanoseconds, kLongestInMessage.count())));
}

}  // namespace

PeerRequest LeaderRequest(const LeaderMessage& message, base::Nanos timeout) {
  return {"POST", std::string(peer_path::kLeadership), EncodeLeaderMessage(message), timeout};
}

std::string EncodeLeaderMessage(const LeaderMessage& message) {
  kvdpb::LeaderMessage body;
  body.set_kind(static_cast<uint64_t>(message.kind));
  body.set_cluster_id(message.cluster_id);
  body.set_from(message.from);
  body.set_term(message.term);
  body.set_applied(message.applied);
  body.set_priority(message.priority);
  body.set_transfers(message.transfers);
  body.set_fit_for(static_cast<uint64_t>(message.fit_for.count()));
  body.set_debt(static_cast<uint64_t>(message.debt.count()));
  body.set_hold(static_cast<uint64_t>(message.hold.count()));
  for (const uint64_t voter : message.reaches) body.add_reaches(voter);
  return body.SerializeAsString();
}

std::optional<LeaderMessage> DecodeLeaderMessage(std::string_view body, uint64_t cluster_id) {
  kvdpb::LeaderMessage read;
  if (body.size() > kMaxLeaderMessageBytes || !read.ParseFromString(std::string(body)) ||
      read.cluster_id() != cluster_id || read.kind() > static_cast<uint64_t>(LeaderMessage::Kind::kHold))
    return std::nullopt;
  return LeaderMessage{.kind = static_cast<LeaderMessage::Kind>(read.kind()),
                       .cluster_id = cluster_id,
                       .from = read.from(),
                       .term = read.term(),
                       .applied = read.applied(),
                       .priority = read.priority(),
                       .fit_for = TimeInMessage(read.fit_for()),
                       .reaches = {read.reaches().begin(), read.reaches().end()},
                       .transfers = read.transfers(),
                       .debt = TimeInMessage(read.debt()),
                       .hold = TimeInMessage(read.hold())};
}

std::optional<LeaderMessage> LeaderResponse(const absl::StatusOr<PeerAnswer>& response, uint64_t cluster_id,
                                            uint64_t member) {
  if (!response.ok() || response->status != 200) return std::nullopt;
  std::optional<LeaderMessage> message = DecodeLeaderMessage(response->body, cluster_id);
  if (message && message->from != member) return std::nullopt;
  return message;
}

}  // namespace kvd::server
