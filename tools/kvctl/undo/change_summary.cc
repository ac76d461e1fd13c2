#include "undo/change_summary.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/strings.h"
#include "go_format.h"
#include "output/report_rows.h"

namespace kvd::ctl::undo {

void ChangeSummary::Add(const Change& change, const std::optional<ChangeTime>& time,
                        const std::string& managers, std::string_view root) {
  const std::string_view key = change.key;
  const size_t separator = key.find('/') != std::string_view::npos ? key.rfind('/') : key.rfind(':');
  const std::string_view prefix = separator == std::string_view::npos ? key : key.substr(0, separator + 1);
  for (Sum* sum : {&total_, &users_[std::string(change.user)], &managers_[managers],
                   &roots_[std::string(root)], &prefixes_[std::string(prefix)]}) {
    ++sum->writes;
    sum->bytes += std::ssize(key) + std::ssize(change.value);
  }
  if (first_revision_ == 0) first_revision_ = change.revision;
  last_revision_ = change.revision;
  if (!time || !time->is_exact) ++without_time_;
}

Node ChangeSummary::Largest(std::string_view name, const Sums& sums, size_t most) const {
  std::vector<const Sums::value_type*> entries;
  for (const Sums::value_type& entry : sums) entries.push_back(&entry);
  // The writes without a name are listed beside the others, but not alone.
  if (sums.size() == 1 && sums.contains("")) entries.clear();
  std::ranges::stable_sort(entries, std::greater(), [this](const Sums::value_type* entry) {
    return std::max(static_cast<double>(entry->second.writes) / static_cast<double>(total_.writes),
                    static_cast<double>(entry->second.bytes) / static_cast<double>(total_.bytes));
  });
  entries.resize(std::min(most, entries.size()));
  Node list = Node::List(name);
  for (const Sums::value_type* entry : entries) {
    list.Add(Node::Map("", {Node::Text("name", entry->first), Node::Number("writes", entry->second.writes),
                            Node::Number("bytes", entry->second.bytes)}));
  }
  return list;
}

Node ChangeSummary::Tree(size_t most) const {
  return Node::Map("", {Node::Number("firstRevision", first_revision_),
                        Node::Number("lastRevision", last_revision_), Node::Number("writes", total_.writes),
                        Node::Number("bytes", total_.bytes), Node::Number("writesWithoutTime", without_time_),
                        Largest("users", users_, most), Largest("managers", managers_, most),
                        Largest("roots", roots_, most), Largest("prefixes", prefixes_, most)});
}

std::string ChangeSummary::Text(size_t most) const {
  if (total_.writes == 0) return "";
  const auto row = [](const std::string& name, const Sum& sum) {
    return ReportRow{name,
                     absl::StrFormat("%10d %9s", sum.writes, HumanBytes(static_cast<uint64_t>(sum.bytes)))};
  };
  std::vector<ReportRow> rows = {
      {"", absl::StrFormat("%10s %9s", "writes", "size")},
      row(base::StrCat("revisions ", first_revision_, " to ", last_revision_), total_)};
  // --since and --until let these pass, so they may be outside the interval.
  if (without_time_ > 0) rows.push_back({"  without an exact time", absl::StrFormat("%10d", without_time_)});
  for (const auto& [heading, sums] :
       {std::pair("users", &users_), std::pair("field managers", &managers_),
        std::pair("control planes", &roots_), std::pair("prefixes", &prefixes_)}) {
    const Node list = Largest("", *sums, most);
    if (!list.children.empty()) rows.push_back({heading});
    for (const Node& entry : list.children) {
      const std::string& name = entry["name"].text;
      rows.push_back(row(name.empty() ? "(unknown)" : Printable(name), sums->at(name)));
    }
  }
  return AlignRows(rows);
}

}  // namespace kvd::ctl::undo
