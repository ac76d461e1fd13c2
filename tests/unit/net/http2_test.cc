// Tests FrontDoor with HTTP/2 clients that violate the protocol, and with plain HTTP over HTTP/2.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <thread>

#include "h2_frames.h"
#include "net/client_mark.h"
#include "net/idle_frame_filter.h"
#include "test_server.h"

namespace kvd::net {
namespace {

constexpr uint8_t kEndStream = 1, kAck = 1, kEndHeaders = 4;
constexpr uint32_t kProtocolError = 1, kFrameSizeError = 6, kEnhanceYourCalm = 11;

struct Client {
  explicit Client(TestServer& server) : socket(server.port()), frames(socket) {
    socket.Send(std::string(kPreface) + Frame(kSettings, 0, 0, ""));
  }
  void Call(uint32_t stream, std::string_view path, std::string_view message) {
    socket.Send(Frame(kHeaders, kEndHeaders, stream, RequestHeaders("POST", path, "application/grpc")) +
                Frame(kData, kEndStream, stream, GrpcMessage(message)));
  }
  RawSocket socket;
  FrameReader frames;
  ReceivedFrame frame;
};

// Headers are Huffman coded, so these tests look at the types of frames and at the events of the server.

TEST(Http2, Call_HasHeadersDataTrailers) {
  TestServer server;
  Client client(server);
  client.Call(1, "/test.Echo/Unary", "abc");
  ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  EXPECT_EQ(client.frame.flags, kEndHeaders);
  ASSERT_TRUE(client.frames.Next(&client.frame));
  EXPECT_EQ(client.frame.type, kData);
  EXPECT_EQ(client.frame.flags, 0);
  EXPECT_EQ(client.frame.payload, GrpcMessage("abc"));
  ASSERT_TRUE(client.frames.Next(&client.frame));
  EXPECT_EQ(client.frame.type, kHeaders);
  EXPECT_EQ(client.frame.flags, kEndHeaders | kEndStream);
}

TEST(Http2, Call_BytewiseInput_Answered) {
  TestServer server;
  RawSocket socket(server.port());
  FrameReader frames(socket);
  std::string bytes =
      std::string(kPreface) + Frame(kSettings, 0, 0, "") +
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Later", "application/grpc"));
  std::string message = GrpcMessage("slowly");
  for (char c : message) bytes += Frame(kData, 0, 1, std::string(1, c));
  bytes += Frame(kData, kEndStream, 1, "");
  for (char c : bytes) ASSERT_TRUE(socket.Send(std::string(1, c)));
  ReceivedFrame frame;
  ASSERT_TRUE(frames.Await(kData, &frame));
  EXPECT_EQ(frame.payload, message);
}

TEST(Http2, TruncatedMessage_CallFails_ConnectionStaysOpen) {
  TestServer server;
  Client client(server);
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")) +
      Frame(kData, kEndStream, 1, GrpcMessage("abcdef").substr(0, 7)));
  ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  EXPECT_EQ(client.frame.flags, kEndHeaders | kEndStream);
  client.Call(3, "/test.Echo/Unary", "next");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, GrpcMessage("next"));
}

TEST(Http2, StreamWithoutMessage_TrailersOnly) {
  TestServer server;
  Client client(server);
  client.socket.Send(Frame(kHeaders, kEndHeaders | kEndStream, 1,
                           RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")));
  ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  EXPECT_EQ(client.frame.flags, kEndHeaders | kEndStream);
}

TEST(Http2, OversizedMessage_RefusedAfterItsPrefix) {
  TestServer server;
  Client client(server);
  // The prefix announces 1 GB.
  std::string prefix("\0\x40\0\0\0", 5);
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")) +
      Frame(kData, 0, 1, prefix));
  ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  EXPECT_EQ(client.frame.flags, kEndHeaders | kEndStream);
  ASSERT_TRUE(client.frames.Await(kReset, &client.frame));
  EXPECT_EQ(FrameReader::ErrorOf(client.frame), 0u);
}

TEST(Http2, TruncatedFrame_ThenClose_CallCancelled) {
  TestServer server;
  {
    Client client(server);
    client.Call(1, "/test.Echo/Hang", "x");
    ASSERT_TRUE(server.events().Await("hang started"));
    client.socket.Send(Frame(kData, 0, 3, std::string(100, 'x')).substr(0, 50));
  }
  EXPECT_TRUE(server.events().Await("hang cancelled"));
}

TEST(Http2, ReplyInParts_FullWindow_WriterPauses) {
  TestServer server;
  Client client(server);
  client.Call(1, "/test.Echo/Made", "100000000");
  size_t got = 0;
  while (got < 65535) {  // the first window
    ASSERT_TRUE(client.frames.Await(kData, &client.frame));
    got += client.frame.payload.size();
  }
  // The connection still works, and the client can end the stream.
  client.socket.Send(Frame(kWindow, 0, 0, std::string("\0\1\0\0", 4)));
  client.Call(3, "/test.Echo/Unary", "abc");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.stream, 3u);
  // The parts up to the high mark, and those that were sent before it was reached.
  EXPECT_LE(server.events().Count("made"), 10u);
  client.socket.Send(Frame(kReset, 0, 1, std::string("\0\0\0\10", 4)));
  EXPECT_TRUE(server.events().Await("made cancelled"));
  EXPECT_TRUE(server.events().Await("made gone"));
  EXPECT_LE(server.events().Count("made"), 10u);
}

TEST(Http2, RunningCallReset_Cancelled) {
  TestServer server;
  Client client(server);
  client.Call(1, "/test.Echo/Hang", "x");
  ASSERT_TRUE(server.events().Await("hang started"));
  client.socket.Send(Frame(kReset, 0, 1, std::string("\0\0\0\x08", 4)));
  EXPECT_TRUE(server.events().Await("hang cancelled"));
  // The late answer is dropped, and the next call works.
  server.ReleaseHanging();
  client.Call(3, "/test.Echo/Unary", "next");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.stream, 3u);
}

// gRPC's C library does this when a call is cancelled before its headers are sent.
TEST(Http2, FramesOfAStreamThatWasNeverOpened_Ignored) {
  TestServer server;
  Client client(server);
  const std::string cancel("\0\0\0\x08", 4);
  client.socket.Send(Frame(kReset, 0, 3, cancel) + Frame(kWindow, 0, 5, cancel));
  client.Call(1, "/test.Echo/Unary", "first");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  client.Call(7, "/test.Echo/Unary", "next");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, GrpcMessage("next"));
}

TEST(Http2, IdleFrameFilter_InputInPiecesOfAnySize_DropsOnlyThoseFrames) {
  const std::string cancel("\0\0\0\x08", 4);
  const std::string idle = Frame(kReset, 0, 3, cancel);
  const std::string start = std::string(kPreface) + Frame(kSettings, 0, 0, "");
  const std::string call = Frame(kHeaders, kEndHeaders, 1, "h") + Frame(kData, 0, 1, idle);
  const std::string rest =
      Frame(kWindow, 0, 0, cancel) + Frame(kReset, 0, 1, cancel) + Frame(kReset, 0, 5, "long!");
  const std::string sent = start + idle + idle + call + Frame(kWindow, 0, 3, cancel) + rest + idle;
  const std::string wanted = start + call + rest;
  for (size_t size = 1; size <= sent.size(); ++size) {
    IdleFrameFilter filter;
    std::string passed;
    for (size_t at = 0; at < sent.size(); at += size) {
      for (auto piece = std::string_view(sent).substr(at, size); !piece.empty();)
        passed += filter.Next(piece);
    }
    EXPECT_EQ(passed, wanted) << size;
  }
}

TEST(Http2, MalformedFrames_GoAway) {
  TestServer server;
  const std::string bad[] = {
      Frame(kData, 0, 1, "data on an idle stream"),
      Frame(kHeaders, kEndHeaders, 2, RequestHeaders("POST", "/", "")),
      Frame(kHeaders, kEndHeaders, 1, "\xff\xff\xff\xff\xff\xff\xff\xff"),
      Frame(kSettings, 0, 0, "odd"),
      Frame(kWindow, 0, 0, std::string(4, '\0')),
      Frame(kPing, 0, 0, "short"),
      Frame(kData, 0, 0, "x"),
      std::string(20'000, '\xff'),
  };
  for (const std::string& bytes : bad) {
    Client client(server);
    client.socket.Send(bytes);
    EXPECT_TRUE(client.frames.Await(kGoaway, &client.frame));
    EXPECT_NE(FrameReader::ErrorOf(client.frame), 0u);
    client.socket.ReadAll();
    EXPECT_TRUE(client.socket.closed());
  }
}

TEST(Http2, HeaderListTooLarge_StreamReset_ConnectionStaysOpen) {
  FrontDoorOptions options;
  options.max_header_list_bytes = 8192;
  TestServer server(options);
  Client client(server);
  std::string block = RequestHeaders("POST", "/test.Echo/Unary", "application/grpc") +
                      Literal("x-large", std::string(9000, 'x'));
  client.socket.Send(Frame(kHeaders, kEndHeaders, 1, block));
  ASSERT_TRUE(client.frames.Await(kReset, &client.frame));
  EXPECT_EQ(FrameReader::ErrorOf(client.frame), kFrameSizeError);
  client.Call(3, "/test.Echo/Unary", "next");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
}

// Clients written in Go send this if their configured address is a URL.
TEST(Http2, AuthorityIsAUrl_Answered) {
  TestServer server;
  Client client(server);
  std::string block = Literal(":method", "POST") + Literal(":scheme", "http") +
                      Literal(":path", "/test.Echo/Unary") + Literal(":authority", "http://127.0.0.1:2379") +
                      Literal("content-type", "application/grpc") + Literal("te", "trailers");
  client.socket.Send(Frame(kHeaders, kEndHeaders, 1, block) +
                     Frame(kData, kEndStream, 1, GrpcMessage("abc")));
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, GrpcMessage("abc"));
}

TEST(Http2, NoPathOrNoMethod_StreamReset_ConnectionStaysOpen) {
  TestServer server;
  Client client(server);
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 1, Literal(":method", "POST") + Literal(":scheme", "http")) +
      Frame(kData, kEndStream, 1, GrpcMessage("abc")) +
      Frame(kHeaders, kEndHeaders | kEndStream, 3, Literal(":path", "/test.Echo/Unary")));
  for (uint32_t stream : {1, 3}) {
    ASSERT_TRUE(client.frames.Await(kReset, &client.frame));
    EXPECT_EQ(client.frame.stream, stream);
    EXPECT_EQ(FrameReader::ErrorOf(client.frame), kProtocolError);
  }
  client.Call(5, "/test.Echo/Unary", "next");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
}

TEST(Http2, TooManyPingsWithoutStreams_GoAway) {
  TestServer server;
  Client client(server);
  for (int i = 0; i < 4; ++i) client.socket.Send(Frame(kPing, 0, 0, "12345678"));
  ASSERT_TRUE(client.frames.Await(kGoaway, &client.frame));
  EXPECT_EQ(FrameReader::ErrorOf(client.frame), kEnhanceYourCalm);
  EXPECT_EQ(client.frame.payload.substr(8), "too_many_pings");
  client.socket.ReadAll();
  EXPECT_TRUE(client.socket.closed());
}

TEST(Http2, PingsBetweenResponses_Allowed) {
  TestServer server;
  Client client(server);
  for (uint32_t i = 0; i < 20; ++i) {
    client.Call(2 * i + 1, "/test.Echo/Unary", "x");
    ASSERT_TRUE(client.frames.Await(kData, &client.frame));
    client.socket.Send(Frame(kPing, 0, 0, "12345678"));
    ASSERT_TRUE(client.frames.Await(kPing, &client.frame));
    EXPECT_EQ(client.frame.flags, kAck);
  }
}

TEST(Http2, PingFlood_AcksNotRead_ConnectionClosed) {
  FrontDoorOptions options;
  options.keepalive_min_time = base::Nanos(0);
  options.keepalive_permit_without_stream = true;
  TestServer server(options);
  Client client(server);
  std::string pings;
  for (int i = 0; i < 1000; ++i) pings += Frame(kPing, 0, 0, "12345678");
  // The client never reads, so the acknowledgements are queued until the server closes the connection.
  bool open = true;
  for (int i = 0; i < 20'000 && open; ++i) open = client.socket.Send(pings);
  EXPECT_FALSE(open);
}

// A GOAWAY would let the client repeat calls that have had their effect.
TEST(Http2, ManyCancelledCalls_NoGoAway) {
  constexpr uint32_t kCancelled = 50'000;
  TestServer server;
  Client client(server);
  std::string frames;
  for (uint32_t id = 1; id < 2 * kCancelled; id += 2) {
    frames +=
        Frame(kHeaders, kEndHeaders, id, RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")) +
        Frame(kData, 0, id, "") + Frame(kReset, 0, id, std::string("\0\0\0\x08", 4));
  }
  ASSERT_TRUE(client.socket.Send(frames));
  client.Call(2 * kCancelled + 1, "/test.Echo/Unary", "next");
  do {
    ASSERT_TRUE(client.frames.Next(&client.frame));
    ASSERT_NE(client.frame.type, kGoaway);
  } while (client.frame.type != kData);
  EXPECT_EQ(client.frame.payload, GrpcMessage("next"));
}

TEST(Http2, Keepalive_SilentClient_PingedThenClosed) {
  FrontDoorOptions options;
  options.keepalive_interval = std::chrono::milliseconds(50);
  options.keepalive_timeout = std::chrono::seconds(1);  // the test must answer the first ping in time
  TestServer server(options);
  Client client(server);
  ASSERT_TRUE(client.frames.Await(kPing, &client.frame));
  EXPECT_EQ(client.frame.flags, 0);
  client.socket.Send(Frame(kPing, kAck, 0, client.frame.payload));
  ASSERT_TRUE(client.frames.Await(
      kPing, &client.frame));  // the first ping was answered; now the client stops answering
  client.socket.ReadAll();
  EXPECT_TRUE(client.socket.closed());
}

TEST(Http2, StreamsBeyondLimit_Refused) {
  FrontDoorOptions options;
  options.max_concurrent_streams = 2;
  TestServer server(options);
  Client client(server);
  for (uint32_t id : {1, 3, 5}) client.Call(id, "/test.Echo/Hang", "x");
  ASSERT_TRUE(client.frames.Await(kReset, &client.frame));
  EXPECT_EQ(client.frame.stream, 5u);
}

// A SETTINGS frame with the initial window of streams.
std::string InitialWindow(uint32_t bytes) {
  std::string entry("\0\4", 2);
  for (int shift : {24, 16, 8, 0}) entry += static_cast<char>(bytes >> shift);
  return Frame(kSettings, 0, 0, entry);
}
std::string WindowUpdate(uint32_t stream, uint32_t bytes) {
  std::string payload;
  for (int shift : {24, 16, 8, 0}) payload += static_cast<char>(bytes >> shift);
  return Frame(kWindow, 0, stream, payload);
}

TEST(Http2, ResponsesNotRead_NextRequestsWait_StreamsAndPingsDoNot) {
  FrontDoorOptions options;
  options.max_unsent_bytes = 250'000;
  TestServer server(options);
  Client client(server);
  client.socket.Send(InitialWindow(0));
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Chat", "application/grpc")));
  constexpr uint32_t kRequests = 10;
  for (uint32_t i = 0; i < kRequests; ++i) {
    client.socket.Send(
        Frame(kHeaders, kEndHeaders | kEndStream, 3 + 2 * i, RequestHeaders("GET", "/large", "")));
  }
  ASSERT_TRUE(server.events().AwaitCount("large", 3));
  // A waiting call can be cancelled, and one whose deadline passes is answered.
  client.socket.Send(Frame(kReset, 0, 3 + 2 * (kRequests - 1), std::string("\0\0\0\10", 4)));
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 101,
            RequestHeaders("POST", "/test.Echo/Unary", "application/grpc") + Literal("grpc-timeout", "50m")) +
      Frame(kData, kEndStream, 101, GrpcMessage("late")));
  do {
    ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  } while (client.frame.stream != 101);
  EXPECT_EQ(client.frame.flags, kEndHeaders | kEndStream);
  // An open stream continues, because it has its own limits.
  client.socket.Send(WindowUpdate(1, 1000) + Frame(kData, 0, 1, GrpcMessage("chat")));
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.stream, 1u);
  EXPECT_EQ(client.frame.payload, GrpcMessage("chat"));
  client.socket.Send(Frame(kPing, 0, 0, "12345678"));
  ASSERT_TRUE(client.frames.Await(kPing, &client.frame));
  EXPECT_EQ(server.events().Count("large"), 3u);
  // Now the client reads the responses.
  client.socket.Send(WindowUpdate(0, 100'000'000) + InitialWindow(10'000'000));
  for (uint32_t ended = 0; ended < kRequests - 1;) {
    ASSERT_TRUE(client.frames.Await(kData, &client.frame));
    if ((client.frame.flags & kEndStream) != 0) ++ended;
  }
  EXPECT_EQ(server.events().Count("large"), kRequests - 1);
}

TEST(Http2, LargeResponsesNotRead_OnlyCallsOfTheirSizeWait) {
  FrontDoorOptions options;
  options.max_unsent_bytes = 2'500'000;
  TestServer server(options);
  Client client(server);
  client.socket.Send(InitialWindow(0) + WindowUpdate(0, 100'000'000));
  constexpr uint32_t kLarge = 10;
  for (uint32_t i = 0; i < kLarge; ++i) client.Call(1 + 2 * i, "/test.Echo/Sized", "1000000");
  ASSERT_TRUE(server.events().AwaitCount("sized 1000000", 3));
  uint32_t id = 101;
  for (const auto& [path, request] : {std::pair("/test.Echo/Unary", "x"), std::pair("/test.Echo/Sized", "10"),
                                      std::pair("/test.Echo/Sized", "100000")}) {
    client.Call(id += 2, path, request);
    client.socket.Send(WindowUpdate(id, 10));
    ASSERT_TRUE(client.frames.Await(kData, &client.frame));
    EXPECT_EQ(client.frame.stream, id);
  }
  EXPECT_EQ(server.events().Count("sized 1000000"), 3u);
  client.socket.Send(InitialWindow(10'000'000));
  for (uint32_t ended = 0; ended < kLarge;) {
    ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
    if ((client.frame.flags & kEndStream) != 0 && client.frame.stream < 101) ++ended;
  }
}

// The windows are open, and the socket is full.
TEST(Http2, LargeResponsesFillTheSocket_SmallCallBeginsAndOvertakesThem) {
  TestServer server;
  Client client(server);
  client.socket.Send(InitialWindow(1 << 30) + WindowUpdate(0, 1 << 30));
  for (uint32_t id = 1; id < 8; id += 2) client.Call(id, "/test.Echo/Sized", "16000000");
  ASSERT_TRUE(server.events().AwaitCount("sized 16000000", 2));
  client.Call(101, "/test.Echo/Sized", "1");
  ASSERT_TRUE(server.events().Await("sized 1"));
  size_t before = 0;
  while (client.frames.Await(kData, &client.frame) && client.frame.stream != 101)
    before += client.frame.payload.size();
  EXPECT_EQ(client.frame.stream, 101u);
  EXPECT_LT(before, 2'000'000u);
}

TEST(Http2, RequestsShareASlowLink_NoneIsLate) {
  FrontDoorOptions options;
  options.request_timeout = std::chrono::milliseconds(400);
  TestServer server(options);
  Client client(server);
  const std::string head = RequestHeaders("POST", "/test.Echo/Unary", "application/grpc");
  const std::string body = GrpcMessage(std::string(16'000, 'x'));
  client.socket.Send(Frame(kHeaders, kEndHeaders, 1, head) + Frame(kHeaders, kEndHeaders, 3, head) +
                     Frame(kData, 0, 3, body.substr(0, 15'000)));
  std::this_thread::sleep_for(2 * options.request_timeout);
  client.socket.Send(Frame(kData, kEndStream, 1, body));
  ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  EXPECT_EQ(client.frame.flags, kEndHeaders) << "the call has ended without a message";
}

TEST(Http2, IncompleteRequests_EndedAfterTimeout_IdleStreamsStayOpen) {
  FrontDoorOptions options;
  options.request_timeout = std::chrono::milliseconds(100);
  TestServer server(options);
  Client client(server);
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Chat", "application/grpc")));
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 3, RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")) +
      Frame(kData, 0, 3, GrpcMessage("abc").substr(0, 7)));
  client.socket.Send(Frame(kHeaders, kEndHeaders, 5, RequestHeaders("POST", "/post", "")) +
                     Frame(kData, 0, 5, "abc"));
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 7, RequestHeaders("POST", "/test.Echo/Chat", "application/grpc")) +
      Frame(kData, 0, 7, GrpcMessage("abc").substr(0, 7)));
  std::set<uint32_t> ended;
  while (ended.size() < 3) {
    ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
    EXPECT_EQ(client.frame.flags, kEndHeaders | kEndStream);
    ended.insert(client.frame.stream);
  }
  EXPECT_EQ(ended, (std::set<uint32_t>{3, 5, 7}));
  client.socket.Send(Frame(kData, 0, 1, GrpcMessage("still here")));
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, GrpcMessage("still here"));
}

// The answers to HEAD have no body, so their size does not limit how many are made in one turn.
TEST(Http2, ManyRequestsTakeLong_OtherConnectionsHaveTheirTurn) {
  constexpr uint32_t kRequests = 200;
  TestServer server({}, /*threads=*/1);
  Client busy(server), other(server);
  std::string requests;
  for (uint32_t i = 0; i < kRequests; ++i) {
    requests += Frame(kHeaders, kEndHeaders | kEndStream, 1 + 2 * i, RequestHeaders("HEAD", "/busy", ""));
  }
  busy.socket.Send(requests);
  ASSERT_TRUE(server.events().Await("busy"));
  other.socket.Send(Frame(kHeaders, kEndHeaders | kEndStream, 1, RequestHeaders("GET", "/large", "")));
  server.events().Add("go");
  ASSERT_TRUE(other.frames.Await(kData, &other.frame));
  for (uint32_t i = 0; i < kRequests; ++i) ASSERT_TRUE(busy.frames.Await(kHeaders, &busy.frame));
  EXPECT_LT(server.events().CountBefore("busy", "large"), kRequests / 2);
}

// Calls that do nothing, and whose answers have no data, take the thread's time too.
TEST(Http2, ManyCallsTakeLong_OtherConnectionsHaveTheirTurn) {
  constexpr uint32_t kCalls = 400;
  TestServer server({}, /*threads=*/1);
  Client busy(server), other(server);
  std::string calls;
  for (uint32_t i = 0; i < kCalls; ++i) {
    calls += Frame(kHeaders, kEndHeaders, 1 + 2 * i,
                   RequestHeaders("POST", "/test.Echo/Busy", "application/grpc")) +
             Frame(kData, kEndStream, 1 + 2 * i, GrpcMessage(""));
  }
  busy.socket.Send(calls);
  ASSERT_TRUE(server.events().Await("busy"));
  other.socket.Send(Frame(kHeaders, kEndHeaders | kEndStream, 1, RequestHeaders("GET", "/large", "")));
  server.events().Add("go");
  ASSERT_TRUE(other.frames.Await(kData, &other.frame));
  ASSERT_TRUE(server.events().AwaitCount("busy", kCalls));
  EXPECT_LT(server.events().CountBefore("busy", "large"), kCalls / 2);
}

TEST(Http2, LongErrorText_Cut) {
  TestServer server;
  Client client(server);
  std::string name;
  while (name.size() < 3000) name += "\xe2\x82\xac";  // a character of three bytes
  client.Call(1, "/test.Echo/" + name, "x");
  ASSERT_TRUE(client.frames.Await(kHeaders, &client.frame));
  EXPECT_EQ(client.frame.stream, 1u);
  EXPECT_LT(client.frame.payload.size(), 1200u);
}

TEST(Http2, OtherContentType_ServedByHttpHandlers) {
  TestServer server;
  Client client(server);
  client.socket.Send(Frame(kHeaders, kEndHeaders | kEndStream, 1, RequestHeaders("GET", "/hello?h2", "")));
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, "hello h2\n");
  EXPECT_EQ(client.frame.flags, kEndStream);
  client.socket.Send(Frame(kHeaders, kEndHeaders, 3, RequestHeaders("POST", "/post", "application/json")) +
                     Frame(kData, 0, 3, "{") + Frame(kData, kEndStream, 3, "}"));
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, "{}");
  client.socket.Send(Frame(kHeaders, kEndHeaders | kEndStream, 5, RequestHeaders("GET", "/stream", "")));
  std::string body;
  do {
    ASSERT_TRUE(client.frames.Await(kData, &client.frame));
    body += client.frame.payload;
    if (body.size() > 30'000) {
      client.socket.Send(Frame(kWindow, 0, 0, std::string("\0\x01\0\0", 4)) +
                         Frame(kWindow, 0, 5, std::string("\0\x01\0\0", 4)));
    }
  } while (client.frame.flags != kEndStream);
  EXPECT_EQ(body, "one,two," + std::string(100'000, 'x'));
}

TEST(Http2, GrpcPath_OtherContentType_UnsupportedMediaType) {
  TestServer server;
  Client client(server);
  client.socket.Send(
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Unary", "text/html")));
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  EXPECT_EQ(client.frame.payload, "invalid gRPC request content-type \"text/html\"\n");
}

TEST(Http2, Shutdown_GoAwayTwice_ThenClosed) {
  TestServer server;
  Client client(server);
  client.Call(1, "/test.Echo/Unary", "x");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  server.door().Shutdown(std::chrono::seconds(30));
  ASSERT_TRUE(client.frames.Await(kGoaway, &client.frame));
  EXPECT_EQ(client.frame.payload.substr(0, 4), "\x7f\xff\xff\xff");
  ASSERT_TRUE(client.frames.Await(kGoaway, &client.frame));
  EXPECT_EQ(client.frame.payload.substr(0, 4), std::string("\0\0\0\x01", 4));
  EXPECT_EQ(FrameReader::ErrorOf(client.frame), 0u);
}

// gRPC repeats a call above the last stream of a GOAWAY by itself.
TEST(Http2, Drain_CallRightBehindTheAnswerToThePing_IsWithinTheLastGoAway) {
  TestServer server;
  Client client(server);
  client.Call(1, "/test.Echo/Unary", "x");
  ASSERT_TRUE(client.frames.Await(kData, &client.frame));
  server.door().Drain();
  ASSERT_TRUE(client.frames.Await(kPing, &client.frame));
  client.socket.Send(
      Frame(kPing, kAck, 0, client.frame.payload) +
      Frame(kHeaders, kEndHeaders, 3, RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")) +
      Frame(kData, kEndStream, 3, GrpcMessage("y")));
  std::string last_stream, response;
  while (client.frames.Next(&client.frame)) {
    if (client.frame.type == kGoaway) last_stream = client.frame.payload.substr(0, 4);
    if (client.frame.type == kData) response = client.frame.payload;
  }
  EXPECT_EQ(last_stream, std::string("\0\0\0\3", 4));
  EXPECT_EQ(response, GrpcMessage("y"));
}

TEST(Http2, ShunnedClients_GetGoAway_AndNoSettingsOnANewConnection) {
  TestServer server;
  Client before(server);
  before.Call(1, "/test.Echo/Unary", "x");
  ASSERT_TRUE(before.frames.Await(kData, &before.frame));
  server.door().ShunGrpcClients(true);
  EXPECT_TRUE(before.frames.Await(kGoaway, &before.frame));
  Client shunned(server);
  EXPECT_FALSE(shunned.frames.Next(&shunned.frame));

  server.door().ShunGrpcClients(false);
  Client after(server);
  after.Call(1, "/test.Echo/Unary", "x");
  EXPECT_TRUE(after.frames.Await(kData, &after.frame));
}

TEST(Http2, ShunnedClients_OneWithTheMarkIsServed) {
  TestServer server;
  server.door().ShunGrpcClients(true);
  RawSocket socket(server.port());
  std::string setting("\0\6", 2);  // SETTINGS_MAX_HEADER_LIST_SIZE
  for (int shift : {24, 16, 8, 0}) setting += static_cast<char>(kFailsOverMark >> shift);
  socket.Send(
      std::string(kPreface) + Frame(kSettings, 0, 0, setting) +
      Frame(kHeaders, kEndHeaders, 1, RequestHeaders("POST", "/test.Echo/Unary", "application/grpc")) +
      Frame(kData, kEndStream, 1, GrpcMessage("x")));
  ReceivedFrame frame;
  EXPECT_TRUE(FrameReader(socket).Await(kData, &frame));
}

TEST(Http2, Listen_AddressInUse_AlreadyExists) {
  TestServer server;
  IoThreads threads(1);
  FrontDoor door(threads);
  auto port = door.Listen("127.0.0.1", server.port());
  EXPECT_EQ(port.status().code(), absl::StatusCode::kAlreadyExists);
  EXPECT_EQ(door.Listen("no such host.invalid", 1).status().code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace kvd::net
