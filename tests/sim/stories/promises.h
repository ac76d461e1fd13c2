// The promises of docs/recovery-rules.md, checked against what really has happened in a story. Each function returns the
// promise that is broken, or an empty text.
//
// Thread-compatible, as the world is.
#pragma once

#include <string_view>

#include "world.h"

namespace kvd::stories {

// `step` has led from `before` to `after`.
std::string_view CheckStep(const World& before, Step step, const World& after);
std::string_view CheckState(const World& world);

}  // namespace kvd::stories
