#include "status/leader_facts.h"

#include <google/protobuf/unknown_field_set.h>

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "common/formats/leader_fields.h"
#include "common/formats/status_epoch.h"
#include "go_format.h"

namespace kvd::ctl {
namespace {

std::optional<uint64_t> LeaderNumber(std::string_view message, uint32_t field) {
  for (base::FieldReader reader(message); reader.Next();) {
    if (reader.field() == field && reader.type() == base::WireType::kVarint) return reader.varint();
  }
  return std::nullopt;
}

}  // namespace

etcdserverpb::MoveLeaderRequest MoveLeaderRequestWithHold() {
  etcdserverpb::MoveLeaderRequest request;
  etcdserverpb::MoveLeaderRequest::GetReflection()->MutableUnknownFields(&request)->AddVarint(
      kStatusEpochField, 1);
  return request;
}

std::optional<absl::Duration> TakeHold(etcdserverpb::MoveLeaderResponse* response) {
  const std::optional<uint64_t> hold = LeaderNumber(response->SerializeAsString(), kLeaderHoldField);
  if (!hold) return std::nullopt;
  response->DiscardUnknownFields();
  return absl::Milliseconds(*hold);
}

std::optional<uint64_t> LeaderPriorityOf(const MemberFacts& member) {
  if (!member.status) return std::nullopt;
  return LeaderNumber(member.status->SerializeAsString(), kLeaderPriorityField);
}

std::string DescribePriorities(const ClusterFacts& facts) {
  std::vector<std::string> priorities;
  std::string notes;
  for (const MemberFacts& member : facts.members) {
    if (!member.status) continue;
    const std::string status = member.status->SerializeAsString();
    if (const std::optional<uint64_t> priority = LeaderPriorityOf(member)) {
      priorities.push_back(absl::StrCat(Printable(NameOf(member)), "=", *priority));
    }
    if (const std::string_view problem = base::BytesOf(status, kLeaderProblemField); !problem.empty()) {
      base::StrAppend(&notes, "  Member ", Printable(NameOf(member)), " is not fit to lead: ", problem,
                      ".\n");
    }
    if (const std::optional<uint64_t> hold = LeaderNumber(status, kLeaderHoldField)) {
      absl::StrAppend(&notes, "  After move-leader, priorities do not move the leadership for another ",
                      GoDuration(absl::Ceil(absl::Milliseconds(*hold), absl::Seconds(1))), ".\n");
    }
  }
  if (priorities.empty()) return "";
  return absl::StrCat("\nLeader priorities: ", absl::StrJoin(priorities, ", "), "\n", notes);
}

}  // namespace kvd::ctl
