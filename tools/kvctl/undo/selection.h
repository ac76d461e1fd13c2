// The keys that `history` and `undo` work on: one key, a prefix, or a Kubernetes namespace with its objects.
//
// Thread-safety: an immutable value.
#pragma once

#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "etcdserverpb/rpc.pb.h"
#include "undo/journal.h"

namespace kvd::ctl::undo {

// Answers a range request: a cluster, or a store.
using ReadRange =
    absl::FunctionRef<absl::Status(const etcdserverpb::RangeRequest&, etcdserverpb::RangeResponse*)>;

// The views point into `kv`. The record of a deletion has no version.
Change ChangeOf(const mvccpb::KeyValue& kv);

class Selection {
 public:
  static Selection Key(const std::string& key);
  static Selection Prefix(const std::string& prefix);
  // `root`: as in kubernetes/keys.h. `is_named`: the user has chosen it.
  static Selection Namespace(const std::string& root, const std::string& name, bool is_named);

  // An interval with all the keys, as in a request. That of a namespace has others too.
  const std::string& key() const { return key_; }
  const std::string& range_end() const { return range_end_; }
  bool Contains(std::string_view candidate) const;
  // Whether the root was taken for the only one. An archive or a backup must then pass all its keys to CheckRoot.
  bool assumes_root() const { return assumes_root_; }
  // Fails if the key shows another root than the assumed one.
  absl::Status CheckRoot(std::string_view any_key) const;

  bool is_namespace() const { return !namespace_.empty(); }
  // The key of the namespace's own object. REQUIRES: is_namespace()
  const std::string& namespace_key() const { return namespace_key_; }
  // For messages: "the namespace shop in /registry/".
  const std::string& description() const { return description_; }

  // Visits the keys in ascending order, page by page. `revision` 0: each page shows the newest state. Errors:
  // those of `read`.
  absl::Status Read(ReadRange read, int64_t revision, absl::FunctionRef<void(const Change&)> visit) const;

 private:
  Selection() = default;

  std::string key_, range_end_;
  std::string namespace_, namespace_key_;
  std::string description_;
  bool assumes_root_ = false;
};

}  // namespace kvd::ctl::undo
