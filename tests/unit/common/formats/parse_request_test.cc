#include "common/formats/parse_request.h"

#include <gtest/gtest.h>

#include <string>

#include "base/protobuf_wire.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd {
namespace {

namespace pb = etcdserverpb;

// `depth` groups in each other, as an unknown field.
std::string Groups(int depth) {
  std::string out;
  for (int i = 0; i < depth; ++i) base::AppendVarint(out, 100 << 3 | 3);
  for (int i = 0; i < depth; ++i) base::AppendVarint(out, 100 << 3 | 4);
  return out;
}

TEST(ParseRequest, UnknownGroups_AreSkippedAtAnyDepth) {
  for (int depth : {1, 30, 31, 32, 40, 101, 4000, 4100, 100'000}) {
    pb::LeaseGrantRequest grant;
    grant.set_ttl(60);
    grant.set_id(7);
    const std::string bytes = Groups(depth) + grant.SerializeAsString() + Groups(depth);
    pb::LeaseGrantRequest parsed;
    ASSERT_TRUE(ParseRequest(bytes, &parsed)) << depth;
    EXPECT_EQ(parsed.ttl(), 60);
    EXPECT_EQ(parsed.id(), 7);
  }
}

// As in etcd's decoder. Protobuf's parser compares the numbers.
TEST(ParseRequest, GroupThatEndsWithAnotherNumber_IsSkipped) {
  pb::LeaseGrantRequest parsed;
  const std::string group = "\x7b\x6c";  // fields 15 and 13
  EXPECT_FALSE(parsed.ParseFromString(group));
  EXPECT_TRUE(ParseRequest(group + "\x08\x05", &parsed));
  EXPECT_EQ(parsed.ttl(), 5);
}

TEST(ParseRequest, InvalidRequests_AreRefused) {
  pb::LeaseGrantRequest parsed;
  EXPECT_FALSE(ParseRequest("\x7b", &parsed)) << "a group without an end";
  EXPECT_FALSE(ParseRequest("\x7c", &parsed)) << "an end without a group";
  EXPECT_FALSE(ParseRequest("\x7b\x0a\x05\x7c", &parsed)) << "a field that is cut short";
  EXPECT_FALSE(ParseRequest("\x7b\x0f\x7c", &parsed)) << "a type that does not exist";
  EXPECT_FALSE(ParseRequest(std::string("\0\0", 2), &parsed)) << "field 0";
}

TEST(ParseRequest, Txn_WithUnknownGroupsAtEachLevel) {
  const std::string groups = Groups(5000);
  std::string put, put_op, inner, txn_op, txn;
  base::AppendBytesField(put, 1, "k");
  base::AppendBytesField(put, 2, "v");
  base::AppendBytesField(put_op, 2, put + groups);
  base::AppendBytesField(inner, 2, put_op + groups);
  base::AppendBytesField(txn_op, 4, inner + groups);
  base::AppendBytesField(txn, 2, txn_op + groups);
  pb::TxnRequest parsed;
  ASSERT_TRUE(ParseRequest(txn + groups, &parsed));
  ASSERT_EQ(parsed.success_size(), 1);
  ASSERT_EQ(parsed.success(0).request_txn().success_size(), 1);
  EXPECT_EQ(parsed.success(0).request_txn().success(0).request_put().key(), "k");
  EXPECT_EQ(parsed.success(0).request_txn().success(0).request_put().value(), "v");
}

}  // namespace
}  // namespace kvd
