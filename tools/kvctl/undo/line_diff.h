// The differences between two versions of a value.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <vector>

#include "output/tree.h"

namespace kvd::ctl::undo {

// `shown`: from k8s::ShownValue. An object is in YAML, and a text has its own lines.
std::vector<TextLine> LinesOfValue(const Node& shown);

// Removed lines begin with "- ", and added ones with "+ ". The lines next to them, and the less indented ones
// above them, begin with two spaces. Empty if there is no difference.
// If too many lines differ to match them, the first line begins with "! " and says so.
std::vector<std::string> DiffLines(const std::vector<TextLine>& before, const std::vector<TextLine>& after);

}  // namespace kvd::ctl::undo
