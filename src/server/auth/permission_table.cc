#include "server/auth/permission_table.h"

#include <algorithm>
#include <utility>

#include "server/auth/permission_tree.h"

namespace kvd::server {
namespace {

constexpr std::string_view kOpenEnd("\0", 1);

}  // namespace

void KeySet::Add(std::string_view key, std::string_view range_end) {
  if (range_end == kOpenEnd) {
    added_.push_back({std::string(key), {}, true});
  } else if (range_end.empty()) {
    added_.push_back({std::string(key), std::string(key) + '\0', false});
  } else if (key < range_end) {
    added_.push_back({std::string(key), std::string(range_end), false});
  }
}

void KeySet::Join() {
  spans_ = added_;
  std::sort(spans_.begin(), spans_.end(), [](const Span& a, const Span& b) { return a.begin < b.begin; });
  std::vector<Span> joined;
  for (Span& span : spans_) {
    if (joined.empty() || (!joined.back().open && joined.back().end < span.begin)) {
      joined.push_back(std::move(span));
      continue;
    }
    Span& last = joined.back();
    last.open = last.open || span.open;
    if (last.end < span.end) last.end = std::move(span.end);
  }
  spans_ = std::move(joined);
}

std::optional<base::KeyInterval> KeySet::Around(std::string_view key) const {
  auto after = std::upper_bound(spans_.begin(), spans_.end(), key,
                                [](std::string_view k, const Span& span) { return k < span.begin; });
  if (after == spans_.begin()) return std::nullopt;
  const Span& span = *std::prev(after);
  if (span.open) return base::KeyInterval::From(span.begin);
  if (key >= span.end) return std::nullopt;
  return base::KeyInterval::Between(span.begin, span.end);
}

void KeySet::InsertInto(PermissionTree& tree) const {
  for (const Span& span : added_) tree.Insert(span.begin, span.end);
}

std::optional<base::KeyInterval> KeyUnion::Around(std::string_view key) const {
  for (const std::shared_ptr<const KeySet>& keys : sets_) {
    if (const std::optional<base::KeyInterval> around = keys->Around(key)) return around;
  }
  return std::nullopt;
}

bool KeyUnion::Covers(std::string_view key, std::string_view range_end) const {
  const bool has_end = range_end != kOpenEnd;
  if (has_end && !range_end.empty() && range_end <= key) return Around(key) && Tree().Finds(key, range_end);
  // Where the interval of one role ends, that of another may go on.
  for (std::optional<base::KeyInterval> part = Around(key); part; part = Around(part->end())) {
    if (part->is_open() || (has_end && range_end <= part->end())) return true;
  }
  return false;
}

// Few requests need the tree, and one for each user would take too much memory. A thread keeps its last tree,
// because a transaction can need it for each operation.
const PermissionTree& KeyUnion::Tree() const {
  thread_local std::vector<std::shared_ptr<const KeySet>> made_of;
  thread_local PermissionTree tree;
  if (made_of != sets_) {
    made_of = sets_;
    tree = {};
    for (const std::shared_ptr<const KeySet>& keys : sets_) keys->InsertInto(tree);
  }
  return tree;
}

}  // namespace kvd::server
