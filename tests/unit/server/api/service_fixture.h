// All gRPC services of one real member in simulated time, called through their method table without sockets.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "server/api/services.h"
#include "server/gate/gate.h"
#include "sim_cluster.h"
#include "support/fake_call.h"

namespace kvd::server {

class ServiceTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kSeed = 3;
  explicit ServiceTest(const sim::SimCluster::Options& cluster = {.members = 1, .seed = kSeed},
                       GateOptions gate = {})
      : cluster_(cluster), gate_(cluster_.node(0), gate) {
    EXPECT_TRUE(cluster_.WaitForLeader());
    EXPECT_TRUE(
        cluster_.RunUntil([this] { return cluster_.node(0).service().phase() == ServicePhase::kServing; }));
    services_.Register(methods_);
  }
  // Closes the open streams first, since a stream and its handler refer to each other until then.
  ~ServiceTest() override {
    for (const std::weak_ptr<support::FakeStreamCall>& opened : streams_) {
      if (auto stream = opened.lock()) stream->Cancel();
    }
    bool closed = false;
    io_->Post([&closed] { closed = true; });
    EXPECT_TRUE(cluster_.RunUntil([&closed] { return closed; }));
    services_.Shutdown();
  }

  // --- Unary calls. `method` is "KV/Put" for etcd's own services, or a whole path. ---

  std::shared_ptr<support::FakeUnaryCall> Start(const std::string& method, std::string request,
                                                support::FakeMetadata metadata = {}) {
    auto call = support::FakeUnaryCall::New(PathOf(method), std::move(request), *io_, std::move(metadata));
    call->Start(methods_);
    return call;
  }
  std::shared_ptr<support::FakeUnaryCall> Start(const std::string& method,
                                                const google::protobuf::MessageLite& request) {
    return Start(method, request.SerializeAsString());
  }
  // The response to a call that succeeds.
  template <typename Response>
  Response Call(const std::string& method, const google::protobuf::MessageLite& request) {
    auto call = Start(method, request);
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); })) << method;
    EXPECT_EQ(call->error(), "") << method;
    Response response;
    EXPECT_TRUE(response.ParseFromString(call->reply())) << method;
    return response;
  }
  // The error of a call that fails: "code text".
  std::string ErrorOf(const std::string& method, const google::protobuf::MessageLite& request) {
    auto call = Start(method, request);
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); })) << method;
    return std::to_string(static_cast<int>(call->code())) + " " + call->error();
  }
  etcdserverpb::PutResponse Put(const std::string& key, const std::string& value, int64_t lease = 0) {
    etcdserverpb::PutRequest put;
    put.set_key(key);
    put.set_value(value);
    put.set_lease(lease);
    return Call<etcdserverpb::PutResponse>("KV/Put", put);
  }
  etcdserverpb::RangeResponse Get(const std::string& key, const std::string& range_end = "") {
    etcdserverpb::RangeRequest range;
    range.set_key(key);
    range.set_range_end(range_end);
    return Call<etcdserverpb::RangeResponse>("KV/Range", range);
  }

  // Lets this much simulated time pass.
  void Pause(base::Nanos time) {
    const base::Nanos end = io_->clock().Monotonic() + time;
    io_->PostAfter(time, [] {});
    cluster_.RunUntil([&] { return io_->clock().Monotonic() >= end; });
  }

  // --- Streams. ---

  std::shared_ptr<support::FakeStreamCall> Open(const std::string& method, const std::string& request = "",
                                                support::FakeMetadata metadata = {}) {
    auto call = support::FakeStreamCall::New(PathOf(method), *io_, std::move(metadata));
    call->Start(methods_, request);
    streams_.push_back(call);
    return call;
  }
  // Waits until the client has received `count` messages, and returns the last one.
  template <typename Message>
  Message Await(const support::FakeStreamCall& call, size_t count) {
    EXPECT_TRUE(cluster_.RunUntil([&] { return call.messages().size() >= count; })) << call.method();
    Message message;
    EXPECT_EQ(call.messages().size(), count);
    EXPECT_TRUE(message.ParseFromString(call.messages().back()));
    return message;
  }

  static std::string PathOf(const std::string& method) {
    return method.starts_with('/') ? method : "/etcdserverpb." + method;
  }

  sim::SimCluster cluster_;
  std::unique_ptr<base::Executor> io_ = cluster_.scheduler().NewExecutor("io");
  std::unique_ptr<base::Executor> lists_ = cluster_.scheduler().NewExecutor("lists");
  Gate gate_;
  net::MethodTable methods_;
  Services services_{gate_,
                     {cluster_.node(0).executors().background, *lists_, *lists_},
                     {.settings = {.features = {}, .max_txn_ops = 8, .bcrypt_cost = 4}}};
  std::vector<std::weak_ptr<support::FakeStreamCall>> streams_;
};

}  // namespace kvd::server
