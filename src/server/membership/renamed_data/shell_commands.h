// Shell commands for error messages. With them an operator renames a member's data, as renames.h does for
// RenameReason::kBroken.
//
// Thread-safety: functions of their arguments. They block, because they look at the files. `wal_dir`: empty if the log is
// in "member".
#pragma once

#include <string>

namespace kvd::server {

// The absolute path as one word, because the operator's shell has another working directory than the member.
std::string PathWord(const std::string& path);

// Moves "member" and the log.
std::string MoveDataCommand(const std::string& data_dir, const std::string& wal_dir);
// Moves only the log. Empty if there is none.
std::string MoveLogCommand(const std::string& data_dir, const std::string& wal_dir);

}  // namespace kvd::server
