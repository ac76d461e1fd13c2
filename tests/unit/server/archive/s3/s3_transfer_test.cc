// The S3 target against a server on loopback whose responses each test writes. tests/conformance/recovery/s3.py runs
// the programs against a whole store.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "base/strings.h"
#include "net/http/http_wire.h"
#include "server/archive/s3/s3_upload.h"
#include "support/mem_file_system.h"

namespace kvd::server::archive {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr uint64_t kMiB = 1 << 20;

std::string Reply(int status, const std::string& body, const std::string& headers = "ETag: \"1\"\r\n") {
  return base::StrCat(net::HttpStatusLine(status), headers, "Content-Length: ", body.size(), "\r\n\r\n",
                      body);
}

std::string Page(const std::vector<std::string>& names, const std::string& fields) {
  std::string page = "<ListBucketResult>" + fields;
  for (const std::string& name : names) page += "<Contents><Key>t/" + name + "</Key></Contents>";
  return Reply(200, page + "</ListBucketResult>");
}

std::string More(const std::string& token) {
  return "<IsTruncated>true</IsTruncated><NextContinuationToken>" + token + "</NextContinuationToken>";
}

constexpr const char* kLast = "<IsTruncated>false</IsTruncated>";
constexpr const char* kCut = "<IsTruncated>true</IsTruncated>";

std::string Range(const std::string& range, const std::string& body, const std::string& etag = "1") {
  return Reply(206, body, "ETag: " + etag + "\r\nContent-Range: bytes " + range + "\r\n");
}

// The server takes one connection at a time.
class S3TransferTest : public ::testing::Test {
 protected:
  struct Seen {
    std::string line;  // the method and the target
    size_t body_bytes;
  };

  void SetUp() override {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    ASSERT_EQ(bind(listener_, reinterpret_cast<sockaddr*>(&address), size), 0);
    ASSERT_EQ(listen(listener_, 4), 0);
    ASSERT_EQ(getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &size), 0);
    url_ = base::StrCat("s3://b?endpoint=http://127.0.0.1:", ntohs(address.sin_port));
    server_ = std::thread([this] {
      for (int connection = 0; (connection = accept(listener_, nullptr, nullptr)) >= 0; close(connection)) {
        while (Serve(connection)) {
        }
      }
    });
  }
  void TearDown() override {
    target_.reset();
    shutdown(listener_, SHUT_RDWR);
    if (server_.joinable()) server_.join();
    close(listener_);
  }

  // A new target, whose requests get these responses in turn, and then the last one again. The server closes
  // the connection after a response that says so.
  Target& With(std::vector<std::string> responses, int attempts = 1) {
    target_.reset();
    TargetOptions options;
    options.s3.access_key_id = options.s3.secret_access_key = "key";
    options.s3.max_attempts = std::to_string(attempts);
    const std::lock_guard lock(mutex_);
    responses_ = std::move(responses);
    seen_.clear();
    target_ = OpenTarget(url_, fs_, options).value();
    return *target_;
  }
  std::vector<Seen> seen() {
    const std::lock_guard lock(mutex_);
    return seen_;
  }
  std::string Listed(std::vector<std::string> pages, const std::string& after = "") {
    const absl::StatusOr<std::vector<std::string>> names = With(std::move(pages)).Files("t", after);
    if (!names.ok()) return std::string(names.status().message());
    std::string all;
    for (const std::string& name : *names) all += name;
    return all;
  }
  std::string Read(std::vector<std::string> responses, int attempts = 1) {
    const absl::StatusOr<std::string> bytes = GetBytes(With(std::move(responses), attempts), "t/f", kMiB);
    return bytes.ok() ? *bytes : bytes.status().ToString();
  }
  static absl::Status PutZeros(Target& target, uint64_t bytes, uint64_t expected) {
    return target.PutSized("t/f", expected, [&]() -> absl::StatusOr<std::string> {
      const size_t size = std::min<uint64_t>(bytes, kMiB + 1);
      bytes -= size;
      return std::string(size, '\0');
    });
  }

  std::atomic<bool> interrupt_at_request_{false};

 private:
  bool Serve(int connection) {
    std::string input;
    std::string piece(1 << 16, '\0');
    const auto read_more = [&] {
      const ssize_t got = read(connection, piece.data(), piece.size());
      if (got > 0) input.append(piece, 0, static_cast<size_t>(got));
      return got > 0;
    };
    while (net::FindHttpHead(input).value_or(0) == 0) {
      if (!read_more()) return false;
    }
    const size_t head_bytes = *net::FindHttpHead(input);
    const net::HttpHead head = *net::ParseHttpRequestHead(input.substr(0, head_bytes));
    while (input.size() < head_bytes + head.content_length.value_or(0)) {
      if (!read_more()) return false;
    }
    const std::lock_guard lock(mutex_);
    const std::string& response = responses_[std::min(seen_.size(), responses_.size() - 1)];
    seen_.push_back({head.method + " " + head.target, input.size() - head_bytes});
    send(connection, response.data(), response.size(), MSG_NOSIGNAL);
    if (interrupt_at_request_) target_->Interrupt();
    return response.find("Connection: close") == std::string::npos;
  }

  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::string url_;
  base::MemFileSystem fs_;
  std::unique_ptr<Target> target_;
  std::thread server_;
  std::mutex mutex_;
  std::vector<std::string> responses_;
  std::vector<Seen> seen_;
};

TEST_F(S3TransferTest, List_InPages_IsWhole) {
  EXPECT_EQ(Listed({Page({"a"}, More("x&amp;y")), Page({}, More("z")), Page({"", "b&lt;", "c/d"}, kLast)}),
            "ab<");
  EXPECT_THAT(seen().at(1).line, HasSubstr("continuation-token=x%26y"));
}

TEST_F(S3TransferTest, List_WithoutToken_GoesOnAfterTheLastName) {
  EXPECT_EQ(Listed({Page({"a", "b"}, kCut), Page({"d"}, kLast)}, "c"), "d");
  EXPECT_EQ(seen().at(1).line, "GET /b?marker=t%2Fc&prefix=t%2F");
  EXPECT_EQ(Listed({Page({"a"}, std::string(kCut) + "<KeyCount>1</KeyCount>"), Page({"b"}, kLast)}), "ab");
  EXPECT_THAT(seen().at(1).line, HasSubstr("start-after=t%2Fa"));
}

TEST_F(S3TransferTest, List_WhosePageIsFullOrSilent_IsAskedAgain) {
  EXPECT_EQ(Listed({Page({"a", "b"}, std::string(kLast) + "<MaxKeys>2</MaxKeys>"), Page({"c"}, kLast)}),
            "abc");
  EXPECT_EQ(Listed({Page({"a"}, ""), Page({"b"}, ""), Page({}, "")}), "ab");
}

TEST_F(S3TransferTest, List_ThatIsNotWhole_IsAnError) {
  EXPECT_THAT(Listed({Page({"a"}, kCut)}), HasSubstr("repeats t/a"));
  EXPECT_THAT(Listed({Page({"a"}, More("x")), Page({"a"}, kLast)}), HasSubstr("repeats t/a"));
  EXPECT_THAT(Listed({Page({}, More("x")), Page({}, More("y")), Page({}, More("x"))}),
              HasSubstr("goes in circles"));
  EXPECT_THAT(Listed({Page({"a"}, kCut), Page({}, kCut)}), HasSubstr("no way to go on"));
  EXPECT_THAT(Listed({Page({"c", "a"}, kCut), Page({}, kLast)}), HasSubstr("no way to go on"));
  EXPECT_THAT(Listed({Page({"a"}, std::string(kLast) + "<KeyCount>2</KeyCount>")}), HasSubstr("announces 2"));
  EXPECT_THAT(Listed({Reply(200, std::string("<ListBucketResult>") + kLast + "<Contents>")}),
              HasSubstr("cut off"));
  EXPECT_THAT(
      Listed({Reply(200, "<ListBucketResult><Contents><Key>u/a</Key></Contents></ListBucketResult>")}),
      HasSubstr("foreign name"));
  for (const char* body : {"welcome", "<html>welcome</html>", "<ListAllMyBucketsResult/>"}) {
    EXPECT_THAT(Listed({Reply(200, body)}), HasSubstr("check the endpoint")) << body;
  }
  EXPECT_THAT(Listed({Reply(200, "")}), HasSubstr("cut off"));
}

TEST_F(S3TransferTest, Download_InShortRanges_IsWhole) {
  EXPECT_EQ(Read({Range("0-1/5", "ab"), Range("2-4/5", "cde")}), "abcde");
  EXPECT_EQ(Read({Reply(206, "ab"), Reply(206, "cde"), Reply(416, "")}), "abcde");
  EXPECT_EQ(Read({Reply(200, "<Error><Code>data</Code></Error>")}), "<Error><Code>data</Code></Error>");
  EXPECT_EQ(Read({Reply(416, "")}), "");
}

TEST_F(S3TransferTest, Download_ThatIsNotWhole_IsAnError) {
  const std::string first = Range("0-1/5", "ab");
  EXPECT_THAT(Read({Range("0-4/5", "ab")}), HasSubstr("Content-Range"));
  EXPECT_THAT(Read({first}), HasSubstr("Content-Range"));
  EXPECT_THAT(Read({first, Reply(416, "")}), HasSubstr("has changed"));
  EXPECT_THAT(Read({first, Range("2-4/5", "CDE", "2")}), HasSubstr("has changed"));
  EXPECT_THAT(Read({first, Reply(200, "abcde")}), HasSubstr("ignores the range"));
  EXPECT_THAT(Read({Reply(206, "")}), HasSubstr("no data"));
  EXPECT_THAT(Read({Reply(200, "welcome", "")}), HasSubstr("check the endpoint"));
  EXPECT_THAT(Read({"HTTP/1.1 200 OK\r\nETag: 1\r\nConnection: close\r\n\r\nab"}), HasSubstr("no length"));
}

TEST_F(S3TransferTest, Download_OnABrokenConnection_IsRepeated) {
  const std::string cut = "HTTP/1.1 200 OK\r\nETag: 1\r\nContent-Length: 5\r\nConnection: close\r\n\r\nab";
  EXPECT_THAT(Read({cut}), HasSubstr("UNAVAILABLE"));
  EXPECT_EQ(Read({cut, Range("0-4/5", "abcde")}, 2), "abcde");
}

TEST_F(S3TransferTest, Status404_MeansAMissingFileOnlyIfTheStoreSaysSo) {
  EXPECT_THAT(Read({Reply(404, "<Error><Code>NoSuchKey</Code></Error>")}), HasSubstr("NOT_FOUND"));
  EXPECT_THAT(Read({Reply(404, "<Error><Code>NoSuchBucket</Code></Error>")}), HasSubstr("UNAVAILABLE"));
  EXPECT_FALSE(With({Reply(404, "<html/>")}).Remove("t/f").ok());
}

TEST_F(S3TransferTest, Remove_OfALockedFile_IsPermissionDenied) {
  for (const int status : {400, 403, 409}) {
    EXPECT_TRUE(absl::IsPermissionDenied(
        With({Reply(status, "<Error><Code>Locked</Code></Error>")}, 8).Remove("t/f")));
    EXPECT_EQ(seen().size(), 1U);
  }
}

TEST_F(S3TransferTest, Upload_OfAHugeFile_HasLargerParts) {
  Target& target = With({Reply(200, "<R><UploadId>u</UploadId><ETag>1</ETag></R>")});
  ASSERT_TRUE(PutZeros(target, 23 * kMiB, 100'000'000'000).ok());
  const std::vector<Seen> all = seen();
  ASSERT_EQ(all.size(), 5U);
  EXPECT_THAT((std::vector{all[1].body_bytes, all[2].body_bytes, all[3].body_bytes}),
              ElementsAre(11 * kMiB, 11 * kMiB, kMiB));
}

TEST_F(S3TransferTest, Upload_BeyondTheLimitOfS3_IsRefusedBeforeItBegins) {
  EXPECT_THAT(PutZeros(With({Reply(200, "")}), kMiB, uint64_t{1} << 50).ToString(),
              HasSubstr("10,000 parts"));
  EXPECT_TRUE(seen().empty());
}

TEST_F(S3TransferTest, Upload_ThatIsNotCompleted_FailsAndIsAborted) {
  const std::string ok = Reply(200, "<R><UploadId>u</UploadId></R>");
  Target& target = With({ok, ok, ok, Reply(404, "<Error><Code>NoSuchUpload</Code></Error>"),
                         Reply(404, "<Error><Code>NoSuchKey</Code></Error>")});
  const absl::Status put = PutZeros(target, 9 * kMiB, 0);
  EXPECT_TRUE(absl::IsUnavailable(put)) << put;
  EXPECT_EQ(seen().back().line, "DELETE /b/t/f?uploadId=u");
}

TEST_F(S3TransferTest, Upload_WithoutETag_IsAnError) {
  EXPECT_THAT(PutBytes(With({Reply(200, "welcome", "")}), "t/f", "x").ToString(), HasSubstr("no ETag"));
}

TEST_F(S3TransferTest, Interrupt_EndsACallAndItsRetries) {
  interrupt_at_request_ = true;
  for (const std::string& response : {std::string(), Reply(503, "", "Retry-After: 20\r\n")}) {
    Target& target = With({response}, 1000);
    EXPECT_TRUE(absl::IsCancelled(target.Remove("t/f")));
    EXPECT_TRUE(absl::IsCancelled(target.Remove("t/f")));
    EXPECT_EQ(seen().size(), 1U);
  }
}

TEST(S3Parts, AnyFile_FitsIntoTenThousand) {
  EXPECT_EQ(PartBytesFor(0).value(), 8 * kMiB);
  for (uint64_t bytes = 1'000'000'000; bytes < 50'000'000'000'000; bytes += bytes / 7) {
    EXPECT_GE(PartBytesFor(bytes).value() * 10'000, bytes + bytes / 20);
    EXPECT_LE(PartBytesFor(bytes).value(), 5120 * kMiB);
  }
}

TEST(S3Retry, Pauses_DoubleUpToALimitAndVary) {
  base::Random random(1);
  for (const auto& [failures, limit_ms] : {std::pair{1, 100}, {2, 200}, {6, 3200}, {7, 5000}, {2000, 5000}}) {
    std::set<base::Nanos> pauses;
    for (int i = 0; i < 50; ++i) pauses.insert(RetryPause(failures, random));
    EXPECT_GT(pauses.size(), 40U);
    EXPECT_GE(*pauses.begin(), std::chrono::milliseconds(limit_ms / 2));
    EXPECT_LE(*pauses.rbegin(), std::chrono::milliseconds(limit_ms));
  }
}

}  // namespace
}  // namespace kvd::server::archive
