// The layout that `kvctl top` and `kvctl usage` share: a column of whole names, and figures behind it.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "output/tree.h"

namespace kvd::ctl {

struct ReportRow {
  std::string name;
  std::string figures = {};  // empty: the row is a heading, which follows an empty line
};

inline std::string AlignRows(const std::vector<ReportRow>& rows) {
  // A still longer name shifts only its own figures.
  constexpr size_t kWidest = 100;
  size_t width = 48;
  for (const ReportRow& row : rows) {
    if (row.name.size() <= kWidest) width = std::max(width, row.name.size());
  }
  std::string text;
  for (const ReportRow& row : rows) {
    if (row.figures.empty()) {
      text.append("\n").append(row.name).append(row.name.empty() ? "" : "\n");
    } else {
      text.append(row.name)
          .append(width - std::min(width, row.name.size()) + 1, ' ')
          .append(row.figures)
          .append("\n");
    }
  }
  return text;
}

}  // namespace kvd::ctl
