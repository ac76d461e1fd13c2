// Remembers what a directory contains, so that a step that fails can remove what it has added.
//
// Thread-compatible. Ownership: borrows the file system. Errors are logged: the failure of the step matters more.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace kvd::base {
class FileSystem;
}

namespace kvd::server {

class NewFiles {
 public:
  // `dir` need not exist.
  NewFiles(base::FileSystem& fs, std::string dir);

  // Removes each entry of the directory that was not there, with its contents. Then calls RemoveEmptyDirectories.
  // REQUIRES: no other process has added any.
  void Remove() const;
  // Removes the directory and those above it, as far as they did not exist and are empty.
  void RemoveEmptyDirectories() const;

 private:
  base::FileSystem* fs_;
  std::string dir_;
  std::optional<std::vector<std::string>> names_;  // sorted; none: the directory could not be read
  std::vector<std::string> missing_;               // innermost first
};

}  // namespace kvd::server
