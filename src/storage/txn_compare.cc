#include "storage/txn_compare.h"

#include <utility>

namespace kvd::storage {
namespace {

using etcdserverpb::Compare;

constexpr size_t kCompareSlice = 256;
constexpr size_t kReadSlice = size_t{256} << 10;

bool IsTrue(Compare::CompareResult wanted, int order) {
  switch (wanted) {
    case Compare::EQUAL:
      return order == 0;
    case Compare::NOT_EQUAL:
      return order != 0;
    case Compare::GREATER:
      return order > 0;
    case Compare::LESS:
      return order < 0;
    default:
      return true;
  }
}

int Order(int64_t a, int64_t b) {
  return a < b ? -1 : a > b ? 1 : 0;
}

}  // namespace

TxnCompare::TxnCompare(const StoreImpl& store, const View& view, const Compare& compare)
    : store_(store),
      view_(view),
      compare_(compare),
      interval_(base::KeyInterval::FromRequest(compare.key(), compare.range_end())),
      reads_records_(compare.target() == Compare::VALUE || compare.target() == Compare::LEASE) {}

bool TxnCompare::Holds(const KeyVersion* version) const {
  const Compare& c = compare_;
  switch (c.target()) {
    case Compare::VERSION:
      return IsTrue(c.result(), Order(version ? version->version : 0, c.version()));
    case Compare::CREATE:
      return IsTrue(c.result(), Order(version ? version->create_main : 0, c.create_revision()));
    case Compare::MOD:
      return IsTrue(c.result(), Order(version ? version->mod_main : 0, c.mod_revision()));
    case Compare::VALUE: {
      if (version == nullptr) return false;
      int order = 0;
      store_.Fetch(view_, *version, [&](std::string_view record) {
        KeyValueView kv;
        DecodeKeyValue(record, &kv);
        order = kv.value.compare(c.value());
      });
      return IsTrue(c.result(), order);
    }
    case Compare::LEASE: {
      int64_t lease = 0;
      if (version && version->leased) {
        store_.Fetch(view_, *version, [&](std::string_view record) {
          KeyValueView kv;
          DecodeKeyValue(record, &kv);
          lease = kv.lease;
        });
      }
      return IsTrue(c.result(), Order(lease, c.lease()));
    }
    default:
      return IsTrue(c.result(), 0);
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
    if (reads_records_) read += version.record_bytes;
  }
  if (next_ < versions_.size() || !exhausted_) return false;
  holds_ = any_ || Holds(nullptr);
  return true;
}

}  // namespace kvd::storage
