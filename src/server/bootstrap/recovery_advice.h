// The commands that recover a member that cannot start, for error messages.
//
// Thread-safety: any thread. The functions list the member's directories, to name only files that exist.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/config/config.h"
#include "server/membership/member_entry.h"

namespace kvd::server {

// Whether the member needs only an empty data directory to join its cluster again.
bool JoinsWithoutKvctl(const Config& config);

// One line for a shell: "kvctl --endpoints=… member recover m1 --data-dir=…". With a cluster file, and for a
// member of libkvd, it is the command that renames the data.
// `members`: the known members of the cluster; `local_id`: this member's ID, or 0 if it is not known.
std::string RecoverCommand(const Config& config, const std::vector<Member>& members, uint64_t local_id);

// The part of an error message after the description of the damage: how to recover the member if the others
// still run, and if there are no others. `has_state`: the database can be opened. `can_salvage`: there are a
// database of kvd and a log, intact or not.
std::string HowToRecover(const Config& config, const std::vector<Member>& members, uint64_t local_id,
                         bool has_state, bool can_salvage);

}  // namespace kvd::server
