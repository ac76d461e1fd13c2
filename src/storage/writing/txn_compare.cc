#include "storage/writing/txn_compare.h"

#include <utility>

namespace kvd::storage {
namespace {

constexpr size_t kCompareSlice = 256;
constexpr size_t kReadSlice = size_t{256} << 10;

bool IsTrue(CompareResult wanted, int order) {
  switch (wanted) {
    case CompareResult::kEqual:
      return order == 0;
    case CompareResult::kNotEqual:
      return order != 0;
    case CompareResult::kGreater:
      return order > 0;
    case CompareResult::kLess:
      return order < 0;
    default:
      return true;
  }
}

int Order(int64_t a, int64_t b) {
  return a < b ? -1 : a > b ? 1 : 0;
}

}  // namespace

TxnCompare::TxnCompare(const StoreImpl& store, const View& view, const CompareArgs& compare)
    : store_(store),
      view_(view),
      compare_(compare),
      interval_(base::KeyInterval::FromRequest(compare.key, compare.range_end)) {}

bool TxnCompare::Holds(const KeyVersion* version) const {
  const CompareArgs& c = compare_;
  switch (c.target) {
    case CompareTarget::kVersion:
      return IsTrue(c.result, Order(version ? version->version : 0, c.number));
    case CompareTarget::kCreate:
      return IsTrue(c.result, Order(version ? version->create_main : 0, c.number));
    case CompareTarget::kMod:
      return IsTrue(c.result, Order(version ? version->mod_main : 0, c.number));
    case CompareTarget::kValue: {
      if (version == nullptr) return false;
      int order = 0;
      store_.Fetch(view_, *version, [&](std::string_view record) {
        KeyValueView kv;
        DecodeKeyValue(record, &kv);
        order = kv.value.compare(c.value);
      });
      return IsTrue(c.result, order);
    }
    case CompareTarget::kLease: {
      int64_t lease = 0;
      if (version && version->leased) {
        store_.Fetch(view_, *version, [&](std::string_view record) {
          KeyValueView kv;
          DecodeKeyValue(record, &kv);
          lease = kv.lease;
        });
      }
      return IsTrue(c.result, Order(lease, c.number));
    }
    default:
      return IsTrue(c.result, 0);
  }
}

void TxnCompare::LoadVersions() {
  versions_.clear();
  next_ = 0;
  std::string next;
  exhausted_ = store_.index().Read()->Walk(
      interval_, resume_, view_.read_revision, kCompareSlice,
      [this](std::string_view, const KeyVersion& version) {
        versions_.push_back(version);
        return true;
      },
      &next);
  std::swap(resume_, next);
  any_ = any_ || !versions_.empty();
}

bool TxnCompare::Step() {
  if (interval_.is_single()) {
    std::optional<KeyVersion> version = store_.index().FindLive(view_, interval_.start());
    holds_ = Holds(version ? &*version : nullptr);
    return true;
  }
  if (next_ == versions_.size()) LoadVersions();
  for (size_t read = 0; next_ < versions_.size() && read < kReadSlice;) {
    const KeyVersion& version = versions_[next_++];
    if (!Holds(&version)) return true;
    if (compare_.reads_records()) read += version.record_bytes;
  }
  if (next_ < versions_.size() || !exhausted_) return false;
  holds_ = any_ || Holds(nullptr);
  return true;
}

}  // namespace kvd::storage
