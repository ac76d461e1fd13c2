// What committed log entries do to the state machine of one member, and how their requests are answered.

#include "server/replica/applier.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "membershippb/membership.pb.h"
#include "raft/conf_change.h"
#include "server/disk/conf_state_codec.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/requests/log_entry.h"
#include "server/requests/request_id.h"
#include "server/requests/wire_codec.h"
#include "storage/store.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr uint64_t kThisMember = 1;
constexpr uint64_t kOtherMember = 2;

class ApplierTest : public ::testing::Test {
 protected:
  ApplierTest() {
    auto store = storage::Store::Open(storage::OpenModelEngine(storage::NewModelDisk()), *executor_);
    EXPECT_TRUE(store.ok()) << store.status();
    store_ = *std::move(store);
    store_->SetLeaseBinder(&lessor_.binder());
    cluster_.SetIds(kThisMember, 7);
    Applier::Hooks hooks;
    hooks.set_membership = [this](raft::Index, const raft::ConfState&, base::Task done) {
      conf_changes_.push_back(std::move(done));
    };
    hooks.on_applied = [this](const Applier::Applied& applied) { applied_.push_back(applied); };
    hooks.on_membership = [this] { log_.push_back("membership"); };
    hooks.on_removed = [this] { log_.push_back("removed"); };
    hooks.install_snapshot = [this](const raft::Snapshot& snapshot) {
      log_.push_back("snapshot " + std::to_string(snapshot.meta.index));
      return snapshots_are_good_;
    };
    applier_ = std::make_unique<Applier>(Applier::Parts{.member_id = kThisMember,
                                                        .executor = *executor_,
                                                        .store = *store_,
                                                        .lessor = lessor_,
                                                        .cluster = cluster_,
                                                        .alarms = alarms_,
                                                        .auth = auth_,
                                                        .proposals = proposals_},
                                         std::move(hooks));
  }

  // Adds an entry with a request that this member has proposed. Its outcome appears under the ID.
  uint64_t Request(RequestField field, const google::protobuf::MessageLite& request) {
    const uint64_t id = ids_.Next();
    proposals_.Add(id, base::Nanos(0),
                   [this, id](ApplyOutcome&& outcome) { outcomes_.emplace(id, std::move(outcome)); });
    AddEntry(EncodeLogEntry(id, field, request.SerializeAsString()));
    return id;
  }
  void AddEntry(std::string data, raft::EntryType type = raft::EntryType::kNormal) {
    raft::Entry entry;
    entry.index = ++index_;
    entry.term = term_;
    entry.type = type;
    entry.data = base::SharedBytes(std::move(data));
    entries_.push_back(std::move(entry));
  }
  uint64_t AddMember(uint64_t member) { return ChangeMember(raft::ConfChangeType::kAddNode, member); }
  uint64_t ChangeMember(raft::ConfChangeType type, uint64_t member) {
    raft::ConfChange change;
    change.id = ids_.Next();
    change.type = type;
    change.node = member;
    ConfChangeContext context;
    context.member.id = member;
    context.member.peer_urls = {"http://127.0.0.1:" + std::to_string(member)};
    change.context = ConfChangeContextToJson(context);
    proposals_.Add(change.id, base::Nanos(0), [this, id = change.id](ApplyOutcome&& outcome) {
      outcomes_.emplace(id, std::move(outcome));
    });
    AddEntry(raft::EncodeConfChange(change), raft::EntryType::kConfChange);
    return change.id;
  }
  // Hands the entries over as committed, and lets the applier work.
  void Commit() {
    applier_->OnCommitted(std::exchange(entries_, {}));
    world_.RunFor(std::chrono::milliseconds(1));
  }
  // The core answers the oldest change of the membership.
  // The consensus core has the new membership.
  void AnswerConfChange() {
    ASSERT_THAT(conf_changes_, ::testing::SizeIs(1));
    base::Task done = std::move(conf_changes_[0]);
    conf_changes_.clear();
    done();
    world_.RunFor(std::chrono::milliseconds(1));
  }

  static pb::PutRequest Put(const std::string& key, const std::string& value, int64_t lease = 0) {
    pb::PutRequest put;
    put.set_key(key);
    put.set_value(value);
    put.set_lease(lease);
    return put;
  }
  std::string Value(const std::string& key) {
    std::string record;
    mvccpb::KeyValue kv;
    if (!store_->GetAt(key, 0, &record) || !kv.ParseFromString(record)) return "(none)";
    return kv.value();
  }
  Error ErrorOf(uint64_t id) {
    auto outcome = outcomes_.find(id);
    if (outcome != outcomes_.end()) return outcome->second.error;
    ADD_FAILURE() << "the request has not been answered";
    return Error::kCount;
  }

  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> executor_ = world_.NewExecutor("apply");
  std::unique_ptr<storage::Store> store_;
  Lessor lessor_{Lessor::Options{}, *executor_};
  Cluster cluster_{Cluster::Options{}};
  Alarms alarms_;
  AuthStore auth_;
  ProposalTable proposals_{std::chrono::seconds(7)};
  RequestIdGenerator ids_{kThisMember, base::Nanos(0)};

  std::vector<raft::Entry> entries_;
  raft::Index index_ = 0;
  raft::Term term_ = 1;
  std::map<uint64_t, ApplyOutcome> outcomes_;
  std::vector<Applier::Applied> applied_;
  std::vector<base::Task> conf_changes_;
  std::vector<std::string> log_;
  bool snapshots_are_good_ = true;
  std::unique_ptr<Applier> applier_;
};

TEST_F(ApplierTest, CommittedEntries_AreOneBatch_AndAnsweredWithTheirRevision) {
  const uint64_t first = Request(RequestField::kPut, Put("a", "1"));
  const uint64_t second = Request(RequestField::kPut, Put("a", "2"));
  Commit();
  EXPECT_EQ(ErrorOf(first), Error::kOk);
  EXPECT_EQ(outcomes_[first].revision, 2);
  EXPECT_EQ(outcomes_[second].revision, 3);
  EXPECT_EQ(Value("a"), "2");
  ASSERT_EQ(applied_.size(), 1u);
  EXPECT_EQ(applied_[0].index, 2u);
  EXPECT_TRUE(applied_[0].is_new_term);
  EXPECT_EQ(store_->applied().index, 2u);
}

TEST_F(ApplierTest, RequestOfAnotherMember_IsAppliedToo) {
  AddEntry(EncodeLogEntry(RequestIdGenerator(kOtherMember, base::Nanos(0)).Next(), RequestField::kPut,
                          Put("a", "1").SerializeAsString()));
  Commit();
  EXPECT_EQ(Value("a"), "1");
  EXPECT_THAT(outcomes_, IsEmpty());
}

// After a start the log is replayed from before the applied index.
TEST_F(ApplierTest, EntriesUpToTheAppliedIndex_AreSkipped) {
  Request(RequestField::kPut, Put("a", "1"));
  std::vector<raft::Entry> again = entries_;
  Commit();
  entries_ = std::move(again);
  Request(RequestField::kPut, Put("b", "2"));
  Commit();
  EXPECT_EQ(store_->current_revision(), 3) << "the first put has been applied once";
  EXPECT_EQ(Value("b"), "2");
}

TEST_F(ApplierTest, UnreadableEntry_IsSkipped) {
  AddEntry("\xff\xff");
  const uint64_t put = Request(RequestField::kPut, Put("a", "1"));
  Commit();
  EXPECT_EQ(ErrorOf(put), Error::kOk);
  EXPECT_EQ(applier_->applied_index(), 2u);
}

// A client of an etcd member can send unknown fields that protobuf's parser refuses. Members of etcd keep
// them in the log, and apply the entry.
TEST_F(ApplierTest, RequestsWithDeeplyNestedUnknownGroups_AreApplied) {
  std::string groups;
  for (int i = 0; i < 1000; ++i) base::AppendVarint(groups, 100 << 3 | 3);
  for (int i = 0; i < 1000; ++i) base::AppendVarint(groups, 100 << 3 | 4);
  RequestIdGenerator ids(kOtherMember, base::Nanos(0));
  auto add = [&](RequestField field, const google::protobuf::MessageLite& request) {
    AddEntry(EncodeLogEntry(ids.Next(), field, request.SerializeAsString() + groups));
  };
  pb::LeaseGrantRequest grant;
  grant.set_id(77);
  grant.set_ttl(60);
  add(RequestField::kLeaseGrant, grant);
  add(RequestField::kPut, Put("a", "1", 77));
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = Put("b", "1");
  add(RequestField::kTxn, txn);
  pb::AuthRoleAddRequest role;
  role.set_name("reader");
  add(RequestField::kAuthRoleAdd, role);
  Commit();
  EXPECT_TRUE(lessor_.Exists(77));
  EXPECT_EQ(Value("a"), "1");
  EXPECT_EQ(Value("b"), "1");
  pb::AuthRoleGetRequest get;
  get.set_role("reader");
  const uint64_t found = Request(RequestField::kAuthRoleGet, get);
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(77);
  add(RequestField::kLeaseRevoke, revoke);
  Commit();
  EXPECT_EQ(ErrorOf(found), Error::kOk);
  EXPECT_EQ(Value("a"), "(none)");
}

TEST_F(ApplierTest, NoSpaceAlarm_HoldsFromTheNextEntryOn) {
  pb::AlarmRequest alarm;
  alarm.set_action(pb::AlarmRequest::ACTIVATE);
  alarm.set_memberid(kOtherMember);
  alarm.set_alarm(pb::NOSPACE);
  pb::DeleteRangeRequest deletion;
  deletion.set_key("a");
  const uint64_t before = Request(RequestField::kPut, Put("a", "1"));
  Request(RequestField::kAlarm, alarm);
  const uint64_t refused = Request(RequestField::kPut, Put("a", "2"));
  const uint64_t deleted = Request(RequestField::kDeleteRange, deletion);
  alarm.set_action(pb::AlarmRequest::DEACTIVATE);
  Request(RequestField::kAlarm, alarm);
  const uint64_t after = Request(RequestField::kPut, Put("a", "3"));
  Commit();
  EXPECT_EQ(ErrorOf(before), Error::kOk);
  EXPECT_EQ(ErrorOf(refused), Error::kNoSpace);
  EXPECT_EQ(ErrorOf(deleted), Error::kOk);
  EXPECT_EQ(ErrorOf(after), Error::kOk);
  EXPECT_EQ(Value("a"), "3");
}

TEST_F(ApplierTest, RevokedLease_TakesItsKeysAlong) {
  pb::LeaseGrantRequest grant;
  grant.set_id(77);
  grant.set_ttl(60);
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(77);
  Request(RequestField::kLeaseGrant, grant);
  Request(RequestField::kPut, Put("a", "1", 77));
  Request(RequestField::kPut, Put("b", "1"));
  Commit();
  EXPECT_THAT(lessor_.TimeToLive(77, true)->keys, ElementsAre("a"));
  const uint64_t revoked = Request(RequestField::kLeaseRevoke, revoke);
  const uint64_t late = Request(RequestField::kPut, Put("c", "1", 77));
  Commit();
  EXPECT_EQ(ErrorOf(revoked), Error::kOk);
  EXPECT_EQ(ErrorOf(late), Error::kLeaseNotFound);
  EXPECT_EQ(Value("a"), "(none)");
  EXPECT_EQ(Value("b"), "1");
}

TEST_F(ApplierTest, ChangeOfTheMembership_HoldsUpLaterEntries) {
  const uint64_t change = AddMember(kOtherMember);
  const uint64_t put = Request(RequestField::kPut, Put("a", "1"));
  Commit();
  EXPECT_EQ(Value("a"), "(none)");
  EXPECT_THAT(outcomes_, IsEmpty());
  AnswerConfChange();
  EXPECT_EQ(ErrorOf(change), Error::kOk);
  EXPECT_EQ(ErrorOf(put), Error::kOk);
  EXPECT_THAT(log_, ElementsAre("membership"));
  EXPECT_NE(cluster_.View()->Find(kOtherMember), nullptr);
  EXPECT_EQ(store_->conf_state(), ConfStateToJson({.voters = {kOtherMember}}));
  EXPECT_EQ(applier_->conf_changed_at(), 1u);
}

// Members of etcd 3.6 publish a name as they got it from the command line.
TEST_F(ApplierTest, MemberNameThatIsNotUtf8_IsThatOfARestart) {
  AddMember(kOtherMember);
  Commit();
  AnswerConfChange();
  membershippb::ClusterMemberAttrSetRequest request;
  request.set_member_id(kOtherMember);
  request.mutable_member_attributes()->set_name("m\xfc");
  request.mutable_member_attributes()->add_client_urls("http://c");
  const uint64_t published = Request(RequestField::kClusterMemberAttrSet, request);
  Commit();
  EXPECT_EQ(ErrorOf(published), Error::kOk);
  EXPECT_EQ(cluster_.View()->Find(kOtherMember)->name, "m\xef\xbf\xbd");
  EXPECT_THAT(cluster_.View()->Find(kOtherMember)->client_urls, ElementsAre("http://c"));
}

TEST_F(ApplierTest, LoginOfANameThatIsNotUtf8_IsApplied) {
  auto add_user = [&](const std::string& name) {
    pb::AuthUserAddRequest user;
    user.set_name(name);
    user.set_hashedpassword("aGFzaA==");
    Request(RequestField::kAuthUserAdd, user);
  };
  add_user("root");
  add_user("m\xfcller");
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  Request(RequestField::kAuthUserGrantRole, grant);
  Request(RequestField::kAuthEnable, pb::AuthEnableRequest());
  pb::InternalAuthenticateRequest login;
  login.set_name("m\xfcller");
  login.set_simple_token("token");
  const uint64_t logged_in = Request(RequestField::kAuthenticate, login);
  Commit();
  EXPECT_EQ(ErrorOf(logged_in), Error::kOk);
  std::string user;
  const std::string token = SimpleTokens::Name("token", static_cast<uint64_t>(index_));
  EXPECT_TRUE(auth_.tokens().Find(token, base::Nanos(0), &user));
  EXPECT_EQ(user, "m\xfcller");
}

TEST_F(ApplierTest, ChangeThatLeavesNoVoter_ChangesNothing) {
  AddMember(kOtherMember);
  Commit();
  AnswerConfChange();
  const std::string before = store_->conf_state();
  const uint64_t change = ChangeMember(raft::ConfChangeType::kRemoveNode, kOtherMember);
  const uint64_t put = Request(RequestField::kPut, Put("a", "1"));
  Commit();
  AnswerConfChange();
  EXPECT_EQ(ErrorOf(change), Error::kMemberNotEnoughStarted);
  EXPECT_EQ(ErrorOf(put), Error::kOk);
  EXPECT_EQ(store_->conf_state(), before);
}

TEST_F(ApplierTest, Snapshot_IsInstalledBetweenItsEntries) {
  Request(RequestField::kPut, Put("a", "1"));
  applier_->OnCommitted(std::exchange(entries_, {}));
  auto snapshot = std::make_shared<raft::Snapshot>();
  snapshot->meta.index = 10;
  snapshot->meta.term = term_ = 3;
  applier_->OnSnapshot(snapshot);
  index_ = 10;
  const uint64_t after = Request(RequestField::kPut, Put("b", "1"));
  Commit();
  EXPECT_THAT(log_, ElementsAre("snapshot 10", "membership"));
  EXPECT_EQ(ErrorOf(after), Error::kOk);
  std::vector<uint64_t> indexes;
  for (const Applier::Applied& applied : applied_) indexes.push_back(applied.index);
  EXPECT_THAT(indexes, ElementsAre(1, 10, 11));
  EXPECT_TRUE(applied_[1].is_new_term);
  EXPECT_FALSE(applied_[2].is_new_term);
}

TEST_F(ApplierTest, SnapshotThatCannotBeInstalled_EndsTheApplier) {
  snapshots_are_good_ = false;
  auto snapshot = std::make_shared<raft::Snapshot>();
  snapshot->meta.index = 10;
  snapshot->meta.term = 1;
  applier_->OnSnapshot(snapshot);
  index_ = 10;
  Request(RequestField::kPut, Put("a", "1"));
  Commit();
  EXPECT_THAT(outcomes_, IsEmpty());
  EXPECT_EQ(applier_->applied_index(), 0u);
}

}  // namespace
}  // namespace kvd::server
