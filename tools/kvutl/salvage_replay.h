// Applies the log to what storage::Salvage has copied, and finds out how far the result is the true one. A write that
// depends on lost data may have another outcome than it had. All later revisions then shift, and later comparisons of
// revisions fail too.
//
// Thread-safety: a function of its arguments. It blocks.
#pragma once

#include <string>
#include <vector>

#include "server/recovery/offline_machine.h"
#include "storage/salvage.h"

namespace kvd::utl {

struct Replayed {
  int64_t revision = 0;  // after the last entry
  std::vector<std::string> losses;
};

// Afterwards the store has no key with a lost value, and its history is compacted. REQUIRES: the machine is loaded.
Replayed ReplayAfterSalvage(server::OfflineMachine& machine, const storage::Salvaged& salvaged,
                            std::vector<raft::Entry> entries);

}  // namespace kvd::utl
