#include "server/requests/log_entry.h"

#include <gtest/gtest.h>

#include "etcdserverpb/etcdserver.pb.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/requests/request_id.h"

namespace kvd::server {
namespace {

using etcdserverpb::InternalRaftRequest;

TEST(LogEntry, Encoded_IsWhatProtobufReads_AndDecodesToTheSame) {
  etcdserverpb::PutRequest put;
  put.set_key("k");
  put.set_value("v");
  const std::string request = put.SerializeAsString();
  for (const Caller& caller : {Caller{}, Caller{"ann", 7}}) {
    const std::string bytes = EncodeLogEntry(0xfeedbeef12345678, RequestField::kPut, request, caller);
    InternalRaftRequest message;
    ASSERT_TRUE(message.ParseFromString(bytes));
    EXPECT_EQ(message.header().id(), 0xfeedbeef12345678u);
    EXPECT_EQ(message.header().username(), caller.user);
    EXPECT_EQ(message.header().auth_revision(), caller.auth_revision);
    EXPECT_EQ(message.put().value(), "v");

    LogRequest entry;
    ASSERT_TRUE(DecodeLogEntry(bytes, &entry));
    EXPECT_EQ(entry.id, 0xfeedbeef12345678u);
    EXPECT_EQ(entry.field, RequestField::kPut);
    EXPECT_EQ(entry.request, request);
    EXPECT_EQ(entry.caller.user, caller.user);
    EXPECT_EQ(entry.caller.auth_revision, caller.auth_revision);
  }
}

TEST(LogEntry, Encoded_HasTheBytesThatProtobufWrites) {
  for (const RequestField field : {RequestField::kPut, RequestField::kAuthEnable}) {
    for (const Caller& caller : {Caller{}, Caller{"ann", 0}, Caller{"ann", 7}}) {
      const std::string bytes = EncodeLogEntry(5, field, "", caller);
      InternalRaftRequest message;
      ASSERT_TRUE(message.ParseFromString(bytes));
      EXPECT_EQ(bytes, message.SerializeAsString());
    }
  }
}

// Members of etcd before 3.1 have no header: the ID is a field of the entry.
TEST(LogEntry, IdOfTheHeader_HasPrecedence) {
  InternalRaftRequest message;
  message.set_id(5);
  message.mutable_lease_revoke()->set_id(9);
  LogRequest entry;
  ASSERT_TRUE(DecodeLogEntry(message.SerializeAsString(), &entry));
  EXPECT_EQ(entry.id, 5u);
  EXPECT_EQ(entry.field, RequestField::kLeaseRevoke);
  message.mutable_header()->set_id(6);
  ASSERT_TRUE(DecodeLogEntry(message.SerializeAsString(), &entry));
  EXPECT_EQ(entry.id, 6u);
}

TEST(LogEntry, BareV2Request_IsToldFromOneInAMessage) {
  etcdserverpb::Request v2;
  v2.set_id(5);
  v2.set_method("PUT");
  v2.set_path("/0/version");
  const std::string bare = v2.SerializeAsString();
  LogRequest entry;
  ASSERT_TRUE(DecodeLogEntry(bare, &entry));
  EXPECT_EQ(entry.field, RequestField::kV2Request);
  EXPECT_EQ(entry.request, bare);
  EXPECT_EQ(entry.id, 0u);

  InternalRaftRequest message;
  message.set_id(5);
  *message.mutable_v2() = v2;
  const std::string wrapped = message.SerializeAsString();
  ASSERT_TRUE(DecodeLogEntry(wrapped, &entry));
  EXPECT_EQ(entry.field, RequestField::kV2Request);
  EXPECT_EQ(entry.request, bare);
  EXPECT_EQ(entry.id, 5u);
}

TEST(LogEntry, BytesThatAreNoMessage_AreRefused) {
  LogRequest entry;
  EXPECT_FALSE(DecodeLogEntry("\x22\x7f", &entry));
  EXPECT_TRUE(DecodeLogEntry("", &entry));
  EXPECT_EQ(entry.field, RequestField::kNoRequest);
}

TEST(WireCodec, ResponseHeader_IsFieldOne_AndBodyFollows) {
  etcdserverpb::LeaseGrantResponse fields;
  fields.set_id(7);
  fields.set_ttl(-1);
  std::string bytes;
  AppendResponseHeader(bytes, {~uint64_t{0}, 2, -3, 4});
  bytes += fields.SerializeAsString();
  etcdserverpb::LeaseGrantResponse response;
  ASSERT_TRUE(response.ParseFromString(bytes));
  EXPECT_EQ(response.header().cluster_id(), ~uint64_t{0});
  EXPECT_EQ(response.header().member_id(), 2u);
  EXPECT_EQ(response.header().revision(), -3);
  EXPECT_EQ(response.header().raft_term(), 4u);
  EXPECT_EQ(response.id(), 7);
  EXPECT_EQ(response.ttl(), -1);
}

TEST(RequestId, IsUnique_AndNamesTheMember) {
  RequestIdGenerator ids(0x1234567890abcdef, base::Nanos(std::chrono::hours(1)));
  uint64_t a = ids.Next();
  uint64_t b = ids.Next();
  EXPECT_NE(a, b);
  EXPECT_EQ(a >> 48, 0xcdefu);
}

}  // namespace
}  // namespace kvd::server
