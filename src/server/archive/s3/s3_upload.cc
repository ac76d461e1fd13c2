#include "server/archive/s3/s3_upload.h"

#include <algorithm>
#include <sstream>
#include <utility>
#include <vector>

#include "base/strings.h"
#include "server/archive/s3/s3_download.h"
#include "server/archive/s3/xml.h"

namespace kvd::server::archive {
namespace {

constexpr uint64_t kMebibyte = 1 << 20;
constexpr uint64_t kUsualPartBytes = 8 * kMebibyte;
// The limits of S3.
constexpr uint64_t kMaxPartBytes = 5120 * kMebibyte;
constexpr size_t kMaxParts = 10'000;
// Leaves a reserve for a file that is larger than expected.
constexpr uint64_t kPlannedParts = 9'000;
// Amazon says that this request can take several minutes.
constexpr base::Nanos kCompleteLimit = std::chrono::minutes(10);
constexpr size_t kTailBytes = 256;
constexpr std::string_view kSseHeader = "x-amz-server-side-encryption";

// Cuts pieces of any size into parts of one size.
class PartReader {
 public:
  PartReader(ReadPiece next, size_t part_bytes) : next_(next), part_bytes_(part_bytes) {}

  absl::StatusOr<std::string> Next() {
    // Reads beyond the part, to learn whether it is the last one.
    while (!ended_ && buffer_.size() <= part_bytes_) {
      const absl::StatusOr<std::string> piece = next_();
      if (!piece.ok()) return piece.status();
      ended_ = piece->empty();
      buffer_.append(*piece);
    }
    const size_t size = std::min(buffer_.size(), part_bytes_);
    std::string part = std::exchange(buffer_, buffer_.substr(size));
    part.resize(size);
    return part;
  }
  // Whether the part that Next has returned is the last one.
  bool done() const { return ended_ && buffer_.empty(); }

 private:
  const ReadPiece next_;
  const size_t part_bytes_;
  std::string buffer_;
  bool ended_ = false;
};

// Only a response with an ETag shows that the data are stored: a web server says 200 to anything.
absl::StatusOr<net::PeerResponse> SendData(S3Client& client, S3Request request, std::string data) {
  request.body = std::move(data);
  request.check = [](const net::PeerResponse& response) {
    if (!response.headers.Get("ETag").empty()) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "the server does not speak the API; check the endpoint. Its response has no ETag");
  };
  return client.Send(std::move(request));
}

// The first request for a file.
S3Request NewFileRequest(const S3Location& location, const std::string& method, const std::string& path) {
  S3Request request(method, path);
  if (!location.sse.empty()) request.headers.Add(kSseHeader, location.sse);
  if (!location.sse_kms_key_id.empty())
    request.headers.Add("x-amz-server-side-encryption-aws-kms-key-id", location.sse_kms_key_id);
  return request;
}

absl::Status CheckEncrypted(const S3Client& client, const std::string& path,
                            const net::PeerResponse& response) {
  if (client.location().sse.empty() || !response.headers.Get(kSseHeader).empty()) return absl::OkStatus();
  return client.Error(path, "the store does not confirm the server-side encryption that the URL asks for");
}

absl::Status UploadWhole(S3Client& client, const std::string& path, std::string data) {
  const absl::StatusOr<net::PeerResponse> response =
      SendData(client, NewFileRequest(client.location(), "PUT", path), std::move(data));
  return response.ok() ? CheckEncrypted(client, path, *response) : response.status();
}

// Sends a request whose response is a document with the element `name`, and returns that element's text.
// `encrypted`, if not null, gets whether the response confirms server-side encryption.
absl::StatusOr<std::string> AskFor(S3Client& client, S3Request request, const char* name,
                                   bool* encrypted = nullptr) {
  std::string text;
  request.check = [&](const net::PeerResponse& response) {
    if (encrypted != nullptr) *encrypted = !response.headers.Get(kSseHeader).empty();
    pugi::xml_document document;
    if (absl::Status parsed = ParseXml(response.body, "", document); !parsed.ok()) return parsed;
    text = document.document_element().child_value(name);
    return text.empty() ? absl::InvalidArgumentError(base::StrCat("the response has no ", name))
                        : absl::OkStatus();
  };
  if (absl::Status sent = client.Send(std::move(request)).status(); !sent.ok()) return sent;
  return text;
}

class MultipartUpload {
 public:
  // `encrypted`: the store has confirmed server-side encryption for the upload. Otherwise each part must.
  MultipartUpload(S3Client& client, const std::string& path, std::string id, bool encrypted)
      : client_(client), path_(path), id_(std::move(id)), encrypted_(encrypted) {}

  absl::Status Send(std::string first, PartReader& reader) {
    absl::Status sent = SendPart(std::move(first));
    while (sent.ok() && !reader.done()) {
      absl::StatusOr<std::string> part = reader.Next();
      sent = part.ok() ? SendPart(*std::move(part)) : part.status();
    }
    return sent.ok() ? Complete() : sent;
  }

 private:
  absl::Status SendPart(std::string part) {
    if (etags_.size() == kMaxParts)
      return client_.Error(path_, "the file is larger than expected, and needs more than 10,000 parts");
    size_ += part.size();
    tail_ = part.substr(part.size() - std::min(part.size(), kTailBytes));
    S3Request request = Request("PUT");
    request.parameters.emplace_back("partNumber", base::StrCat(etags_.size() + 1));
    const absl::StatusOr<net::PeerResponse> response = SendData(client_, std::move(request), std::move(part));
    if (!response.ok()) return response.status();
    etags_.emplace_back(response->headers.Get("ETag"));
    return encrypted_ ? absl::OkStatus() : CheckEncrypted(client_, path_, *response);
  }

  absl::Status Complete() {
    pugi::xml_document document;
    pugi::xml_node parts = document.append_child("CompleteMultipartUpload");
    for (size_t i = 0; i < etags_.size(); ++i) {
      pugi::xml_node part = parts.append_child("Part");
      part.append_child("PartNumber").text().set(i + 1);
      part.append_child("ETag").text().set(etags_[i].c_str());
    }
    std::ostringstream body;
    document.save(body, "", pugi::format_raw | pugi::format_no_declaration);
    S3Request request = Request("POST");
    request.headers.Add("Content-Type", "application/xml");
    request.body = body.str();
    request.timeout = kCompleteLimit;
    absl::Status completed = AskFor(client_, std::move(request), "ETag").status();
    // If the response to an attempt was lost, the next attempt finds no such upload although the file is
    // there.
    if (absl::IsUnavailable(completed) && FileEndsWith(client_, path_, size_, tail_)) return absl::OkStatus();
    return completed;
  }

  S3Request Request(const std::string& method) const {
    S3Request request(method, path_);
    request.parameters.emplace_back("uploadId", id_);
    request.effort = S3Request::Effort::kTwice;
    return request;
  }

  S3Client& client_;
  const std::string& path_;
  const std::string id_;
  const bool encrypted_;
  std::vector<std::string> etags_;
  uint64_t size_ = 0;
  std::string tail_;  // the last bytes that were sent
};

}  // namespace

absl::StatusOr<uint64_t> PartBytesFor(uint64_t file_bytes) {
  if (file_bytes > kMaxParts * kMaxPartBytes) {
    return absl::OutOfRangeError(
        base::StrCat("a file of ", file_bytes, " bytes is larger than 10,000 parts of 5 GiB"));
  }
  return std::clamp((file_bytes / kPlannedParts / kMebibyte + 1) * kMebibyte, kUsualPartBytes, kMaxPartBytes);
}

absl::Status Upload(S3Client& client, const std::string& path, uint64_t expected_bytes, ReadPiece next) {
  const absl::StatusOr<uint64_t> part_bytes = PartBytesFor(expected_bytes);
  if (!part_bytes.ok()) return client.Error(path, base::FromAbsl(part_bytes.status().message()));
  PartReader reader(next, *part_bytes);
  absl::StatusOr<std::string> first = reader.Next();
  if (!first.ok()) return first.status();
  if (reader.done()) return UploadWhole(client, path, *std::move(first));

  S3Request begin = NewFileRequest(client.location(), "POST", path);
  begin.parameters.emplace_back("uploads", "");
  bool encrypted = false;
  const absl::StatusOr<std::string> id = AskFor(client, std::move(begin), "UploadId", &encrypted);
  if (!id.ok()) return id.status();
  absl::Status sent = MultipartUpload(client, path, *id, encrypted).Send(*std::move(first), reader);
  // The store has just failed, so more attempts would only delay the caller. Tidy aborts what is left.
  if (!sent.ok()) AbortUpload(client, path, *id, S3Request::Effort::kOnce).IgnoreError();
  return sent;
}

absl::Status AbortUpload(S3Client& client, const std::string& path, const std::string& upload_id,
                         S3Request::Effort effort) {
  S3Request request("DELETE", path);
  request.parameters.emplace_back("uploadId", upload_id);
  request.effort = effort;
  return client.Send(std::move(request)).status();
}

}  // namespace kvd::server::archive
