#include "storage/engine/shared_file.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

namespace kvd::storage {

// For files that never change, so the first extent stands for all.
bool IsSharedFile(const std::string& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return false;
  alignas(fiemap) char request[sizeof(fiemap) + sizeof(fiemap_extent)] = {};
  auto* const map = reinterpret_cast<fiemap*>(request);
  map->fm_length = FIEMAP_MAX_OFFSET;
  map->fm_extent_count = 1;
  const bool is_shared = ioctl(fd, FS_IOC_FIEMAP, map) == 0 && map->fm_mapped_extents > 0 &&
                         (map->fm_extents[0].fe_flags & FIEMAP_EXTENT_SHARED) != 0;
  close(fd);
  return is_shared;
}

}  // namespace kvd::storage
