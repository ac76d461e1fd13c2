// Decides whether `kvctl migrate` may act on the record under kReplacementKey.
//
// The record is an ordinary key. A backup takes it to another cluster, and a user with a wide prefix can write
// it. Its name and URLs go to the command of --run, and become those of a new member.
//
// Thread-safety: pure functions. REQUIRES: the state has a replacement.
#pragma once

#include <string>

#include "migrate/migrate_plan.h"

namespace kvd::ctl {

// How the record shows that it is of another cluster or epoch; empty if it does not.
std::string WhyRecordIsForeign(const MigrateState& state);

// Whether the next steps take the member's name and URLs from the record alone: the cluster no longer lists the
// old member, and the new one does not vote yet.
bool RestsOnRecord(const MigrateState& state);

// Why a record that is not foreign may still be of another cluster; empty if it cannot be.
std::string WhyRecordIsUnproven(const MigrateState& state);

// The record's member for the operator, with control characters escaped.
std::string DescribeRecord(const Replacement& record);

}  // namespace kvd::ctl
