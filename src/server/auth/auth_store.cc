#include "server/auth/auth_store.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "authpb/auth.pb.h"
#include "authpb/log.pb.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/mix_bits.h"
#include "base/protobuf_wire.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "server/auth/password.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;
using Field = pb::InternalRaftRequest;

constexpr std::string_view kRoot = "root";
constexpr std::string_view kEnabledKey = "authEnabled";
constexpr std::string_view kRevisionKey = "authRevision";

// Whether a permission may have this interval: a single key, an interval that is not empty, or all keys from
// `key` on, for which the end is a zero byte.
bool IsPermissionRange(std::string_view key, std::string_view range_end) {
  static constexpr std::string_view kOpenEnd("\0", 1);
  if (key.empty()) return false;
  return range_end.empty() || range_end == kOpenEnd || key < range_end;
}

template <typename Message>
bool Parse(std::string_view bytes, Message* message) {
  return message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

bool HasRole(const authpb::User& user, std::string_view role) {
  return std::find(user.roles().begin(), user.roles().end(), role) != user.roles().end();
}

using Users = std::map<std::string, authpb::User, std::less<>>;
using Roles = std::map<std::string, authpb::Role, std::less<>>;

std::shared_ptr<const KeySet> KeysOf(const authpb::Role& role, authpb::Permission::Type type) {
  auto keys = std::make_shared<KeySet>();
  for (const authpb::Permission& perm : role.keypermission()) {
    if (perm.permtype() == type || perm.permtype() == authpb::Permission::READWRITE)
      keys->Add(perm.key(), perm.range_end());
  }
  keys->Join();
  return keys;
}

RolePermissions Compile(const authpb::Role& role) {
  return {.read = KeysOf(role, authpb::Permission::READ), .write = KeysOf(role, authpb::Permission::WRITE)};
}

std::shared_ptr<const UserPermissions> Compile(const authpb::User& user, const PermissionTable& table) {
  auto compiled = std::make_shared<UserPermissions>();
  compiled->is_root = HasRole(user, kRoot);
  compiled->password_id = PasswordId(user.password());
  for (const std::string& name : user.roles()) {
    const auto role = table.roles.find(name);
    if (role == table.roles.end()) continue;
    compiled->read.Add(role->second.read);
    compiled->write.Add(role->second.write);
  }
  return compiled;
}

// Adds a name to the response of UserGet, UserList or RoleList. protobuf's own encoder objects to a name that
// is not UTF-8.
void AddName(std::string& response, std::string_view name) {
  base::AppendBytesField(response, 2, name);
}

// Whether the user may log in with a password.
bool HasPassword(const authpb::User& user) {
  return !user.options().no_password();
}

}  // namespace

struct AuthStore::State {
  Users users;
  Roles roles;
  bool enabled = false;
  uint64_t revision = 1;

  std::string StatusResponse() const {
    pb::AuthStatusResponse response;
    response.set_enabled(enabled);
    response.set_authrevision(revision);
    return response.SerializeAsString();
  }
};

// Applies one request to the state. Each Run returns the fields of the response after its header.
struct AuthStore::Change {
  using Result = ErrorOr<std::string>;

  State& state;
  AuthTables& tables;
  bool limit_names = true;
  // What has changed.
  std::set<std::string, std::less<>> changed_users = {};
  std::set<std::string, std::less<>> changed_roles = {};
  bool changed = false;
  // Whose tokens are no longer valid.
  bool everybody_logged_out = false;
  std::string logged_out = {};

  bool Affects(const authpb::User& user) const {
    return changed_users.contains(user.name()) ||
           std::any_of(user.roles().begin(), user.roles().end(),
                       [this](const std::string& role) { return changed_roles.contains(role); });
  }

  void Put(const authpb::User& user) {
    changed_users.insert(user.name());
    tables.Put(AuthTable::kUsers, user.name(), user.SerializeAsString());
    state.users[user.name()] = user;
  }
  void Put(const authpb::Role& role) {
    changed_roles.insert(role.name());
    tables.Put(AuthTable::kRoles, role.name(), role.SerializeAsString());
    state.roles[role.name()] = role;
  }
  Result Done() {
    changed = true;
    std::string revision;
    base::AppendBigEndian64(revision, ++state.revision);
    tables.Put(AuthTable::kAuth, kRevisionKey, revision);
    return std::string();
  }
  bool IsTooLong(const std::string& name) const { return limit_names && name.size() > kMaxNameBytes; }
  void SetEnabled(bool enabled) {
    changed = true;
    everybody_logged_out = !enabled;
    state.enabled = enabled;
    tables.Put(AuthTable::kAuth, kEnabledKey, std::string_view(enabled ? "\1" : "\0", 1));
  }
  authpb::User* FindUser(const std::string& name) {
    auto it = state.users.find(name);
    return it == state.users.end() ? nullptr : &it->second;
  }
  authpb::Role* FindRole(const std::string& name) {
    auto it = state.roles.find(name);
    return it == state.roles.end() ? nullptr : &it->second;
  }
  Error CheckRoot() {
    const authpb::User* root = FindUser(std::string(kRoot));
    if (root == nullptr) return Error::kRootUserNotExist;
    if (!server::HasRole(*root, kRoot)) return Error::kRootRoleNotExist;
    return Error::kOk;
  }

  Result Run(const pb::AuthEnableRequest&) {
    if (state.enabled) return std::string();
    if (Error root = CheckRoot(); root != Error::kOk) return root;
    SetEnabled(true);
    return std::string();
  }
  Result Run(const pb::AuthDisableRequest&) {
    if (!state.enabled) return std::string();
    SetEnabled(false);
    return Done();
  }
  Result Run(const pb::AuthStatusRequest&) { return state.StatusResponse(); }

  // False if `encoded` is not base64.
  static bool SetPassword(const std::string& encoded, authpb::User* user) {
    std::string hash;
    if (!absl::Base64Unescape(encoded, &hash)) return false;
    user->set_password(hash);
    return true;
  }
  Result Run(const authpb::UserAdd& request) {
    if (request.name().empty()) return Error::kUserEmpty;
    if (IsTooLong(request.name())) return Error::kInvalidAuthManagement;
    if (FindUser(request.name()) != nullptr) return Error::kUserAlreadyExists;
    authpb::User user;
    user.set_name(request.name());
    user.mutable_options()->set_no_password(request.options().no_password());
    if (HasPassword(user) && !SetPassword(request.hashedpassword(), &user)) {
      return Error::kUserWithoutPassword;
    }
    Put(user);
    return Done();
  }
  Result Run(const authpb::UserDelete& request) {
    if (state.enabled && request.name() == kRoot) return Error::kInvalidAuthManagement;
    if (FindUser(request.name()) == nullptr) return Error::kUserNotFound;
    state.users.erase(request.name());
    changed_users.insert(request.name());
    logged_out = request.name();
    tables.Delete(AuthTable::kUsers, request.name());
    return Done();
  }
  Result Run(const authpb::UserGet& request) {
    const authpb::User* user = FindUser(request.name());
    if (user == nullptr) return Error::kUserNotFound;
    std::string response;
    for (const std::string& role : user->roles()) AddName(response, role);
    return response;
  }
  Result Run(const pb::AuthUserListRequest&) {
    std::string response;
    for (const auto& [name, user] : state.users) AddName(response, name);
    return response;
  }
  Result Run(const authpb::UserChangePassword& request) {
    const authpb::User* found = FindUser(request.name());
    if (found == nullptr) return Error::kUserNotFound;
    authpb::User user = *found;
    if (HasPassword(user) && !SetPassword(request.hashedpassword(), &user)) {
      return Error::kUserWithoutPassword;
    }
    Put(user);
    logged_out = request.name();
    return Done();
  }
  Result Run(const authpb::UserGrantRole& request) {
    const authpb::User* found = FindUser(request.user());
    if (found == nullptr) return Error::kUserNotFound;
    if (request.role() != kRoot && FindRole(request.role()) == nullptr) return Error::kRoleNotFound;
    std::vector<std::string> roles(found->roles().begin(), found->roles().end());
    auto at = std::lower_bound(roles.begin(), roles.end(), request.role());
    if (at != roles.end() && *at == request.role()) return std::string();  // nothing changes
    roles.insert(at, request.role());
    authpb::User user = *found;
    user.mutable_roles()->Assign(roles.begin(), roles.end());
    Put(user);
    return Done();
  }
  bool TakeRole(const authpb::User& found, const std::string& role) {
    std::vector<std::string> roles(found.roles().begin(), found.roles().end());
    if (std::erase(roles, role) == 0) return false;
    authpb::User user = found;
    user.mutable_roles()->Assign(roles.begin(), roles.end());
    Put(user);
    return true;
  }
  Result Run(const authpb::UserRevokeRole& request) {
    if (state.enabled && request.name() == kRoot && request.role() == kRoot)
      return Error::kInvalidAuthManagement;
    const authpb::User* user = FindUser(request.name());
    if (user == nullptr) return Error::kUserNotFound;
    if (!TakeRole(*user, request.role())) {
      return Error::kRoleNotGranted;
    }
    return Done();
  }

  Result Run(const authpb::RoleAdd& request) {
    if (request.name().empty()) return Error::kRoleEmpty;
    if (IsTooLong(request.name())) return Error::kInvalidAuthManagement;
    if (FindRole(request.name()) != nullptr) return Error::kRoleAlreadyExists;
    authpb::Role role;
    role.set_name(request.name());
    Put(role);
    return Done();
  }
  Result Run(const authpb::RoleDelete& request) {
    if (state.enabled && request.role() == kRoot) return Error::kInvalidAuthManagement;
    if (FindRole(request.role()) == nullptr) return Error::kRoleNotFound;
    state.roles.erase(request.role());
    changed_roles.insert(request.role());
    tables.Delete(AuthTable::kRoles, request.role());
    for (const auto& [name, user] : state.users) TakeRole(user, request.role());
    return Done();
  }
  Result Run(const authpb::RoleGet& request) {
    const authpb::Role* role = FindRole(request.role());
    if (role == nullptr) return Error::kRoleNotFound;
    pb::AuthRoleGetResponse response;
    if (request.role() == kRoot) {  // the root role permits everything
      authpb::Permission* all = response.add_perm();
      all->set_permtype(authpb::Permission::READWRITE);
      all->set_range_end(std::string(1, '\0'));
    } else {
      *response.mutable_perm() = role->keypermission();
    }
    return response.SerializeAsString();
  }
  Result Run(const pb::AuthRoleListRequest&) {
    std::string response;
    for (const auto& [name, role] : state.roles) AddName(response, name);
    return response;
  }
  Result Run(const authpb::RoleGrantPermission& request) {
    if (!request.has_perm()) return Error::kPermissionNotGiven;
    const authpb::Permission& perm = request.perm();
    if (!IsPermissionRange(perm.key(), perm.range_end())) return Error::kInvalidAuthManagement;
    const authpb::Role* found = FindRole(request.name());
    if (found == nullptr) return Error::kRoleNotFound;
    std::vector<authpb::Permission> perms(found->keypermission().begin(), found->keypermission().end());
    auto at = std::lower_bound(perms.begin(), perms.end(), perm,
                               [](const auto& a, const auto& b) { return a.key() < b.key(); });
    if (at != perms.end() && at->key() == perm.key() && at->range_end() == perm.range_end()) {
      at->set_permtype(perm.permtype());
    } else {
      while (at != perms.end() && at->key() == perm.key()) ++at;  // after the permissions with the same key
      perms.insert(at, perm);
    }
    authpb::Role role = *found;
    role.mutable_keypermission()->Assign(perms.begin(), perms.end());
    Put(role);
    return Done();
  }
  Result Run(const authpb::RoleRevokePermission& request) {
    const authpb::Role* found = FindRole(request.role());
    if (found == nullptr) return Error::kRoleNotFound;
    std::vector<authpb::Permission> perms(found->keypermission().begin(), found->keypermission().end());
    const size_t revoked = std::erase_if(perms, [&](const authpb::Permission& perm) {
      return perm.key() == request.key() && perm.range_end() == request.range_end();
    });
    if (revoked == 0) return Error::kPermissionNotGranted;
    authpb::Role role = *found;
    role.mutable_keypermission()->Assign(perms.begin(), perms.end());
    Put(role);
    return Done();
  }

  template <typename Request>
  Result Apply(std::string_view bytes) {
    Request request;
    if (!Parse(bytes, &request)) return Error::kInternal;
    return Run(request);
  }
};

AuthStore::AuthStore(base::Nanos token_ttl) : tokens_(token_ttl), state_(std::make_unique<State>()) {}
AuthStore::~AuthStore() = default;

absl::Status AuthStore::Load(absl::FunctionRef<void(AuthTable table, Visit visit)> read) {
  auto state = std::make_unique<State>();
  bool readable = true;
  read(AuthTable::kAuth, [&](std::string_view key, std::string_view value) {
    if (key == kEnabledKey) state->enabled = value == "\1";
    if (key != kRevisionKey) return;
    readable = readable && value.size() == 8;
    if (readable) state->revision = std::max<uint64_t>(1, base::LoadBigEndian64(value.data()));
  });
  read(AuthTable::kUsers, [&](std::string_view key, std::string_view value) {
    readable = readable && Parse(value, &state->users[std::string(key)]);
  });
  read(AuthTable::kRoles, [&](std::string_view key, std::string_view value) {
    readable = readable && Parse(value, &state->roles[std::string(key)]);
  });
  if (!readable) return absl::DataLossError("a user or a role in the store cannot be read");
  Replace(std::move(state));
  if (on_change_ != nullptr) on_change_();
  return absl::OkStatus();
}

void AuthStore::Replace(std::unique_ptr<State> state) {
  base::MutexLock lock(mutex_);
  const std::unique_ptr<State> before = std::exchange(state_, std::move(state));
  Publish(nullptr);
  // Users whose password is not the same have to log in again.
  const State& now = *state_;
  tokens_.Forget([&](const std::string& user) {
    const auto old_user = before->users.find(user);
    const auto new_user = now.users.find(user);
    return !now.enabled || old_user == before->users.end() || new_user == now.users.end() ||
           old_user->second.password() != new_user->second.password();
  });
}

// Sums, because the order of roles and of permissions with equal keys depends on who has written the record.
uint64_t AuthStore::Digest() const {
  const auto next = [](uint64_t hash, std::string_view text) {
    return base::MixNext(hash, base::Crc32c(0, text));
  };
  base::MutexLock lock(mutex_);
  uint64_t sum = base::MixNext(state_->enabled ? 1 : 0, state_->revision);
  for (const auto& [name, user] : state_->users) {
    const uint64_t hash = next(HasPassword(user) ? 2 : 3, name);
    sum += hash;
    for (const std::string& role : user.roles()) sum += next(hash, role);
  }
  for (const auto& [name, role] : state_->roles) {
    const uint64_t hash = next(4, name);
    sum += hash;
    for (const authpb::Permission& perm : role.keypermission()) {
      sum += base::MixNext(next(next(hash, perm.key()), perm.range_end()),
                           static_cast<uint64_t>(perm.permtype()));
    }
  }
  return sum;
}

bool AuthStore::Takes(uint32_t field) {
  return (field >= Field::kAuthEnableFieldNumber && field <= Field::kAuthStatusFieldNumber &&
          field != Field::kAuthenticateFieldNumber) ||
         (field >= Field::kAuthUserAddFieldNumber && field <= Field::kAuthRoleRevokePermissionFieldNumber);
}

ErrorOr<std::string> AuthStore::Apply(uint32_t field, std::string_view request, AuthTables& tables,
                                      bool limit_names) {
  bool changed = false;
  ErrorOr<std::string> answer = [&]() -> ErrorOr<std::string> {
    base::MutexLock lock(mutex_);
    return ApplyLocked(field, request, tables, limit_names, &changed);
  }();
  if (changed && on_change_ != nullptr) on_change_();
  return answer;
}

ErrorOr<std::string> AuthStore::ApplyLocked(uint32_t field, std::string_view request, AuthTables& tables,
                                            bool limit_names, bool* changed) {
  Change change{*state_, tables, limit_names};
  auto apply = [&]() -> ErrorOr<std::string> {
    switch (field) {
      case Field::kAuthEnableFieldNumber:
        return change.Apply<pb::AuthEnableRequest>(request);
      case Field::kAuthDisableFieldNumber:
        return change.Apply<pb::AuthDisableRequest>(request);
      case Field::kAuthStatusFieldNumber:
        return change.Apply<pb::AuthStatusRequest>(request);
      case Field::kAuthUserAddFieldNumber:
        return change.Apply<authpb::UserAdd>(request);
      case Field::kAuthUserDeleteFieldNumber:
        return change.Apply<authpb::UserDelete>(request);
      case Field::kAuthUserGetFieldNumber:
        return change.Apply<authpb::UserGet>(request);
      case Field::kAuthUserChangePasswordFieldNumber:
        return change.Apply<authpb::UserChangePassword>(request);
      case Field::kAuthUserGrantRoleFieldNumber:
        return change.Apply<authpb::UserGrantRole>(request);
      case Field::kAuthUserRevokeRoleFieldNumber:
        return change.Apply<authpb::UserRevokeRole>(request);
      case Field::kAuthUserListFieldNumber:
        return change.Apply<pb::AuthUserListRequest>(request);
      case Field::kAuthRoleListFieldNumber:
        return change.Apply<pb::AuthRoleListRequest>(request);
      case Field::kAuthRoleAddFieldNumber:
        return change.Apply<authpb::RoleAdd>(request);
      case Field::kAuthRoleDeleteFieldNumber:
        return change.Apply<authpb::RoleDelete>(request);
      case Field::kAuthRoleGetFieldNumber:
        return change.Apply<authpb::RoleGet>(request);
      case Field::kAuthRoleGrantPermissionFieldNumber:
        return change.Apply<authpb::RoleGrantPermission>(request);
      case Field::kAuthRoleRevokePermissionFieldNumber:
        return change.Apply<authpb::RoleRevokePermission>(request);
      default:
        return Error::kInternal;
    }
  };
  ErrorOr<std::string> answer = apply();
  *changed = change.changed;
  if (!change.changed) return answer;
  Publish(&change);
  if (change.everybody_logged_out || !change.logged_out.empty()) {
    tokens_.Forget(
        [&](const std::string& user) { return change.everybody_logged_out || user == change.logged_out; });
  }
  return answer;
}

void AuthStore::Publish(const Change* change) {
  std::shared_ptr<PermissionTable> next;
  if (state_->enabled) {
    next = std::make_shared<PermissionTable>();
    next->revision = state_->revision;
    const bool all = change == nullptr || table_ == nullptr;
    next->roles.reserve(state_->roles.size());
    for (const auto& [name, role] : state_->roles)
      next->roles.emplace(
          name, all || change->changed_roles.contains(name) ? Compile(role) : table_->roles.at(name));
    next->users.reserve(state_->users.size());
    for (const auto& [name, user] : state_->users)
      next->users.emplace(name, all || change->Affects(user) ? Compile(user, *next) : table_->users.at(name));
  }
  table_ = std::move(next);
  current_.store(table_.get(), std::memory_order_release);
  revision_.store(state_->revision, std::memory_order_release);
}

// The thread's reference keeps the table at its address, so equal pointers mean the same table.
const PermissionTable* AuthStore::Current() const {
  thread_local std::shared_ptr<const PermissionTable> table;
  const PermissionTable* newest = current_.load(std::memory_order_acquire);
  if (table.get() != newest) {
    base::MutexLock lock(mutex_);
    table = table_;
  }
  return table.get();
}

ErrorOr<AuthStore::Password> AuthStore::PasswordOf(std::string_view user) const {
  base::MutexLock lock(mutex_);
  if (!state_->enabled) return Error::kAuthNotEnabled;
  const auto found = state_->users.find(user);
  if (found == state_->users.end()) return Error::kAuthFailed;
  if (!HasPassword(found->second)) return Error::kUserWithoutPassword;
  return Password{found->second.password(), state_->revision};
}

ErrorOr<std::string> AuthStore::Authenticate(std::string_view user, std::string_view prefix, uint64_t index,
                                             base::Nanos now) {
  {
    base::MutexLock lock(mutex_);
    if (!state_->enabled) return Error::kAuthNotEnabled;
    const auto found = state_->users.find(user);
    if (found == state_->users.end() || !HasPassword(found->second)) return Error::kAuthFailed;
  }
  if (prefix.empty() || tokens_.time_to_live() == base::Nanos(0)) return std::string();
  std::string token = SimpleTokens::Name(prefix, index);
  tokens_.Add(token, user, now);
  return token;
}

bool AuthStore::KnowsLogin(const Caller& caller, std::optional<uint64_t> password_id) const {
  const PermissionTable* table = Current();
  if (table == nullptr) return true;
  const auto user = table->users.find(caller.user);
  if (user == table->users.end()) return false;
  // Older members of etcd each drew their own salt, so members can have different hashes of one password.
  return !password_id || *password_id == user->second->password_id || caller.auth_revision == table->revision;
}

std::string AuthStore::StatusResponse() const {
  base::MutexLock lock(mutex_);
  return state_->StatusResponse();
}

Error AuthStore::CheckUser(const Caller& caller) const {
  if (!enabled()) return Error::kOk;
  if (caller.refused != Error::kOk) return caller.refused;
  return caller.is_anonymous() ? Error::kUserEmpty : Error::kOk;
}

Error AuthStore::CheckAdmin(const Caller& caller) const {
  const PermissionTable* table = Current();
  if (table == nullptr) return Error::kOk;
  if (caller.refused != Error::kOk) return caller.refused;
  if (caller.user.empty()) return Error::kUserEmpty;
  const auto user = table->users.find(caller.user);
  if (user == table->users.end()) return Error::kUserNotFound;
  return user->second->is_root ? Error::kOk : Error::kPermissionDenied;
}

ErrorOr<const UserPermissions*> AuthStore::PermissionsOf(const Caller& caller, const PermissionTable& table) {
  if (caller.refused != Error::kOk) return caller.refused;
  if (caller.is_anonymous()) return Error::kUserEmpty;
  if (caller.auth_revision < table.revision) return Error::kAuthOldRevision;
  const auto user = table.users.find(caller.user);
  if (user == table.users.end()) return Error::kPermissionDenied;
  return user->second.get();
}

Error AuthStore::CheckKeys(const Caller& caller, Access access, std::string_view key,
                           std::string_view range_end) const {
  const PermissionTable* table = Current();
  if (table == nullptr) return Error::kOk;
  const ErrorOr<const UserPermissions*> user = PermissionsOf(caller, *table);
  if (!user.ok()) return user.error();
  const KeyUnion& keys = access == Access::kRead ? (*user)->read : (*user)->write;
  return (*user)->is_root || keys.Covers(key, range_end) ? Error::kOk : Error::kPermissionDenied;
}

ErrorOr<base::KeyInterval> AuthStore::PermittedAround(const Caller& caller, Access access,
                                                      std::string_view key) const {
  const PermissionTable* table = Current();
  if (table == nullptr) return base::KeyInterval::All();
  const ErrorOr<const UserPermissions*> user = PermissionsOf(caller, *table);
  if (!user.ok()) return user.error();
  if ((*user)->is_root) return base::KeyInterval::All();
  const std::optional<base::KeyInterval> interval =
      (access == Access::kRead ? (*user)->read : (*user)->write).Around(key);
  if (!interval) return Error::kPermissionDenied;
  return *interval;
}

bool AuthStore::HasRole(std::string_view user, std::string_view role) const {
  base::MutexLock lock(mutex_);
  const auto found = state_->users.find(user);
  return found != state_->users.end() && server::HasRole(found->second, role);
}

Caller AuthStore::Root() const {
  return enabled() ? Caller{std::string(kRoot), revision()} : Caller{};
}

}  // namespace kvd::server
