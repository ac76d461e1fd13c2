#include "base/key_interval.h"

namespace kvd::base {
namespace {

// True if key + "\0", the smallest key after `key`, is at or beyond `bound`. Does not build that key.
bool SuccessorReaches(std::string_view key, std::string_view bound) {
  if (bound <= key) return true;
  return bound.size() == key.size() + 1 && bound.back() == '\0' && bound.substr(0, key.size()) == key;
}

}  // namespace

bool KeyInterval::Covers(const KeyInterval& other) const {
  if (other.empty()) return true;
  if (other.is_single()) return Contains(other.start_);
  if (empty()) return false;
  switch (kind_) {
    case Kind::kSingle:
      // An interval with two ends can also hold exactly one key k: from k up to k + "\0".
      return !other.is_open() && other.start_ == start_ && SuccessorReaches(start_, other.end_);
    case Kind::kOpen:
      return other.start_ >= start_;
    case Kind::kHalfOpen:
      return !other.is_open() && other.start_ >= start_ && other.end_ <= end_;
  }
  return false;
}

std::string PrefixRangeEnd(std::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && static_cast<unsigned char>(end.back()) == 0xff) end.pop_back();
  if (end.empty()) return std::string(1, '\0');
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return end;
}

}  // namespace kvd::base
