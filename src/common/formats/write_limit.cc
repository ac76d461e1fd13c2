#include "common/formats/write_limit.h"

#include "base/json.h"

namespace kvd {

std::string ValueOf(const WriteLimit& limit) {
  base::Json value = base::Json::object();
  if (limit.max_bytes > 0) value["max_bytes"] = limit.max_bytes;
  if (limit.writes_per_second > 0) value["writes_per_second"] = limit.writes_per_second;
  if (limit.bytes_per_second > 0) value["bytes_per_second"] = limit.bytes_per_second;
  return value.dump();
}

std::optional<WriteLimit> ParseLimit(std::string_view key, std::string_view value) {
  if (key.size() + value.size() > WriteLimit::kMostBytes) return std::nullopt;
  WriteLimit limit;
  if (key.starts_with(WriteLimit::kPrefixKeys)) {
    limit.prefix = key.substr(WriteLimit::kPrefixKeys.size());
    if (StoresLimit(limit.prefix)) return std::nullopt;
  } else if (key.starts_with(WriteLimit::kUserKeys) && key.size() > WriteLimit::kUserKeys.size()) {
    limit.user = key.substr(WriteLimit::kUserKeys.size());
  } else {
    return std::nullopt;
  }
  const absl::StatusOr<base::Json> json = base::ParseJson(value);
  if (!json.ok() || !base::ReadInteger(*json, "max_bytes", &limit.max_bytes) ||
      !base::ReadInteger(*json, "writes_per_second", &limit.writes_per_second) ||
      !base::ReadInteger(*json, "bytes_per_second", &limit.bytes_per_second) || limit.max_bytes < 0 ||
      limit.bytes_per_second < 0 || limit.writes_per_second < 0) {
    return std::nullopt;
  }
  // A stored record does not name its writer, so the bytes of a user cannot be counted.
  if (!limit.user.empty() && limit.max_bytes > 0) return std::nullopt;
  return limit;
}

}  // namespace kvd
