// Where earlier states of the chosen keys come from: the cluster's own history, an archive, or a backup file.
//
// Thread-compatible. The calls take long. The text of an error is for the operator.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/archive/target.h"
#include "undo/journal.h"
#include "undo/live_cluster.h"
#include "undo/selection.h"

namespace kvd::ctl::undo {

// Must outlive the source.
struct SourceContext {
  Selection selection;
  std::optional<LiveCluster> cluster;  // nothing: `history` reads a file or an archive without one
  std::ostream& err;                   // for progress and warnings
  std::string scratch_dir;
  bool other_cluster = false;  // the source need not be of `cluster`
  bool skip_hash_check = false;
};

// At most one of the two. Neither: the last state of a backup file.
struct Point {
  std::optional<int64_t> revision;
  std::optional<WallTime> time;
};

class Source {
 public:
  virtual ~Source() = default;

  // For messages: "the archive file:///mnt/backup".
  virtual std::string description() const = 0;
  // Afterwards the last revision of the journal is that of the point.
  virtual absl::Status ReadState(const Point& point, Journal& journal) = 0;

  // The history is read in parts, which may overlap and may have gaps between them. The last one reaches the
  // present, unless the source is a file or is of another cluster. Returns, in ascending order and for at least
  // one part, a revision from which on the parts before it are not needed.
  virtual absl::StatusOr<std::vector<int64_t>> FindParts() = 0;
  // Fails if the source is known to go on behind its last part, but cannot be read there. REQUIRES: FindParts
  virtual absl::Status CheckEnd() const { return absl::OkStatus(); }
  // REQUIRES: FindParts has returned this part.
  virtual absl::Status ReadPart(size_t part, Journal& journal) = 0;

  // Whether the source was made once, so that it says nothing about what happened after its end.
  virtual bool is_backup_file() const { return false; }
};

// Its only part begins at `first`, or at the compact revision if that is later. REQUIRES: context.cluster
std::unique_ptr<Source> OpenLiveSource(const SourceContext& context, int64_t first = 1);
// These two refuse the data of another cluster or epoch, unless the context allows them.
absl::StatusOr<std::unique_ptr<Source>> OpenFileSource(const SourceContext& context, const std::string& path);
// `timeline`: empty for all those of the cluster.
absl::StatusOr<std::unique_ptr<Source>> OpenArchiveSource(const SourceContext& context,
                                                          std::unique_ptr<server::archive::Target> target,
                                                          const std::string& timeline);

}  // namespace kvd::ctl::undo
