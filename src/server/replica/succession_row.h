// What a log entry changes in the record of a cluster's recoveries (server/recovery/succession.h).
//
// Thread-safety: functions of their arguments.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "kvdpb/peers.pb.h"
#include "storage/store.h"

namespace kvd::server {

// The key of the record in the bucket "cluster".
inline constexpr std::string_view kSuccessionKey = "kvdSuccession";

// A recovery may have dropped this address before its member joined. It is no longer one of the cluster's own.
inline void ForgetRemoved(const std::vector<std::string>& peer_urls, kvdpb::Succession& succession) {
  auto& dropped = *succession.mutable_peer_urls();
  for (const std::string& url : peer_urls)
    dropped.erase(std::remove(dropped.begin(), dropped.end(), url), dropped.end());
}

inline void ForgetRemoved(const std::vector<std::string>& peer_urls, const storage::Store& store,
                          storage::ApplyBatch& batch) {
  std::string bytes;
  kvdpb::Succession succession;
  if (!store.GetTable(storage::Table::kCluster, kSuccessionKey, &bytes) || !succession.ParseFromString(bytes))
    return;
  ForgetRemoved(peer_urls, succession);
  batch.PutTable(storage::Table::kCluster, kSuccessionKey, succession.SerializeAsString());
}

}  // namespace kvd::server
