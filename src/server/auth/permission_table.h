// What each user may do, compiled from the users and roles when they change. The keys of a role are kept once,
// however many users have it. So a check searches each role of its user.
//
// Thread-safety: a table is immutable once it is published. KeySet and KeyUnion are thread-compatible.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/key_interval.h"

namespace kvd::server {

class PermissionTree;

// The keys that one role may read, or write.
class KeySet {
 public:
  // An interval as a permission has it: `range_end` is empty for a single key, and a zero byte for all keys
  // from `key` on. One that ends at or before its key adds nothing.
  void Add(std::string_view key, std::string_view range_end);
  // Joins the intervals that adjoin or overlap. To be called after the last Add, before Around.
  void Join();
  // The longest interval around the key whose keys are all in the set; nothing if the key is not. It is never
  // a single key, and a view of this set.
  std::optional<base::KeyInterval> Around(std::string_view key) const;
  // Inserts the intervals as they were added.
  void InsertInto(PermissionTree& tree) const;

 private:
  // The keys from `begin` up to, but not including, `end`; up to the last key if `open`.
  struct Span {
    std::string begin;
    std::string end;
    bool open;
  };

  std::vector<Span> added_;
  std::vector<Span> spans_;  // in order, with keys between them that are not in the set
};

// The keys that a user may read, or write, through any of its roles.
class KeyUnion {
 public:
  // In the order of the user's roles.
  void Add(std::shared_ptr<const KeySet> keys) { sets_.push_back(std::move(keys)); }
  // Whether a request may use this interval: every key of it is in one of the sets. For one that ends at or
  // before its key see PermissionTree.
  bool Covers(std::string_view key, std::string_view range_end) const;
  // KeySet::Around of the first set that has the key.
  std::optional<base::KeyInterval> Around(std::string_view key) const;

 private:
  // Valid until the thread's next call.
  const PermissionTree& Tree() const;

  std::vector<std::shared_ptr<const KeySet>> sets_;
};

struct RolePermissions {
  std::shared_ptr<const KeySet> read;
  std::shared_ptr<const KeySet> write;
};

struct UserPermissions {
  bool is_root = false;      // has the root role, which permits everything
  uint64_t password_id = 0;  // see PasswordId
  KeyUnion read;
  KeyUnion write;
};

struct PermissionTable {
  uint64_t revision = 0;  // of the users and roles
  // Tables share the entries that have not changed.
  absl::flat_hash_map<std::string, RolePermissions> roles;
  absl::flat_hash_map<std::string, std::shared_ptr<const UserPermissions>> users;
};

}  // namespace kvd::server
