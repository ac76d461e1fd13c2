// The files of src/server/http/ui/page. The build makes ui_files.cc from them.
#pragma once

#include <span>
#include <string_view>

namespace kvd::server::ui_internal {

struct File {
  std::string_view name;
  std::string_view content;
};

std::span<const File> Files();

}  // namespace kvd::server::ui_internal
