#include "server/gate/gate.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/gate/local_client.h"
#include "sim_cluster.h"
#include "storage/store.h"
#include "support/fake_call.h"
#include "support/request_messages.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;
using Field = pb::InternalRaftRequest;
using sim::SimCluster;

constexpr int64_t kLease = 77;

class GateTest : public ::testing::Test {
 protected:
  explicit GateTest(const SimCluster::Options& options = {.members = 1, .seed = 5}) : cluster_(options) {
    EXPECT_TRUE(cluster_.WaitForLeader());
  }

  // Runs `start` with a callback that takes an error first, and returns that error.
  template <typename Start>
  Error Await(Start start) {
    auto result = std::make_shared<std::optional<Error>>();
    start([result](Error error, const auto&...) { *result = error; });
    EXPECT_TRUE(cluster_.RunUntil([&] { return result->has_value(); }));
    return result->value_or(Error::kCount);
  }
  Error Propose(const Caller& caller, RequestField field, const google::protobuf::MessageLite& request) {
    return Await([&](auto done) {
      gate_.Propose(caller, field, request.SerializeAsString(),
                    [done](ApplyOutcome&& outcome) { done(outcome.error); });
    });
  }
  Error Put(const Caller& caller, const std::string& key, const std::string& value = "v", int64_t lease = 0) {
    pb::PutRequest put;
    put.set_key(key);
    put.set_value(value);
    put.set_lease(lease);
    return Propose(caller, RequestField::kPut, put);
  }

  SimCluster cluster_;
  Gate gate_{cluster_.node(0)};
  std::unique_ptr<base::Executor> io_ = cluster_.scheduler().NewExecutor("io");
};

// Authentication is enabled by the log, as it is on a member that joins a cluster of etcd. "alice" may read
// the key "a"; the store also holds "c", which is attached to a lease.
class AuthenticationOn : public GateTest {
 protected:
  AuthenticationOn() {
    EXPECT_EQ(Put({}, "a"), Error::kOk);
    EXPECT_EQ(Await([&](auto done) {
                gate_.leases().Grant({}, kLease, 1000,
                                     [done](ApplyOutcome&& outcome) { done(outcome.error); });
              }),
              Error::kOk);
    EXPECT_EQ(Put({}, "c", "v", kLease), Error::kOk);
    for (const char* name : {"root", "alice"}) {
      pb::AuthUserAddRequest user;
      user.set_name(name);
      user.mutable_options()->set_no_password(true);
      Apply(Field::kAuthUserAddFieldNumber, user);
    }
    pb::AuthRoleAddRequest role;
    role.set_name("reader");
    Apply(Field::kAuthRoleAddFieldNumber, role);
    pb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("reader");
    permission.mutable_perm()->set_key("a");
    Apply(Field::kAuthRoleGrantPermissionFieldNumber, permission);
    for (auto [user, granted] : {std::pair("root", "root"), std::pair("alice", "reader")}) {
      pb::AuthUserGrantRoleRequest grant;
      grant.set_user(user);
      grant.set_role(granted);
      Apply(Field::kAuthUserGrantRoleFieldNumber, grant);
    }
    Apply(Field::kAuthEnableFieldNumber, pb::AuthEnableRequest());
    alice_ = {"alice", cluster_.node(0).auth().revision()};
  }

  void Apply(int field, const google::protobuf::MessageLite& request) {
    EXPECT_EQ(Propose({}, static_cast<RequestField>(field), request), Error::kOk);
  }
  Error Read(const Caller& caller, const std::string& key) {
    storage::OpResult result;
    storage::RangeArgs args;
    args.key = key;
    const Error error = gate_.keys().Range(caller, args, &result);
    EXPECT_EQ(gate_.keys().OpenRange(caller, args).error(), error);

    auto txn = std::make_shared<pb::TxnRequest>();
    txn->add_success()->mutable_request_range()->set_key(key);
    storage::OpResult txn_result;
    EXPECT_EQ(gate_.keys().ReadTxn(caller, storage::ToArgs(*txn), &txn_result), error);
    EXPECT_EQ(gate_.keys().OpenTxn(caller, storage::ToSharedArgs(*txn)).error(), error);
    return error;
  }

  Caller alice_;
};

TEST_F(GateTest, AuthenticationOff_EveryCallerMayDoEverything) {
  auto call = support::FakeStreamCall::New("/s/m", *io_);
  Caller caller;
  ASSERT_EQ(gate_.Admit(*call, Gate::Learner::kRefuse, &caller), Error::kOk);
  EXPECT_EQ(Put(caller, "a"), Error::kOk);
  EXPECT_EQ(gate_.CheckAdmin(caller), Error::kOk);
}

TEST_F(GateTest, ClientVersionThatIsNotText_IsRefused) {
  auto call = support::FakeStreamCall::New("/s/m", *io_, {{"client-api-version", "\xff"}});
  Caller caller;
  EXPECT_EQ(gate_.Admit(*call, Gate::Learner::kRefuse, &caller), Error::kInvalidClientApiVersion);
}

TEST(Gate, CallThatAsksForALeader_IsRefusedWithoutOne) {
  SimCluster cluster({.members = 3, .seed = 6});
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.node(0).service().phase() == ServicePhase::kServing; }));
  Gate gate(cluster.node(0));
  const std::unique_ptr<base::Executor> io = cluster.scheduler().NewExecutor("io");
  auto call = support::FakeStreamCall::New("/s/m", *io, {{"hasleader", "true"}});
  Caller caller;
  EXPECT_EQ(gate.Admit(*call, Gate::Learner::kRefuse, &caller), Error::kOk);
  EXPECT_EQ(gate.time_without_leader(), base::Nanos(0));
  cluster.Kill(1);
  cluster.Kill(2);
  ASSERT_TRUE(cluster.RunUntil([&] { return !cluster.node(0).replica().has_leader(); }));
  EXPECT_TRUE(gate.AwaitsElection());
  cluster.RunFor(std::chrono::seconds(2));
  EXPECT_FALSE(gate.AwaitsElection());
  EXPECT_EQ(gate.Admit(*call, Gate::Learner::kRefuse, &caller), Error::kNoLeader);
  EXPECT_GE(gate.time_without_leader(), std::chrono::seconds(2));
}

// Anyone may ask for the leader of an election whose name is the start of every key.
TEST_F(GateTest, LocalClient_FindsTheFirstOfManyKeysOnTheExecutorForLists) {
  constexpr int kKeys = 5000;
  EXPECT_EQ(Put({}, "few/1"), Error::kOk);
  EXPECT_EQ(Put({}, "many/9999"), Error::kOk);
  pb::TxnRequest fill;
  for (int i = 0; i < kKeys; ++i) {
    fill.add_success()->mutable_request_put()->set_key("many/" + std::to_string(i));
  }
  EXPECT_EQ(Propose({}, RequestField::kTxn, fill), Error::kOk);

  // The client asks for the caller right before it reads.
  std::vector<base::Executor*> readers;
  LocalClient client(gate_, *io_, [&] {
    for (base::Executor* executor : {io_.get(), &gate_.lists()}) {
      if (executor->IsCurrent()) readers.push_back(executor);
    }
    return Caller();
  });
  auto first_created = [](const std::string& name) {
    pb::RangeRequest range;
    range.set_key(name + "/");
    range.set_range_end(name + "0");
    range.set_sort_target(pb::RangeRequest::CREATE);
    range.set_sort_order(pb::RangeRequest::ASCEND);
    range.set_limit(1);
    return range;
  };
  auto expect_first = [&](Error error, const pb::RangeResponse& response, const std::string& key) {
    EXPECT_TRUE(io_->IsCurrent());
    EXPECT_EQ(error, Error::kOk);
    ASSERT_EQ(response.kvs_size(), 1);
    EXPECT_EQ(response.kvs(0).key(), key);
  };
  auto read = [&](const std::string& name, const std::string& key) {
    EXPECT_EQ(Await([&](auto done) {
                client.Range(first_created(name), [&, key, done](Error error, const pb::RangeResponse& r) {
                  expect_first(error, r, key);
                  done(error);
                });
              }),
              Error::kOk);
  };
  read("few", "few/1");
  read("many", "many/9999");
  EXPECT_THAT(readers, ::testing::ElementsAre(io_.get(), &gate_.lists()));

  pb::TxnRequest enter;
  enter.add_success()->mutable_request_put()->set_key("many/new");
  *enter.add_success()->mutable_request_range() = first_created("many");
  EXPECT_EQ(Await([&](auto done) {
              client.Txn(enter, [&, done](Error error, const pb::TxnResponse& r) {
                expect_first(error, r.responses(1).response_range(), "many/9999");
                done(error);
              });
            }),
            Error::kOk);
}

class SmallQuota : public GateTest {
 protected:
  static SimCluster::Options Options() {
    SimCluster::Options options{.members = 1, .seed = 7};
    options.node.settings.quota_backend_bytes = 100'000;
    return options;
  }
  SmallQuota() : GateTest(Options()) {}
};

TEST_F(SmallQuota, RequestsThatGrowTheDatabaseBeyondIt_AreRefused) {
  EXPECT_EQ(Put({}, "k", std::string(50'000, 'v')), Error::kOk);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(Put({}, "k", std::string(90'000, 'v')), Error::kNoSpace);
  ASSERT_TRUE(cluster_.RunUntil([&] { return gate_.maintenance().Health().no_space; }))
      << "it raises the alarm";
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_delete_range()->set_key("k");
  EXPECT_EQ(Propose({}, RequestField::kTxn, txn), Error::kOk) << "a deletion needs no space";
}

TEST_F(AuthenticationOn, ReadsNeedAPermission) {
  EXPECT_EQ(Read(alice_, "a"), Error::kOk);
  EXPECT_EQ(Read(alice_, "c"), Error::kPermissionDenied);
  EXPECT_EQ(Read({}, "a"), Error::kUserEmpty);
  EXPECT_EQ(Read({alice_.user, alice_.auth_revision - 1}, "a"), Error::kAuthOldRevision);
  EXPECT_EQ(Read(gate_.OwnIdentity(), "c"), Error::kOk);
}

TEST_F(AuthenticationOn, WritesNeedAPermission) {
  EXPECT_EQ(Put(alice_, "a"), Error::kPermissionDenied) << "only to read";
  EXPECT_EQ(Put(gate_.OwnIdentity(), "a"), Error::kOk);
  pb::TxnRequest txn;
  pb::TxnRequest& nested = *txn.add_success()->mutable_request_txn();
  nested.add_failure()->mutable_request_range()->set_key("c");
  EXPECT_EQ(Propose(alice_, RequestField::kTxn, txn), Error::kPermissionDenied);
  nested.mutable_failure(0)->mutable_request_range()->set_key("a");
  EXPECT_EQ(Propose(alice_, RequestField::kTxn, txn), Error::kOk);
}

TEST_F(AuthenticationOn, WatchesNeedAPermission) {
  Caller caller = alice_;
  LocalClient client(gate_, *io_, [&caller] { return caller; });
  std::vector<pb::WatchResponse> responses;
  auto watch = [&](const std::string& key, const std::string& range_end) {
    pb::WatchCreateRequest request;
    request.set_key(key);
    request.set_range_end(range_end);
    responses.clear();
    auto subscription = client.Watch(
        request, [&](Error, const pb::WatchResponse& response) { responses.push_back(response); });
    cluster_.RunFor(std::chrono::seconds(1));
    EXPECT_EQ(Put(gate_.OwnIdentity(), "a"), Error::kOk);
    cluster_.RunFor(std::chrono::seconds(1));
    return responses.size() == 1 ? responses[0] : pb::WatchResponse();
  };
  EXPECT_EQ(watch("a", "").events_size(), 1);
  for (const std::string& range_end : {std::string("b"), std::string("\0", 1)}) {
    const pb::WatchResponse refused = watch("a", range_end);
    EXPECT_TRUE(refused.canceled());
    EXPECT_EQ(refused.cancel_reason(),
              "rpc error: code = PermissionDenied desc = etcdserver: permission denied");
  }
  caller = {};
  EXPECT_EQ(watch("a", "").cancel_reason(),
            "rpc error: code = InvalidArgument desc = etcdserver: user name is empty");
}

TEST_F(AuthenticationOn, LeasesNeedAPermissionForTheirKeys) {
  auto grant = [&](const Caller& caller) {
    return Await([&](auto done) {
      gate_.leases().Grant(caller, gate_.leases().NewId(), 1000,
                           [done](ApplyOutcome&& outcome) { done(outcome.error); });
    });
  };
  auto renew = [&](const Caller& caller) {
    return Await([&](auto done) { gate_.leases().Renew(caller, {kLease}, done); });
  };
  auto time_to_live = [&](const Caller& caller, bool keys) {
    return Await([&](auto done) { gate_.leases().TimeToLive(caller, kLease, keys, done); });
  };
  EXPECT_EQ(grant({}), Error::kUserEmpty);
  EXPECT_EQ(grant(alice_), Error::kOk);
  EXPECT_EQ(renew(alice_), Error::kPermissionDenied);
  EXPECT_EQ(renew(gate_.OwnIdentity()), Error::kOk);
  std::vector<int64_t> ttls;
  gate_.leases().Renew(alice_, {404, kLease, 404},
                       [&](Error, std::vector<int64_t> got) { ttls = std::move(got); });
  ASSERT_TRUE(cluster_.RunUntil([&] { return !ttls.empty(); }));
  EXPECT_EQ(ttls.size(), 1U) << "the renewals end before the one that is refused";
  EXPECT_EQ(time_to_live({}, false), Error::kUserEmpty);
  EXPECT_EQ(time_to_live(alice_, false), Error::kOk);
  EXPECT_EQ(time_to_live(alice_, true), Error::kPermissionDenied);
  EXPECT_EQ(time_to_live(gate_.OwnIdentity(), true), Error::kOk);
  EXPECT_EQ(gate_.leases().List(alice_).error(), Error::kPermissionDenied);
  EXPECT_EQ(gate_.leases().List(gate_.OwnIdentity())->size(), 2);
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(kLease);
  EXPECT_EQ(Propose(alice_, RequestField::kLeaseRevoke, revoke), Error::kPermissionDenied);
}

TEST_F(AuthenticationOn, OnlyAnAdministratorChangesTheClusterAndMaintainsIt) {
  const uint64_t id = cluster_.id(0);
  ClusterGate& members = gate_.cluster();
  MaintenanceGate& maintenance = gate_.maintenance();
  Member other;
  other.id = 1;
  other.peer_urls = {"http://127.0.0.1:1"};
  auto never = [](const auto&...) { ADD_FAILURE() << "the callback of a refused request"; };
  auto open = [] { return true; };
  for (const auto& refused :
       {std::pair(alice_, Error::kPermissionDenied), std::pair(Caller{}, Error::kUserEmpty)}) {
    const auto& [user, error] = refused;
    const Caller& caller = user;  // clang 14 captures no structured bindings
    EXPECT_EQ(Await([&](auto done) { members.AddMember(caller, other, done); }), error);
    EXPECT_EQ(Await([&](auto done) { members.RemoveMember(caller, id, done); }), error);
    EXPECT_EQ(Await([&](auto done) { members.UpdateMember(caller, id, {}, done); }), error);
    EXPECT_EQ(Await([&](auto done) { members.PromoteMember(caller, id, done); }), error);
    EXPECT_EQ(Await([&](auto done) { maintenance.MoveLeader(caller, id, done); }), error);
    EXPECT_EQ(maintenance.Defragment(caller, [](const absl::Status&) {}), error);
    EXPECT_EQ(maintenance.HashKv(caller, 0, open, never), error);
    EXPECT_EQ(maintenance.HashAll(caller, open, never), error);
    EXPECT_EQ(maintenance.Snapshot(caller, open, never), error);
  }
  EXPECT_EQ(maintenance.Status(gate_.OwnIdentity())->leader, id);
  EXPECT_EQ(Await([&](auto done) { maintenance.MoveLeader(gate_.OwnIdentity(), id, done); }), Error::kOk);
}

}  // namespace
}  // namespace kvd::server
