// Thread-safety: thread-safe; the call blocks on the disk.
#pragma once

#include <sys/statvfs.h>

#include <cstdint>
#include <optional>
#include <string>

namespace kvd::base {

// How many more files the volume of `path` can hold. Nothing if it does not tell, or has no such limit, as btrfs.
inline std::optional<uint64_t> FreeInodes(const std::string& path) {
  struct statvfs volume {};
  if (statvfs(path.c_str(), &volume) != 0 || volume.f_files == 0) return std::nullopt;
  return volume.f_favail;
}

}  // namespace kvd::base
