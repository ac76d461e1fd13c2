// How the members of a store know that its founder is in memory.
#pragma once

#include <string_view>

namespace kvd::server {

// The founder publishes this among its client URLs. It begins with kNoUrl, so the API's lists of members leave it out.
inline constexpr std::string_view kInMemoryMark = "unix:///embedded/memory";

}  // namespace kvd::server
