// Connects an AutoCompactor with the gate and the data directory of a member.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/executor.h"
#include "base/file_system.h"
#include "server/member/compaction/auto_compactor.h"

namespace kvd::server {

class Gate;

struct CompactorFiles {
  base::FileSystem& fs;  // must outlive `writer`
  std::string member_dir;
  base::Executor& writer;  // may wait for the disk
};

// Starts the compactor on `executor`. The gate adds what `facts` leaves out.
// The caller stops it before the gate is destroyed.
std::shared_ptr<AutoCompactor> StartAutomaticCompaction(Gate& gate,
                                                        std::function<AutoCompactor::Facts()> facts,
                                                        base::Executor& executor,
                                                        const CompactorFiles& files);

}  // namespace kvd::server
