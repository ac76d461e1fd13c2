// How the members of a store know that its initial member is in memory.
#pragma once

#include <string_view>

namespace kvd::server {

// The initial member publishes this among its client URLs. It begins with kNoUrl, so the API's lists of members leave it out.
inline constexpr std::string_view kInMemoryMark = "unix:///embedded/memory";

}  // namespace kvd::server
