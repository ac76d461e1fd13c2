// Says what a tenant that uses up its limits would cost the store and the archive.
//
// Thread-safety: a pure function.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/formats/write_limit.h"

namespace kvd::ctl::tenant {

// Lines for the operator. `all`: the stored limits, with `own` among them and in the order of StoredLimits.
// `store_bytes`: what the store can hold; 0 if that is not known.
std::string DescribeCost(const WriteLimit& own, const std::vector<WriteLimit>& all, int64_t store_bytes);

}  // namespace kvd::ctl::tenant
