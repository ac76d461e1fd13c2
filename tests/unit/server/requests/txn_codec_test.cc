#include "server/requests/txn_codec.h"

#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "base/random.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/requests/canonical_request.h"
#include "server/requests/request_view.h"
#include "support/request_messages.h"

namespace kvd::server {
namespace {

using etcdserverpb::TxnRequest;
using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

// Encodes random fields of a message type. With the probability `oddness`, a step is one that no encoder takes.
class RandomEncoder {
 public:
  RandomEncoder(uint64_t seed, double oddness) : random_(seed), oddness_(oddness) {}

  std::string Message(const Descriptor& type, int depth) {
    std::string out;
    const bool is_operation = &type == etcdserverpb::RequestOp::descriptor();
    for (uint64_t n = random_.Below(is_operation && !IsOdd() ? 2 : 6); n > 0; --n) {
      const FieldDescriptor& field =
          *type.field(static_cast<int>(random_.Below(static_cast<uint64_t>(type.field_count()))));
      AppendField(field, depth, out);
    }
    if (!out.empty() && IsOdd()) out[random_.Below(out.size())] = static_cast<char>(random_.Next());
    return out;
  }

 private:
  bool IsOdd() { return random_.Chance(oddness_); }

  void AppendNumber(uint64_t value, std::string& out) {
    base::AppendVarint(out, value);
    if (!IsOdd()) return;
    out.back() = static_cast<char>(out.back() | 0x80);
    out.append(random_.Below(9), '\x80').push_back('\0');
  }

  void AppendField(const FieldDescriptor& field, int depth, std::string& out) {
    const uint64_t number = IsOdd() ? random_.Below(70) : static_cast<uint64_t>(field.number());
    const bool has_length = field.message_type() != nullptr || field.type() == FieldDescriptor::TYPE_BYTES;
    const uint64_t wire_type = IsOdd() ? random_.Below(6) : has_length ? 2 : 0;
    AppendNumber(number << 3 | wire_type, out);
    if (wire_type == 0)
      AppendNumber(random_.Chance(0.7) ? random_.Below(6) : random_.Next() << random_.Below(40), out);
    if (wire_type == 1 || wire_type == 5) out.append(wire_type == 1 ? 8 : 4, 'x');
    if (wire_type == 3) AppendNumber(number << 3 | 4, out);
    if (wire_type != 2) return;
    std::string bytes;
    if (field.message_type() == nullptr) {
      bytes.assign(IsOdd() ? 0 : random_.Between(1, 2), static_cast<char>('a' + random_.Below(9)));
    } else if (depth > 0) {
      bytes = Message(*field.message_type(), depth - 1);
    }
    AppendNumber(bytes.size(), out);
    out += bytes;
  }

  base::Random random_;
  const double oddness_;
};

std::string Nested(int64_t depth) {
  TxnRequest txn;
  TxnRequest* at = &txn;
  for (int64_t i = 1; i < depth; ++i) at = at->add_success()->mutable_request_txn();
  return txn.SerializeAsString();
}

// Earlier versions apply what protobuf has parsed.
TEST(DecodeTxn, RandomEncodings_HaveTheFieldsThatProtobufParses) {
  int plain = 0, encoded_again = 0, malformed = 0;
  for (uint64_t seed = 0; seed < 60'000; ++seed) {
    const double oddness = 0.02 * static_cast<double>(seed % 4);
    const std::string bytes = RandomEncoder(seed, oddness).Message(*TxnRequest::descriptor(), 6);
    TxnRequest parsed;
    const DecodedTxn decoded = DecodeTxn(bytes);
    ASSERT_EQ(decoded.result, ParseTxn(bytes, &parsed) ? Decoded::kOk : Decoded::kMalformed)
        << absl::BytesToHexString(bytes);
    ++(decoded.result != Decoded::kOk ? malformed : decoded.plain != nullptr ? encoded_again : plain);
    if (decoded.result != Decoded::kOk) continue;
    ASSERT_TRUE(HaveEqualFields(decoded.args, storage::ToArgs(parsed))) << absl::BytesToHexString(bytes);
    parsed.DiscardUnknownFields();
    const std::string encoded = parsed.SerializeAsString();
    ASSERT_EQ(decoded.plain == nullptr, bytes == encoded) << absl::BytesToHexString(bytes);
    ASSERT_EQ(DecodeTxn(encoded).plain, nullptr) << absl::BytesToHexString(encoded);
  }
  for (const int count : {plain, encoded_again, malformed}) EXPECT_GT(count, 2000);
}

template <typename Request>
void ExpectLoggedAsProtobufEncodes(RequestField field) {
  int compared = 0;
  for (uint64_t seed = 0; seed < 20'000; ++seed) {
    const std::string bytes =
        RandomEncoder(seed, 0.03 * static_cast<double>(seed % 4)).Message(*Request::descriptor(), 4);
    const RequestView request = RequestView::FromClient(field, bytes);
    Request parsed;
    if (request.result() != Decoded::kOk || !parsed.ParseFromString(bytes)) continue;
    parsed.DiscardUnknownFields();
    std::string buffer;
    ASSERT_EQ(CanonicalRequest(request, &buffer), parsed.SerializeAsString())
        << absl::BytesToHexString(bytes);
    ++compared;
  }
  EXPECT_GT(compared, 10'000);
}

TEST(CanonicalRequest, RandomEncodings_AreLoggedAsProtobufEncodesThem) {
  ExpectLoggedAsProtobufEncodes<etcdserverpb::PutRequest>(RequestField::kPut);
  ExpectLoggedAsProtobufEncodes<etcdserverpb::DeleteRangeRequest>(RequestField::kDeleteRange);
  ExpectLoggedAsProtobufEncodes<TxnRequest>(RequestField::kTxn);
}

TEST(DecodeTxn, PlainBytes_AreNotCopied) {
  TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_value("value");
  const std::string bytes = txn.SerializeAsString();
  EXPECT_EQ(DecodeTxn(bytes).args.success[0].put()->value.data(), bytes.data() + bytes.find("value"));
}

TEST(DecodeTxn, DeepTransaction_IsRefusedFromAClient_AndFromTheLogAsByProtobuf) {
  EXPECT_EQ(RequestView::FromClient(RequestField::kTxn, Nested(kMaxTxnDepth)).result(), Decoded::kOk);
  for (int64_t depth = kMaxTxnDepth + 1; depth < kMaxTxnDepth + 8; ++depth) {
    const std::string bytes = Nested(depth);
    TxnRequest parsed;
    EXPECT_EQ(RequestView::FromClient(RequestField::kTxn, bytes).result(), Decoded::kTooManyOps);
    EXPECT_EQ(RequestView::FromLog(RequestField::kTxn, bytes).txn() != nullptr, ParseTxn(bytes, &parsed))
        << depth;
  }
}

TEST(DecodeTxn, Limits_CountAllLevels) {
  TxnRequest txn;
  for (int i = 0; i < 3; ++i) txn.add_compare();
  TxnRequest& nested = *txn.add_failure()->mutable_request_txn();
  for (int i = 0; i < 5; ++i) nested.add_success()->mutable_request_put()->set_key("a");
  nested.add_failure();
  const std::string bytes = txn.SerializeAsString();
  EXPECT_EQ(DecodeTxn(bytes, {.depth = 2, .list = 5, .total = 10}).result, Decoded::kOk);
  EXPECT_EQ(DecodeTxn(bytes, {.depth = 1}).result, Decoded::kTooManyOps);
  EXPECT_EQ(DecodeTxn(bytes, {.list = 4}).result, Decoded::kTooManyOps);
  EXPECT_EQ(DecodeTxn(bytes, {.total = 9}).result, Decoded::kLong);
  const std::string with_unknown_field = "\x78\x01" + bytes;
  EXPECT_EQ(DecodeTxn(with_unknown_field, {.total = 9}).result, Decoded::kLong);
  EXPECT_EQ(DecodeTxn(with_unknown_field, {.list = 4}).result, Decoded::kTooManyOps);
}

TEST(CountTxnOpsTest, NestedTransactions_ShareTheLimit) {
  TxnRequest txn;
  for (int i = 0; i < 3; ++i) txn.add_compare();
  TxnRequest& nested = *txn.add_failure()->mutable_request_txn();
  for (int i = 0; i < 5; ++i) nested.add_success();
  for (const std::string unknown : {"", "\x48\x01"}) {
    EXPECT_EQ(CountTxnOps(unknown + txn.SerializeAsString(), 8), 9);
    EXPECT_EQ(CountTxnOps(unknown + txn.SerializeAsString(), 7), std::nullopt);
  }
}

}  // namespace
}  // namespace kvd::server
