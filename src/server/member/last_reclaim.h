// Frees the disk space of compacted data before a store closes. A running member does that after some seconds, but a
// program may never keep its store open for so long.
#pragma once

#include "base/executor.h"
#include "storage/store.h"

namespace kvd::server {

// Returns at once unless most of the database is dead, and otherwise within 5 seconds. `bulk` is the executor of the
// store's reclaims. Not for a thread of the member.
void ReclaimBeforeClose(storage::Store& store, base::Executor& bulk);

}  // namespace kvd::server
