// Signatures, URLs, profiles and the renewal of credentials. Nothing here makes a connection.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "server/archive/s3/aws_signature.h"
#include "server/archive/s3/credential_sources.h"
#include "server/archive/s3/s3_target.h"
#include "support/mem_file_system.h"

namespace kvd::server::archive {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using Variables = std::map<std::string, std::string>;

S3Access AccessOf(Variables variables) {
  return S3AccessFrom([&](const char* name) { return variables[name]; });
}

// The examples in Amazon's documentation of signature version 4 for S3.
std::string Signature(net::PeerRequest request) {
  const AwsCredentials keys{"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""};
  SignRequest(request, "examplebucket.s3.amazonaws.com", keys, "us-east-1",
              absl::FromCivil(absl::CivilDay(2013, 5, 24), absl::UTCTimeZone()));
  const std::string authorization(request.headers.Get("Authorization"));
  return authorization.substr(authorization.rfind('=') + 1);
}

TEST(AwsSignature, IsThatOfAmazonsExamples) {
  net::PeerRequest object;
  object.path = "/test.txt";
  object.headers.Add("Range", "bytes=0-9");
  EXPECT_EQ(Signature(object), "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
  net::PeerRequest put;
  put.method = "PUT";
  put.path = UriEncode("/test$file.text", true);
  put.headers.Add("Date", "Fri, 24 May 2013 00:00:00 GMT");
  put.headers.Add("x-amz-storage-class", "REDUCED_REDUNDANCY");
  put.body = "Welcome to Amazon S3.";
  EXPECT_EQ(Signature(put), "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
  net::PeerRequest list;
  list.query = EncodeQuery({{"prefix", "J"}, {"max-keys", "2"}});
  EXPECT_EQ(Signature(list), "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
  net::PeerRequest lifecycle;
  lifecycle.query = EncodeQuery({{"lifecycle", ""}});
  EXPECT_EQ(Signature(lifecycle), "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543");
}

std::string FileUrl(const S3Location& location) {
  const WebAddress address = location.AddressOf("t/f");
  return address.Origin() + address.path;
}

std::string FileUrl(const std::string& url, const Variables& variables = {}) {
  const absl::StatusOr<S3Location> location = ParseS3Url(url, AccessOf(variables), AwsProfile());
  return location.ok() ? FileUrl(*location) : std::string(location.status().message());
}

TEST(S3Url, Forms_GiveTheAddressOfAFile) {
  EXPECT_EQ(FileUrl("s3://b"), "https://s3.us-east-1.amazonaws.com/b/t/f");
  EXPECT_EQ(FileUrl("s3://b/a b/?region=cn-north-1"), "https://s3.cn-north-1.amazonaws.com.cn/b/a%20b/t/f");
  EXPECT_EQ(FileUrl("s3://b/p?endpoint=http://s.test:9000/storage/"), "http://s.test:9000/storage/b/p/t/f");
  EXPECT_EQ(FileUrl("s3://b/p?endpoint=https://s.test/b"), "https://s.test/b/p/t/f");
  EXPECT_EQ(FileUrl("s3://b/p?endpoint=https://s.test:443&addressing=virtual"), "https://b.s.test/p/t/f");
}

TEST(S3Url, Endpoint_ComesFromTheMostSpecificSetting) {
  Variables variables{{"AWS_ENDPOINT_URL", "http://all.test"}};
  EXPECT_EQ(FileUrl("s3://b", variables), "http://all.test/b/t/f");
  variables["AWS_ENDPOINT_URL_S3"] = "http://s3.test\n";
  EXPECT_EQ(FileUrl("s3://b", variables), "http://s3.test/b/t/f");
  EXPECT_EQ(FileUrl("s3://b?endpoint=http://url.test", variables), "http://url.test/b/t/f");
  EXPECT_THAT(FileUrl("s3://b", {{"AWS_ENDPOINT_URL", "s.test"}}), HasSubstr("AWS_ENDPOINT_URL"));
}

TEST(S3Url, OtherRegion_MovesOnlyTheDefaultEndpoint) {
  S3Location amazon = *ParseS3Url("s3://b", {}, {});
  EXPECT_FALSE(amazon.MoveTo("other.test/"));
  EXPECT_TRUE(amazon.MoveTo("eu-west-1"));
  EXPECT_EQ(FileUrl(amazon), "https://s3.eu-west-1.amazonaws.com/b/t/f");
  S3Location own = *ParseS3Url("s3://b?endpoint=http://s.test", {}, {});
  EXPECT_TRUE(own.MoveTo("eu-west-1"));
  EXPECT_EQ(FileUrl(own), "http://s.test/b/t/f");
}

TEST(S3Url, Wrong_IsRefused) {
  for (const char* url :
       {"s3://", "s3:///x", "s3://b?endpoint=ftp://x", "s3://b?region=%zz", "s3://b?other=1",
        "s3://b?region=a/b", "s3://b?endpoint=http://u:p@s.test", "s3://b?endpoint=http://s.test/?x",
        "s3://b?addressing=host", "s3://b?addressing=virtual&endpoint=http://127.0.0.1", "s3://b?sse=yes",
        "s3://b?sse=AES256&sse-kms-key-id=k", "s3://b?sse-kms-key-id=a%0Ab"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(ParseS3Url(url, {}, {}).status())) << url;
  }
}

std::string AgentUrl(const std::string& full, const std::string& relative = "") {
  const absl::StatusOr<WebAddress> address = ContainerCredentialsAddress(AccessOf(
      {{"AWS_CONTAINER_CREDENTIALS_FULL_URI", full}, {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", relative}}));
  return address.ok() ? address->Origin() + address->path : "refused";
}

TEST(ContainerCredentials, Address_FollowsTheHostRuleOfTheSdks) {
  for (const char* url :
       {"http://127.0.0.2:1/c", "http://localhost/c", "http://[::1]/c", "http://169.254.170.2/c",
        "http://169.254.170.23/c", "http://[fd00:ec2::23]/c", "https://agent.test/c"}) {
    EXPECT_EQ(AgentUrl(url), url);
  }
  for (const char* url : {"http://agent.test/c", "http://192.0.2.1/c", "http://127.0.0.1.test/c",
                          "http://127.0.0.1@agent.test/c", "unix:///c", "/c"}) {
    EXPECT_EQ(AgentUrl(url), "refused") << url;
  }
  EXPECT_EQ(AgentUrl("https://agent.test/c", "/v2/c"), "http://169.254.170.2/v2/c");
  EXPECT_EQ(AgentUrl("", "3/c"), "refused");
}

class ProfileTest : public ::testing::Test {
 protected:
  ProfileTest() { EXPECT_TRUE(fs_.CreateDirs("/home/.aws").ok()); }

  void Write(const std::string& name, const std::string& text) {
    ASSERT_TRUE(base::WriteFileAtomically(fs_, "/home/.aws/" + name, text).ok());
  }
  std::string OpenError(Variables variables) {
    variables.insert({"HOME", "/home"});
    const auto target = MakeS3Target("s3://b?endpoint=http://s.test", AccessOf(variables), fs_);
    return target.ok() ? "none" : std::string(target.status().message());
  }

  base::MemFileSystem fs_;
};

TEST_F(ProfileTest, FilesAsPeopleSaveThem_GiveTheSameKeys) {
  for (const std::string& text : std::vector<std::string>{
           "\xEF\xBB\xBF[default]\r\naws_access_key_id = id\r\naws_secret_access_key = s#e;c=",
           "# note\n[ default ] ; mine\n\n\tAWS_ACCESS_KEY_ID: id # old\n\taws_secret_access_key = "
           "\"s#e;c=\"  \n",
           "[default]\raws_access_key_id=old\r[x]\raws_access_key_id=x\r[profile "
           "default]\raws_access_key_id=id\r"
           "aws_secret_access_key=s#e;c=\rs3 =\r  aws_access_key_id=nested\r"}) {
    Write("credentials", text);
    const absl::StatusOr<AwsProfile> profile = ReadProfile(fs_, AccessOf({{"HOME", "/home"}}));
    ASSERT_TRUE(profile.ok()) << profile.status();
    EXPECT_EQ(profile->Get("aws_access_key_id"), "id") << text;
    EXPECT_EQ(profile->Get("aws_secret_access_key"), "s#e;c=") << text;
  }
}

TEST_F(ProfileTest, FileInUtf16_IsRefusedWithTheCure) {
  Write("credentials", std::string("\xFF\xFE[\0x\0]\0", 8));
  EXPECT_EQ(ReadProfile(fs_, AccessOf({{"HOME", "/home"}})).status().message(),
            "/home/.aws/credentials: not UTF-8 text; save it as UTF-8");
}

TEST_F(ProfileTest, ConfigFile_GivesRegionAndEndpoint) {
  Write("config",
        "[default]\nregion=wrong\n[profile p]\nregion=eu-1\naws_access_key_id=config\nservices=own\n"
        "s3=\n addressing_style=virtual\n[services own]\ns3 =\n  endpoint_url = https://s.test\n");
  Write("credentials", "[p]\naws_access_key_id=id\n");
  const AwsProfile profile = *ReadProfile(fs_, AccessOf({{"HOME", "/home"}, {"AWS_PROFILE", "p"}}));
  EXPECT_EQ(profile.Get("aws_access_key_id"), "id");
  const S3Location location = *ParseS3Url("s3://b", {}, profile);
  EXPECT_EQ(location.region, "eu-1");
  EXPECT_EQ(FileUrl(location), "https://b.s.test/t/f");
}

TEST_F(ProfileTest, UnusableSettings_AreNamedWhenTheTargetIsOpened) {
  EXPECT_THAT(OpenError({}), HasSubstr("/home/.aws/credentials (does not exist)"));
  EXPECT_THAT(OpenError({{"AWS_ACCESS_KEY_ID", "id"}}), HasSubstr("secret access key is missing"));
  EXPECT_THAT(OpenError({{"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"}}), HasSubstr("AWS_ROLE_ARN"));
  EXPECT_THAT(OpenError({{"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"},
                         {"AWS_ROLE_ARN", "r"},
                         {"AWS_ENDPOINT_URL_STS", "http://sts.test"}}),
              HasSubstr("cannot read the token"));
  Write("credentials",
        "[default]\naws_access_key_id=id\naws_secret_access_key=s\n[role]\nrole_arn=r\n[half]\naws_access_"
        "key_id=id\n");
  EXPECT_EQ(OpenError({}), "none");
  EXPECT_THAT(OpenError({{"AWS_PROFILE", "typo"}}), HasSubstr("no profile \"typo\""));
  EXPECT_THAT(OpenError({{"AWS_PROFILE", "role"}}), HasSubstr("role_arn"));
  EXPECT_THAT(OpenError({{"AWS_PROFILE", "half"}}), HasSubstr("secret access key is missing"));
  EXPECT_THAT(OpenError({{"AWS_MAX_ATTEMPTS", "0"}}), HasSubstr("AWS_MAX_ATTEMPTS"));
  EXPECT_THAT(OpenError({{"HTTP_PROXY", "socks5://p.test"}}), HasSubstr("HTTP_PROXY"));
  Write("credentials", "[default]\nhidden\n");
  EXPECT_THAT(OpenError({}), HasSubstr("/home/.aws/credentials, line 2"));
  EXPECT_THAT(OpenError({}), Not(HasSubstr("hidden")));
  EXPECT_EQ(OpenError({{"AWS_ACCESS_KEY_ID", "id"}, {"AWS_SECRET_ACCESS_KEY", "s"}}), "none");
}

// A source whose credentials last an hour, and are numbered by the fetch that gave them.
class CredentialCacheTest : public ::testing::Test, public base::Clock {
 protected:
  base::Nanos Monotonic() const override { return now_; }
  base::Nanos Wall() const override { return now_; }

  absl::StatusOr<AwsCredentials> Fetch() {
    if (away_) return absl::UnavailableError("away");
    return AwsCredentials{std::to_string(++fetches_), "s", "t",
                          absl::FromUnixNanos(now_.count()) + absl::Hours(1)};
  }
  std::string KeyAt(int minutes) {
    now_ = std::chrono::minutes(minutes);
    const absl::StatusOr<AwsCredentials> credentials = cache_.Get();
    return credentials.ok() ? credentials->access_key_id : "error";
  }

  base::Nanos now_{0};
  bool away_ = false;
  int fetches_ = 0;
  CredentialCache cache_{{[this] { return Fetch(); }, std::chrono::hours(24)}, *this};
};

TEST_F(CredentialCacheTest, Credentials_AreRenewedBeforeTheyExpire) {
  EXPECT_EQ(KeyAt(0), "1");
  EXPECT_EQ(KeyAt(54), "1");
  EXPECT_EQ(KeyAt(56), "2");
}

TEST_F(CredentialCacheTest, FailedRenewal_KeepsThemUntilTheyExpire) {
  EXPECT_EQ(KeyAt(0), "1");
  away_ = true;
  EXPECT_EQ(KeyAt(59), "1");
  EXPECT_EQ(KeyAt(60), "error");
  away_ = false;
  EXPECT_EQ(KeyAt(60), "2");
}

TEST_F(CredentialCacheTest, Refusal_RenewsThemUnlessTheyAreNew) {
  EXPECT_EQ(KeyAt(0), "1");
  EXPECT_FALSE(cache_.Invalidate(std::chrono::seconds(10)));
  EXPECT_EQ(KeyAt(1), "1");
  EXPECT_TRUE(cache_.Invalidate(std::chrono::seconds(10)));
  EXPECT_EQ(KeyAt(1), "2");
}

}  // namespace
}  // namespace kvd::server::archive
