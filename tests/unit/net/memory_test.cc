// Tests that connections charge their memory to the budget, and what they may do while memory is short.
#include <gtest/gtest.h>

#include <deque>
#include <set>
#include <string>
#include <thread>

#include "base/memory_budget.h"
#include "h2_frames.h"
#include "test_server.h"

namespace kvd::net {
namespace {

using Refusal = base::MemoryBudget::Refusal;

constexpr size_t kMiB = size_t{1} << 20;
constexpr uint8_t kAck = 1, kEndStream = 1, kEndHeaders = 4;

// The budget and the server, and a holder that makes memory short.
class Memory : public testing::Test {
 protected:
  Memory() {
    budget_.SetLimit(64 * kMiB);
    options_.memory = &budget_;
    options_.stall_limit = std::chrono::milliseconds(500);
    options_.keepalive_min_time = base::Nanos(0);  // the tests wait for the server with pings
    options_.keepalive_permit_without_stream = true;
    options_.stream_window_bytes = 2 * kMiB;  // so that the client need not wait within a request
  }
  ~Memory() override {
    other_.Set({});
    server_.reset();
    EXPECT_EQ(budget_.used(), 0u) << "a charge was not given back";
  }

  void Start() { server_ = std::make_unique<TestServer>(options_); }
  void LeaveNoRequests() { other_.Set({.requests = 43 * kMiB}); }
  void LeaveNoResponses() { other_.Set({.responses = 32 * kMiB}); }
  template <typename Condition>
  static bool Becomes(Condition condition) {
    for (int i = 0; i < 2000 && !condition(); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return condition();
  }

  base::MemoryBudget budget_{256 * kMiB};
  base::MemoryCharge other_{budget_, "other"};
  FrontDoorOptions options_;
  std::unique_ptr<TestServer> server_;
};

// The headers of a request with 60,000 bytes of metadata. The header that `first` adds to HPACK's table is
// repeated, so that each further request of a connection takes less than 100 bytes.
std::string LongHeaders(bool first, std::string_view method, std::string_view path, std::string_view type) {
  std::string block = RequestHeaders(method, path, type);
  if (first) {
    std::string header = Literal("x", std::string(3900, 'y'));
    header[0] = 0x40;  // with indexing
    block += header;
  }
  return block.append(first ? 14 : 15, '\xbe');  // the newest entry of the table
}

struct Http2Client {
  // The server's windows hold only once its settings are acknowledged.
  explicit Http2Client(TestServer& server) : socket(server.port()), frames(socket) {
    socket.Send(std::string(kPreface) + Frame(kSettings, 0, 0, ""));
    frames.Await(kSettings, &frame);
    socket.Send(Frame(kSettings, kAck, 0, ""));
  }
  void Begin(uint32_t stream, std::string_view path, std::string_view content_type = "application/grpc") {
    socket.Send(Frame(kHeaders, kEndHeaders, stream, RequestHeaders("POST", path, content_type)));
  }
  void SendData(uint32_t stream, std::string_view bytes, bool end) {
    constexpr size_t kFrameBytes = 16'000;
    while (bytes.size() > kFrameBytes) {
      socket.Send(Frame(kData, 0, stream, bytes.substr(0, kFrameBytes)));
      bytes.remove_prefix(kFrameBytes);
    }
    socket.Send(Frame(kData, end ? kEndStream : 0, stream, bytes));
  }
  void Call(uint32_t stream, std::string_view path, std::string_view message) {
    Begin(stream, path);
    SendData(stream, GrpcMessage(message), true);
  }
  void OpenWindows() {
    socket.Send(Frame(kSettings, 0, 0, std::string("\0\4\x10\0\0\0", 6)) +
                Frame(kWindow, 0, 0, std::string("\x70\0\0\0", 4)));
  }
  void CloseWindows() { socket.Send(Frame(kSettings, 0, 0, std::string("\0\4\0\0\0\0", 6))); }
  // Reads until `calls` have ended, and returns how many of them had a message.
  size_t Finish(size_t calls) {
    std::set<uint32_t> answered;
    while (calls > 0 && frames.Next(&frame)) {
      if (frame.type == kData) answered.insert(frame.stream);
      if (frame.type == kHeaders && (frame.flags & kEndStream) != 0) --calls;
    }
    return calls == 0 ? answered.size() : 0;
  }
  // Returns when the server has received everything that was sent before.
  void AwaitPing() {
    socket.Send(Frame(kPing, 0, 0, "12345678"));
    EXPECT_TRUE(frames.Await(kPing, &frame));
  }
  // The next answer: whether it has a message.
  bool Answered(uint32_t stream) {
    while (frames.Next(&frame)) {
      if (frame.stream != stream) continue;
      if (frame.type == kData) return true;
      if (frame.type == kHeaders && (frame.flags & kEndStream) != 0) return false;
    }
    return false;
  }
  RawSocket socket;
  FrameReader frames;
  ReceivedFrame frame;
};

TEST_F(Memory, AnswersNotRead_ChargedUntilTheConnectionEnds) {
  Start();
  {
    Http2Client client(*server_);
    for (uint32_t i = 0; i < 5; ++i) client.Call(1 + 2 * i, "/test.Echo/Unary", std::string(kMiB, 'x'));
    EXPECT_TRUE(Becomes([&] { return budget_.used() >= 4 * kMiB; })) << budget_.used();
    EXPECT_EQ(budget_.LargestHolders(2).size(), 1u);
  }
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; })) << budget_.used();
}

TEST_F(Memory, AnswersRead_ChargeEnds) {
  Start();
  Http2Client client(*server_);
  client.socket.Send(Frame(kWindow, 0, 0, std::string("\x10\0\0\0", 4)));
  for (uint32_t i = 0; i < 5; ++i) {
    const uint32_t stream = 1 + 2 * i;
    client.Begin(stream, "/test.Echo/Unary");
    client.socket.Send(Frame(kWindow, 0, stream, std::string("\x10\0\0\0", 4)));
    client.SendData(stream, GrpcMessage(std::string(kMiB, 'x')), true);
    do {
      ASSERT_TRUE(client.frames.Next(&client.frame));
    } while (client.frame.type != kHeaders || (client.frame.flags & kEndStream) == 0);
  }
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; })) << budget_.used();
}

TEST_F(Memory, IncompleteRequests_Charged) {
  Start();
  Http2Client client(*server_);
  for (uint32_t stream : {1, 3}) {
    client.Begin(stream, "/test.Echo/Unary");
    client.SendData(stream, GrpcMessage(std::string(kMiB, 'x')).substr(0, kMiB / 2), false);
  }
  client.Begin(5, "/post", "");
  client.SendData(5, std::string(kMiB / 2, 'x'), false);
  EXPECT_TRUE(Becomes([&] { return budget_.used() >= kMiB + kMiB / 4; })) << budget_.used();
  for (uint32_t stream : {1, 3, 5}) client.socket.Send(Frame(kReset, 0, stream, std::string("\0\0\0\10", 4)));
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; })) << budget_.used();
}

TEST_F(Memory, RunningHttpRequest_ChargedForItsBodyAndForWhatItsHandlerExpects) {
  Start();
  const std::string body(kMiB, 'x');
  {
    RawSocket http1(server_->port());
    http1.Send("POST /wait HTTP/1.1\r\nHost: x\r\nContent-Length: 1048576\r\n\r\n" + body);
    EXPECT_TRUE(Becomes([&] { return budget_.used() >= 2 * kMiB - kMiB / 4; })) << budget_.used();
  }
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; })) << budget_.used();
  Http2Client http2(*server_);
  http2.Begin(1, "/wait", "");
  http2.SendData(1, body, true);
  EXPECT_TRUE(Becomes([&] { return budget_.used() >= 2 * kMiB - kMiB / 4; })) << budget_.used();
  http2.socket.Send(Frame(kReset, 0, 1, std::string("\0\0\0\10", 4)));
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; })) << budget_.used();
}

// The answers to these requests wait, because the client's windows are closed.
TEST_F(Memory, RefusedPlainRequests_KeepNeitherHeadersNorBody) {
  Start();
  Http2Client client(*server_);
  client.CloseWindows();
  constexpr uint32_t kRequests = 100;
  for (uint32_t i = 0; i < kRequests; ++i) {
    client.socket.Send(
        Frame(kHeaders, kEndHeaders, 1 + 2 * i, LongHeaders(i == 0, "GET", "/test.Echo/Unary", "")));
  }
  client.SendData(1, std::string(kMiB, 'x'), false);
  for (uint32_t answers = 0; answers < kRequests; ++answers) {
    ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  }
  client.AwaitPing();
  EXPECT_TRUE(Becomes([&] { return budget_.used() < kMiB; })) << budget_.used();
}

TEST_F(Memory, NoRoomForRequests_LargeOnesRefused_SmallOnesServed) {
  Start();
  LeaveNoRequests();
  Http2Client client(*server_);
  client.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_FALSE(client.Answered(1));
  EXPECT_EQ(budget_.refusals(Refusal::kRequest), 1u);
  client.Begin(3, "/post", "");
  client.SendData(3, std::string(kMiB, 'x'), true);
  EXPECT_TRUE(Becomes([&] { return budget_.refusals(Refusal::kRequest) == 2; }));
  client.Call(5, "/test.Echo/Unary", std::string(10'000, 'x'));
  EXPECT_TRUE(client.Answered(5));
  other_.Set({});
  client.Call(7, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_TRUE(client.Answered(7));
}

TEST_F(Memory, NoRoomForRequests_LargeHttp1BodyRefused) {
  Start();
  LeaveNoRequests();
  RawSocket socket(server_->port());
  socket.Send("POST /post HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n" +
              std::string(1'000'000, 'x'));
  EXPECT_EQ(socket.ReadAll().substr(0, 12), "HTTP/1.1 503");
  EXPECT_EQ(budget_.refusals(Refusal::kRequest), 1u);
}

TEST_F(Memory, NoRoomForRequests_OnlyConnectionsThatHoldSomethingAreRefusedCalls) {
  Start();
  Http2Client holder(*server_);
  holder.Call(1, "/test.Echo/Keep", std::string(kMiB, 'x'));
  holder.AwaitPing();
  LeaveNoRequests();
  holder.Call(3, "/test.Echo/Unary", "x");
  EXPECT_FALSE(holder.Answered(3));
  EXPECT_EQ(budget_.refusals(Refusal::kCall), 1u);
  holder.Call(5, "/test.Echo/Chat", "a renewal");
  EXPECT_TRUE(holder.Answered(5));
  Http2Client other(*server_);
  other.Call(1, "/test.Echo/Unary", "x");
  EXPECT_TRUE(other.Answered(1));
}

TEST_F(Memory, NoRoomForRequests_CompressedRequestCountsWithItsWholeSize) {
  Start();
  LeaveNoRequests();
  // 100,000 zeros.
  const std::string gzip = std::string("\x1f\x8b\x08\0\0\0\0\0\x02\x03", 10) +
                           std::string("\xed\xc1\x31\x01\x00\x00\x00\xc2\xa0\xf5\x4f\x6d\x0d\x0f\xa0", 15) +
                           std::string(96, '\0') +
                           std::string("\x80\x57\x03\x7d\x95\x11\xd4\xa0\x86\x01\x00", 11);
  Http2Client client(*server_);
  const auto call = [&](uint32_t stream) {
    client.socket.Send(Frame(
        kHeaders, kEndHeaders, stream,
        RequestHeaders("POST", "/test.Echo/Unary", "application/grpc") + Literal("grpc-encoding", "gzip")));
    client.SendData(stream, '\1' + GrpcMessage(gzip).substr(1), true);
    return client.Answered(stream);
  };
  EXPECT_FALSE(call(1));
  other_.Set({});
  EXPECT_TRUE(call(3));
}

TEST_F(Memory, SmallResponsesOfManyConnections_StayWithinTheBudget_AndAllArrive) {
  options_.stall_limit = std::chrono::hours(1);
  Start();
  constexpr uint32_t kCalls = 100;
  std::deque<Http2Client> clients;
  for (int i = 0; i < 30; ++i) {
    Http2Client& client = clients.emplace_back(*server_);
    client.CloseWindows();
    for (uint32_t call = 0; call < kCalls; ++call) client.Call(1 + 2 * call, "/test.Echo/Sized", "50000");
    client.AwaitPing();
  }
  ASSERT_TRUE(Becomes([&] { return budget_.waiting() > 0; }));
  EXPECT_LT(server_->events().Count("sized 50000") * 50'000, 33 * kMiB);
  Http2Client other(*server_);
  other.Call(1, "/test.Echo/Sized", "10000");
  EXPECT_TRUE(other.Answered(1));
  for (Http2Client& client : clients) {
    client.OpenWindows();
    EXPECT_EQ(client.Finish(kCalls), kCalls);
  }
  EXPECT_EQ(budget_.refusals(), 0u);
}

TEST_F(Memory, WaitingCallsHoldAllMemoryForRequests_TheirResponsesAreMade) {
  Start();
  LeaveNoResponses();
  Http2Client client(*server_);
  client.OpenWindows();
  constexpr uint32_t kCalls = 20;
  for (uint32_t call = 0; call < kCalls; ++call) client.Call(1 + 2 * call, "/test.Echo/Sized", "1000000");
  ASSERT_TRUE(Becomes([&] { return budget_.waiting() == 1; }));
  std::this_thread::sleep_for(2 * options_.stall_limit);
  EXPECT_EQ(server_->events().Count("sized 1000000"), 0u);
  other_.Set({.requests = 64 * kMiB});
  EXPECT_EQ(client.Finish(kCalls), kCalls);
}

TEST_F(Memory, WaitingCallEnds_ItsConnectionLeavesTheQueue) {
  Start();
  LeaveNoResponses();
  {
    Http2Client cancels(*server_), leaves(*server_);
    RawSocket http1(server_->port());
    cancels.Call(1, "/test.Echo/Sized", "1000000");
    leaves.Call(1, "/test.Echo/Sized", "1000000");
    http1.Send("GET /room HTTP/1.1\r\nHost: x\r\n\r\n");
    ASSERT_TRUE(Becomes([&] { return budget_.waiting() == 3; }));
    cancels.socket.Send(Frame(kReset, 0, 1, std::string("\0\0\0\10", 4)));
    EXPECT_TRUE(Becomes([&] { return budget_.waiting() == 2; }));
  }
  EXPECT_TRUE(Becomes([&] { return budget_.waiting() == 0; }));
}

// As the events of a watch: many streams share them, until each makes its own copy.
TEST_F(Memory, MessagesThatAreCopiedWhenTheyAreSent_WaitForMemory) {
  Start();
  LeaveNoResponses();
  Http2Client client(*server_);
  client.OpenWindows();
  client.Call(1, "/test.Echo/Numbers", "10000");
  ASSERT_TRUE(Becomes([&] { return budget_.waiting() == 1; }));
  std::this_thread::sleep_for(3 * options_.stall_limit);  // the client is not the one who is late
  other_.Set({});
  EXPECT_EQ(client.Finish(1), 1u);
}

TEST_F(Memory, Http1Response_WaitsForMemory) {
  Start();
  LeaveNoResponses();
  RawSocket socket(server_->port());
  socket.Send(
      "GET /room HTTP/1.1\r\nHost: x\r\n\r\nGET /room HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
  ASSERT_TRUE(Becomes([&] { return budget_.waiting() == 1; }));
  other_.Set({});
  EXPECT_GT(socket.ReadAll().size(), 2 * kMiB);
}

TEST_F(Memory, ResponseThatIsSentInPart_ChargedUntilItIsFreed) {
  Start();
  Http2Client client(*server_);
  client.socket.Send(Frame(kWindow, 0, 0, std::string("\x10\0\0\0", 4)));
  constexpr uint32_t kCalls = 50;  // the window of each stream takes all but 4,470 bytes
  for (uint32_t call = 0; call < kCalls; ++call) client.Call(1 + 2 * call, "/test.Echo/Sized", "70000");
  for (size_t bytes = 0; bytes < size_t{kCalls} * 65535; bytes += client.frame.payload.size()) {
    ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  }
  client.AwaitPing();
  EXPECT_GT(budget_.used(), kCalls * 70'000);
}

TEST_F(Memory, CallsThatTheirHandlerStillHolds_ChargedAfterTheirEnd) {
  Start();
  const std::string request(kMiB, 'x');
  {
    Http2Client client(*server_);
    client.Call(1, "/test.Echo/Keep", request);
    client.socket.Send(Frame(kReset, 0, 1, std::string("\0\0\0\10", 4)));
    client.socket.Send(Frame(
        kHeaders, kEndHeaders, 3,
        RequestHeaders("POST", "/test.Echo/Keep", "application/grpc") + Literal("grpc-timeout", "300m")));
    client.SendData(3, GrpcMessage(request), true);
    EXPECT_FALSE(client.Answered(3));
    client.Call(5, "/test.Echo/Keep", request);
    client.AwaitPing();
  }
  ASSERT_TRUE(Becomes([&] { return server_->door().connections() == 0; }));
  EXPECT_GT(budget_.used(), 3 * kMiB);
  server_->ReleaseHanging();
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; })) << budget_.used();
}

// It takes much less than a quarter of what waits for it within the time limit.
TEST_F(Memory, ClientReadsItsBurstSlowly_StaysConnected) {
  options_.stall_limit = std::chrono::seconds(4);  // under ThreadSanitizer, the first responses take a second
  Start();
  Http2Client client(*server_);
  client.CloseWindows();
  client.socket.Send(Frame(kWindow, 0, 0, std::string("\x10\0\0\0", 4)));
  for (uint32_t call = 0; call < 100; ++call) client.Call(1 + 2 * call, "/test.Echo/Sized", "3000000");
  ASSERT_TRUE(server_->events().AwaitCount("sized 3000000", 5));
  LeaveNoResponses();
  for (int i = 0; i < 30; ++i) {
    client.socket.Send(Frame(kWindow, 0, 1, std::string("\0\1\0\0", 4)));
    for (size_t bytes = 0; bytes < 65536; bytes += client.frame.payload.size()) {
      ASSERT_TRUE(client.frames.Await(kData, &client.frame));
    }
    std::this_thread::sleep_for(options_.stall_limit / 16);
  }
  EXPECT_EQ(budget_.refusals(), 0u);
}

TEST_F(Memory, ClientDoesNotRead_ClosedOnlyWhileMemoryIsShort) {
  Start();
  Http2Client client(*server_);
  client.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  ASSERT_TRUE(Becomes([&] { return budget_.used() >= kMiB / 2; }));
  std::this_thread::sleep_for(4 * options_.stall_limit);
  EXPECT_EQ(server_->door().connections(), 1u);
  LeaveNoResponses();
  client.socket.ReadAll();
  EXPECT_TRUE(client.socket.closed());
  EXPECT_EQ(budget_.refusals(Refusal::kConnection), 1u);
}

// Events for watchers leave the shares of calls their room. But they stop watchers that are behind, and huge responses.
TEST_F(Memory, ClientDoesNotRead_ClosedWhileEventsTakeMostOfTheMemory) {
  Start();
  other_.Set({.other = 40 * kMiB});
  Http2Client stalled(*server_), reader(*server_);
  reader.OpenWindows();
  for (Http2Client* client : {&stalled, &reader}) client->Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_EQ(reader.Finish(1), 1u);
  EXPECT_TRUE(Becomes([&] { return server_->door().connections() == 1; }));
  reader.AwaitPing();
}

// A client with a stream that has a MiB to send, and with other calls whose responses it reads.
struct BusyClient : Http2Client {
  explicit BusyClient(TestServer& server) : Http2Client(server) {
    socket.Send(Frame(kWindow, 0, 0, std::string("\x70\0\0\0", 4)));
    Begin(1, "/test.Echo/Chat");
    SendData(1, GrpcMessage(std::string(kMiB, 'x')), false);
  }
  // False if the connection ends meanwhile.
  bool Work(base::Nanos time, bool reads_stream) {
    for (const auto end = std::chrono::steady_clock::now() + time; std::chrono::steady_clock::now() < end;) {
      if (reads_stream) socket.Send(Frame(kWindow, 0, 1, std::string("\0\0\4\0", 4)));
      Call(last_call += 2, "/test.Echo/Sized", "15000");
      if (Finish(1) == 0) return false;
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    return true;
  }
  uint32_t last_call = 1;
};

TEST_F(Memory, BusyClientDoesNotReadAStream_ClosedOnlyWhileMemoryIsShort) {
  options_.stall_limit = std::chrono::seconds(1);
  Start();
  BusyClient client(*server_);
  ASSERT_TRUE(client.Work(2 * options_.stall_limit, /*reads_stream=*/false));
  other_.Set({.other = 40 * kMiB});
  EXPECT_FALSE(client.Work(std::chrono::seconds(20), /*reads_stream=*/false));
  EXPECT_EQ(budget_.refusals(Refusal::kConnection), 1u);
}

TEST_F(Memory, BusyClientReadsAStreamSlowly_StaysConnected) {
  options_.stall_limit = std::chrono::seconds(1);
  Start();
  BusyClient client(*server_);
  other_.Set({.other = 40 * kMiB});
  EXPECT_TRUE(client.Work(3 * options_.stall_limit, /*reads_stream=*/true));
}

TEST_F(Memory, OnlyClientPausesWithinAHugeResponse_StaysConnected) {
  Start();
  Http2Client client(*server_);
  client.Call(1, "/test.Echo/Sized", std::to_string(40 * kMiB));
  ASSERT_TRUE(Becomes([&] { return budget_.used() > budget_.limit() / 2; }));
  std::this_thread::sleep_for(3 * options_.stall_limit);
  ASSERT_EQ(budget_.refusals(), 0u);
  client.OpenWindows();
  EXPECT_EQ(client.Finish(1), 1u);
}

TEST_F(Memory, ClientStallsWithinAHugeResponse_ClosedOnceAnotherIsRefused) {
  Start();
  Http2Client stalled(*server_);
  stalled.Call(1, "/test.Echo/Sized", std::to_string(40 * kMiB));
  ASSERT_TRUE(Becomes([&] { return budget_.used() > budget_.limit() / 2; }));
  EXPECT_TRUE(Becomes([&] { return !budget_.RefuseAnswer(20 * kMiB, false); }));
  EXPECT_EQ(budget_.refusals(Refusal::kConnection), 1u);
}

TEST_F(Memory, HolderOfManyOpenCalls_GetsNoMoreLastingOnes_AndKeepsThem) {
  Start();
  Http2Client client(*server_);
  for (uint32_t i = 0; i < 500; ++i) client.Begin(1 + 2 * i, "/test.Echo/Chat");
  client.AwaitPing();
  LeaveNoRequests();
  client.Begin(2001, "/test.Echo/Chat");
  EXPECT_FALSE(client.Answered(2001));
  EXPECT_EQ(budget_.refusals(Refusal::kCall), 1u);
  client.Call(2003, "/test.Echo/Unary", "x");
  EXPECT_TRUE(client.Answered(2003));
  std::this_thread::sleep_for(3 * options_.stall_limit);
  client.SendData(1, GrpcMessage("x"), false);
  EXPECT_TRUE(client.Answered(1));
}

TEST_F(Memory, ManyHoldersOfSomeOpenCalls_LeaveRoomForALargeRequest) {
  Start();
  other_.Set({.requests = 38 * kMiB});
  std::vector<std::unique_ptr<Http2Client>> holders;
  for (int connection = 0; connection < 40; ++connection) {
    Http2Client& holder = *holders.emplace_back(std::make_unique<Http2Client>(*server_));
    for (uint32_t i = 0; i < 50; ++i) holder.Begin(1 + 2 * i, "/test.Echo/Chat");
    holder.AwaitPing();
  }
  Http2Client writer(*server_);
  writer.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_TRUE(writer.Answered(1));
}

TEST_F(Memory, HolderOfManyOpenCalls_LeavesRoomForALargeRequest) {
  Start();
  other_.Set({.requests = 38 * kMiB});
  Http2Client holder(*server_);
  for (uint32_t i = 0; i < 1000; ++i) holder.Begin(1 + 2 * i, "/test.Echo/Chat");
  holder.AwaitPing();
  Http2Client writer(*server_);
  writer.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_TRUE(writer.Answered(1));
}

// Their handlers hold them, as while the cluster has no quorum.
TEST_F(Memory, CancelledCallsThatStillRun_TakeHalfAtMost_AndOthersAreServed) {
  Start();
  Http2Client client(*server_), other(*server_);
  for (uint32_t id = 1; id < 20'000; id += 2) {
    client.Call(id, "/test.Echo/Keep", "x");
    if (id % 32 == 1) client.AwaitPing();
    client.socket.Send(Frame(kReset, 0, id, std::string("\0\0\0\x08", 4)));
  }
  client.AwaitPing();
  EXPECT_GT(budget_.refusals(Refusal::kCall), 0u);
  EXPECT_LE(budget_.used(), 33 * kMiB);
  other.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_TRUE(other.Answered(1));
  client.Call(20'001, "/test.Echo/Chat", "a renewal");
  EXPECT_TRUE(client.Answered(20'001));
  server_->ReleaseHanging();
  EXPECT_TRUE(Becomes([&] { return budget_.used() < 2 * kMiB; })) << budget_.used();
  client.Call(20'003, "/test.Echo/Unary", "x");
  EXPECT_TRUE(client.Answered(20'003));
}

TEST_F(Memory, HolderOfLargeRequests_ReceivesNoMoreUntilTheyEnd) {
  options_.connection_window_bytes = 2 * kMiB;
  Start();
  Http2Client client(*server_);
  // True if the server renews the connection's window. Its reply to the first ping can overtake that frame.
  const auto renewed = [&client] {
    bool seen = false;
    for (int pings = 0; pings < 2; ++pings) {
      client.socket.Send(Frame(kPing, 0, 0, "12345678"));
      while (client.frames.Next(&client.frame) && client.frame.type != kPing) {
        seen = seen || (client.frame.type == kWindow && client.frame.stream == 0);
      }
    }
    return seen;
  };
  renewed();
  // The connection's share ends at 5.4 MiB, so a whole window fits beside 3.4 MiB.
  other_.Set({.requests = 33 * kMiB});
  for (uint32_t stream = 1; stream <= 7; stream += 2) {
    client.Call(stream, "/test.Echo/Keep", std::string(kMiB, 'x'));
    EXPECT_EQ(renewed(), stream < 7) << stream;
  }
  EXPECT_EQ(budget_.refusals(), 0u);
  server_->ReleaseHanging();
  EXPECT_TRUE(client.frames.Await(kWindow, &client.frame));
}

TEST_F(Memory, ManyLongAnswersAtOnce_AllArrive_AndOtherConnectionsHaveTheirTurn) {
  server_ = std::make_unique<TestServer>(options_, /*threads=*/1);
  Http2Client client(*server_), other(*server_);
  constexpr uint32_t kAnswers = 200;  // of 100,000 bytes: several turns, and less than max_unsent_bytes
  std::string requests(Frame(kWindow, 0, 0, std::string("\x10\0\0\0", 4)));
  for (uint32_t i = 0; i < kAnswers; ++i) {
    requests += Frame(kHeaders, kEndHeaders | kEndStream, 1 + 2 * i, RequestHeaders("GET", "/large", ""));
    requests += Frame(kWindow, 0, 1 + 2 * i, std::string("\x10\0\0\0", 4));
  }
  client.socket.Send(requests);
  other.Call(1, "/test.Echo/Unary", "x");
  EXPECT_TRUE(other.Answered(1));
  size_t ended = 0;
  while (ended < kAnswers && client.frames.Next(&client.frame)) {
    if (client.frame.type == kData && (client.frame.flags & kEndStream) != 0) ++ended;
  }
  EXPECT_EQ(ended, kAnswers);
}

}  // namespace
}  // namespace kvd::net
