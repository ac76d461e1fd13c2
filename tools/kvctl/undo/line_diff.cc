#include "undo/line_diff.h"

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "absl/strings/str_split.h"
#include "absl/types/span.h"
#include "base/strings.h"

namespace kvd::ctl::undo {
namespace {

using Lines = absl::Span<const TextLine>;

// Bounds time and memory. It allows about 4,000 changed lines.
constexpr size_t kMostDiffSteps = 10'000'000;

struct Edit {
  char sign;  // '-', '+' or ' '
  std::string_view text;
};

void AddEdits(char sign, Lines lines, std::vector<Edit>& edits) {
  for (const TextLine& line : lines) edits.push_back({sign, line.text});
}

// For one number of changes: how many old lines they cover at most, by the number of removals among them.
using Reach = std::vector<uint32_t>;

bool EndsWithAddition(const Reach& previous, size_t removed) {
  return removed == 0 || (removed < previous.size() && previous[removed - 1] < previous[removed]);
}

// The place in the old lines after the last change.
size_t AfterLastChange(const Reach& previous, size_t removed) {
  return EndsWithAddition(previous, removed) ? previous[removed] : previous[removed - 1] + 1;
}

// Myers' algorithm: a row for 0, 1, ... changes, until the last entry covers both texts. Empty after too many steps.
std::vector<Reach> FindReaches(Lines before, Lines after) {
  std::vector<Reach> rows;
  for (size_t changes = 0, steps = 0;; ++changes) {
    rows.emplace_back().reserve(changes + 1);
    for (size_t removed = 0; removed <= changes; ++removed) {
      size_t i = changes == 0 ? 0 : AfterLastChange(rows[changes - 1], removed);
      size_t j = i + changes - 2 * removed;
      for (; i < before.size() && j < after.size() && before[i] == after[j]; ++i, ++j) ++steps;
      rows.back().push_back(static_cast<uint32_t>(i));
      if (i == before.size() && j == after.size()) return rows;
      if (++steps > kMostDiffSteps) return {};
    }
  }
}

// Adds the fewest edits. If it cannot find them, it replaces all lines, and returns false.
bool Align(Lines before, Lines after, std::vector<Edit>& edits) {
  const bool is_trivial = before.empty() || after.empty();
  const std::vector<Reach> rows = is_trivial ? std::vector<Reach>() : FindReaches(before, after);
  if (rows.empty()) {
    AddEdits('-', before, edits);
    AddEdits('+', after, edits);
    return is_trivial;
  }
  std::vector<Edit> backwards;
  size_t i = before.size(), j = after.size(), removed = rows.back().size() - 1;
  for (size_t changes = rows.size() - 1; changes > 0; --changes) {
    const Reach& previous = rows[changes - 1];
    for (; i > AfterLastChange(previous, removed); --i) backwards.push_back({' ', after[--j].text});
    if (EndsWithAddition(previous, removed)) {
      backwards.push_back({'+', after[--j].text});
    } else {
      backwards.push_back({'-', before[--i].text});
      --removed;
    }
  }
  AddEdits(' ', before.first(i), edits);
  edits.insert(edits.end(), backwards.rbegin(), backwards.rend());
  return true;
}

// The items of a YAML list are below its name, although they are not indented.
size_t DepthOfLine(std::string_view line) {
  const size_t indent = std::min(line.find_first_not_of(' '), line.size());
  return line.substr(indent).starts_with("- ") ? indent + 1 : indent;
}

}  // namespace

std::vector<TextLine> LinesOfValue(const Node& shown) {
  if (shown.name == "object") return YamlLines(shown);
  if (shown.type != Node::Type::kText) return YamlLines(Node::Map("", {shown}));
  std::vector<TextLine> lines;
  for (const absl::string_view line : absl::StrSplit(shown.text, '\n')) {
    lines.push_back({Printable(base::FromAbsl(line)), std::string(line)});
  }
  return lines;
}

std::vector<std::string> DiffLines(const std::vector<TextLine>& before, const std::vector<TextLine>& after) {
  const size_t shorter = std::min(before.size(), after.size());
  size_t head = 0, tail = 0;
  while (head < shorter && before[head] == after[head]) ++head;
  while (head + tail < shorter && before[before.size() - 1 - tail] == after[after.size() - 1 - tail]) ++tail;
  std::vector<Edit> edits;
  AddEdits(' ', Lines(before).first(head), edits);
  const bool is_aligned = Align(Lines(before).subspan(head, before.size() - head - tail),
                                Lines(after).subspan(head, after.size() - head - tail), edits);
  AddEdits(' ', Lines(before).last(tail), edits);

  std::vector<std::string> lines;
  size_t depth = 0;  // a line that is less deep leads to one that is shown
  for (size_t i = edits.size(); i-- > 0;) {
    const bool is_near = edits[i].sign != ' ' || (i > 0 && edits[i - 1].sign != ' ') ||
                         (i + 1 < edits.size() && edits[i + 1].sign != ' ');
    if (!is_near && DepthOfLine(edits[i].text) >= depth) continue;
    depth = DepthOfLine(edits[i].text);
    lines.push_back(base::StrCat(std::string(1, edits[i].sign), " ", edits[i].text));
  }
  if (!is_aligned)
    lines.emplace_back(
        "! too many lines differ to match them: all from the first change to the last are shown as replaced");
  std::reverse(lines.begin(), lines.end());
  return lines;
}

}  // namespace kvd::ctl::undo
