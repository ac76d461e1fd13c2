#include "server/observability/usage/space_survey.h"

#include <algorithm>
#include <utility>

#include "server/observability/usage/key_parts.h"

namespace kvd::server {
namespace {

bool IsLarger(const SpaceSurvey::Part& a, const SpaceSurvey::Part& b) {
  return a.space.bytes + a.space.old_bytes > b.space.bytes + b.space.old_bytes;
}

}  // namespace

void SpaceSurvey::Add(std::string_view key, const storage::KeySpace& space) {
  total_ += space;
  const std::string_view name = key.substr(0, std::min(EndOfPart(key, prefix_bytes_), kMaxNameBytes));
  if (name != part_.name) {
    EndPart();
    part_.name = name;
  }
  part_.space += space;
}

void SpaceSurvey::EndPart() {
  Part part = std::exchange(part_, {});
  if (part.name.empty()) return;
  if (largest_.size() == most_) {
    if (most_ == 0 || !IsLarger(part, largest_.front())) return;
    std::pop_heap(largest_.begin(), largest_.end(), IsLarger);
    largest_.pop_back();
  }
  largest_.push_back(std::move(part));
  std::push_heap(largest_.begin(), largest_.end(), IsLarger);
}

std::vector<SpaceSurvey::Part> SpaceSurvey::TakeLargest() {
  EndPart();
  std::sort_heap(largest_.begin(), largest_.end(), IsLarger);
  return std::exchange(largest_, {});
}

}  // namespace kvd::server
