// Evaluates one compare of a transaction, in steps. A compare of an interval holds if it holds for every key
// that exists in the interval. If there is none, it is evaluated as for a single key that does not exist.
//
// Thread-compatible. Ownership: the store, the view and the request must outlive it.
#pragma once

#include <string>
#include <vector>

#include "storage/store_impl.h"

namespace kvd::storage {

class TxnCompare {
 public:
  TxnCompare(const StoreImpl& store, const View& view, const CompareArgs& compare);

  // Examines up to 256 keys, or 256 KB of records. Returns true once holds() is final.
  bool Step();
  bool holds() const { return holds_; }

 private:
  // `version` null: for a key that does not exist.
  bool Holds(const KeyVersion* version) const;
  // Loads the next versions from the index, so that the index is not locked while records are read.
  void LoadVersions();

  const StoreImpl& store_;
  const View& view_;
  const CompareArgs& compare_;
  const base::KeyInterval interval_;
  bool holds_ = false;
  bool any_ = false;  // a key of the interval exists

  std::vector<KeyVersion> versions_;
  size_t next_ = 0;
  std::string resume_;
  bool exhausted_ = false;
};

}  // namespace kvd::storage
