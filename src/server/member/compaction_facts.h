// Thread-safety: any thread. Asks the file system only while the disk is nearly full.
#pragma once

#include "server/member/compaction/auto_compactor.h"

namespace kvd::server {

class NodeWithFeatures;

// The state of the member, with the longest retention that a voter has set (features/shared_settings/shared_settings.h).
AutoCompactor::Facts CompactionFacts(NodeWithFeatures& node, bool is_embedded);

}  // namespace kvd::server
