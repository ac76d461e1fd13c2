// KV, Watch and Lease, called without sockets.

#include "server/api/kv_service.h"

#include <algorithm>

#include "service_fixture.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

using KvServiceTest = ServiceTest;
using WatchServiceTest = ServiceTest;
using LeaseServiceTest = ServiceTest;

TEST_F(KvServiceTest, PutRangeAndDelete) {
  const pb::PutResponse put = Put("a", "1");
  EXPECT_EQ(put.header().revision(), 2);
  EXPECT_EQ(put.header().member_id(), cluster_.id(0));
  Put("b", "2");
  const pb::RangeResponse both = Get("a", "c");
  ASSERT_EQ(both.kvs_size(), 2);
  EXPECT_EQ(both.kvs(1).value(), "2");
  pb::DeleteRangeRequest remove;
  remove.set_key("a");
  EXPECT_EQ(Call<pb::DeleteRangeResponse>("KV/DeleteRange", remove).deleted(), 1);
  EXPECT_EQ(Get("a").count(), 0);
}

TEST_F(KvServiceTest, RequestsThatBreakARule_GetEtcdsErrors) {
  EXPECT_EQ(ErrorOf("KV/Range", pb::RangeRequest()), "3 etcdserver: key is not provided");
  EXPECT_EQ(ErrorOf("KV/DeleteRange", pb::DeleteRangeRequest()), "3 etcdserver: key is not provided");
  pb::PutRequest put;
  put.set_key("a");
  put.set_value("1");
  put.set_ignore_value(true);
  EXPECT_EQ(ErrorOf("KV/Put", put), "3 etcdserver: value is provided");
  pb::TxnRequest txn;
  for (int i = 0; i < 2; ++i) txn.add_success()->mutable_request_put()->set_key("a");
  EXPECT_EQ(ErrorOf("KV/Txn", txn), "3 etcdserver: duplicate key given in txn request");
  for (int i = 0; i < 8; ++i) txn.add_success()->mutable_request_range()->set_key("a");
  EXPECT_EQ(ErrorOf("KV/Txn", txn), "3 etcdserver: too many operations in txn request");
  pb::CompactionRequest compact;
  compact.set_revision(100);
  EXPECT_EQ(ErrorOf("KV/Compact", compact), "11 etcdserver: mvcc: required revision is a future revision");
}

class ShortOfMemory : public ServiceTest {
 protected:
  // The error of a call for which there are `memory` bytes, or "".
  std::string ErrorWith(size_t memory, const std::string& method,
                        const google::protobuf::MessageLite& request) {
    auto call = support::FakeUnaryCall::New(PathOf(method), request.SerializeAsString(), *io_);
    call->LimitMemory(memory);
    call->Start(methods_);
    EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
    return call->error();
  }
};

TEST_F(ShortOfMemory, DeletionOfManyKeys_IsRefused) {
  constexpr int kKeys = 500;
  for (int i = 0; i < kKeys; ++i) Put("k" + std::to_string(i), "");
  pb::DeleteRangeRequest all;
  all.set_key("k");
  all.set_range_end("l");
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_txn()->add_failure()->mutable_request_delete_range() = all;
  EXPECT_EQ(ErrorWith(100'000, "KV/DeleteRange", all), "out of memory");
  EXPECT_EQ(ErrorWith(100'000, "KV/Txn", txn), "out of memory");
  EXPECT_EQ(Get("k", "l").count(), kKeys);
  all.set_range_end("k2");
  EXPECT_EQ(ErrorWith(100'000, "KV/DeleteRange", all), "") << "fewer keys";
  all.set_range_end("l");
  EXPECT_EQ(ErrorWith(1'000'000, "KV/DeleteRange", all), "");
  EXPECT_EQ(Get("k", "l").count(), 0);
}

TEST_F(ShortOfMemory, LongListSortedByValue_IsRefused) {
  for (int i = 0; i < 5; ++i) Put("k" + std::to_string(i), std::string(1'000'000, 'v'));
  pb::RangeRequest range;
  range.set_key("k");
  range.set_range_end("l");
  EXPECT_EQ(ErrorWith(4'000'000, "KV/Range", range), "") << "it is read in slices";
  range.set_sort_target(pb::RangeRequest::VALUE);
  range.set_sort_order(pb::RangeRequest::ASCEND);
  EXPECT_EQ(ErrorWith(4'000'000, "KV/Range", range), "out of memory");
  range.set_limit(1);
  EXPECT_EQ(ErrorWith(4'000'000, "KV/Range", range), "");
}

TEST_F(ShortOfMemory, TxnOfManyOperations_IsRefusedBeforeItIsDecoded) {
  pb::TxnRequest txn;
  for (int i = 0; i < 20'000; ++i) txn.add_success();
  ASSERT_TRUE(txn.mutable_success(0)->ParseFromString(std::string("\x78\x00", 2)));  // an unknown field
  EXPECT_EQ(ErrorWith(500'000, "KV/Txn", txn), "etcdserver: too many operations in txn request");
  // After an unknown group, only the size limits their number.
  ASSERT_TRUE(txn.ParseFromString("KL"));
  txn.add_compare()->set_key(std::string(40'000, 'k'));
  EXPECT_EQ(ErrorWith(2'000'000, "KV/Txn", txn), "out of memory");
  EXPECT_EQ(ErrorWith(40'000'000, "KV/Txn", txn), "");
}

TEST_F(KvServiceTest, Txn_ReadsAndWrites) {
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("a");
  EXPECT_TRUE(Call<pb::TxnResponse>("KV/Txn", txn).succeeded());
  pb::TxnRequest read;
  read.add_success()->mutable_request_range()->set_key("a");
  const pb::TxnResponse response = Call<pb::TxnResponse>("KV/Txn", read);
  EXPECT_EQ(response.responses(0).response_range().count(), 1);
  EXPECT_EQ(response.header().revision(), 2);
}

// Parsing takes a tenth of a second for a million operations.
TEST_F(KvServiceTest, TxnOfManyOperations_IsNotParsedOnTheConnectionsThread) {
  base::SimScheduler elsewhere(1);
  auto lists = elsewhere.NewExecutor("lists");
  KvService service(gate_, *lists, /*max_txn_ops=*/128, /*max_chunk_bytes=*/1'000'000);
  net::MethodTable methods;
  Handlers handlers(gate_, methods);
  service.Register(handlers);
  const auto start = [&](const pb::TxnRequest& txn) {
    auto call = support::FakeUnaryCall::New(PathOf("KV/Txn"), txn.SerializeAsString(), *io_, {});
    call->Start(methods);
    return call;
  };
  pb::TxnRequest one_list;
  for (int i = 0; i < 20'000; ++i) one_list.add_success();
  auto refused = start(one_list);
  EXPECT_TRUE(cluster_.RunUntil([&] { return refused->finished(); })) << "it is never parsed";
  EXPECT_EQ(refused->error(), "etcdserver: too many operations in txn request");

  pb::TxnRequest permitted;
  for (int i = 0; i < 20; ++i) {
    pb::TxnRequest& middle = *permitted.add_success()->mutable_request_txn();
    for (int j = 0; j < 20; ++j) {
      pb::TxnRequest& inner = *middle.add_success()->mutable_request_txn();
      for (int k = 0; k < 30; ++k) inner.add_success()->mutable_request_range()->set_key("a");
    }
  }
  pb::TxnRequest forbidden = permitted;
  forbidden.mutable_success(19)->mutable_request_txn()->add_success();
  auto good = start(permitted);
  auto bad = start(forbidden);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_FALSE(good->finished() || bad->finished());
  elsewhere.RunFor(std::chrono::seconds(1));
  EXPECT_TRUE(cluster_.RunUntil([&] { return good->finished() && bad->finished(); }));
  EXPECT_EQ(good->error(), "");
  EXPECT_EQ(bad->error(), "etcdserver: key not found");
}

TEST_F(KvServiceTest, Compact) {
  for (int i = 0; i < 3; ++i) Put("a", "1");
  pb::CompactionRequest compact;
  compact.set_revision(3);
  Call<pb::CompactionResponse>("KV/Compact", compact);
  EXPECT_EQ(ErrorOf("KV/Compact", compact), "11 etcdserver: mvcc: required revision has been compacted");
}

// More keys than are read at once on the connection's thread.
class LongRange : public ServiceTest {
 protected:
  static constexpr int kKeys = 1500;
  static constexpr size_t kValueBytes = 2000;

  LongRange() {
    for (int i = 0; i < kKeys; ++i)
      puts_.push_back(cluster_.Put(0, "k" + std::to_string(i), std::string(2000, 'v')));
    EXPECT_TRUE(cluster_.RunUntil([&] { return puts_.back()->finished; }));
    range_.set_key("k");
    range_.set_range_end("l");
  }

  std::vector<std::shared_ptr<sim::SimCluster::Result>> puts_;
  pb::RangeRequest range_;
};

TEST_F(LongRange, IsSentInParts_AsTheClientTakesThem) {
  auto call = support::FakeUnaryCall::New("/etcdserverpb.KV/Range", range_.SerializeAsString(), *io_);
  call->LimitTaking(100'000);
  call->Start(methods_);
  cluster_.RunFor(std::chrono::seconds(2));
  EXPECT_FALSE(call->finished());
  EXPECT_GT(call->announced_bytes(), kKeys * kValueBytes);
  EXPECT_LT(call->reply().size(), call->announced_bytes() / 2)
      << "the rest is not read before the client takes more";
  while (!call->finished()) {
    call->TakeMore(500'000);
    cluster_.RunFor(std::chrono::milliseconds(1));
  }
  EXPECT_FALSE(call->broken_off());
  EXPECT_EQ(call->reply().size(), call->announced_bytes());
  pb::RangeResponse response;
  ASSERT_TRUE(response.ParseFromString(call->reply()));
  EXPECT_EQ(response.kvs_size(), kKeys);
}

TEST_F(LongRange, IsNotReadAhead_WhileMemoryIsShort) {
  auto call = support::FakeUnaryCall::New("/etcdserverpb.KV/Range", range_.SerializeAsString(), *io_);
  call->LimitTaking(0);
  call->SetMemoryShort(true);
  call->Start(methods_);
  for (size_t slices = 1; slices <= 3; ++slices) {
    cluster_.RunFor(std::chrono::seconds(2));
    EXPECT_GT(call->queued_bytes(), 200'000) << "it goes on when the client has taken everything";
    EXPECT_LT(call->queued_bytes(), 300'000);
    call->TakeMore(call->queued_bytes());
  }
  cluster_.RunFor(std::chrono::seconds(2));
  call->SetMemoryShort(false);
  call->TakeMore(call->queued_bytes());
  cluster_.RunFor(std::chrono::seconds(2));
  EXPECT_GT(call->queued_bytes(), 1'000'000) << "there is memory again";
  call->TakeMore(call->announced_bytes());
  EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
  EXPECT_EQ(call->reply().size(), call->announced_bytes());
}

TEST_F(LongRange, ClientThatLeaves_EndsIt) {
  auto call = support::FakeUnaryCall::New("/etcdserverpb.KV/Range", range_.SerializeAsString(), *io_);
  call->LimitTaking(0);
  call->Start(methods_);
  cluster_.RunFor(std::chrono::seconds(1));
  call->Cancel();
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(call.use_count(), 1) << "nothing holds the call any more";
}

TEST_F(LongRange, RangeStream_SendsChunks) {
  auto stream = Open("KV/RangeStream", range_.SerializeAsString());
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  EXPECT_EQ(stream->error(), "");
  EXPECT_GT(stream->messages().size(), 5);
  int keys = 0;
  for (const std::string& bytes : stream->messages()) {
    pb::RangeStreamResponse part;
    ASSERT_TRUE(part.ParseFromString(bytes));
    keys += part.range_response().kvs_size();
  }
  EXPECT_EQ(keys, kKeys);
}

TEST_F(KvServiceTest, RangeStream_RefusesWhatItCannotStream) {
  pb::RangeRequest range;
  range.set_key("a");
  range.set_sort_order(pb::RangeRequest::DESCEND);
  auto stream = Open("KV/RangeStream", range.SerializeAsString());
  EXPECT_EQ(stream->code(), net::StatusCode::kUnimplemented);
  EXPECT_EQ(stream->error(), "RangeStream does not support custom sort orders");
}

// Every method but those of Health asks the gate first.
TEST_F(KvServiceTest, EveryMethod_RefusesAMalformedClientVersion) {
  size_t tried = 0;
  for (const net::GrpcMethod* method : methods_.List()) {
    if (method->name.starts_with("/grpc.health")) continue;
    std::string error;
    if (method->kind == net::GrpcMethod::Kind::kUnary) {
      error = Start(method->name, "", {{"client-api-version", "\xff"}})->error();
    } else {
      error = Open(method->name, "", {{"client-api-version", "\xff"}})->error();
    }
    EXPECT_EQ(error, "etcdserver: invalid client api version") << method->name;
    ++tried;
  }
  EXPECT_GT(tried, 40);
}

TEST_F(KvServiceTest, BytesThatAreNoMessage_GetAnInternalError) {
  for (const char* method :
       {"KV/Put", "KV/Range", "KV/DeleteRange", "KV/Txn", "KV/Compact", "Lease/LeaseGrant"}) {
    auto call = Start(method, "\xff");
    EXPECT_EQ(call->code(), net::StatusCode::kInternal) << method;
    EXPECT_THAT(call->error(), ::testing::HasSubstr("error unmarshalling request")) << method;
  }
}

pb::WatchRequest WatchOf(const std::string& key, int64_t start_revision = 0) {
  pb::WatchRequest request;
  request.mutable_create_request()->set_key(key);
  request.mutable_create_request()->set_start_revision(start_revision);
  return request;
}

TEST_F(WatchServiceTest, SendsEvents_AlsoAfterAHalfClose) {
  auto stream = Open("Watch/Watch");
  stream->Send(WatchOf("a").SerializeAsString());
  EXPECT_TRUE(Await<pb::WatchResponse>(*stream, 1).created());
  stream->HalfClose();
  Put("a", "1");
  EXPECT_EQ(Await<pb::WatchResponse>(*stream, 2).events(0).kv().value(), "1");
  EXPECT_FALSE(stream->finished());
  stream->Cancel();
  ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.node(0).watch_hub().stats().streams == 0; }));
  EXPECT_EQ(stream.use_count(), 1) << "nothing holds the call any more";
}

TEST_F(WatchServiceTest, CompactedRevision_CancelsTheWatch) {
  for (int i = 0; i < 3; ++i) Put("a", "1");
  pb::CompactionRequest compact;
  compact.set_revision(4);
  Call<pb::CompactionResponse>("KV/Compact", compact);
  auto stream = Open("Watch/Watch");
  stream->Send(WatchOf("a", 2).SerializeAsString());
  const pb::WatchResponse cancelled = Await<pb::WatchResponse>(*stream, 2);
  EXPECT_TRUE(cancelled.canceled());
  EXPECT_EQ(cancelled.compact_revision(), 4);
}

TEST_F(WatchServiceTest, BytesThatAreNoMessage_EndTheStream) {
  auto stream = Open("Watch/Watch");
  stream->Send("\xff");
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  EXPECT_EQ(stream->error(), "grpc: failed to unmarshal the received message");
}

TEST_F(LeaseServiceTest, GrantListAndRevoke) {
  pb::LeaseGrantRequest grant;
  grant.set_ttl(100);
  const int64_t id = Call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant).id();
  EXPECT_GT(id, 0) << "the server draws an ID";
  Put("a", "1", id);
  pb::LeaseTimeToLiveRequest query;
  query.set_id(id);
  query.set_keys(true);
  const auto left = Call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", query);
  EXPECT_EQ(left.grantedttl(), 100);
  EXPECT_THAT(left.keys(), ::testing::ElementsAre("a"));
  EXPECT_EQ(Call<pb::LeaseLeasesResponse>("Lease/LeaseLeases", pb::LeaseLeasesRequest()).leases(0).id(), id);
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(id);
  Call<pb::LeaseRevokeResponse>("Lease/LeaseRevoke", revoke);
  EXPECT_EQ(Get("a").count(), 0);
  EXPECT_EQ(ErrorOf("Lease/LeaseRevoke", revoke), "5 etcdserver: requested lease not found");
  EXPECT_EQ(Call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", query).ttl(), -1);
}

// With such a lease the members of a cluster fence one of them.
TEST_F(LeaseServiceTest, ReservedLease_DoesNotExistForClients) {
  constexpr int64_t kReserved = 0x6b76642d80000009;
  pb::LeaseGrantRequest grant;
  grant.set_id(kReserved);
  grant.set_ttl(100);
  auto granted = cluster_.Propose(0, RequestField::kLeaseGrant, grant.SerializeAsString());
  ASSERT_TRUE(cluster_.RunUntil([&] { return granted->finished; }));
  ASSERT_TRUE(cluster_.node(0).lessor().Exists(kReserved));

  constexpr char kNotFound[] = "5 etcdserver: requested lease not found";
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(kReserved);
  EXPECT_EQ(ErrorOf("Lease/LeaseRevoke", revoke), kNotFound);
  pb::LeaseTimeToLiveRequest query;
  query.set_id(kReserved);
  EXPECT_EQ(Call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", query).ttl(), -1);
  auto stream = Open("Lease/LeaseKeepAlive");
  pb::LeaseKeepAliveRequest renew;
  renew.set_id(kReserved);
  stream->Send(renew.SerializeAsString());
  EXPECT_EQ(Await<pb::LeaseKeepAliveResponse>(*stream, 1).ttl(), 0);
  pb::PutRequest put;
  put.set_key("a");
  put.set_lease(kReserved);
  EXPECT_EQ(ErrorOf("KV/Put", put), kNotFound);
  pb::TxnRequest txn;
  *txn.add_failure()->mutable_request_txn()->add_success()->mutable_request_put() = put;
  EXPECT_EQ(ErrorOf("KV/Txn", txn), kNotFound);
  EXPECT_TRUE(cluster_.node(0).lessor().Exists(kReserved));
}

TEST_F(LeaseServiceTest, GrantThatBreaksARule_GetsEtcdsErrors) {
  pb::LeaseGrantRequest grant;
  grant.set_id(7);
  grant.set_ttl(10'000'000'000);
  EXPECT_EQ(ErrorOf("Lease/LeaseGrant", grant), "11 etcdserver: too large lease TTL");
  grant.set_ttl(100);
  Call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant);
  EXPECT_EQ(ErrorOf("Lease/LeaseGrant", grant), "9 etcdserver: lease already exists");
}

TEST_F(LeaseServiceTest, KeepAlive_AnswersInOrder_AndEndsAfterAHalfClose) {
  pb::LeaseGrantRequest grant;
  grant.set_id(7);
  grant.set_ttl(100);
  Call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant);
  auto stream = Open("Lease/LeaseKeepAlive");
  for (int64_t id : {7, 8, 7}) {
    pb::LeaseKeepAliveRequest renew;
    renew.set_id(id);
    stream->Send(renew.SerializeAsString());
  }
  stream->HalfClose();
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  EXPECT_EQ(stream->error(), "");
  std::vector<int64_t> ttls;
  for (const std::string& bytes : stream->messages()) {
    pb::LeaseKeepAliveResponse response;
    ASSERT_TRUE(response.ParseFromString(bytes));
    ttls.push_back(response.ttl());
  }
  EXPECT_THAT(ttls, ::testing::ElementsAre(100, 0, 100)) << "0: there is no such lease";
}

TEST_F(LeaseServiceTest, KeepAliveOfMoreThanOneRound_AnswersAllInOrder) {
  constexpr int kRenewals = 5000;
  pb::LeaseGrantRequest grant;
  grant.set_id(4000);
  grant.set_ttl(100);
  Call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant);
  auto stream = Open("Lease/LeaseKeepAlive");
  pb::LeaseKeepAliveRequest renew;
  for (int id = 0; id < kRenewals; ++id) {
    renew.set_id(id);
    stream->Send(renew.SerializeAsString());
  }
  stream->HalfClose();
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  ASSERT_EQ(stream->messages().size(), size_t{kRenewals});
  int64_t id = 0;
  for (const std::string& bytes : stream->messages()) {
    pb::LeaseKeepAliveResponse response;
    ASSERT_TRUE(response.ParseFromString(bytes));
    ASSERT_EQ(response.id(), id++);
    ASSERT_EQ(response.ttl(), response.id() == grant.id() ? 100 : 0);
    ASSERT_EQ(response.header().member_id(), cluster_.id(0));
  }
}

TEST_F(LeaseServiceTest, KeepAliveOfAClientThatDoesNotRead_Pauses) {
  auto stream = Open("Lease/LeaseKeepAlive");
  stream->StopTaking();
  for (int i = 0; i < 50'000; ++i) stream->Send("\x08\x01");
  stream->HalfClose();
  cluster_.RunFor(std::chrono::seconds(2));
  EXPECT_LT(stream->queued_bytes(), size_t{1100} << 10);
  EXPECT_FALSE(stream->finished());
  stream->TakeAgain();
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  EXPECT_EQ(stream->error(), "");
}

TEST_F(LeaseServiceTest, KeepAliveOfAMalformedMessage_Ends) {
  auto stream = Open("Lease/LeaseKeepAlive");
  stream->Send("\xff");
  ASSERT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
  EXPECT_EQ(stream->error(), "grpc: error unmarshalling request");
}

}  // namespace
}  // namespace kvd::server
