// Creates the files for new segments: temporary files that are locked and whose space is allocated. With a
// background executor they are created in advance, so that no append waits for the allocation.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/file_system.h"

namespace kvd::wal {

struct PreparedSegment {
  std::string path;
  std::unique_ptr<base::File> file;
  std::unique_ptr<base::FileLock> lock;
};

// Thread-compatible.
class SegmentSource {
 public:
  SegmentSource(base::FileSystem& fs, std::string dir, uint64_t segment_bytes, base::Executor* background);
  // Waits for a file that is being created, and removes a prepared file that was not taken.
  ~SegmentSource();

  // Starts to create a file in the background. Does nothing if a file is ready or being created, or if there
  // is no background executor.
  void Prepare();
  // Returns the prepared file, or creates one now.
  absl::StatusOr<PreparedSegment> Take();
  // Removes a file that was taken and is not needed.
  void Discard(PreparedSegment segment);
  // To be called when a file that was taken has got its own name. Puts an empty file in its place, because a copy of
  // the directory that is being made may have listed the old name already (base/late_remover.h).
  void Replace(const PreparedSegment& segment);

 private:
  struct Shared;

  const std::shared_ptr<Shared> shared_;
  base::Executor* const background_;
};

}  // namespace kvd::wal
