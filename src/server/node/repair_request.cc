#include "server/node/repair_request.h"

#include "base/json.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxRepairRequestBytes = 1024;

bool ReadRepairField(const base::Json& object, const char* name, uint64_t* value) {
  const auto field = object.find(name);
  if (field == object.end() || !field->is_number_unsigned()) return false;
  *value = field->get<uint64_t>();
  return true;
}

}  // namespace

std::string EncodeRepairRequest(const RepairRequest& request) {
  return base::Json{{"member", request.member_id},     {"cluster", request.cluster_id},
                    {"history", request.history},      {"origin", request.origin},
                    {"lastIndex", request.last_index}, {"snapshot", request.wants_snapshot ? 1 : 0}}
      .dump();
}

absl::StatusOr<RepairRequest> DecodeRepairRequest(std::string_view body) {
  if (body.size() > kMaxRepairRequestBytes) return absl::InvalidArgumentError("the request is too long");
  const absl::StatusOr<base::Json> json = base::ParseJson(body);
  if (!json.ok()) return json.status();
  RepairRequest request;
  uint64_t snapshot = 0;
  if (!ReadRepairField(*json, "member", &request.member_id) ||
      !ReadRepairField(*json, "cluster", &request.cluster_id) ||
      !ReadRepairField(*json, "history", &request.history) ||
      !ReadRepairField(*json, "origin", &request.origin) ||
      !ReadRepairField(*json, "lastIndex", &request.last_index) ||
      !ReadRepairField(*json, "snapshot", &snapshot)) {
    return absl::InvalidArgumentError(
        "the request needs the numbers member, cluster, history, origin, lastIndex and snapshot");
  }
  request.wants_snapshot = snapshot != 0;
  return request;
}

}  // namespace kvd::server
