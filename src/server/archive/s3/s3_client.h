// Sends requests to one bucket. It signs them, follows redirects, and repeats them with exponential backoff
// and jitter after errors that may pass.
//
// Thread-compatible, except for Interrupt.
// Errors: kNotFound if the store says that the key does not exist; kPermissionDenied if it refuses the
// credentials or a deletion, or there are no credentials; kCancelled after Interrupt; kUnavailable for all
// others. The text names the archive, the request and the store's reason.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/random.h"
#include "net/http/http_types.h"
#include "server/archive/s3/aws_credentials.h"
#include "server/archive/s3/aws_http.h"
#include "server/archive/s3/s3_location.h"

namespace kvd::server::archive {

struct AwsError;

struct S3Request {
  S3Request(std::string http_method, std::string file_path)
      : method(std::move(http_method)), path(std::move(file_path)) {}

  std::string method;
  std::string path;  // of a file, without the prefix; empty for the bucket
  std::vector<std::pair<std::string, std::string>> parameters;
  net::HttpFields headers;
  std::string body;
  base::Nanos timeout = std::chrono::seconds(60);  // of one attempt, as in net::HttpCallOptions
  enum class Effort {
    kOnce,
    kNormal,
    kTwice,  // twice the normal number of attempts: a failure would discard a long transfer
  } effort = Effort::kNormal;
  // Judges a response with status 2xx, or 416 for a range. After kUnavailable the request is repeated. Any
  // other error is final.
  std::function<absl::Status(const net::PeerResponse&)> check;
};

class S3Client {
 public:
  // `url` names the archive in messages. `credentials` may use `http`. REQUIRES: attempts >= 1.
  S3Client(std::string url, S3Location location, std::unique_ptr<AwsHttp> http, CredentialSource credentials,
           int attempts);

  const std::string& url() const { return url_; }
  const S3Location& location() const { return location_; }

  absl::StatusOr<net::PeerResponse> Send(S3Request request);
  // An error in the form of this class, for what a caller finds wrong with the file or directory `path`.
  absl::Status Error(std::string_view path, std::string_view text) const;
  // Any thread.
  void Interrupt() { http_->Interrupt(); }

 private:
  struct Progress;
  struct Failure;

  absl::StatusOr<net::PeerResponse> Attempt(Progress& progress, Failure& failure);
  void Diagnose(const net::PeerResponse& response, const AwsError& error, Progress& progress,
                Failure& failure);
  bool Redirect(const net::PeerResponse& response, const std::string& region, Progress& progress);

  const std::string url_;
  S3Location location_;
  const std::unique_ptr<AwsHttp> http_;
  CredentialCache credentials_;
  const int attempts_;
  base::Random random_;
};

// The pause after `failures` failed attempts: between half and all of a limit that doubles from 0.1 s to 5 s.
base::Nanos RetryPause(int failures, base::Random& random);

}  // namespace kvd::server::archive
