#include "server/auth/auth_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <string>
#include <utility>
#include <vector>

#include "authpb/auth.pb.h"
#include "etcdserverpb/raft_internal.pb.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

class Rows final : public AuthTables {
 public:
  void Put(AuthTable table, std::string_view key, std::string_view value) override {
    rows[{table, std::string(key)}] = value;
  }
  void Delete(AuthTable table, std::string_view key) override { rows.erase({table, std::string(key)}); }
  absl::Status LoadInto(AuthStore& store) const {
    return store.Load([this](AuthTable table, AuthStore::Visit visit) {
      for (const auto& [key, value] : rows) {
        if (key.first == table) visit(key.second, value);
      }
    });
  }
  std::map<std::pair<AuthTable, std::string>, std::string> rows;
};

class AuthStoreTest : public ::testing::Test {
 protected:
  // The text of the error, or "".
  std::string Run(int field, const google::protobuf::MessageLite& request) {
    ErrorOr<std::string> answer =
        store_.Apply(static_cast<uint32_t>(field), request.SerializeAsString(), rows_);
    if (answer.ok()) body_ = *answer;
    return std::string(ErrorText(answer.error()));
  }
  std::string AddUser(const std::string& name) {
    pb::AuthUserAddRequest request;
    request.set_name(name);
    request.set_hashedpassword("aGFzaA==");
    return Run(pb::InternalRaftRequest::kAuthUserAddFieldNumber, request);
  }
  std::string AddRole(const std::string& name) {
    pb::AuthRoleAddRequest request;
    request.set_name(name);
    return Run(pb::InternalRaftRequest::kAuthRoleAddFieldNumber, request);
  }
  std::string GrantRole(const std::string& user, const std::string& role) {
    pb::AuthUserGrantRoleRequest request;
    request.set_user(user);
    request.set_role(role);
    return Run(pb::InternalRaftRequest::kAuthUserGrantRoleFieldNumber, request);
  }
  std::string RevokeRole(const std::string& user, const std::string& role) {
    pb::AuthUserRevokeRoleRequest request;
    request.set_name(user);
    request.set_role(role);
    return Run(pb::InternalRaftRequest::kAuthUserRevokeRoleFieldNumber, request);
  }
  std::string DeleteRole(const std::string& role) {
    pb::AuthRoleDeleteRequest request;
    request.set_role(role);
    return Run(pb::InternalRaftRequest::kAuthRoleDeleteFieldNumber, request);
  }
  std::string Permit(const std::string& role, const std::string& key, const std::string& end,
                     authpb::Permission::Type type = authpb::Permission::READ) {
    pb::AuthRoleGrantPermissionRequest request;
    request.set_name(role);
    request.mutable_perm()->set_key(key);
    request.mutable_perm()->set_range_end(end);
    request.mutable_perm()->set_permtype(type);
    return Run(pb::InternalRaftRequest::kAuthRoleGrantPermissionFieldNumber, request);
  }
  std::string RolesOf(const std::string& user) {
    pb::AuthUserGetRequest request;
    request.set_name(user);
    if (std::string error = Run(pb::InternalRaftRequest::kAuthUserGetFieldNumber, request); !error.empty()) {
      return error;
    }
    pb::AuthUserGetResponse response;
    EXPECT_TRUE(response.ParseFromString(body_));
    std::string roles;
    for (const std::string& role : response.roles()) roles += role + " ";
    return roles;
  }
  std::string PermsOf(const std::string& role) {
    pb::AuthRoleGetRequest request;
    request.set_role(role);
    if (std::string error = Run(pb::InternalRaftRequest::kAuthRoleGetFieldNumber, request); !error.empty()) {
      return error;
    }
    pb::AuthRoleGetResponse response;
    EXPECT_TRUE(response.ParseFromString(body_));
    std::string perms;
    for (const authpb::Permission& perm : response.perm()) {
      perms += perm.key() + "-" + perm.range_end() + ":" + std::to_string(perm.permtype()) + " ";
    }
    return perms;
  }
  std::string Enable() {
    return Run(pb::InternalRaftRequest::kAuthEnableFieldNumber, pb::AuthEnableRequest());
  }

  AuthStore store_;
  Rows rows_;
  std::string body_;
};

TEST_F(AuthStoreTest, Users_AddedTwiceAndNameless_Refused) {
  EXPECT_EQ(store_.revision(), 1u);
  EXPECT_EQ(AddUser("u"), "");
  EXPECT_EQ(store_.revision(), 2u);
  EXPECT_EQ(AddUser("u"), "etcdserver: user name already exists");
  EXPECT_EQ(AddUser(""), "etcdserver: user name is empty");
  EXPECT_EQ(RolesOf("v"), "etcdserver: user name not found");
  EXPECT_EQ(store_.revision(), 2u);
  authpb::User user;
  ASSERT_TRUE(user.ParseFromString(rows_.rows[{AuthTable::kUsers, "u"}]));
  EXPECT_EQ(user.password(), "hash");
}

// Members of etcd 3.5 and 3.6 take any bytes for a name.
TEST_F(AuthStoreTest, NamesThatAreNotUtf8_AreKeptAsTheyAre) {
  const std::string user = "m\xfcller";
  const std::string role = "r\xf4le";
  ASSERT_EQ(AddUser(user), "");
  ASSERT_EQ(AddUser("root"), "");
  ASSERT_EQ(GrantRole("root", "root"), "");
  ASSERT_EQ(AddRole(role), "");
  ASSERT_EQ(Permit(role, "a", "b"), "");
  ASSERT_EQ(GrantRole(user, role), "");
  pb::AuthUserGetRequest get;
  get.set_name(user);
  ASSERT_EQ(Run(pb::InternalRaftRequest::kAuthUserGetFieldNumber, get), "");
  EXPECT_EQ(body_, "\x12\x04r\xf4le");
  ASSERT_EQ(Run(pb::InternalRaftRequest::kAuthUserListFieldNumber, pb::AuthUserListRequest()), "");
  EXPECT_EQ(body_, "\x12\x06m\xfcller\x12\x04root");
  ASSERT_EQ(Run(pb::InternalRaftRequest::kAuthRoleListFieldNumber, pb::AuthRoleListRequest()), "");
  EXPECT_EQ(body_, "\x12\x04r\xf4le");
  ASSERT_EQ(Enable(), "");

  AuthStore restarted;
  const absl::Status loaded = rows_.LoadInto(restarted);
  ASSERT_TRUE(loaded.ok()) << loaded;
  for (const AuthStore* store : {&store_, &restarted}) {
    const Caller caller{user, store->revision()};
    EXPECT_EQ(store->CheckKeys(caller, AuthStore::Access::kRead, "a", ""), Error::kOk);
    EXPECT_EQ(store->CheckKeys(caller, AuthStore::Access::kRead, "c", ""), Error::kPermissionDenied);
  }
  EXPECT_EQ(RevokeRole(user, role), "");
  EXPECT_EQ(DeleteRole(role), "");
}

TEST_F(AuthStoreTest, Roles_GrantedAndTaken_SortedAndCounted) {
  ASSERT_EQ(AddUser("u"), "");
  for (const char* role : {"b", "c", "a"}) ASSERT_EQ(AddRole(role), "");
  for (const char* role : {"b", "c", "a"}) ASSERT_EQ(GrantRole("u", role), "");
  EXPECT_EQ(RolesOf("u"), "a b c ");
  const uint64_t revision = store_.revision();
  EXPECT_EQ(GrantRole("u", "b"), "");  // once more changes nothing
  EXPECT_EQ(store_.revision(), revision);
  EXPECT_EQ(GrantRole("u", "none"), "etcdserver: role name not found");
  EXPECT_EQ(GrantRole("u", "root"), "");  // is there without having been added
  EXPECT_EQ(RevokeRole("u", "none"), "etcdserver: role is not granted to the user");
  EXPECT_EQ(RevokeRole("u", "root"), "");
  EXPECT_EQ(DeleteRole("b"), "");
  EXPECT_EQ(RolesOf("u"), "a c ");
  EXPECT_EQ(DeleteRole("b"), "etcdserver: role name not found");
}

TEST_F(AuthStoreTest, Permissions_ByKeyAndEnd_OneEach) {
  ASSERT_EQ(AddRole("r"), "");
  EXPECT_EQ(Permit("r", "m", ""), "");
  EXPECT_EQ(Permit("r", "a", "b"), "");
  EXPECT_EQ(Permit("r", "m", "", authpb::Permission::READWRITE), "");
  EXPECT_EQ(Permit("r", "m", std::string(1, '\0')), "");
  EXPECT_EQ(PermsOf("r"), std::string("a-b:0 m-:2 m-\0:0 ", 17));
  EXPECT_EQ(Permit("r", "z", "a"), "etcdserver: invalid auth management");
  EXPECT_EQ(Permit("r", "", "a"), "etcdserver: invalid auth management");
  EXPECT_EQ(Permit("none", "a", "b"), "etcdserver: role name not found");
  pb::AuthRoleRevokePermissionRequest revoke;
  revoke.set_role("r");
  revoke.set_key("a");
  EXPECT_EQ(Run(pb::InternalRaftRequest::kAuthRoleRevokePermissionFieldNumber, revoke),
            "etcdserver: permission is not granted to the role");
  revoke.set_range_end("b");
  EXPECT_EQ(Run(pb::InternalRaftRequest::kAuthRoleRevokePermissionFieldNumber, revoke), "");
  EXPECT_EQ(PermsOf("r"), std::string("m-:2 m-\0:0 ", 11));
}

TEST_F(AuthStoreTest, Enable_WithoutRoot_Refused_AndRootStaysWhileEnabled) {
  EXPECT_EQ(Enable(), "etcdserver: root user does not exist");
  ASSERT_EQ(AddUser("root"), "");
  EXPECT_EQ(Enable(), "etcdserver: root user does not have root role");
  ASSERT_EQ(GrantRole("root", "root"), "");
  EXPECT_FALSE(store_.enabled());
  EXPECT_EQ(Enable(), "");
  EXPECT_TRUE(store_.enabled());
  EXPECT_EQ(RevokeRole("root", "root"), "etcdserver: invalid auth management");
  EXPECT_EQ(DeleteRole("root"), "etcdserver: invalid auth management");
  pb::AuthUserDeleteRequest remove;
  remove.set_name("root");
  EXPECT_EQ(Run(pb::InternalRaftRequest::kAuthUserDeleteFieldNumber, remove),
            "etcdserver: invalid auth management");
}

class EnabledAuthStore : public AuthStoreTest {
 protected:
  EnabledAuthStore() {
    EXPECT_THAT((std::vector{AddUser("root"), GrantRole("root", "root"), AddUser("ann"), AddRole("r"),
                             GrantRole("ann", "r"), Enable()}),
                ::testing::Each(""));
  }
  Caller Ann() const { return {"ann", store_.revision()}; }
  Error Read(const std::string& key, const std::string& end = "") {
    return store_.CheckKeys(Ann(), AuthStore::Access::kRead, key, end);
  }
  Error Write(const std::string& key, const std::string& end = "") {
    return store_.CheckKeys(Ann(), AuthStore::Access::kWrite, key, end);
  }
  std::string DeleteUser(const std::string& name) {
    pb::AuthUserDeleteRequest request;
    request.set_name(name);
    return Run(pb::InternalRaftRequest::kAuthUserDeleteFieldNumber, request);
  }
  std::string ChangePassword(const std::string& name) {
    pb::AuthUserChangePasswordRequest request;
    request.set_name(name);
    request.set_hashedpassword("bmV3");
    return Run(pb::InternalRaftRequest::kAuthUserChangePasswordFieldNumber, request);
  }
  std::string LogIn(const std::string& name) {
    ErrorOr<std::string> token = store_.Authenticate(name, "abcdefghijklmnop", ++index_, kNow);
    return token.ok() ? *token : std::string(ErrorText(token.error()));
  }
  bool Knows(const std::string& token) {
    std::string user;
    return store_.tokens().Find(token, kNow, &user);
  }

  static constexpr base::Nanos kNow{1000};
  uint64_t index_ = 7;
};

TEST_F(EnabledAuthStore, Permissions_JoinedAndKeptApartByKind) {
  const std::string open(1, '\0');
  ASSERT_EQ(Permit("r", "a", "c"), "");
  ASSERT_EQ(Permit("r", "c", "e"), "");
  ASSERT_EQ(Permit("r", "k", ""), "");
  ASSERT_EQ(Permit("r", "b", "", authpb::Permission::WRITE), "");
  EXPECT_EQ(Read("a", "e"), Error::kOk) << "two intervals that adjoin";
  EXPECT_EQ(Read("a", "f"), Error::kPermissionDenied);
  EXPECT_EQ(Read("k"), Error::kOk);
  EXPECT_EQ(Read("k", std::string("k\0", 2)), Error::kOk);
  EXPECT_EQ(Read("k", open), Error::kPermissionDenied) << "a single key is no open end";
  EXPECT_EQ(Read("ka"), Error::kPermissionDenied);
  EXPECT_EQ(Read(open, open), Error::kPermissionDenied);
  EXPECT_EQ(Write("a"), Error::kPermissionDenied);
  EXPECT_EQ(Write("b"), Error::kOk);
  ASSERT_EQ(Permit("r", "m", open, authpb::Permission::READWRITE), "");
  EXPECT_EQ(Read("n", open), Error::kOk);
  EXPECT_EQ(Write("n", "z"), Error::kOk);
  EXPECT_EQ(Write("l", open), Error::kPermissionDenied);
  ASSERT_EQ(DeleteRole("r"), "");
  EXPECT_EQ(Read("k"), Error::kPermissionDenied);
}

TEST_F(EnabledAuthStore, ManyUsersWithASharedRoleAndTheirOwn_TakeLittleMemory) {
  constexpr size_t kUsers = 200;
  for (int i = 0; i < 300; ++i) ASSERT_EQ(Permit("r", "key" + std::to_string(i), ""), "");
  const auto allocated = [] { return mallinfo2().uordblks + mallinfo2().hblkhd; };
  const size_t before = allocated();
  for (size_t i = 0; i < kUsers; ++i) {
    const std::string name = "u" + std::to_string(i);
    ASSERT_EQ(AddUser(name), "");
    ASSERT_EQ(AddRole(name), "");
    ASSERT_EQ(Permit(name, name, ""), "");
    ASSERT_EQ(GrantRole(name, name), "");
    ASSERT_EQ(GrantRole(name, "r"), "");
  }
  EXPECT_LT(allocated(), before + kUsers * 4096);
}

TEST_F(EnabledAuthStore, Callers_OldOrUnknown_HaveTheErrorsOfEtcd) {
  auto read = [this](const Caller& caller) {
    return store_.CheckKeys(caller, AuthStore::Access::kRead, "k", "");
  };
  EXPECT_EQ(read({}), Error::kUserEmpty);
  EXPECT_EQ(read({"ann", store_.revision() - 1}), Error::kAuthOldRevision);
  EXPECT_EQ(read({"nobody", store_.revision()}), Error::kPermissionDenied);
  EXPECT_EQ(read({.refused = Error::kInvalidAuthToken}), Error::kInvalidAuthToken);
  EXPECT_EQ(read(store_.Root()), Error::kOk);
  EXPECT_EQ(store_.CheckAdmin(Ann()), Error::kPermissionDenied);
  EXPECT_EQ(store_.CheckAdmin({"nobody", 9}), Error::kUserNotFound);
  EXPECT_EQ(store_.CheckAdmin({}), Error::kUserEmpty);
  EXPECT_EQ(store_.CheckAdmin({.refused = Error::kInvalidAuthToken}), Error::kInvalidAuthToken);
  EXPECT_EQ(store_.CheckUser(Ann()), Error::kOk);
  EXPECT_EQ(store_.CheckUser({}), Error::kUserEmpty);
  ASSERT_EQ(Run(pb::InternalRaftRequest::kAuthDisableFieldNumber, pb::AuthDisableRequest()), "");
  EXPECT_EQ(read({}), Error::kOk);
  EXPECT_EQ(store_.CheckUser({.refused = Error::kInvalidAuthToken}), Error::kOk);
}

TEST_F(EnabledAuthStore, Logins_NumberedByTheEntryBefore_EndWithPasswordUserAndAuthentication) {
  EXPECT_EQ(LogIn("ann"), "abcdefghijklmnop.7");
  EXPECT_EQ(LogIn("nobody"), "etcdserver: authentication failed, invalid user ID or password");
  const std::string of_root = LogIn("root");
  EXPECT_TRUE(Knows("abcdefghijklmnop.7"));
  EXPECT_FALSE(Knows("abcdefghijklmnop.8"));
  ASSERT_EQ(ChangePassword("ann"), "");
  EXPECT_FALSE(Knows("abcdefghijklmnop.7"));
  const std::string second = LogIn("ann");
  EXPECT_TRUE(Knows(second));
  ASSERT_EQ(DeleteUser("ann"), "");
  EXPECT_FALSE(Knows(second));
  EXPECT_TRUE(Knows(of_root));
  ASSERT_EQ(Run(pb::InternalRaftRequest::kAuthDisableFieldNumber, pb::AuthDisableRequest()), "");
  EXPECT_FALSE(Knows(of_root));
  EXPECT_EQ(LogIn("root"), "etcdserver: authentication is not enabled");
}

// A member that was behind gets the users of a snapshot, not the changes between.
TEST_F(EnabledAuthStore, Load_KeepsTheTokensOfUsersWithTheSamePassword) {
  const std::string of_ann = LogIn("ann");
  const std::string of_root = LogIn("root");
  AuthStore other;
  ASSERT_TRUE(rows_.LoadInto(other).ok());
  pb::AuthUserChangePasswordRequest change;
  change.set_name("ann");
  change.set_hashedpassword("bmV3");
  ASSERT_TRUE(other
                  .Apply(pb::InternalRaftRequest::kAuthUserChangePasswordFieldNumber,
                         change.SerializeAsString(), rows_)
                  .ok());
  ASSERT_TRUE(rows_.LoadInto(store_).ok());
  EXPECT_FALSE(Knows(of_ann));
  EXPECT_TRUE(Knows(of_root));
  EXPECT_EQ(store_.revision(), other.revision());
}

TEST_F(AuthStoreTest, Load_WhatWasWritten_IsTheSame) {
  ASSERT_EQ(AddUser("root"), "");
  ASSERT_EQ(AddRole("r"), "");
  ASSERT_EQ(Permit("r", "k", ""), "");
  ASSERT_EQ(GrantRole("root", "r"), "");
  ASSERT_EQ(GrantRole("root", "root"), "");
  ASSERT_EQ(Enable(), "");
  AuthStore other;
  ASSERT_TRUE(rows_.LoadInto(other).ok());
  EXPECT_EQ(other.revision(), store_.revision());
  EXPECT_TRUE(other.enabled());
  pb::AuthUserGetRequest get;
  get.set_name("root");
  auto ours = store_.Apply(pb::InternalRaftRequest::kAuthUserGetFieldNumber, get.SerializeAsString(), rows_);
  auto theirs = other.Apply(pb::InternalRaftRequest::kAuthUserGetFieldNumber, get.SerializeAsString(), rows_);
  ASSERT_TRUE(ours.ok() && theirs.ok());
  EXPECT_EQ(*ours, *theirs);
  rows_.rows[{AuthTable::kUsers, "bad"}] = "\xff\xff";
  EXPECT_FALSE(rows_.LoadInto(other).ok());
}

TEST_F(EnabledAuthStore, Login_WhereThereAreNoSimpleTokens_CreatesNone) {
  AuthStore other(base::Nanos(0));
  ASSERT_TRUE(rows_.LoadInto(other).ok());
  ErrorOr<std::string> token = other.Authenticate("ann", "abcdefghijklmnop", 8, kNow);
  ASSERT_TRUE(token.ok());
  EXPECT_EQ(*token, "");
}

TEST_F(AuthStoreTest, Garbage_IsRefused) {
  EXPECT_FALSE(store_.Apply(pb::InternalRaftRequest::kAuthUserAddFieldNumber, "\xff\xff", rows_).ok());
  EXPECT_FALSE(AuthStore::Takes(4));
  EXPECT_FALSE(AuthStore::Takes(pb::InternalRaftRequest::kAuthenticateFieldNumber));
  EXPECT_TRUE(AuthStore::Takes(pb::InternalRaftRequest::kAuthRoleRevokePermissionFieldNumber));
}

}  // namespace
}  // namespace kvd::server
