#include "server/archive/s3/s3_client.h"

#include <algorithm>
#include <initializer_list>
#include <optional>

#include "absl/strings/numbers.h"
#include "base/backoff.h"
#include "base/strings.h"
#include "net/http/http_wire.h"
#include "server/archive/s3/aws_signature.h"
#include "server/archive/s3/xml.h"

namespace kvd::server::archive {
namespace {

constexpr base::Nanos kFirstPause = std::chrono::milliseconds(100);
constexpr base::Nanos kLongestPause = std::chrono::seconds(5);
constexpr uint32_t kLongestRetryAfterSeconds = 20;
// An attempt that times out takes long, so fewer of them are made.
constexpr int kMaxTimeouts = 3;
constexpr int kMaxRedirects = 5;
// A refusal without a known cause fetches credentials at most so often.
constexpr base::Nanos kRenewalInterval = std::chrono::seconds(10);
constexpr int kRangeNotSatisfiable = 416;

bool IsOneOf(std::string_view code, std::initializer_list<std::string_view> codes) {
  return std::find(codes.begin(), codes.end(), code) != codes.end();
}

// BadDigest, IncompleteBody and XAmzContentSHA256Mismatch mean that the body was damaged on its way.
bool IsTransientCode(std::string_view code) {
  return IsOneOf(code,
                 {"InternalError", "ServiceUnavailable", "SlowDown", "Throttling", "ThrottlingException",
                  "RequestLimitExceeded", "RequestTimeout", "OperationAborted", "ConditionalRequestConflict",
                  "BadDigest", "IncompleteBody", "XAmzContentSHA256Mismatch"});
}

bool IsExpiredCode(std::string_view code) {
  return IsOneOf(code, {"ExpiredToken", "TokenRefreshRequired"});
}

bool IsCredentialsCode(std::string_view code) {
  return IsExpiredCode(code) ||
         IsOneOf(code, {"InvalidToken", "InvalidTokenId", "InvalidAccessKeyId", "SignatureDoesNotMatch"});
}

}  // namespace

// The state of one request across its attempts.
struct S3Client::Progress {
  S3Request request;
  net::PeerRequest wire;                 // has the body
  std::optional<WebAddress> redirected;  // where the store has sent this request
  int redirects = 0;
  bool renewed = false;  // the credentials were fetched again for it
};

// What follows from a failed attempt.
struct S3Client::Failure {
  enum class Next { kGiveUp, kRepeatAfterPause, kRepeatNow } next = Next::kGiveUp;
  absl::StatusCode code = absl::StatusCode::kUnavailable;
  base::Nanos shortest_pause{0};
};

S3Client::S3Client(std::string url, S3Location location, std::unique_ptr<AwsHttp> http,
                   CredentialSource credentials, int attempts)
    : url_(std::move(url)),
      location_(std::move(location)),
      http_(std::move(http)),
      credentials_(std::move(credentials), base::SystemClock()),
      attempts_(attempts),
      random_(base::SystemSeed()) {}

absl::Status S3Client::Error(std::string_view path, std::string_view text) const {
  return absl::UnavailableError(base::StrCat(url_, ": ", path, path.empty() ? "" : ": ", text));
}

absl::StatusOr<net::PeerResponse> S3Client::Send(S3Request request) {
  const int attempts = request.effort == S3Request::Effort::kOnce    ? 1
                       : request.effort == S3Request::Effort::kTwice ? 2 * attempts_
                                                                     : attempts_;
  if (request.method == "PUT" || !request.body.empty()) {
    // A bucket with Object Lock takes no upload without it.
    if (const std::string md5 = ContentMd5(request.body); !md5.empty())
      request.headers.Add("Content-MD5", md5);
  }
  Progress progress{std::move(request), {}, std::nullopt};
  progress.wire.method = progress.request.method;
  progress.wire.query = EncodeQuery(progress.request.parameters);
  progress.wire.body = std::move(progress.request.body);
  int failures = 0;
  int timeouts = 0;
  while (true) {
    Failure failure;
    absl::StatusOr<net::PeerResponse> response = Attempt(progress, failure);
    if (response.ok() || absl::IsCancelled(response.status())) return response;
    if (failure.next == Failure::Next::kRepeatNow)
      continue;  // after a redirect or a renewal, which are limited
    ++failures;
    if (absl::IsDeadlineExceeded(response.status())) ++timeouts;
    if (failure.next == Failure::Next::kGiveUp || failures >= attempts || timeouts >= kMaxTimeouts) {
      const std::string& path = progress.request.path;
      return absl::Status(failure.code,
                          base::StrCat(url_, ": ", progress.request.method, " ",
                                       path.empty() ? "of the list" : path, ": ", response.status().message(),
                                       failures > 1 ? base::StrCat(" (", failures, " attempts)") : ""));
    }
    const base::Nanos pause = std::max(RetryPause(failures, random_), failure.shortest_pause);
    if (absl::Status paused = http_->Pause(pause); !paused.ok()) return paused;
  }
}

absl::StatusOr<net::PeerResponse> S3Client::Attempt(Progress& progress, Failure& failure) {
  const auto failed = [&failure](const absl::Status& status) {
    if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status))
      failure.next = Failure::Next::kRepeatAfterPause;
    if (absl::IsPermissionDenied(status)) failure.code = status.code();
    return status;
  };
  const absl::StatusOr<AwsCredentials> credentials = credentials_.Get();
  if (!credentials.ok()) return failed(credentials.status());
  const S3Request& request = progress.request;
  const WebAddress address = progress.redirected.value_or(location_.AddressOf(request.path));
  progress.wire.path = address.path;
  progress.wire.headers = request.headers;
  SignRequest(progress.wire, address.server.Authority(), *credentials, location_.region,
              absl::FromUnixNanos(base::SystemClock().Wall().count()));
  absl::StatusOr<net::PeerResponse> response =
      http_->Call(address, progress.wire, request.timeout, AwsHttp::Route::kByProxySettings);
  if (!response.ok()) return failed(response.status());

  const bool is_download = !request.headers.Get("Range").empty();
  const bool accepted =
      response->status / 100 == 2 || (is_download && response->status == kRangeNotSatisfiable);
  // An error can come with status 200, if the store notices it after it has sent the head.
  const AwsError error = accepted && is_download ? AwsError() : ErrorOf(*response);
  if (accepted && error.code.empty()) {
    const absl::Status checked = request.check ? request.check(*response) : absl::OkStatus();
    if (!checked.ok()) return failed(checked);
    return response;
  }
  Diagnose(*response, error, progress, failure);
  std::string text = Describe(*response, error);
  const std::string region =
      FirstSet({std::string(response->headers.Get("x-amz-bucket-region")), error.region});
  if (!region.empty() && region != location_.region)
    base::StrAppend(&text, "; the bucket is in the region ", OneLine(region));
  if (const std::string_view to = response->headers.Get("Location"); !to.empty()) {
    base::StrAppend(&text, "; Location: ", OneLine(to.substr(0, to.find('?'))));
  }
  if (Redirect(*response, region, progress)) failure.next = Failure::Next::kRepeatNow;
  return absl::UnavailableError(text);
}

void S3Client::Diagnose(const net::PeerResponse& response, const AwsError& error, Progress& progress,
                        Failure& failure) {
  const int status = response.status;
  if (IsTransientStatus(status) || IsTransientCode(error.code)) {
    failure.next = Failure::Next::kRepeatAfterPause;
    if (uint32_t seconds = 0; absl::SimpleAtoi(base::ToAbsl(response.headers.Get("Retry-After")), &seconds)) {
      failure.shortest_pause = std::chrono::seconds(std::min(seconds, kLongestRetryAfterSeconds));
    }
  } else if (status == 401 || status == 403 || IsCredentialsCode(error.code)) {
    failure.code = absl::StatusCode::kPermissionDenied;
    const base::Nanos min_age = IsCredentialsCode(error.code) ? base::Nanos(0) : kRenewalInterval;
    if (!std::exchange(progress.renewed, true)) {
      if (credentials_.Invalidate(min_age)) failure.next = Failure::Next::kRepeatNow;
    } else if (IsExpiredCode(error.code) && credentials_.Invalidate(min_age)) {
      failure.next = Failure::Next::kRepeatAfterPause;  // the program that renews them may be late
    }
  } else if (status == 404) {
    // A missing bucket, or the page of a web server, says nothing about the file.
    const bool no_key = error.code == "NoSuchKey" || error.code == "NotFound" || response.body.empty();
    if (no_key && !progress.request.path.empty() && progress.request.method != "PUT" &&
        progress.request.method != "POST") {
      failure.code = absl::StatusCode::kNotFound;
    }
  } else if (progress.request.method == "DELETE" && status / 100 == 4) {
    failure.code = absl::StatusCode::kPermissionDenied;  // stores differ in the status for a locked object
  }
}

// Returns whether the request is to be sent again at once. The region stays for later requests.
bool S3Client::Redirect(const net::PeerResponse& response, const std::string& region, Progress& progress) {
  const int status = response.status;
  // 302 and 303 do not ask for the same request again. They usually lead to a login page.
  const bool moved = status == 301 || status == 307 || status == 308;
  if ((!moved && status != 400) || progress.redirects == kMaxRedirects) return false;
  std::optional<WebAddress> to;
  if (const std::string_view text = response.headers.Get("Location"); moved && !text.empty()) {
    const WebAddress from = progress.redirected.value_or(location_.AddressOf(progress.request.path));
    absl::StatusOr<WebAddress> parsed =
        ParseWebAddress(base::StrCat(text.starts_with('/') ? from.Origin() : "", text));
    std::string path;
    if (!parsed.ok() || (from.server.Secure() && !parsed->server.Secure()) ||
        !net::PercentDecode(parsed->path, &path))
      return false;
    parsed->path = UriEncode(FirstSet({path, "/"}), true);
    to = *std::move(parsed);
  }
  // Another region is of no use while the endpoint stays one that says "moved".
  const bool region_helps = !moved || to || location_.default_endpoint;
  const bool new_region = region_helps && region != location_.region && location_.MoveTo(region);
  if (!to && !new_region) return false;
  if (to) progress.redirected = std::move(to);
  ++progress.redirects;
  return true;
}

base::Nanos RetryPause(int failures, base::Random& random) {
  const base::Nanos limit = base::Backoff{kFirstPause, kLongestPause}.Nth(failures - 1);
  const auto nanos = static_cast<uint64_t>(limit.count());
  return base::Nanos(random.Between(nanos / 2, nanos));
}

}  // namespace kvd::server::archive
