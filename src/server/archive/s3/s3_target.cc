#include "server/archive/s3/s3_target.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/archive/s3/credential_sources.h"
#include "server/archive/s3/s3_client.h"
#include "server/archive/s3/s3_download.h"
#include "server/archive/s3/s3_listing.h"
#include "server/archive/s3/s3_upload.h"
#include "server/archive/s3/xml.h"

namespace kvd::server::archive {
namespace {

// Their pauses add up to between 6 and 11 s.
constexpr int kDefaultAttempts = 8;
constexpr int kMostAttempts = 1000;

class S3Target final : public Target {
 public:
  explicit S3Target(std::unique_ptr<S3Client> client) : client_(std::move(client)) {}

  const std::string& url() const override { return client_->url(); }
  void Interrupt() override { client_->Interrupt(); }

  absl::StatusOr<std::vector<std::string>> Directories() override { return ListDirectories(*client_); }
  absl::StatusOr<std::vector<std::string>> Files(const std::string& directory,
                                                 const std::string& after) override {
    return ListFiles(*client_, directory, after);
  }
  absl::Status Put(const std::string& path, ReadPiece next) override {
    return Upload(*client_, path, 0, next);
  }
  absl::Status PutSized(const std::string& path, uint64_t bytes, ReadPiece next) override {
    return Upload(*client_, path, bytes, next);
  }
  absl::Status Get(const std::string& path, WritePiece sink) override {
    return Download(*client_, path, sink);
  }

  absl::Status Remove(const std::string& path) override {
    S3Request request("DELETE", path);
    request.check = [](const net::PeerResponse& response) {
      pugi::xml_document document;
      return response.body.empty() ? absl::OkStatus() : ParseXml(response.body, "", document);
    };
    const absl::Status removed = client_->Send(std::move(request)).status();
    return absl::IsNotFound(removed) ? absl::OkStatus() : removed;
  }

  // Aborts the uploads that others have not finished. They only take space, and not every store or policy
  // allows these requests. So a failure does not stop the archive.
  absl::Status Tidy(const std::string& directory) override {
    const absl::StatusOr<std::vector<UnfinishedUpload>> uploads = ListUploads(*client_, directory);
    absl::Status tidied = uploads.status();
    for (const UnfinishedUpload& upload : uploads.value_or(std::vector<UnfinishedUpload>())) {
      tidied.Update(AbortUpload(*client_, upload.path, upload.id, S3Request::Effort::kOnce));
    }
    if (absl::IsCancelled(tidied)) return tidied;
    if (!tidied.ok()) {
      KVD_LOG(kWarn, "cannot abort unfinished uploads; a lifecycle rule of the bucket can do it",
              {"error", tidied});
    }
    return absl::OkStatus();
  }

 private:
  const std::unique_ptr<S3Client> client_;
};

absl::StatusOr<int> AttemptsOf(const S3Access& access, const AwsProfile& profile) {
  const std::string text = FirstSet({access.max_attempts, profile.Get("max_attempts")});
  int attempts = kDefaultAttempts;
  if (text.empty() || (absl::SimpleAtoi(text, &attempts) && attempts >= 1 && attempts <= kMostAttempts))
    return attempts;
  return absl::InvalidArgumentError(base::StrCat("AWS_MAX_ATTEMPTS or max_attempts is \"", text,
                                                 "\", and must be a number from 1 to ", kMostAttempts));
}

}  // namespace

absl::StatusOr<std::unique_ptr<Target>> MakeS3Target(std::string_view url, const S3Access& access,
                                                     base::FileSystem& fs) {
  // With keys in the environment, a file in the home directory cannot send them to another endpoint.
  const absl::StatusOr<AwsProfile> profile =
      access.access_key_id.empty() ? ReadProfile(fs, access) : AwsProfile();
  if (!profile.ok()) return profile.status();
  absl::StatusOr<S3Location> location = ParseS3Url(url, access, *profile);
  if (!location.ok()) return location.status();
  const absl::StatusOr<int> attempts = AttemptsOf(access, *profile);
  if (!attempts.ok()) return attempts.status();
  absl::StatusOr<std::unique_ptr<AwsHttp>> http =
      AwsHttp::Create(FirstSet({access.ca_bundle, profile->Get("ca_bundle")}),
                      {access.http_proxy, access.https_proxy, access.no_proxy});
  if (!http.ok()) return http.status();
  if (absl::Status usable = (*http)->Check(location->AddressOf(""), AwsHttp::Route::kByProxySettings);
      !usable.ok())
    return usable;
  absl::StatusOr<CredentialSource> credentials =
      FindCredentialSource(access, *profile, location->region, fs, **http);
  if (!credentials.ok()) return credentials.status();
  return std::make_unique<S3Target>(std::make_unique<S3Client>(
      std::string(url), *std::move(location), *std::move(http), *std::move(credentials), *attempts));
}

}  // namespace kvd::server::archive
