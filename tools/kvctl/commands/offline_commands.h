// `snapshot restore` and `backup` of etcdctl 3.5, which installers still call. kvctl has them only under the name etcdctl.
//
// Thread-safety: call it before there are other threads.
#pragma once

#include <optional>
#include <ostream>
#include <string>
#include <vector>

namespace kvd::ctl {

// Returns the exit code; nothing for any other command.
std::optional<int> RunOfflineCommand(std::vector<std::string> args, std::ostream& err);

}  // namespace kvd::ctl
