// The JSON gateway in front of the services of a real member.

#include "server/http/gateway/gateway.h"

#include <google/protobuf/descriptor.h>

#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "base/json.h"
#include "fake_http_call.h"
#include "net/call_observer.h"
#include "server/http/gateway/routes.h"
#include "service_fixture.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using ::testing::ElementsAre;

constexpr size_t kMegabyte = size_t{1} << 20;

std::string Base64(std::string_view bytes) {
  return absl::Base64Escape(base::ToAbsl(bytes));
}

// What an audit log learns of the calls: "start METHOD REQUEST" and "CODE METHOD REQUEST".
class Recorder final : public net::CallObserver {
 public:
  void OnStart(const net::GrpcMethod& method, const net::CallContext& context,
               std::string_view request) override {
    if (context.note() != nullptr) *context.note() = "noted";
    Add("start", method, request);
  }
  void OnFinish(const net::FinishedCall& call) override {
    EXPECT_EQ(call.context.peer(), "127.0.0.1:1");
    EXPECT_GE(call.duration.count(), 0);
    Add(base::StrCat(net::CodeName(call.code), *call.context.note() == "noted" ? "" : " unseen"), call.method,
        call.request);
  }
  std::vector<std::string> Take() { return std::exchange(events_, {}); }

 private:
  void Add(std::string_view what, const net::GrpcMethod& method, std::string_view request) {
    events_.push_back(base::StrCat(what, " ", method.name.substr(method.name.rfind('.') + 1), " ",
                                   absl::CEscape(base::ToAbsl(request))));
  }
  std::vector<std::string> events_;
};

class GatewayTest : public ServiceTest {
 protected:
  GatewayTest() { methods_.Observe(recorder_); }
  std::shared_ptr<FakeHttpCall> Post(Gateway& gateway, std::string path, std::string body,
                                     net::HttpHeaders headers = {}) {
    auto call = std::make_shared<FakeHttpCall>(std::move(path), std::move(body), *io_, std::move(headers));
    io_->Post([&gateway, call] { gateway.Serve(call); });
    calls_.push_back(call);
    return call;
  }
  std::shared_ptr<FakeHttpCall> Post(std::string path, std::string body, net::HttpHeaders headers = {}) {
    return Post(gateway_, std::move(path), std::move(body), std::move(headers));
  }
  // "status body" of a request that is answered at once.
  std::string Answer(std::string path, std::string body, net::HttpHeaders headers = {}) {
    auto call = Post(std::move(path), std::move(body), std::move(headers));
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
    return std::to_string(call->status()) + " " + call->body();
  }
  int64_t OpenWatches() {
    cluster_.RunFor(std::chrono::seconds(1));
    return cluster_.node(0).watch_hub().stats().streams;
  }
  ~GatewayTest() override {
    for (const auto& call : calls_) call->Leave();
    cluster_.RunFor(std::chrono::seconds(1));
  }

  Recorder recorder_;
  Gateway gateway_{methods_, *lists_, {.max_message_bytes = 2 * kMegabyte}};
  std::vector<std::shared_ptr<FakeHttpCall>> calls_;
};

TEST_F(GatewayTest, PutRangeAndDelete) {
  auto put = Post("/v3/kv/put", R"({"key":"YQ==","value":"MQ=="})");
  ASSERT_TRUE(cluster_.RunUntil([&] { return put->finished(); }));
  EXPECT_EQ(put->status(), 200);
  EXPECT_EQ(put->Header("Content-Type"), "application/json");
  EXPECT_EQ(base::ParseJson(put->body())->at("header").at("revision"), "2") << put->body();

  const std::string range = Answer("/v3/kv/range", R"({"key":"YQ=="})");
  EXPECT_TRUE(range.ends_with(
      R"("kvs":[{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1","value":"MQ=="}],"count":"1"})"))
      << range;
  EXPECT_TRUE(Answer("/v3beta/kv/deleterange", R"({"key":"YQ=="})").ends_with(R"(,"deleted":"1"})"));
}

TEST_F(GatewayTest, Errors_HaveEtcdsBodyAndTheStatusOfTheirCode) {
  EXPECT_EQ(Answer("/v3/kv/put", "{}"), R"(400 {"code":3,"message":"etcdserver: key is not provided"})");
  EXPECT_EQ(Answer("/v3/kv/put", ""), R"(400 {"code":3,"message":"etcdserver: key is not provided"})");
  EXPECT_EQ(Answer("/v3/lease/revoke", R"({"ID":"7"})"),
            R"(404 {"code":5,"message":"etcdserver: requested lease not found"})");
  EXPECT_EQ(Answer("/v3/kv/put", "{"), R"(400 {"code":3,"message":"unexpected EOF"})");
  EXPECT_EQ(Answer("/v3/kv/nothing", "{}"), R"(404 {"code":5,"message":"Not Found"})");
  EXPECT_EQ(Answer("/v3/kv/put", "{}", {{"grpc-timeout", "soon"}}),
            R"(400 {"code":3,"message":"invalid grpc-timeout: soon"})");
  EXPECT_EQ(Answer("/v3/kv/put",
                   base::StrCat(R"({"key":"YQ==","value":")", Base64(std::string(2 * kMegabyte, 'v')), "\"}"))
                .substr(0, 60),
            R"(429 {"code":8,"message":"grpc: received message larger than )");
}

TEST_F(GatewayTest, DeeplyNestedTransaction_IsRefused) {
  std::string json = "{}";
  for (int i = 0; i < 3000; ++i) json = R"({"success":[{"request_txn":)" + json + "}]}";
  EXPECT_EQ(Answer("/v3/kv/txn", json),
            R"(400 {"code":3,"message":"etcdserver: too many operations in txn request"})");
}

TEST_F(GatewayTest, Watch_SendsALineForEachResponse) {
  auto watch = Post("/v3/watch", R"({"create_request":{"key":"YQ=="}})");
  EXPECT_EQ(OpenWatches(), 1);
  Put("a", "<1>");
  ASSERT_TRUE(cluster_.RunUntil([&] { return watch->body().find("events") != std::string::npos; }));
  EXPECT_FALSE(watch->finished());
  const std::vector<std::string> lines = absl::StrSplit(watch->body(), '\n', absl::SkipEmpty());
  ASSERT_EQ(lines.size(), 2U);
  EXPECT_TRUE(lines[0].starts_with(R"({"result":{"header":{"cluster_id":")")) << lines[0];
  EXPECT_TRUE(lines[0].ends_with(R"(},"created":true}})")) << lines[0];
  EXPECT_TRUE(lines[1].ends_with(
      R"("events":[{"kv":{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1","value":"PDE+"}}]}})"))
      << lines[1];

  watch->Leave();
  EXPECT_EQ(OpenWatches(), 0);
}

TEST_F(GatewayTest, SlowReaderOfAWatch_GetsEverythingAndTakesLittleMemory) {
  const std::string value(kMegabyte / 8, 'v');
  constexpr int kPuts = 100;
  for (int i = 0; i < kPuts; ++i) Put("a", value);
  auto watch = Post("/v3/watch", R"({"create_request":{"key":"YQ==","start_revision":"1"}})");
  watch->Take(0);
  cluster_.RunFor(std::chrono::seconds(10));
  EXPECT_LT(watch->body().size(), kMegabyte) << "it is translated only when the client takes it";
  size_t taken = 0;
  const auto events = [&] {
    size_t count = 0;
    for (size_t at = 0; (at = watch->body().find("mod_revision", at)) != std::string::npos; ++at) ++count;
    return count;
  };
  for (; taken < 40 * kMegabyte && events() < kPuts; taken += kMegabyte / 10) {
    watch->Take(kMegabyte / 10);
    cluster_.RunFor(std::chrono::milliseconds(200));
  }
  EXPECT_EQ(events(), size_t{kPuts});
}

TEST_F(GatewayTest, LongList_ComesInParts) {
  const std::string value(kMegabyte / 8, 'v');
  for (int i = 0; i < 80; ++i) Put(base::StrCat("k", 100 + i), value);
  auto list = Post("/v3/kv/range", R"({"key":"aw==","range_end":"bA=="})");
  list->Take(0);
  cluster_.RunFor(std::chrono::seconds(5));
  EXPECT_FALSE(list->finished());
  EXPECT_LT(list->body().size(), kMegabyte);
  EXPECT_GT(list->expected_bytes(), kMegabyte) << "what waits for the client is announced";
  EXPECT_LT(list->expected_bytes(), 4 * kMegabyte);
  for (int i = 0; i < 400 && !list->finished(); ++i) {
    list->Take(kMegabyte / 10);
    cluster_.RunFor(std::chrono::milliseconds(100));
  }
  ASSERT_TRUE(list->finished());
  const absl::StatusOr<base::Json> json = base::ParseJson(list->body());
  ASSERT_TRUE(json.ok());
  ASSERT_EQ(json->at("kvs").size(), 80U);
  EXPECT_EQ(json->at("kvs").at(79).at("value"), Base64(value));
  EXPECT_EQ(json->at("count"), "80");
}

TEST_F(GatewayTest, ClientThatLeavesALongList_EndsIt) {
  const std::string value(kMegabyte / 8, 'v');
  for (int i = 0; i < 80; ++i) Put(base::StrCat("k", 100 + i), value);
  auto list = Post("/v3/kv/range", R"({"key":"aw==","range_end":"bA=="})");
  list->Take(0);
  cluster_.RunFor(std::chrono::seconds(5));
  list->Leave();
  cluster_.RunFor(std::chrono::seconds(5));
  calls_.clear();
  EXPECT_EQ(list.use_count(), 1) << "nothing holds the call any more";
}

TEST_F(GatewayTest, KeepAlive_AnswersEachRequestAndEnds) {
  ASSERT_TRUE(Answer("/v3/lease/grant", R"({"TTL":60,"ID":7})").starts_with("200 "));
  auto call = Post("/v3/lease/keepalive", R"({"ID":"7"} {"ID":8})");
  ASSERT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
  const std::vector<std::string> lines = absl::StrSplit(call->body(), '\n', absl::SkipEmpty());
  ASSERT_EQ(lines.size(), 2U) << call->body();
  EXPECT_TRUE(lines[0].ends_with(R"(,"ID":"7","TTL":"60"}})")) << lines[0];
  EXPECT_TRUE(lines[1].ends_with(R"(,"ID":"8"}})")) << lines[1];
}

TEST_F(GatewayTest, StreamOfTooManyMessages_IsRefused) {
  std::string messages;
  for (int i = 0; i <= 10'000; ++i) messages += "{}";
  EXPECT_EQ(Answer("/v3/lease/keepalive", messages),
            R"(400 {"code":3,"message":"more than 10000 messages in a request: send them in several"})");
}

TEST_F(GatewayTest, LockThatWaits_EndsWithItsDeadlineOrItsClient) {
  const auto waiting = [this] { return Get("l/", "l0").count(); };
  ASSERT_TRUE(Answer("/v3/lock/lock", R"({"name":"bA=="})").starts_with("200 "));
  EXPECT_EQ(Answer("/v3/lock/lock", R"({"name":"bA=="})", {{"grpc-timeout", "2S"}}),
            R"(504 {"code":4,"message":"context deadline exceeded"})");
  auto second = Post("/v3/lock/lock", R"({"name":"bA=="})");
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_FALSE(second->finished());
  EXPECT_EQ(waiting(), 2);
  second->Leave();
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(waiting(), 1);
}

TEST_F(GatewayTest, LongRequest_IsReadOnTheExecutorForThem) {
  base::SimScheduler elsewhere(1);
  auto lists = elsewhere.NewExecutor("lists");
  Gateway gateway(methods_, *lists, {});
  const std::string json =
      base::StrCat(R"({"key":"YQ==","value":")", Base64(std::string(kMegabyte, 'v')), "\"}");
  auto put = Post(gateway, "/v3/kv/put", json);
  auto left = Post(gateway, "/v3/kv/put", json);
  auto malformed = Post(gateway, "/v3/kv/put", json.substr(1));
  auto range = Post(gateway, "/v3/kv/range", R"({"key":"YQ=="})");
  EXPECT_TRUE(cluster_.RunUntil([&] { return range->finished(); }));
  EXPECT_FALSE(put->finished());
  EXPECT_FALSE(malformed->finished());
  left->Leave();
  recorder_.Take();
  elsewhere.RunFor(std::chrono::seconds(1));
  EXPECT_TRUE(cluster_.RunUntil([&] { return put->finished() && malformed->finished(); }));
  EXPECT_EQ(put->status(), 200);
  EXPECT_EQ(malformed->status(), 400);
  EXPECT_THAT(recorder_.Take(), testing::Contains("Canceled unseen KV/Put "));
  EXPECT_EQ(Get("a").kvs(0).version(), 1);
}

TEST_F(GatewayTest, Observer_LearnsOfEveryCall) {
  Answer("/v3/kv/put", R"({"key":"YQ=="})");
  EXPECT_THAT(recorder_.Take(), ElementsAre("start KV/Put \\n\\001a", "OK KV/Put \\n\\001a"));
  Answer("/v3/lease/revoke", R"({"ID":7})");
  EXPECT_THAT(recorder_.Take(),
              ElementsAre("start Lease/LeaseRevoke \\010\\007", "NotFound Lease/LeaseRevoke \\010\\007"));
  Answer("/v3/kv/put", "{");
  EXPECT_THAT(recorder_.Take(), ElementsAre("InvalidArgument unseen KV/Put "));
  Answer("/v3/kv/nothing", "{}");
  EXPECT_THAT(recorder_.Take(), ElementsAre()) << "there is no such method";
  auto watch = Post("/v3/watch", R"({"create_request":{"key":"YQ=="}})");
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_THAT(recorder_.Take(), ElementsAre("start Watch/Watch "));
  watch->Leave();
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_THAT(recorder_.Take(), ElementsAre("Canceled Watch/Watch "));
}

TEST_F(GatewayTest, NoMemoryForALongAnswer_IsAnError) {
  Put("a", std::string(kMegabyte / 4, 'v'));
  auto range = std::make_shared<FakeHttpCall>("/v3/kv/range", R"({"key":"YQ=="})", *io_);
  range->memory_is_short = true;
  io_->Post([&] { gateway_.Serve(range); });
  ASSERT_TRUE(cluster_.RunUntil([&] { return range->finished(); }));
  EXPECT_EQ(range->status(), 429);
  EXPECT_EQ(range->body(), R"({"code":8,"message":"no memory"})");
}

// A service whose every unary method fails with the metadata of the call.
class MetadataService {
 public:
  explicit MetadataService(std::string_view key) : key_(key) {
    for (const GatewayRoute& route : GatewayRoutes()) {
      if (methods_.Find(route.grpc_method) != nullptr) continue;
      if (!DescriptorOf(route).server_streaming()) {
        methods_.AddUnary(route.grpc_method, [this](const net::UnaryCall& call) {
          call.Fail(net::StatusCode::kNotFound, std::string(call.metadata(key_).value_or("none")));
        });
      } else {
        methods_.AddBidi(route.grpc_method, [](const std::shared_ptr<net::StreamCall>&) { return nullptr; });
      }
    }
    gateway_ = std::make_unique<Gateway>(methods_, *lists_, GatewayOptions());
  }
  // The metadata that the service gets from a request with one header.
  std::string Get(std::string name, std::string value) {
    auto io = scheduler_.NewExecutor("io");
    auto call = std::make_shared<FakeHttpCall>("/v3/kv/put", "", *io, net::HttpHeaders{{name, value}});
    io->Post([&] { gateway_->Serve(call); });
    EXPECT_TRUE(scheduler_.RunUntil([&] { return call->finished(); }, std::chrono::seconds(1)));
    return base::ParseJson(call->body())->at("message");
  }

 private:
  const std::string key_;
  base::SimScheduler scheduler_{1};
  std::unique_ptr<base::Executor> lists_ = scheduler_.NewExecutor("lists");
  net::MethodTable methods_;
  std::unique_ptr<Gateway> gateway_;
};

TEST(GatewayMetadataTest, HeadersBecomeMetadata) {
  EXPECT_EQ(MetadataService("token").Get("grpc-metadata-token", "t"), "t");
  EXPECT_EQ(MetadataService("token").Get("grpc-metadata-token", "\xc3\xa9"), "none");
  EXPECT_EQ(MetadataService("token").Get("token", "t"), "none");
  EXPECT_EQ(MetadataService("authorization").Get("authorization", "t"), "t");
  EXPECT_EQ(MetadataService("authorization").Get("grpc-metadata-authorization", "t"), "t");
}

}  // namespace
}  // namespace kvd::server
