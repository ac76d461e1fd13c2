#include "server/requests/canonical_request.h"

#include <gtest/gtest.h>

#include "etcdserverpb/rpc.pb.h"

namespace kvd::server {
namespace {

// A request that a protobuf encoder would write goes into the log unchanged. Any other is encoded again, because
// decoders of the members differ in how they read it.
std::optional<std::string> ForLog(RequestField field, std::string_view bytes) {
  std::string buffer;
  const RequestView request = RequestView::FromClient(field, bytes);
  const std::optional<std::string_view> canonical = CanonicalRequest(request, &buffer);
  return canonical ? std::optional<std::string>(*canonical) : std::nullopt;
}

TEST(CanonicalRequest, Txn_ThatDecodersReadDifferently_IsEncodedAgain) {
  etcdserverpb::TxnRequest txn;
  auto* compare = txn.add_compare();
  compare->set_key("k");
  compare->set_target(etcdserverpb::Compare::VALUE);
  compare->set_value("v");
  compare->set_range_end("z");
  txn.add_success()->mutable_request_put()->set_key("k");
  txn.mutable_success(0)->mutable_request_put()->set_lease(-1);
  auto* nested = txn.add_failure()->mutable_request_txn();
  nested->add_success()->mutable_request_delete_range()->set_key("k");
  nested->add_failure()->mutable_request_range()->set_key("k");
  nested->mutable_failure(0)->mutable_request_range()->set_max_create_revision(7);
  const std::string plain = txn.SerializeAsString();
  EXPECT_EQ(ForLog(RequestField::kTxn, plain), plain);

  // The operation's put in two pieces: protobuf merges them, etcd 3.5 takes the second.
  std::string operation;
  AppendBytesField(operation, 2, txn.success(0).request_put().SerializeAsString());
  AppendBytesField(operation, 2, {});
  std::string split;
  AppendBytesField(split, 2, operation);
  etcdserverpb::TxnRequest one_put;
  *one_put.add_success() = txn.success(0);
  EXPECT_EQ(ForLog(RequestField::kTxn, split), one_put.SerializeAsString());

  // A number where the key should be, and a field that does not exist.
  std::string odd = plain;
  AppendBytesField(odd, 9, "x");
  EXPECT_EQ(ForLog(RequestField::kTxn, odd), plain);
  odd.clear();
  operation.clear();
  std::string put;
  AppendUint64Field(put, 1, 5);
  AppendBytesField(operation, 2, put);
  AppendBytesField(odd, 2, operation);
  etcdserverpb::TxnRequest empty_put;
  empty_put.add_success()->mutable_request_put();
  EXPECT_EQ(ForLog(RequestField::kTxn, odd), empty_put.SerializeAsString());
  EXPECT_EQ(ForLog(RequestField::kTxn, "\x0a\x05x"), std::nullopt);
}

TEST(CanonicalRequest, EmptyRangeEnd_AnywhereInARequest_DoesNotReachTheLog) {
  const auto field = [](uint32_t number, std::string_view bytes) {
    std::string message;
    AppendBytesField(message, number, bytes);
    return message;
  };
  const std::string key = field(1, "k");
  for (const std::string& odd : {key + field(2, ""), field(2, "z") + key + field(2, "")}) {
    EXPECT_EQ(ForLog(RequestField::kDeleteRange, odd), key);
    for (const uint32_t range_or_deletion : {1, 3}) {
      const auto txn = [&](const std::string& request) {
        return field(2, field(range_or_deletion, request));
      };
      EXPECT_EQ(ForLog(RequestField::kTxn, txn(odd)), txn(key));
      EXPECT_EQ(ForLog(RequestField::kTxn, field(3, field(4, txn(odd)))), field(3, field(4, txn(key))));
    }
  }
  const std::string with_empty_value = field(3, "k") + field(7, "");
  EXPECT_EQ(ForLog(RequestField::kTxn, field(1, with_empty_value + field(64, ""))),
            field(1, with_empty_value));
}

TEST(CanonicalRequest, OtherRequests_KeepTheirKnownFields) {
  etcdserverpb::LeaseRevokeRequest revoke;
  revoke.set_id(-7);
  std::string odd = revoke.SerializeAsString();
  AppendBytesField(odd, 1, "not a number");
  EXPECT_EQ(ForLog(RequestField::kLeaseRevoke, odd), revoke.SerializeAsString());
  EXPECT_EQ(ForLog(RequestField::kAuthUserList, ""), "");
  EXPECT_EQ(ForLog(RequestField::kAlarm, "\xff"), std::nullopt);
}

}  // namespace
}  // namespace kvd::server
