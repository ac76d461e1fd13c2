// The promises of docs/recovery-rules.md, checked against what really has happened in a story.
//
// Thread-safety: a function of its arguments.
#pragma once

#include <optional>
#include <string_view>

#include "world.h"

namespace kvd::stories {

struct Outcome {
  World world;
  std::string_view broken;  // the promise that the step has broken; empty if none
};
// Takes the step, and lets the members meet until nothing changes. Nothing if the step is refused.
std::optional<Outcome> Play(World before, Step step);

}  // namespace kvd::stories
