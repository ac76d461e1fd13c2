// Which control planes of Kubernetes have their keys in a cluster. The namespace kube-system shows the root of each
// (kubernetes/keys.h).
//
// Thread-compatible. Ownership: keeps no argument. Errors: see status().
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "kubernetes/keys.h"
#include "kvd/status.h"

namespace kvd::k8s {

class Roots {
 public:
  // Only the root of this --etcd-prefix; none if it is empty.
  explicit Roots(std::string_view etcd_prefix = "");
  // The same if `etcd_prefix` is set. Otherwise the roots that keys with `prefix` can have: those that `prefix` begins with,
  // those of up to two parts, and those with one part more than `prefix` or than a single root. For a user who may not read
  // all of `prefix`, the search begins at each of its permissions. Blocks for a bounded number of reads.
  static Roots Find(ctl::Client& client, std::string_view etcd_prefix, std::string_view prefix = "/");
  // Like Find for all keys. Unless that has several, it adds the roots of up to two parts whose keys were all deleted since the
  // last compaction. A member reads its whole index for that.
  static Roots FindWithDeleted(ctl::Client& client);

  const std::set<std::string>& all() const { return all_; }
  // The error that has ended the search.
  const Status& status() const { return status_; }
  // Why the search has left keys out; empty if it has not.
  const std::string& gap() const { return gap_; }

  // For each key of an earlier state, because the one that shows a root may be deleted.
  void Note(std::string_view key);
  // The longest root that the key begins with; empty if there is none.
  std::string_view Of(std::string_view key) const;

 private:
  class Search;
  friend std::string ChooseRoot(ctl::Client& client, std::string_view etcd_prefix);

  std::set<std::string> all_;
  Status status_;
  std::string gap_;
};

// The root whose namespace kube-system has this key; empty for any other key.
std::string_view RootShownBy(std::string_view key);

}  // namespace kvd::k8s
