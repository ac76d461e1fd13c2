#include "server/observability/audit/request_facts.h"

#include <gmock/gmock.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/dynamic_message.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

#include "base/json.h"
#include "etcdserverpb/rpc.pb.h"
#include "service_fixture.h"
#include "v3electionpb/v3election.pb.h"
#include "v3lockpb/v3lock.pb.h"

namespace kvd::server {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr size_t kRoom = 1000;

const ApiMethod& Method(std::string_view name) {
  const auto all = ApiMethods();
  const auto row =
      std::find_if(all.begin(), all.end(), [&](const auto& method) { return method.name == name; });
  EXPECT_NE(row, all.end()) << name;
  return *row;
}

std::string Facts(std::string_view method, const std::string& request, size_t room = kRoom) {
  std::string out = "{";
  ObservedRequest observed(Method(method), request);
  AppendFacts(observed, room, out);
  out.push_back('}');
  EXPECT_TRUE(base::ParseJson(out).ok()) << out;
  return out;
}

std::string Facts(std::string_view method, const Message& request) {
  return Facts(method, request.SerializeAsString());
}

// Sets every field; secrets to "SECRET", and other texts to their names.
void Fill(Message* message, int depth) {
  static const std::set<std::string> kSecrets = {"value", "password", "hashedPassword", "token"};
  const auto* reflection = message->GetReflection();
  for (int i = 0; i < message->GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = message->GetDescriptor()->field(i);
    const std::string name(field->name());
    const std::string text = kSecrets.contains(name) ? "SECRET" : "shown " + name;
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      if (field->is_repeated()) {
        reflection->AddString(message, field, text);
      } else {
        reflection->SetString(message, field, text);
      }
    } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE && depth > 0) {
      Fill(field->is_repeated() ? reflection->AddMessage(message, field)
                                : reflection->MutableMessage(message, field),
           depth - 1);
    }
  }
}

using ApiMethodsTest = ServiceTest;

TEST_F(ApiMethodsTest, AreThoseThatAreServed) {
  std::set<std::string> served, rows;
  for (const net::GrpcMethod* method : methods_.List()) served.insert(method->name);
  for (const ApiMethod& method : ApiMethods()) rows.insert(std::string(method.name));
  EXPECT_EQ(served, rows);
}

// For every method, whatever the table says.
TEST(RequestFacts, HaveNoValuesPasswordsHashesOrTokens) {
  const auto* pool = google::protobuf::DescriptorPool::generated_pool();
  // Links the files with these services.
  ASSERT_NE(v3lockpb::LockRequest::descriptor(), nullptr);
  ASSERT_NE(v3electionpb::LeaderKey::descriptor(), nullptr);
  google::protobuf::DynamicMessageFactory factory;
  int checked = 0;
  for (const ApiMethod& method : ApiMethods()) {
    std::string name(method.name.substr(1));
    std::replace(name.begin(), name.end(), '/', '.');
    const auto* descriptor = pool->FindMethodByName(name);
    if (descriptor == nullptr) continue;  // health checks
    std::unique_ptr<Message> request(factory.GetPrototype(descriptor->input_type())->New());
    Fill(request.get(), 4);
    ++checked;
    const std::string facts = Facts(method.name, *request);
    EXPECT_THAT(facts, Not(HasSubstr("SECRET"))) << name;
    if (!method.fields.empty() && method.fields[0].kind == ShownField::Kind::kBytes) {
      EXPECT_THAT(facts, HasSubstr("shown ")) << name;
    }
  }
  EXPECT_GT(checked, 45);
}

TEST(RequestFacts, KeysAndNames) {
  etcdserverpb::PutRequest put;
  put.set_key("a/\"b\"");
  put.set_value("v");
  put.set_lease(0x694d);
  EXPECT_EQ(Facts("/etcdserverpb.KV/Put", put), R"({"key":"a/\"b\"","lease":"694d"})");

  etcdserverpb::RangeRequest range;
  range.set_key(std::string("\0", 1));
  range.set_range_end(std::string("\0", 1));
  EXPECT_EQ(Facts("/etcdserverpb.KV/Range", range), R"({"key":"\u0000","range_end":"\u0000"})");

  etcdserverpb::AuthRoleGrantPermissionRequest grant;
  grant.set_name("r");
  grant.mutable_perm()->set_key("a");
  EXPECT_EQ(Facts("/etcdserverpb.Auth/RoleGrantPermission", grant),
            R"({"role":"r","permission":"READ","key":"a"})");

  etcdserverpb::MemberAddRequest add;
  add.add_peerurls("http://a");
  add.add_peerurls("http://b");
  EXPECT_EQ(Facts("/etcdserverpb.Cluster/MemberAdd", add), R"({"peer_urls":["http://a","http://b"]})");

  v3electionpb::ResignRequest resign;
  resign.mutable_leader()->set_name("office");
  EXPECT_EQ(Facts("/v3electionpb.Election/Resign", resign), R"({"name":"office"})");
}

TEST(RequestFacts, BinaryAndLongKeys) {
  etcdserverpb::PutRequest put;
  put.set_key("\xff\x01");
  EXPECT_EQ(Facts("/etcdserverpb.KV/Put", put), R"({"key_base64":"/wE="})");
  put.set_key(std::string(1000, 'k'));
  EXPECT_EQ(Facts("/etcdserverpb.KV/Put", put),
            "{\"key\":\"" + std::string(kShownTextBytes, 'k') + "\",\"key_bytes\":1000}");
  put.set_key("\xff" + std::string(1000, 'k'));
  EXPECT_THAT(Facts("/etcdserverpb.KV/Put", put), HasSubstr("\",\"key_bytes\":1001}"));
  // A character is not divided.
  put.set_key(std::string(kShownTextBytes - 1, 'k') + "\xc3\xa9");
  EXPECT_EQ(Facts("/etcdserverpb.KV/Put", put),
            "{\"key\":\"" + std::string(kShownTextBytes - 1, 'k') + "\",\"key_bytes\":301}");
}

// What members do, too.
TEST(RequestFacts, FieldOccursTwice_TheLastOneCounts) {
  etcdserverpb::PutRequest first, second;
  first.set_key("shown to the log");
  second.set_key("written");
  EXPECT_EQ(Facts("/etcdserverpb.KV/Put", first.SerializeAsString() + second.SerializeAsString()),
            R"({"key":"written"})");
}

TEST(RequestFacts, MessageOccursTwice_IsMergedAsByProtobuf) {
  etcdserverpb::AuthRoleGrantPermissionRequest first, second, merged;
  first.set_name("role");
  first.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
  first.mutable_perm()->set_key("granted");
  second.mutable_perm()->set_range_end("z");
  const std::string both = first.SerializeAsString() + second.SerializeAsString();
  ASSERT_TRUE(merged.ParseFromString(both));
  const std::string facts = Facts("/etcdserverpb.Auth/RoleGrantPermission", both);
  EXPECT_EQ(facts, Facts("/etcdserverpb.Auth/RoleGrantPermission", merged));
  EXPECT_THAT(facts, HasSubstr("granted"));
}

TEST(RequestFacts, Txn) {
  etcdserverpb::TxnRequest txn;
  auto* compare = txn.add_compare();
  compare->set_key("a");
  compare->set_value("v");
  txn.add_success()->mutable_request_put()->set_key("a");
  txn.add_success()->mutable_request_delete_range()->set_key("b");
  txn.mutable_success(1)->mutable_request_delete_range()->set_range_end("c");
  txn.add_failure()->mutable_request_txn()->add_success()->mutable_request_range()->set_key("d");
  EXPECT_EQ(
      Facts("/etcdserverpb.KV/Txn", txn),
      R"({"if":[{"key":"a"}],"then":[{"put":"a"},{"delete":"b","range_end":"c"}],"else":[{"get":"d"}]})");
}

TEST(RequestFacts, LongTxn_IsCut) {
  etcdserverpb::TxnRequest txn;
  for (int i = 0; i < 1000; ++i) txn.add_success()->mutable_request_put()->set_key("key");
  const std::string facts = Facts("/etcdserverpb.KV/Txn", txn);
  EXPECT_LT(facts.size(), kRoom + 50);
  EXPECT_THAT(facts, ::testing::EndsWith("{\"put\":\"key\"}],\"more\":true}"));

  etcdserverpb::TxnRequest deep;
  for (int i = 0; i < 90; ++i) {
    etcdserverpb::TxnRequest outer;
    *outer.add_success()->mutable_request_txn() = deep;
    deep = outer;
  }
  EXPECT_THAT(Facts("/etcdserverpb.KV/Txn", deep), HasSubstr("\"more\":true"));
}

TEST(RequestFacts, LargeTxnThatIsNotPlain_ShowsWhatIsApplied) {
  etcdserverpb::RequestOp get;
  get.mutable_request_range()->set_key("x");
  etcdserverpb::RequestOp put;
  put.mutable_request_put()->set_key("secret");
  put.mutable_request_put()->set_value(std::string(30'000, 'v'));
  const std::string unknown_field = "\x78\x01";
  for (const std::string& first : {get.SerializeAsString(), unknown_field}) {
    // `value` has the field number of `success`, and takes any bytes.
    etcdserverpb::PutRequest txn;
    txn.set_value(first + put.SerializeAsString());
    EXPECT_EQ(Facts("/etcdserverpb.KV/Txn", txn), R"({"then":[{"put":"secret"}]})");
  }
}

TEST(RequestFacts, DamagedRequest_IsStillALine) {
  for (const std::string request : {"\xff\xff",
                                    "\x0a\x05"
                                    "ab",
                                    "\x12"}) {
    for (const ApiMethod& method : ApiMethods()) Facts(method.name, request);
  }
}

TEST(IsWrite, DependsOnTheRequest) {
  const auto is_write = [](std::string_view method, const Message& request) {
    return ObservedRequest(Method(method), request.SerializeAsString()).IsWrite();
  };
  EXPECT_TRUE(is_write("/etcdserverpb.KV/Put", etcdserverpb::PutRequest()));
  EXPECT_FALSE(is_write("/etcdserverpb.KV/Range", etcdserverpb::RangeRequest()));
  etcdserverpb::AlarmRequest alarm;
  EXPECT_FALSE(is_write("/etcdserverpb.Maintenance/Alarm", alarm));
  alarm.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
  EXPECT_TRUE(is_write("/etcdserverpb.Maintenance/Alarm", alarm));
  etcdserverpb::TxnRequest txn;
  txn.add_compare();
  txn.add_success()->mutable_request_range();
  EXPECT_FALSE(is_write("/etcdserverpb.KV/Txn", txn));
  txn.add_failure()->mutable_request_put();
  EXPECT_TRUE(is_write("/etcdserverpb.KV/Txn", txn));
}

}  // namespace
}  // namespace kvd::server
