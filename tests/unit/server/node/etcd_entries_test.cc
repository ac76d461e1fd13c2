// A member writes only log entries that members of etcd 3.5, 3.6 and 3.7 know. They stop at any other entry.

#include <google/protobuf/unknown_field_set.h>
#include <gtest/gtest.h>

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/log.h"
#include "etcdserverpb/etcdserver.pb.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "membershippb/membership.pb.h"
#include "raft/conf_change.h"
#include "raft/trace.h"
#include "server/membership/member_entry.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;
using google::protobuf::Message;
using sim::SimCluster;
using std::chrono::milliseconds;
using std::chrono::seconds;

// The requests of etcdserverpb.InternalRaftRequest that all three releases know. 3.7 has done without "v2",
// which 3.5 still uses.
const std::set<int> kKnown = {3,    4,    5,    6,    7,    8,    9,    10,   11,   1000,
                              1011, 1012, 1013, 1100, 1101, 1102, 1103, 1104, 1105, 1106,
                              1107, 1200, 1201, 1202, 1203, 1204, 1300, 1301, 1302};

class Entries final : public raft::TraceSink {
 public:
  void OnEvent(raft::NodeId, const raft::trace::Event& event) override {
    const auto* appended = std::get_if<raft::trace::EntriesAppended>(&event);
    if (appended == nullptr) return;
    for (const raft::Entry& entry : appended->entries) seen.push_back(entry);
  }
  std::vector<raft::Entry> seen;
};

bool HasUnknownFields(const Message& message) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (!reflection.GetUnknownFields(message).empty()) return true;
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const auto* field : fields) {
    if (field->cpp_type() != google::protobuf::FieldDescriptor::CPPTYPE_MESSAGE) continue;
    const int count = field->is_repeated() ? reflection.FieldSize(message, field) : 1;
    for (int i = 0; i < count; ++i) {
      const Message& inner = field->is_repeated() ? reflection.GetRepeatedMessage(message, field, i)
                                                  : reflection.GetMessage(message, field);
      if (HasUnknownFields(inner)) return true;
    }
  }
  return false;
}

// Adds the request that the entry holds.
void CheckNormal(const raft::Entry& entry, std::set<int>* requests) {
  if (entry.data.empty()) return;  // a leader's first
  pb::InternalRaftRequest request;
  ASSERT_TRUE(request.ParseFromString(std::string(entry.data.view())));
  EXPECT_FALSE(HasUnknownFields(request)) << request.ShortDebugString();
  EXPECT_NE(request.header().id(), 0u);
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  request.GetReflection()->ListFields(request, &fields);
  ASSERT_EQ(fields.size(), 2u) << "the header and one request: " << request.ShortDebugString();
  const int number = fields[0]->number() == 100 ? fields[1]->number() : fields[0]->number();
  EXPECT_TRUE(kKnown.contains(number)) << request.ShortDebugString();
  requests->insert(number);
}

void CheckChange(const raft::Entry& entry) {
  std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
  ASSERT_TRUE(change.has_value());
  if (change->type == raft::ConfChangeType::kRemoveNode) {
    EXPECT_TRUE(change->context.empty());
    return;
  }
  absl::StatusOr<ConfChangeContext> context = ConfChangeContextFromJson(change->context);
  ASSERT_TRUE(context.ok()) << change->context;
  EXPECT_EQ(context->member.id, change->node) << "etcd ends where the two differ";
  // It has no field that etcd does not know: decoding and encoding it gives the same bytes.
  if (context->is_promote) return;
  EXPECT_TRUE(change->context == ConfChangeContextToJson(*context) ||
              change->context == MemberToJson(context->member))
      << change->context;
}

class LogEntries : public ::testing::Test {
 protected:
  void Propose(RequestField field, const Message& request) {
    auto result = cluster_->Propose(0, field, request.SerializeAsString());
    ASSERT_TRUE(cluster_->RunUntil([&] { return result->finished; }));
  }
  void Finish(std::optional<Error>* result) {
    ASSERT_TRUE(cluster_->RunUntil([&] { return result->has_value(); }));
    EXPECT_EQ(**result, Error::kOk);
  }

  Entries entries_;
  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(LogEntries, AreThoseThatEtcdKnows) {
  SimCluster::Options options{.members = 3, .spare = 1, .seed = 67};
  options.node.trace = &entries_;
  options.node.lease_checkpoints = true;
  options.node.limits.lease_checkpoint_interval = milliseconds(500);
  cluster_ = std::make_unique<SimCluster>(options);
  ASSERT_TRUE(cluster_->WaitForLeader());
  cluster_->RunFor(seconds(6));

  pb::PutRequest put;
  put.set_key("k");
  Propose(RequestField::kPut, put);
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = put;
  Propose(RequestField::kTxn, txn);
  pb::DeleteRangeRequest remove;
  remove.set_key("k");
  Propose(RequestField::kDeleteRange, remove);
  pb::CompactionRequest compaction;
  compaction.set_revision(2);
  Propose(RequestField::kCompaction, compaction);
  // One lease that ends by itself after some checkpoints, and one that is revoked.
  for (int64_t id : {7, 8}) {
    pb::LeaseGrantRequest grant;
    grant.set_id(id);
    grant.set_ttl(5);
    Propose(RequestField::kLeaseGrant, grant);
  }
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(8);
  Propose(RequestField::kLeaseRevoke, revoke);
  ASSERT_TRUE(cluster_->RunUntil([&] {
    const Lessor& leases = cluster_->node(0).lessor();
    return !leases.Exists(7) && !leases.Exists(8);
  }));
  pb::AlarmRequest alarm;
  alarm.set_action(pb::AlarmRequest::ACTIVATE);
  alarm.set_alarm(pb::NOSPACE);
  Propose(RequestField::kAlarm, alarm);
  alarm.set_action(pb::AlarmRequest::DEACTIVATE);
  Propose(RequestField::kAlarm, alarm);
  membershippb::DowngradeInfoSetRequest downgrade;
  downgrade.set_enabled(true);
  downgrade.set_ver("3.6.0");
  Propose(RequestField::kDowngradeInfoSet, downgrade);
  pb::AuthUserAddRequest user;
  user.set_name("u");
  user.mutable_options()->set_no_password(true);
  Propose(RequestField::kAuthUserAdd, user);

  const size_t leader = *cluster_->Leader();
  Member joining = cluster_->Joining(3, true);
  std::optional<Error> result;
  auto done = [&result](Error error, const std::vector<Member>&) { result = error; };
  cluster_->node(leader).members().Add(joining, done);
  Finish(&result);
  ASSERT_TRUE(cluster_->BootJoined(3, cluster_->node(leader).cluster().View()->Members()).ok());
  ASSERT_TRUE(cluster_->RunUntil(
      [&] { return cluster_->node(3).own_membership().ready() && cluster_->Converged(); }));
  cluster_->RunFor(seconds(1));  // for its acknowledgement
  result.reset();
  cluster_->node(leader).members().Promote(
      joining.id, [&result](Error error, const std::vector<Member>&) { result = error; });
  Finish(&result);
  result.reset();
  cluster_->node(leader).members().Update(joining.id, {"http://127.0.0.1:1"}, done);
  Finish(&result);
  cluster_->RunFor(seconds(6));
  result.reset();
  cluster_->node(leader).members().Remove(joining.id, done);
  Finish(&result);

  std::set<int> requests;
  size_t changes = 0;
  for (const raft::Entry& entry : entries_.seen) {
    ASSERT_NE(entry.type, raft::EntryType::kConfChangeV2) << "etcd's members do not take these";
    if (entry.type == raft::EntryType::kNormal) {
      ASSERT_NO_FATAL_FAILURE(CheckNormal(entry, &requests));
    } else {
      ASSERT_NO_FATAL_FAILURE(CheckChange(entry));
      ++changes;
    }
  }
  EXPECT_GE(changes, 4u);
  // Put, delete, txn, compaction, leases, alarm, checkpoint, user, version, attributes, downgrade.
  EXPECT_EQ(requests, (std::set<int>{4, 5, 6, 7, 8, 9, 10, 11, 1100, 1300, 1301, 1302}));
}

// Members of etcd 3.5 publish themselves with a bare request of the v2 API, all fields of it written.
TEST_F(LogEntries, OfEtcd35_PublishAMember) {
  cluster_ = std::make_unique<SimCluster>(SimCluster::Options{.members = 3, .seed = 71});
  ASSERT_TRUE(cluster_->WaitForLeader());
  // The members publish their own names first, so that they do not replace the one below.
  ASSERT_TRUE(cluster_->RunUntil([&] {
    for (size_t i = 0; i < 3; ++i) {
      if (!cluster_->node(i).own_membership().ready()) return false;
    }
    return true;
  }));
  Node& leader = cluster_->node(*cluster_->Leader());
  const uint64_t other = cluster_->id((*cluster_->Leader() + 1) % 3);
  auto propose = [&](const pb::Request& request) {
    raft::Message message;
    message.type = raft::MessageType::kProp;
    message.from = other;
    message.to = leader.member_id();
    message.entries.push_back({.data = base::SharedBytes(request.SerializeAsString())});
    std::vector<raft::Message> messages;
    messages.push_back(std::move(message));
    leader.OnMessages(std::move(messages));
  };
  pb::Request request;
  request.set_id(7);
  request.set_method("PUT");
  request.set_path("/0/members/" + base::HexId(other) + "/attributes");
  request.set_val(R"({"name":"other","clientURLs":["http://c"]})");
  request.set_dir(false);
  request.set_prevvalue("");
  propose(request);
  ASSERT_TRUE(cluster_->RunUntil([&] { return leader.cluster().View()->Find(other)->name == "other"; }));
  // A key of the v2 API. Its field prevValue must not be read as a transaction.
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("k");
  request.set_path("/1/key");
  request.set_prevvalue(txn.SerializeAsString());
  propose(request);
  cluster_->RunFor(seconds(1));
  EXPECT_EQ(leader.store().current_revision(), 1);
}

}  // namespace
}  // namespace kvd::server
