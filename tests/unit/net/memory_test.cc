// Tests that connections charge their memory to the budget, and what they may do while memory is short.
#include <gtest/gtest.h>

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
    other_.Release();
    server_.reset();
    EXPECT_EQ(budget_.used(), 0u) << "a charge was not given back";
  }

  void Start() { server_ = std::make_unique<TestServer>(options_); }
  void LeaveOnlyTheReserve() { other_.Set(50 * kMiB); }
  void LeaveNothing() { other_.Set(64 * kMiB); }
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
  client.socket.Send(Frame(kSettings, 0, 0, std::string("\0\4\0\0\0\0", 6)));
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

TEST_F(Memory, OnlyTheReserveLeft_LargeRequestsRefused_SmallOnesServed) {
  Start();
  LeaveOnlyTheReserve();
  Http2Client client(*server_);
  client.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_FALSE(client.Answered(1));
  EXPECT_EQ(budget_.refusals(Refusal::kRequest), 1u);
  client.Begin(3, "/post", "");
  client.SendData(3, std::string(kMiB, 'x'), true);
  EXPECT_TRUE(Becomes([&] { return budget_.refusals(Refusal::kRequest) == 2; }));
  client.Call(5, "/test.Echo/Unary", std::string(10'000, 'x'));
  EXPECT_TRUE(client.Answered(5));
  other_.Release();
  client.Call(7, "/test.Echo/Unary", std::string(kMiB, 'x'));
  EXPECT_TRUE(client.Answered(7));
}

TEST_F(Memory, OnlyTheReserveLeft_LargeHttp1BodyRefused) {
  Start();
  LeaveOnlyTheReserve();
  RawSocket socket(server_->port());
  socket.Send("POST /post HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n" +
              std::string(1'000'000, 'x'));
  EXPECT_EQ(socket.ReadAll().substr(0, 12), "HTTP/1.1 503");
  EXPECT_EQ(budget_.refusals(Refusal::kRequest), 1u);
}

TEST_F(Memory, NothingLeft_OnlyConnectionsThatHoldSomethingAreRefusedCalls) {
  options_.stall_limit = std::chrono::hours(1);
  Start();
  Http2Client holder(*server_);
  holder.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  ASSERT_TRUE(holder.frames.Await(kHeaders, &holder.frame))
      << "the request has arrived, and its answer waits";
  ASSERT_TRUE(Becomes([&] { return budget_.used() >= kMiB / 2; }));
  LeaveNothing();
  holder.Call(3, "/test.Echo/Unary", "x");
  EXPECT_TRUE(Becomes([&] { return budget_.refusals(Refusal::kCall) == 1; }));
  Http2Client other(*server_);
  other.Call(1, "/test.Echo/Unary", "x");
  EXPECT_TRUE(other.Answered(1));
}

TEST_F(Memory, ClientDoesNotRead_ClosedOnlyWhileMemoryIsShort) {
  Start();
  Http2Client client(*server_);
  client.Call(1, "/test.Echo/Unary", std::string(kMiB, 'x'));
  ASSERT_TRUE(Becomes([&] { return budget_.used() >= kMiB / 2; }));
  std::this_thread::sleep_for(4 * options_.stall_limit);
  EXPECT_EQ(server_->door().connections(), 1u);
  LeaveOnlyTheReserve();
  client.socket.ReadAll();
  EXPECT_TRUE(client.socket.closed());
  EXPECT_EQ(budget_.refusals(Refusal::kConnection), 1u);
}

// Streams on which nothing is sent hold memory too. The connection that holds most of it is closed first.
TEST_F(Memory, OpenCalls_LargestHolderClosedOnlyWhileMemoryIsShort) {
  Start();
  const auto open = [](Http2Client& client, uint32_t calls, bool long_headers) {
    for (uint32_t i = 0; i < calls; ++i) {
      client.socket.Send(Frame(kHeaders, kEndHeaders, 1 + 2 * i,
                               long_headers
                                   ? LongHeaders(i == 0, "POST", "/test.Echo/Chat", "application/grpc")
                                   : RequestHeaders("POST", "/test.Echo/Chat", "application/grpc")));
    }
  };
  Http2Client long_headers(*server_), many(*server_), normal(*server_);
  open(long_headers, 100, true);  // 6 MB
  open(many, 3000, false);        // 12 MB
  open(normal, 20, false);
  ASSERT_TRUE(Becomes([&] { return budget_.used() >= 16 * kMiB; })) << budget_.used();
  std::this_thread::sleep_for(4 * options_.stall_limit);
  EXPECT_EQ(server_->door().connections(), 3u);
  budget_.SetLimit(12 * kMiB);
  many.socket.ReadAll();
  EXPECT_TRUE(many.socket.closed());
  EXPECT_EQ(budget_.refusals(Refusal::kConnection), 1u);
  budget_.SetLimit(4 * kMiB);
  long_headers.socket.ReadAll();
  EXPECT_TRUE(long_headers.socket.closed());
  budget_.SetLimit(kMiB / 16);
  std::this_thread::sleep_for(4 * options_.stall_limit);
  normal.SendData(1, GrpcMessage("still here"), false);
  EXPECT_TRUE(normal.Answered(1));
}

// New streams, and calls with long headers, do not use up what is left.
TEST_F(Memory, HolderOfManyOpenCalls_GetsNoMoreLastingOnes) {
  options_.stall_limit = std::chrono::hours(1);
  Start();
  Http2Client client(*server_);
  for (uint32_t i = 0; i < 500; ++i) client.Begin(1 + 2 * i, "/test.Echo/Chat");
  client.AwaitPing();
  other_.Set(40 * kMiB);
  client.Begin(2001, "/test.Echo/Chat");
  EXPECT_FALSE(client.Answered(2001));
  EXPECT_EQ(budget_.refusals(Refusal::kCall), 1u);
  client.Call(2003, "/test.Echo/Unary", "x");
  EXPECT_TRUE(client.Answered(2003));
  client.SendData(1, GrpcMessage("x"), false);
  EXPECT_TRUE(client.Answered(1));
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

TEST_F(Memory, HolderOfLargeRequests_ReceivesNoMoreUntilThereIsRoom_HolderOfResponsesDoes) {
  options_.stall_limit = std::chrono::hours(1);
  options_.connection_window_bytes = 256 * 1024;
  Start();
  Http2Client client(*server_);
  constexpr uint32_t kAnswers = 15;  // of 100,000 bytes, which the client does not read
  for (uint32_t i = 0; i < kAnswers; ++i) {
    client.socket.Send(
        Frame(kHeaders, kEndHeaders | kEndStream, 1 + 2 * i, RequestHeaders("GET", "/large", "")));
  }
  ASSERT_TRUE(Becomes([&] { return budget_.used() >= kMiB; }));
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
  bool renewed_any = false;
  other_.Set(40 * kMiB);
  client.Begin(101, "/post", "");
  const std::string half_window(128 * 1024, 'x');
  for (size_t sent = half_window.size(); sent < kMiB; sent += half_window.size()) {
    client.SendData(101, half_window, false);
    renewed_any = renewed() || renewed_any;
  }
  EXPECT_TRUE(renewed_any);
  client.SendData(101, half_window, false);
  renewed();
  client.SendData(101, half_window, false);
  EXPECT_FALSE(renewed());
  other_.Release();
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
