#include "server/disk/snapshot_membership.h"

#include <string_view>
#include <utility>

#include "server/membership/cluster.h"
#include "server/membership/v2_store.h"
#include "storage/store.h"

namespace kvd::server {

absl::StatusOr<std::string> SnapshotMembership(storage::StoreImage& image) {
  const storage::DamageProbe probe;
  TableRows members;
  TableRows removed;
  TableRows about;
  for (const auto& [bucket, rows] : {std::pair<std::string, TableRows*>{"members", &members},
                                     {"members_removed", &removed},
                                     {"cluster", &about}}) {
    image.ForEachRecord(
        [&bucket = bucket, &rows = *rows](std::string_view name, std::string_view key,
                                          std::string_view value) {
          if (name != bucket) return false;
          rows.emplace_back(key, value);
          return true;
        },
        {bucket, {}});
  }
  if (probe.found()) return probe.status();
  Cluster cluster(Cluster::Options{});
  if (absl::Status loaded = cluster.Load(members, removed, about); !loaded.ok()) return loaded;
  return EncodeV2Store(*cluster.View());
}

}  // namespace kvd::server
