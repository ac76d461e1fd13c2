// Users, roles, and the permissions of roles (ETCD: server/auth/store.go). Only log entries change them. They
// are stored in the auth tables of the store, in etcd's encoding, so that snapshots and members of etcd can
// read them.
//
// Thread-safety: Load, Apply and Authenticate on the apply thread; everything else on any thread. A check of a
// permission takes no lock, unless users or roles have changed since the thread's last one.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "base/clock.h"
#include "base/key_interval.h"
#include "base/mutex.h"
#include "common/errors/error.h"
#include "server/auth/caller.h"
#include "server/auth/permission_table.h"
#include "server/auth/simple_tokens.h"

namespace kvd::server {

// The longest name of a user or a role, in bytes. Names are keys in the tables, and this is the longest key
// of the files that snapshots and backups are written to (storage/image/page.h, kMaxKeyBytes).
inline constexpr size_t kMaxNameBytes = 32768;

// The tables of the store that hold users and roles, with etcd's bucket names "auth", "authUsers" and
// "authRoles".
enum class AuthTable { kAuth, kUsers, kRoles };

// Receives the changes of the tables: the batch of the entry that is being applied.
class AuthTables {
 public:
  virtual ~AuthTables() = default;
  virtual void Put(AuthTable table, std::string_view key, std::string_view value) = 0;
  virtual void Delete(AuthTable table, std::string_view key) = 0;
};

class AuthStore {
 public:
  using Visit = absl::FunctionRef<void(std::string_view key, std::string_view value)>;

  // `token_ttl`: how long a simple token lives without being used. 0: logins create no simple tokens.
  explicit AuthStore(base::Nanos token_ttl = std::chrono::minutes(5));
  ~AuthStore();
  AuthStore(const AuthStore&) = delete;
  AuthStore& operator=(const AuthStore&) = delete;

  // `hook` is called on the apply thread after each change of what callers may do. Before Load.
  void SetOnChange(std::function<void()> hook) { on_change_ = std::move(hook); }

  // Replaces all users and roles by those of the tables. `read` calls its visitor for every record of a
  // table. Errors: kDataLoss for a record that is not etcd's.
  absl::Status Load(absl::FunctionRef<void(AuthTable table, Visit visit)> read);

  // Whether Apply takes requests of this field of InternalRaftRequest.
  static bool Takes(uint32_t field);
  // Applies the encoded request, writes the changes to `tables`, and returns the fields of the response after
  // its header. An error changes nothing; kInternal for bytes that are no such request. With `limit_names`,
  // new names of more than kMaxNameBytes are refused.
  ErrorOr<std::string> Apply(uint32_t field, std::string_view request, AuthTables& tables,
                             bool limit_names = true);

  // --- Logins.

  // The hash of the user's password, and the revision at that time. Errors: kAuthNotEnabled, kAuthFailed,
  // kUserWithoutPassword.
  struct Password {
    std::string hash;
    uint64_t revision;
  };
  ErrorOr<Password> PasswordOf(std::string_view user) const;
  // Applies the login of a user whose password has been checked, and returns the new token. `prefix` is its
  // random part; without one the login creates no token here. `index` is that of the log entry, `now` a
  // monotonic time. Errors: kAuthNotEnabled, kAuthFailed.
  ErrorOr<std::string> Authenticate(std::string_view user, std::string_view prefix, uint64_t index,
                                    base::Nanos now);
  SimpleTokens& tokens() const { return tokens_; }
  // For a JSON Web Token: whether its user exists, and still has the password of the login, if the token names one.
  bool KnowsLogin(const Caller& caller, std::optional<uint64_t> password_id) const;

  bool enabled() const { return current_.load(std::memory_order_acquire) != nullptr; }
  // Incremented by each change. 1 if there has been none.
  uint64_t revision() const { return revision_.load(std::memory_order_acquire); }
  // Both of these, as the fields of an AuthStatusResponse after its header.
  std::string StatusResponse() const;
  // A hash of users, roles, enabled() and revision(), which members compare. It leaves out the hashes of passwords:
  // older members of etcd each drew their own salt.
  uint64_t Digest() const;
  // --- Permissions (ETCD: server/auth/store.go, isOpPermitted and IsAdminPermitted). While authentication is
  // off, everything is permitted.
  // Whether the request has a valid token or a certificate. As with etcd, a certificate need not name a user.
  Error CheckUser(const Caller& caller) const;
  // Whether the caller has the root role.
  Error CheckAdmin(const Caller& caller) const;
  enum class Access { kRead, kWrite };
  // Whether the caller may read or write every key of an interval, given as in a request (base::KeyInterval).
  Error CheckKeys(const Caller& caller, Access access, std::string_view key,
                  std::string_view range_end) const;
  // An interval around the key that the caller may read or write. It is never a single key. It is
  // valid until the thread's next call. Errors: as of CheckKeys.
  ErrorOr<base::KeyInterval> PermittedAround(const Caller& caller, Access access, std::string_view key) const;
  bool HasRole(std::string_view user, std::string_view role) const;
  // The caller of requests that a member proposes by itself, such as the revocation of an expired lease.
  Caller Root() const;

 private:
  struct State;
  struct Change;

  // The newest table; null while authentication is off. It stays valid until the thread's next call.
  const PermissionTable* Current() const;
  // The permissions of the caller. Errors: as of CheckKeys; kPermissionDenied only for an unknown user.
  static ErrorOr<const UserPermissions*> PermissionsOf(const Caller& caller, const PermissionTable& table);
  void Replace(std::unique_ptr<State> state);
  ErrorOr<std::string> ApplyLocked(uint32_t field, std::string_view request, AuthTables& tables,
                                   bool limit_names, bool* changed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Compiles the users and roles that the change affects, and publishes them. Null: all of them.
  void Publish(const Change* change) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  std::function<void()> on_change_;
  mutable SimpleTokens tokens_;  // each look-up keeps a token alive
  mutable base::Mutex mutex_;
  std::unique_ptr<State> state_ ABSL_GUARDED_BY(mutex_) ABSL_PT_GUARDED_BY(mutex_);
  std::shared_ptr<const PermissionTable> table_ ABSL_GUARDED_BY(mutex_);  // null while authentication is off
  // What table_ points to, and state_'s revision, for readers without the lock.
  std::atomic<const PermissionTable*> current_{nullptr};
  std::atomic<uint64_t> revision_{1};
};

}  // namespace kvd::server
