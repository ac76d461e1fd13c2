// Requests to a simulated cluster that wait for their result.
#pragma once

#include <gtest/gtest.h>

#include <optional>
#include <vector>

#include "sim_cluster.h"

namespace kvd::server {

inline Error PutOn(sim::SimCluster& cluster, size_t member) {
  const auto put = cluster.Put(member, "key", "value");
  EXPECT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  return put->outcome.error;
}

// `change` starts a change of the membership with the given callback.
template <typename Change>
Error ResultOf(sim::SimCluster& cluster, Change change) {
  std::optional<Error> result;
  change([&result](Error error, const std::vector<Member>&) { result = error; });
  EXPECT_TRUE(cluster.RunUntil([&] { return result.has_value(); }));
  return result.value_or(Error::kInternal);
}

}  // namespace kvd::server
