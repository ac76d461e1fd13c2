// The members as JSON in member/peers, for a start without a usable database and for a member that joins again.
//
// Thread-safety: functions of their arguments; they block.
#pragma once

#include <string>
#include <vector>

#include "server/membership/member_entry.h"
#include "server/membership/member_files.h"

namespace kvd::server {

// Empty if the file is missing or damaged.
inline std::vector<Member> ReadPeers(base::FileSystem& fs, const std::string& member_dir) {
  return MembersFromJson(base::ReadFile(fs, base::JoinPath(member_dir, file_name::kPeers)).value_or(""))
      .value_or(std::vector<Member>());
}

inline absl::Status WritePeers(base::FileSystem& fs, const std::string& member_dir,
                               const std::vector<Member>& members) {
  return base::WriteFileAtomically(fs, base::JoinPath(member_dir, file_name::kPeers), MembersToJson(members));
}

}  // namespace kvd::server
