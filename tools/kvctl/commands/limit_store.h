// Reads and changes the limits that a cluster stores (common/formats/write_limit.h).
//
// Thread-safety: functions of their arguments; they block.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "commands/limit_flags.h"
#include "common/formats/write_limit.h"

namespace kvd::ctl {

struct StoredLimits {
  std::vector<WriteLimit> limits;    // those for prefixes first, each kind in ascending order
  std::vector<std::string> invalid;  // the keys of records that are no limits
};

// Adds nothing after an error.
Status ReadStoredLimits(Client& client, StoredLimits* stored);

// `*limit` names the prefix or the user. A part without a flag keeps its stored value, or, if no limit is stored, its
// value in `*limit`. Afterwards `*limit` is the stored limit.
Exit StoreLimit(Client& client, const LimitFlags& flags, WriteLimit* limit);

// Stored limits are not in force on a member of etcd, nor for users while nobody logs in.
void WarnIfNotInForce(Session& session, bool for_users);

// A limit has refused a write for its rate. The write has had no effect, and can pass later.
bool IsAboveRate(const Status& status);

}  // namespace kvd::ctl
