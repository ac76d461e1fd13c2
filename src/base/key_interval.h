// KeyInterval: the set of keys that an etcd request names by `key` and `range_end`. Range, delete, watch,
// permissions and compares all use it.
//
//   range_end    keys
//   ""           the single key `key`
//   "\0"         every key >= `key`; every key at all if `key` is "\0" too
//   otherwise    `key` <= k < `range_end`; none if range_end <= key
//
// Thread-safety: immutable value.
#pragma once

#include <string>
#include <string_view>

namespace kvd::base {

// A view: it does not own the bytes of its keys, which must outlive it.
class KeyInterval {
 public:
  static KeyInterval Single(std::string_view key) { return KeyInterval(key, {}, Kind::kSingle); }
  static KeyInterval From(std::string_view key) { return KeyInterval(key, {}, Kind::kOpen); }
  static KeyInterval All() { return From({}); }
  static KeyInterval Between(std::string_view key, std::string_view end) {
    return KeyInterval(key, end, Kind::kHalfOpen);
  }
  // From the fields of a request, see the table above.
  static KeyInterval FromRequest(std::string_view key, std::string_view range_end) {
    if (range_end.empty()) return Single(key);
    if (range_end.size() == 1 && range_end[0] == '\0') {
      return From(key.size() == 1 && key[0] == '\0' ? std::string_view() : key);
    }
    return Between(key, range_end);
  }

  std::string_view start() const { return start_; }
  bool is_single() const { return kind_ == Kind::kSingle; }
  bool is_open() const { return kind_ == Kind::kOpen; }
  // REQUIRES: !is_single() && !is_open().
  std::string_view end() const { return end_; }
  bool empty() const { return kind_ == Kind::kHalfOpen && end_ <= start_; }

  bool Contains(std::string_view key) const {
    switch (kind_) {
      case Kind::kSingle:
        return key == start_;
      case Kind::kOpen:
        return key >= start_;
      case Kind::kHalfOpen:
        return key >= start_ && key < end_;
    }
    return false;
  }
  // True if the whole interval lies before `key`, so that an ordered scan can stop there.
  bool Before(std::string_view key) const {
    switch (kind_) {
      case Kind::kSingle:
        return key > start_;
      case Kind::kOpen:
        return false;
      case Kind::kHalfOpen:
        return key >= end_;
    }
    return false;
  }
  // True if every key of `other` is a key of this interval.
  bool Covers(const KeyInterval& other) const;

 private:
  enum class Kind : unsigned char { kSingle, kOpen, kHalfOpen };
  KeyInterval(std::string_view s, std::string_view e, Kind k) : start_(s), end_(e), kind_(k) {}

  std::string_view start_;
  std::string_view end_;
  Kind kind_;
};

// The range_end that selects all keys with this prefix. It is "\0" (no upper bound) if the prefix is empty or
// has only bytes 0xff.
std::string PrefixRangeEnd(std::string_view prefix);

}  // namespace kvd::base
