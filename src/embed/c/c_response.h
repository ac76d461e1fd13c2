// Gives the results of the C++ API the form of a kvd_response, without a copy of keys and values.
//
// Threads: one at a time uses a CResponse.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kvd/c.h"
#include "kvd/kvd.h"

namespace kvd::embed {

inline kvd_bytes ToC(std::string_view text) {
  return {text.data(), text.size()};
}

class CResponse {
 public:
  const kvd_response& view() const { return view_; }

  // The view points into `value`, which this object then owns.
  template <typename T>
  void Own(T value) {
    Show(*Keep(std::move(value)), &view_);
  }
  // `changes` must outlive this object.
  void Borrow(const Changes& changes) { Show(changes, &view_); }

 private:
  template <typename T>
  T* Keep(T value) {
    auto kept = std::make_shared<T>(std::move(value));
    owned_.push_back(kept);
    return kept.get();
  }
  template <typename From, typename Convert>
  auto Array(const From* first, size_t count, Convert convert);
  const kvd_bytes* Texts(const std::vector<std::string>& texts);
  void ShowKeys(const KeyValue* first, size_t count, kvd_response* to);
  void ShowMembers(const MemberInfo* first, size_t count, kvd_response* to);

  static void Show(int64_t revision, kvd_response* to);
  static void Show(bool yes, kvd_response* to);
  static void Show(const SnapshotInfo& snapshot, kvd_response* to);
  void Show(const std::optional<KeyValue>& kv, kvd_response* to);
  void Show(const std::vector<KeyValue>& kvs, kvd_response* to);
  void Show(const Page& page, kvd_response* to);
  void Show(const Written& written, kvd_response* to);
  void Show(const Erased& erased, kvd_response* to);
  void Show(const TxnResult& txn, kvd_response* to);
  void Show(const Changes& changes, kvd_response* to);
  void Show(const LeaseInfo& lease, kvd_response* to);
  void Show(const std::vector<int64_t>& lease_ids, kvd_response* to);
  void Show(const std::vector<std::string>& names, kvd_response* to);
  void Show(const MemberStatus& status, kvd_response* to);
  void Show(const MemberInfo& member, kvd_response* to);
  void Show(const std::vector<MemberInfo>& members, kvd_response* to);
  void Show(const std::vector<Permission>& permissions, kvd_response* to);

  kvd_response view_ = {};
  std::vector<std::shared_ptr<void>> owned_;  // what the view points to
};

}  // namespace kvd::embed
