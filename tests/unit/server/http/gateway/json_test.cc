// JSON to messages and back. The expected texts are those of Go's encoding/json and protojson.

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/usage.pb.h"
#include "server/http/gateway/go_json.h"
#include "server/http/gateway/json_request.h"
#include "server/http/gateway/json_response.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

// The message as a text, or the error.
template <typename Message>
std::string Read(std::string_view text) {
  const absl::StatusOr<std::string_view> json = TakeJsonValue(&text);
  if (!json.ok()) return std::string(json.status().message());
  const absl::StatusOr<std::string> bytes = MessageFromJson(*json, *Message::descriptor());
  if (!bytes.ok()) return std::string(bytes.status().message());
  Message message;
  if (!message.ParseFromString(*bytes)) return "no message";
  // ShortDebugString has no stable format.
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string printed;
  EXPECT_TRUE(printer.PrintToString(message, &printed));
  if (printed.ends_with(' ')) printed.pop_back();
  return printed;
}

// Translates the message `step` bytes at a time.
std::string Write(const google::protobuf::Message& message, size_t step, bool for_html = false) {
  const std::string bytes = message.SerializeAsString();
  JsonEncoder encoder(*message.GetDescriptor(), for_html);
  std::string json;
  encoder.Begin(bytes.size());
  std::string_view part;
  EXPECT_TRUE(encoder.Add(&part, &json));
  for (size_t at = 0; at < bytes.size(); at += step) {
    part = std::string_view(bytes).substr(at, step);
    EXPECT_TRUE(encoder.Add(&part, &json));
    EXPECT_TRUE(part.empty());
  }
  EXPECT_TRUE(encoder.done());
  return json;
}

TEST(GoJsonTest, TakeJsonValue_ReturnsOneAfterTheOther) {
  std::string_view text = " {\"a\": [1, {}]}\n12 \"x\"[]  ";
  for (const std::string_view expected : {"{\"a\": [1, {}]}", "12", "\"x\"", "[]", "", ""}) {
    EXPECT_EQ(*TakeJsonValue(&text), expected);
  }
}

TEST(GoJsonTest, SyntaxErrors_HaveGosTexts) {
  const auto error = [](std::string_view text) {
    return std::string(TakeJsonValue(&text).status().message());
  };
  EXPECT_EQ(error("{\"a\":"), "unexpected EOF");
  EXPECT_EQ(error("x"), "invalid character 'x' looking for beginning of value");
  EXPECT_EQ(error("'a'"), R"(invalid character '\'' looking for beginning of value)");
  EXPECT_EQ(error("{a:1}"), "invalid character 'a' looking for beginning of object key string");
  EXPECT_EQ(error("{\"a\":1,}"), "invalid character '}' looking for beginning of object key string");
  EXPECT_EQ(error("{\"a\" 1}"), "invalid character '1' after object key");
  EXPECT_EQ(error("{\"a\":01}"), "invalid character '1' after object key:value pair");
  EXPECT_EQ(error("[1 2]"), "invalid character '2' after array element");
  EXPECT_EQ(error("[trux]"), "invalid character 'x' in literal true (expecting 'e')");
  EXPECT_EQ(error("\"\n\""), R"(invalid character '\n' in string literal)");
  EXPECT_EQ(error(R"("\q")"), "invalid character 'q' in string escape code");
  EXPECT_EQ(error(R"("\u12g4")"), R"(invalid character 'g' in \u hexadecimal character escape)");
  EXPECT_EQ(error("[-]"), "invalid character ']' in numeric literal");
  EXPECT_EQ(error("[1.]"), "invalid character ']' after decimal point in numeric literal");
  EXPECT_EQ(error("[1e]"), "invalid character ']' in exponent of numeric literal");
  EXPECT_EQ(error("\xe9"), "invalid character 'é' looking for beginning of value");
  EXPECT_EQ(error(std::string(10'001, '[')), "invalid character '[' exceeded max depth");
}

TEST(JsonRequestTest, AcceptsBothFormsOfNamesNumbersBytesAndEnums) {
  EXPECT_EQ(Read<pb::RangeRequest>(R"({"key":"_-8=","rangeEnd":"\u002f+8=","limit":"10","revision":1.5e1})"),
            R"(key: "\377\357" range_end: "\377\357" limit: 10 revision: 15)");
  EXPECT_EQ(Read<pb::RangeRequest>(R"({"range_end":"YQ","sort_order":"DESCEND","sortTarget":4,"limit":-1})"),
            R"(range_end: "a" limit: -1 sort_order: DESCEND sort_target: VALUE)");
  EXPECT_EQ(
      Read<pb::RangeRequest>(R"({"unknown":[{"a":null}],"key":null,"sort_order":"SIDEWAYS","limit":0})"), "");
}

TEST(JsonRequestTest, NestedMessagesAndLists) {
  EXPECT_EQ(Read<pb::TxnRequest>(R"({"compare":[{"key":"YQ==","version":0}],
      "success":[{"request_put":{"key":"YQ=="}},{}],"failure":[{"requestTxn":{"success":[{"request_range":{}}]}}]})"),
            R"(compare { key: "a" version: 0 } success { request_put { key: "a" } } success { } )"
            R"(failure { request_txn { success { request_range { } } } })");
  EXPECT_EQ(Read<pb::WatchRequest>(R"({"create_request":{"filters":["NODELETE",0,"NONE"]}})"),
            "create_request { filters: NODELETE filters: NOPUT }");
}

TEST(JsonRequestTest, LongNestedMessages_HaveTheRightLengths) {
  const std::string key(size_t{4} * 200, 'A');  // base64 of zeros
  std::string json = "{}";
  for (int i = 0; i < 30; ++i) {
    json =
        base::StrCat(R"({"success":[{"request_txn":)", json, R"(},{"request_put":{"key":")", key, "\"}}]}");
  }
  pb::TxnRequest txn;
  const absl::StatusOr<std::string> bytes = MessageFromJson(json, *pb::TxnRequest::descriptor());
  ASSERT_TRUE(bytes.ok());
  ASSERT_TRUE(txn.ParseFromString(*bytes));
  EXPECT_EQ(txn.SerializeAsString(), *bytes);
  EXPECT_EQ(txn.success(0).request_txn().success(1).request_put().key(), std::string(600, '\0'));
}

TEST(JsonRequestTest, Strings_OfEachLength_AreReadAndChecked) {
  const auto read = [](std::string_view name, std::string_view text) {
    return MessageFromJson(base::StrCat("{\"", name, "\":1,\"key\":\"", text, "\"}"),
                           *pb::PutRequest::descriptor());
  };
  std::string bytes;
  for (int size = 1; size < 40; ++size) {
    bytes.push_back(static_cast<char>(251 - 37 * size));
    for (const std::string& text : {absl::Base64Escape(bytes), absl::WebSafeBase64Escape(bytes)}) {
      pb::PutRequest put;
      ASSERT_TRUE(put.ParseFromString(read(R"(\"\\\"\\)", text).value()));
      EXPECT_EQ(put.key(), bytes);
      for (size_t at = 0; at < text.size(); ++at) {
        EXPECT_FALSE(read("x", std::string(text).replace(at, 1, "*")).ok()) << text << " " << at;
        EXPECT_FALSE(read(std::string(text).replace(at, 1, "\xff"), text).ok()) << text << " " << at;
      }
    }
  }
}

TEST(JsonRequestTest, WrongValues_HaveGosErrors) {
  const auto put = [](std::string_view json) { return Read<pb::PutRequest>(json); };
  EXPECT_EQ(put("null"), "proto: syntax error (line 1:1): unexpected token null");
  EXPECT_EQ(put("{\"é\":1,\n \"key\": 5}"), "proto: (line 2:9): invalid value for bytes field key: 5");
  EXPECT_EQ(put(R"({"key":"YQ="})"), R"(proto: (line 1:8): invalid value for bytes field key: "YQ=")");
  EXPECT_EQ(put(R"({"key":"YQ==","value":["a"]})"),
            "proto: (line 1:23): invalid value for bytes field value: [");
  EXPECT_EQ(put(R"({"lease":" 1"})"), R"(proto: (line 1:10): invalid value for int64 field lease: " 1")");
  EXPECT_EQ(put(R"({"lease":1.5})"), "proto: (line 1:10): invalid value for int64 field lease: 1.5");
  EXPECT_EQ(put(R"({"lease":9223372036854775808})"),
            "proto: (line 1:10): invalid value for int64 field lease: 9223372036854775808");
  EXPECT_EQ(put(R"({"prev_kv":"true"})"),
            R"(proto: (line 1:12): invalid value for bool field prevKv: "true")");
  EXPECT_EQ(put(R"({"prev_kv":true,"prevKv":true})"), R"(proto: (line 1:17): duplicate field "prevKv")");
  EXPECT_EQ(put("{\"key\":\"\xff\"}"), "proto: syntax error (line 1:8): invalid UTF-8 in string");
  EXPECT_EQ(Read<pb::TxnRequest>(R"({"success":{}})"), "proto: syntax error (line 1:12): unexpected token {");
  EXPECT_EQ(
      Read<pb::WatchRequest>(R"({"cancel_request":{},"progress_request":{}})"),
      R"(proto: (line 1:22): error parsing "progress_request", oneof etcdserverpb.WatchRequest.request_union )"
      "is already set");
}

TEST(JsonResponseTest, LeavesOutDefaultsAndWritesLongNumbersAsStrings) {
  pb::StatusResponse status;
  status.mutable_header()->set_cluster_id(UINT64_MAX);
  status.mutable_header()->set_revision(-1);
  status.set_version("3\n<7>\x01\"");
  status.add_errors("");
  status.add_errors("b");
  status.set_islearner(true);
  status.mutable_downgradeinfo();
  for (const size_t step : {1, 2, 1000}) {
    EXPECT_EQ(Write(status, step),
              R"({"header":{"cluster_id":"18446744073709551615","revision":"-1"},"version":"3\n<7>\u0001\"",)"
              R"("errors":["","b"],"isLearner":true,"downgradeInfo":{}})");
  }
  EXPECT_NE(Write(status, 1000, /*for_html=*/true).find(R"("3\n\u003c7\u003e\u0001\"")"), std::string::npos);
  EXPECT_EQ(Write(pb::StatusResponse(), 1), "{}");
}

TEST(JsonResponseTest, BytesInPieces_AreOneBase64) {
  pb::TxnResponse txn;
  for (const char* key : {"a", "ab", "abc", "abcdefgh"}) {
    txn.add_responses()->mutable_response_range()->add_kvs()->set_key(key);
  }
  txn.add_responses()->mutable_response_put();
  for (size_t step = 1; step < 12; ++step) {
    EXPECT_EQ(
        Write(txn, step),
        R"({"responses":[{"response_range":{"kvs":[{"key":"YQ=="}]}},{"response_range":{"kvs":[{"key":"YWI="}]}},)"
        R"({"response_range":{"kvs":[{"key":"YWJj"}]}},{"response_range":{"kvs":[{"key":"YWJjZGVmZ2g="}]}},)"
        R"({"response_put":{}}]})");
  }
}

TEST(JsonResponseTest, EnumsByName) {
  pb::AlarmResponse alarms;
  alarms.add_alarms()->set_alarm(pb::NOSPACE);
  alarms.add_alarms()->set_alarm(static_cast<pb::AlarmType>(77));
  EXPECT_EQ(Write(alarms, 1), R"({"alarms":[{"alarm":"NOSPACE"},{"alarm":77}]})");
}

TEST(JsonResponseTest, Doubles) {
  kvdpb::ClientLoad client;
  client.set_user("u");
  client.mutable_load()->set_reads(0.1);
  client.mutable_load()->set_sent_bytes(1e9);
  for (const size_t step : {1, 3, 1000}) {
    EXPECT_EQ(Write(client, step), R"({"user":"u","load":{"reads":0.1,"sent_bytes":1e+09}})");
  }
}

TEST(JsonResponseTest, BytesThatAreNoMessage_AreRefused) {
  for (const std::string_view bytes : {std::string_view("\x0a\x7f", 2), std::string_view("\x0b\x01", 2)}) {
    JsonEncoder encoder(*pb::StatusResponse::descriptor(), false);
    encoder.Begin(bytes.size());
    std::string_view part = bytes;
    std::string json;
    EXPECT_FALSE(encoder.Add(&part, &json));
  }
}

}  // namespace
}  // namespace kvd::server
