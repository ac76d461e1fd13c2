#include "server/archive/s3/s3_download.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

constexpr uint64_t kRangeBytes = 8 << 20;

struct FileRange {
  std::string bytes;
  std::optional<uint64_t> file_size;  // if the store has said it
  std::string etag;
};

// Finds the file's size in the response to a request for the bytes from `offset` on.
absl::Status CheckRange(const net::PeerResponse& response, uint64_t offset,
                        std::optional<uint64_t>& file_size) {
  const net::HttpFields& headers = response.headers;
  // "bytes FIRST-LAST/SIZE", or with status 416 "bytes */SIZE". SIZE may be "*".
  const std::vector<std::string> range =
      absl::StrSplit(base::ToAbsl(headers.Get("Content-Range")), absl::ByAnyChar(" -/"), absl::SkipEmpty());
  file_size.reset();
  if (uint64_t size = 0; !range.empty() && absl::SimpleAtoi(range.back(), &size)) file_size = size;
  if (response.status == 416) {
    if (file_size.value_or(offset) != offset)
      return absl::UnavailableError("the store refuses a range within the file");
    file_size = offset;
    return absl::OkStatus();
  }
  if (response.status == 200 && range.empty()) {  // the whole file
    if (headers.Get("ETag").empty()) {
      return absl::InvalidArgumentError(
          "the server does not speak the API; check the endpoint. Its response has no ETag");
    }
    if (offset > 0) return absl::UnavailableError("the store ignores the range");
    if (headers.Get("Content-Length").empty() && headers.Get("Transfer-Encoding").empty()) {
      return absl::UnavailableError("the response has no length, so it may be cut off");
    }
    file_size = response.body.size();
    return absl::OkStatus();
  }
  if (response.body.empty()) return absl::UnavailableError("the response has no data");
  if (range.empty()) return absl::OkStatus();
  uint64_t first = 0;
  uint64_t last = 0;
  if (range.size() != 4 || !absl::SimpleAtoi(range[1], &first) || !absl::SimpleAtoi(range[2], &last) ||
      first != offset || last + 1 != offset + response.body.size() || last >= file_size.value_or(last + 1)) {
    return absl::UnavailableError(base::StrCat("the response has ", response.body.size(),
                                               " bytes for the offset ", offset,
                                               ", but its Content-Range is ", headers.Get("Content-Range")));
  }
  return absl::OkStatus();
}

absl::StatusOr<FileRange> ReadRange(S3Client& client, const std::string& path, uint64_t offset) {
  FileRange range;
  S3Request request("GET", path);
  request.headers.Add("Range", base::StrCat("bytes=", offset, "-", offset + kRangeBytes - 1));
  if (offset > 0) request.effort = S3Request::Effort::kTwice;
  request.check = [&](const net::PeerResponse& response) {
    return CheckRange(response, offset, range.file_size);
  };
  absl::StatusOr<net::PeerResponse> response = client.Send(std::move(request));
  if (!response.ok()) return response.status();
  if (response->status == 416) return range;
  range.etag = std::string(response->headers.Get("ETag"));
  range.bytes = std::move(response->body);
  return range;
}

}  // namespace

absl::Status Download(S3Client& client, const std::string& path, WritePiece sink) {
  std::optional<uint64_t> file_size;
  std::string etag;
  // A short range proves nothing. Without a size, the file ends where the store refuses the next range.
  for (uint64_t offset = 0; !file_size || offset < *file_size;) {
    const absl::StatusOr<FileRange> range = ReadRange(client, path, offset);
    if (!range.ok()) return range.status();
    const bool other_size = file_size && range->file_size && *file_size != *range->file_size;
    if (other_size || (!etag.empty() && !range->etag.empty() && etag != range->etag)) {
      return client.Error(path, "the file has changed while it was read");
    }
    if (range->file_size) file_size = range->file_size;
    if (etag.empty()) etag = range->etag;
    if (range->bytes.empty()) continue;  // at the end, so the size is known now
    if (absl::Status taken = sink(range->bytes); !taken.ok()) return taken;
    offset += range->bytes.size();
  }
  return absl::OkStatus();
}

bool FileEndsWith(S3Client& client, const std::string& path, uint64_t size, std::string_view tail) {
  const absl::StatusOr<FileRange> range = ReadRange(client, path, size - tail.size());
  return range.ok() && range->file_size == size && range->bytes == tail;
}

}  // namespace kvd::server::archive
