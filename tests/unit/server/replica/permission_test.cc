#include "server/replica/permission.h"

#include <gtest/gtest.h>

#include <ctime>
#include <memory>
#include <string>

#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/lease/lessor.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;
using Field = pb::InternalRaftRequest;

class NoTables final : public AuthTables {
 public:
  void Put(AuthTable, std::string_view, std::string_view) override {}
  void Delete(AuthTable, std::string_view) override {}
};

// "ann" may write the keys that begin with "a".
class PermissionTest : public ::testing::Test {
 protected:
  PermissionTest() {
    for (const char* name : {"root", "ann"}) {
      pb::AuthUserAddRequest user;
      user.set_name(name);
      user.mutable_options()->set_no_password(true);
      Apply(Field::kAuthUserAddFieldNumber, user);
    }
    pb::AuthRoleAddRequest role;
    role.set_name("writer");
    Apply(Field::kAuthRoleAddFieldNumber, role);
    pb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("writer");
    permission.mutable_perm()->set_permtype(authpb::Permission::WRITE);
    permission.mutable_perm()->set_key("a");
    permission.mutable_perm()->set_range_end("b");
    Apply(Field::kAuthRoleGrantPermissionFieldNumber, permission);
    for (auto [user, granted] : {std::pair("root", "root"), std::pair("ann", "writer")}) {
      pb::AuthUserGrantRoleRequest grant;
      grant.set_user(user);
      grant.set_role(granted);
      Apply(Field::kAuthUserGrantRoleFieldNumber, grant);
    }
    Apply(Field::kAuthEnableFieldNumber, pb::AuthEnableRequest());
    for (int64_t lease : {7, 8}) EXPECT_TRUE(lessor_.Grant(lease, 100).ok());
  }

  void Apply(int field, const google::protobuf::MessageLite& request) {
    NoTables tables;
    EXPECT_TRUE(auth_.Apply(static_cast<uint32_t>(field), request.SerializeAsString(), tables).ok());
  }
  Error CheckForAnn(const pb::TxnRequest& txn) {
    return CheckPermission(auth_, lessor_, {"ann", auth_.revision()},
                           RequestView::FromLog(RequestField::kTxn, txn.SerializeAsString()));
  }
  static void AddPut(pb::TxnRequest* txn, const std::string& key, int64_t lease) {
    pb::PutRequest* put = txn->add_success()->mutable_request_put();
    put->set_key(key);
    put->set_lease(lease);
  }

  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> executor_ = world_.NewExecutor("apply");
  Lessor lessor_{Lessor::Options{}, *executor_};
  AuthStore auth_;
};

TEST_F(PermissionTest, EachLeaseOfATransaction_IsChecked) {
  lessor_.Attach(7, "a1");
  lessor_.Attach(8, "x");
  pb::TxnRequest txn;
  AddPut(&txn, "a2", 7);
  AddPut(&txn, "a3", 7);
  EXPECT_EQ(CheckForAnn(txn), Error::kOk);
  AddPut(&txn, "a4", 8);
  EXPECT_EQ(CheckForAnn(txn), Error::kPermissionDenied);
}

// Every member checks the transaction while it applies it. If each put looked at all keys of the lease, this
// would take many seconds.
TEST_F(PermissionTest, ManyPutsWithALeaseOfManyKeys_LookAtItsKeysOnce) {
  constexpr int kMany = 20'000;
  pb::TxnRequest txn;
  for (int i = 0; i < kMany; ++i) {
    const std::string key = "a" + std::to_string(i);
    lessor_.Attach(7, key);
    AddPut(&txn, key, 7);
  }
  const std::clock_t before = std::clock();
  EXPECT_EQ(CheckForAnn(txn), Error::kOk);
  EXPECT_LT((std::clock() - before) / CLOCKS_PER_SEC, 2) << "seconds of processor time";
}

// The same for puts in entries of their own.
TEST_F(PermissionTest, PutWithALeaseOfManyKeys_DoesNotLookAtEachOfThem) {
  constexpr int kMany = 100'000;
  constexpr int kPuts = 2'000;
  for (int i = 0; i < kMany; ++i) lessor_.Attach(7, "a" + std::to_string(i));
  pb::PutRequest put;
  put.set_key("a");
  put.set_lease(7);
  const auto check = [&] {
    return CheckPermission(auth_, lessor_, {"ann", auth_.revision()},
                           RequestView::FromLog(RequestField::kPut, put.SerializeAsString()));
  };
  const std::clock_t before = std::clock();
  for (int i = 0; i < kPuts; ++i) {
    ASSERT_EQ(check(), Error::kOk);
    lessor_.Attach(7, "a-" + std::to_string(i));
  }
  EXPECT_LT((std::clock() - before) / CLOCKS_PER_SEC, 2) << "seconds of processor time";
  lessor_.Attach(7, "x");
  EXPECT_EQ(check(), Error::kPermissionDenied);
  lessor_.Detach("x");
  EXPECT_EQ(check(), Error::kOk);
}

}  // namespace
}  // namespace kvd::server
