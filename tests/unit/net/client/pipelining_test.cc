// HttpClient::CallAll against a real server.
#include <gtest/gtest.h>

#include <future>
#include <string>
#include <vector>

#include "net/client/http_client.h"
#include "unit/net/test_server.h"

namespace kvd::net {
namespace {

class Pipelining : public testing::Test {
 protected:
  ~Pipelining() override {
    client_.Stop();
    threads_.Stop();
  }
  // The bodies of the responses.
  absl::StatusOr<std::vector<std::string>> Post(const std::vector<PeerRequest>& requests,
                                                HttpCallOptions options) {
    std::promise<absl::StatusOr<std::vector<PeerResponse>>> result;
    client_.CallAll("http://127.0.0.1:" + std::to_string(server_.port()), requests, options,
                    [&result](auto responses) { result.set_value(std::move(responses)); });
    const absl::StatusOr<std::vector<PeerResponse>> responses = result.get_future().get();
    if (!responses.ok()) return responses.status();
    std::vector<std::string> bodies;
    for (const PeerResponse& response : *responses) bodies.push_back(response.body);
    return bodies;
  }
  static PeerRequest Echo(std::string body) { return {"POST", "/post", {}, {}, std::move(body)}; }
  static PeerRequest Hanging() { return {"POST", "/wait", {}, {}, {}}; }

  TestServer server_;
  IoThreads threads_{1};
  HttpClient client_{threads_.thread(0)};
};

TEST_F(Pipelining, ManyRequests_AnsweredInOrderOnOneConnection) {
  std::vector<PeerRequest> requests;
  std::vector<std::string> bodies;
  for (size_t i = 0; i < 256; ++i) requests.push_back(Echo(bodies.emplace_back(i, 'x')));
  for (int i = 0; i < 2; ++i)
    EXPECT_EQ(Post(requests, {.further_timeout = std::chrono::minutes(1)}).value(), bodies);
  EXPECT_EQ(server_.door().connections(), 1u);
}

TEST_F(Pipelining, OneRequestHangs_EarlierResponsesArrive_AndNoLaterCallGetsItsResponse) {
  EXPECT_EQ(Post({Echo("a"), Hanging(), Echo("b")}, {.timeout = std::chrono::hours(1)}).value(),
            std::vector<std::string>{"a"});
  EXPECT_EQ(Post({Echo("c")}, {}).value(), std::vector<std::string>{"c"});
  EXPECT_TRUE(absl::IsDeadlineExceeded(
      Post({Hanging(), Echo("d")}, {.timeout = std::chrono::milliseconds(50)}).status()));
}

}  // namespace
}  // namespace kvd::net
