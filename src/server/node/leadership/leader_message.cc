#include "server/node/leadership/leader_message.h"

#include <algorithm>
#include <chrono>

#include "base/protobuf_wire.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxLeaderMessageBytes = 4096;
// Keeps sums of times far from an overflow.
constexpr base::Nanos kLongestInMessage = std::chrono::hours(24 * 365 * 10);

// All are varints; times are in nanoseconds. Unknown fields are skipped.
namespace leader_field {
enum : uint32_t {
  kKind = 1,
  kCluster,
  kFrom,
  kTerm,
  kApplied,
  kPriority,
  kFitFor,
  kReaches,
  kTransfers,
  kDebt,
  kHold
};
}  // namespace leader_field

base::Nanos TimeInMessage(uint64_t nanoseconds) {
  return base::Nanos(static_cast<int64_t>(std::min<uint64_t>(nanoseconds, kLongestInMessage.count())));
}

}  // namespace

PeerRequest LeaderRequest(const LeaderMessage& message, base::Nanos timeout) {
  return {"POST", std::string(peer_path::kLeadership), EncodeLeaderMessage(message), timeout};
}

std::string EncodeLeaderMessage(const LeaderMessage& message) {
  std::string body;
  base::AppendUint64Field(body, leader_field::kKind, static_cast<uint64_t>(message.kind));
  base::AppendUint64Field(body, leader_field::kCluster, message.cluster_id);
  base::AppendUint64Field(body, leader_field::kFrom, message.from);
  base::AppendUint64Field(body, leader_field::kTerm, message.term);
  base::AppendUint64Field(body, leader_field::kApplied, message.applied);
  base::AppendUint64Field(body, leader_field::kPriority, message.priority);
  base::AppendInt64Field(body, leader_field::kFitFor, message.fit_for.count());
  for (const uint64_t voter : message.reaches) base::AppendUint64Field(body, leader_field::kReaches, voter);
  base::AppendUint64Field(body, leader_field::kTransfers, message.transfers);
  base::AppendInt64Field(body, leader_field::kDebt, message.debt.count());
  base::AppendInt64Field(body, leader_field::kHold, message.hold.count());
  return body;
}

std::optional<LeaderMessage> DecodeLeaderMessage(std::string_view body, uint64_t cluster_id) {
  if (body.size() > kMaxLeaderMessageBytes) return std::nullopt;
  LeaderMessage message;
  base::FieldReader reader(body);
  while (reader.Next()) {
    if (reader.type() != base::WireType::kVarint) continue;
    const uint64_t value = reader.varint();
    switch (reader.field()) {
      case leader_field::kKind:
        if (value > static_cast<uint64_t>(LeaderMessage::Kind::kHold)) return std::nullopt;
        message.kind = static_cast<LeaderMessage::Kind>(value);
        break;
      case leader_field::kCluster:
        message.cluster_id = value;
        break;
      case leader_field::kFrom:
        message.from = value;
        break;
      case leader_field::kTerm:
        message.term = value;
        break;
      case leader_field::kApplied:
        message.applied = value;
        break;
      case leader_field::kPriority:
        message.priority = value;
        break;
      case leader_field::kFitFor:
        message.fit_for = TimeInMessage(value);
        break;
      case leader_field::kReaches:
        message.reaches.push_back(value);
        break;
      case leader_field::kTransfers:
        message.transfers = value;
        break;
      case leader_field::kDebt:
        message.debt = TimeInMessage(value);
        break;
      case leader_field::kHold:
        message.hold = TimeInMessage(value);
        break;
      default:
        break;
    }
  }
  if (!reader.ok() || message.cluster_id != cluster_id) return std::nullopt;
  return message;
}

std::optional<LeaderMessage> LeaderResponse(const absl::StatusOr<PeerAnswer>& response, uint64_t cluster_id,
                                            uint64_t member) {
  if (!response.ok() || response->status != 200) return std::nullopt;
  std::optional<LeaderMessage> message = DecodeLeaderMessage(response->body, cluster_id);
  if (message && message->from != member) return std::nullopt;
  return message;
}

}  // namespace kvd::server
