// The services of a member whose cluster has users and authentication, in simulated time.
#pragma once

#include <string>
#include <utility>

#include "service_fixture.h"

namespace kvd::server {

namespace pb = etcdserverpb;

inline constexpr char kDenied[] = "7 etcdserver: permission denied";
inline constexpr char kNoUser[] = "3 etcdserver: user name is empty";
inline constexpr char kBadToken[] = "16 etcdserver: invalid auth token";
inline constexpr char kLoginFailed[] = "3 etcdserver: authentication failed, invalid user ID or password";

// "ann" may read and write the keys from "a" up to "c".
class AuthenticationTest : public ServiceTest {
 protected:
  explicit AuthenticationTest(const sim::SimCluster::Options& cluster = {.members = 1, .seed = kSeed},
                              GateOptions gate = {})
      : ServiceTest(cluster, gate) {
    Call<pb::PutResponse>("KV/Put", PutOf("a"));
    Call<pb::PutResponse>("KV/Put", PutOf("x"));
    AddUser("root", "root-pw");
    AddUser("ann", "ann-pw");
    AddUser("cert", "");
    pb::AuthRoleAddRequest role;
    role.set_name("some");
    Call<pb::AuthRoleAddResponse>("Auth/RoleAdd", role);
    Permit("a", "c");
    GrantRole("root", "root");
    GrantRole("ann", "some");
    Call<pb::AuthEnableResponse>("Auth/AuthEnable", pb::AuthEnableRequest());
    root_ = LogIn("root", "root-pw");
    ann_ = LogIn("ann", "ann-pw");
  }

  static pb::PutRequest PutOf(const std::string& key, int64_t lease = 0) {
    pb::PutRequest put;
    put.set_key(key);
    put.set_value("v");
    put.set_lease(lease);
    return put;
  }
  static pb::RangeRequest RangeOf(const std::string& key, const std::string& end = "") {
    pb::RangeRequest range;
    range.set_key(key);
    range.set_range_end(end);
    return range;
  }
  static pb::AuthUserChangePasswordRequest NewPassword(const std::string& user, const std::string& password) {
    pb::AuthUserChangePasswordRequest change;
    change.set_name(user);
    change.set_password(password);
    return change;
  }
  // "" or "code text".
  std::string Result(const std::string& method, const google::protobuf::MessageLite& request,
                     support::FakeMetadata metadata) {
    auto call = Start(method, request.SerializeAsString(), std::move(metadata));
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); })) << method;
    reply_ = call->reply();
    return call->error().empty() ? "" : std::to_string(static_cast<int>(call->code())) + " " + call->error();
  }
  std::string As(const std::string& token, const std::string& method,
                 const google::protobuf::MessageLite& request) {
    return Result(method, request, {{"token", token}});
  }
  std::string TryLogIn(const std::string& user, const std::string& password,
                       support::FakeMetadata metadata = {}) {
    pb::AuthenticateRequest request;
    request.set_name(user);
    request.set_password(password);
    return Result("Auth/Authenticate", request, std::move(metadata));
  }
  std::string LogIn(const std::string& user, const std::string& password,
                    support::FakeMetadata metadata = {}) {
    EXPECT_EQ(TryLogIn(user, password, std::move(metadata)), "");
    pb::AuthenticateResponse response;
    EXPECT_TRUE(response.ParseFromString(reply_));
    EXPECT_FALSE(response.token().empty());
    return response.token();
  }
  void AddUser(const std::string& name, const std::string& password) {
    pb::AuthUserAddRequest user;
    user.set_name(name);
    user.set_password(password);
    user.mutable_options()->set_no_password(password.empty());
    EXPECT_EQ(As(root_, "Auth/UserAdd", user), "");
  }
  void GrantRole(const std::string& user, const std::string& role) {
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user(user);
    grant.set_role(role);
    EXPECT_EQ(As(root_, "Auth/UserGrantRole", grant), "");
  }
  void Permit(const std::string& key, const std::string& end) {
    pb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("some");
    permission.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
    permission.mutable_perm()->set_key(key);
    permission.mutable_perm()->set_range_end(end);
    EXPECT_EQ(As(root_, "Auth/RoleGrantPermission", permission), "");
  }

  std::string root_, ann_;
  std::string reply_;
};

}  // namespace kvd::server
