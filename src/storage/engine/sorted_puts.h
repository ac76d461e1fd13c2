// A few hundred keys with their values, sorted by key, in two allocations that Clear keeps.
//
// Thread-safety: thread-compatible. Ownership: copies keys and values. A view is valid until the next change.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::storage {

class SortedPuts {
 public:
  // Replaces an earlier value of the key. REQUIRES: the arguments do not point into this object.
  void Put(std::string_view key, std::string_view value) {
    const Item item{bytes_.size(), key.size(), value.size()};
    bytes_.append(key).append(value);
    if (empty() || KeyOf(items_.back()) < key) return items_.push_back(item);
    const size_t at = LowerBound(key);
    if (KeyOf(items_[at]) == key) {
      items_[at] = item;
    } else {
      items_.insert(items_.begin() + static_cast<ptrdiff_t>(at), item);
    }
  }
  void Clear() {
    bytes_.clear();
    items_.clear();
  }

  // The position of the first key that is not less than `key`; size() if there is none.
  size_t LowerBound(std::string_view key) const {
    if (empty() || key <= KeyOf(items_.front())) return 0;
    const auto is_before = [this, key](const Item& item) { return KeyOf(item) < key; };
    return static_cast<size_t>(std::partition_point(items_.begin(), items_.end(), is_before) -
                               items_.begin());
  }
  std::optional<std::string_view> Find(std::string_view key) const {
    const size_t at = LowerBound(key);
    return at < size() && KeyOf(items_[at]) == key ? std::optional(value(at)) : std::nullopt;
  }
  // Calls target.Put for the keys in [lower, upper), in order. An empty `upper` is no bound.
  template <typename Target>
  void CopyTo(Target& target, std::string_view lower = {}, std::string_view upper = {}) const {
    const size_t end = upper.empty() ? size() : LowerBound(upper);
    for (size_t at = LowerBound(lower); at < end; ++at) target.Put(key(at), value(at));
  }

  bool empty() const { return items_.empty(); }
  size_t size() const { return items_.size(); }
  size_t bytes() const { return bytes_.size(); }  // also of replaced puts
  // REQUIRES: at < size().
  std::string_view key(size_t at) const { return KeyOf(items_[at]); }
  std::string_view value(size_t at) const {
    const Item& item = items_[at];
    return {bytes_.data() + item.offset + item.key_bytes, item.value_bytes};
  }

 private:
  struct Item {
    size_t offset;
    size_t key_bytes;
    size_t value_bytes;
  };
  std::string_view KeyOf(const Item& item) const { return {bytes_.data() + item.offset, item.key_bytes}; }

  std::string bytes_;
  std::vector<Item> items_;
};

}  // namespace kvd::storage
