// Whether the removal of a file would free nothing, because a copy or a snapshot has the same blocks. Hard links do
// not count: the member's own checkpoints have them, and those give way when space is short.
//
// Thread-safety: any thread. Errors: none; what the file system does not tell, as ZFS, counts as not shared.
#pragma once

#include <string>

namespace kvd::storage {

bool IsSharedFile(const std::string& path);

}  // namespace kvd::storage
