#include "server/archive/s3/credential_sources.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "base/user_text.h"
#include "server/archive/s3/aws_signature.h"
#include "server/archive/s3/xml.h"

namespace kvd::server::archive {
namespace {

constexpr base::Nanos kFileMaxAge = std::chrono::seconds(5);
constexpr base::Nanos kServiceMaxAge = std::chrono::hours(1);
constexpr base::Nanos kServiceLimit = std::chrono::seconds(20);
constexpr const char* kEcsAgent = "169.254.170.2";
constexpr const char* kEksAgent = "169.254.170.23";
constexpr const char* kEksAgentV6 = "fd00:ec2::23";

// An error of CredentialSource::fetch. A missing file must not look like a missing file of the archive.
absl::Status FetchError(std::string_view source, const absl::Status& status) {
  const bool keep =
      absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) || absl::IsCancelled(status);
  return {keep ? status.code() : absl::StatusCode::kPermissionDenied,
          base::StrCat(source, ": ", status.message())};
}

CredentialSource SourceOf(std::string name, base::Nanos max_age,
                          std::function<absl::StatusOr<AwsCredentials>()> fetch) {
  return {[name = std::move(name), fetch = std::move(fetch)]() -> absl::StatusOr<AwsCredentials> {
            absl::StatusOr<AwsCredentials> fetched = fetch();
            if (!fetched.ok()) return FetchError(name, fetched.status());
            return fetched;
          },
          max_age};
}

bool FitsInHeader(const std::string& value) {
  return std::none_of(value.begin(), value.end(), [](unsigned char c) { return absl::ascii_iscntrl(c); });
}

// `expiration` is in RFC 3339 form, or empty.
absl::StatusOr<AwsCredentials> Checked(AwsCredentials credentials, const std::string& expiration = "") {
  if (credentials.access_key_id.empty()) return absl::InvalidArgumentError("the access key ID is missing");
  if (credentials.secret_access_key.empty())
    return absl::InvalidArgumentError("the secret access key is missing");
  if (!FitsInHeader(credentials.access_key_id) || !FitsInHeader(credentials.session_token)) {
    return absl::InvalidArgumentError("the access key ID or the session token has a control character");
  }
  if (expiration.empty()) return credentials;
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, expiration, &time, nullptr)) {
    return absl::InvalidArgumentError(
        base::StrCat("the expiration \"", OneLine(expiration), "\" is no time"));
  }
  credentials.expiration = time;
  return credentials;
}

absl::StatusOr<AwsCredentials> KeysOf(const AwsProfile& profile) {
  absl::StatusOr<AwsCredentials> keys =
      Checked({profile.Get("aws_access_key_id"), profile.Get("aws_secret_access_key"),
               FirstSet({profile.Get("aws_session_token"), profile.Get("aws_security_token")})});
  if (keys.ok()) return keys;
  return absl::InvalidArgumentError(
      base::StrCat("the profile \"", profile.name, "\" in ", profile.files, ": ", keys.status().message()));
}

// Tokens are rotated, so their files are read for each request.
absl::StatusOr<std::string> ReadToken(base::FileSystem& fs, const std::string& path) {
  absl::StatusOr<std::string> token = base::ReadText(fs, path);
  if (!token.ok())
    return absl::InvalidArgumentError(base::StrCat("cannot read the token: ", token.status().message()));
  absl::StripAsciiWhitespace(&*token);
  if (token->empty() || !FitsInHeader(*token)) {
    return absl::InvalidArgumentError(base::StrCat(path, " must have one line with a token"));
  }
  return token;
}

struct WebIdentity {
  std::string token_file;
  std::string role_arn;
  std::string session_name;
};

// The request needs no signature: the token is the proof.
absl::StatusOr<AwsCredentials> AssumeRole(const WebIdentity& identity, const WebAddress& sts,
                                          base::FileSystem& fs, AwsHttp& http) {
  const absl::StatusOr<std::string> token = ReadToken(fs, identity.token_file);
  if (!token.ok()) return token.status();
  net::PeerRequest request;
  request.method = "POST";
  request.path = FirstSet({sts.path, "/"});
  request.query = sts.query;
  request.headers.Add("Content-Type", "application/x-www-form-urlencoded");
  request.body = EncodeQuery({{"Action", "AssumeRoleWithWebIdentity"},
                              {"Version", "2011-06-15"},
                              {"RoleArn", identity.role_arn},
                              {"RoleSessionName", FirstSet({identity.session_name, "kvd"})},
                              {"WebIdentityToken", *token}});
  const absl::StatusOr<net::PeerResponse> response =
      http.Call(sts, request, kServiceLimit, AwsHttp::Route::kByProxySettings);
  if (!response.ok()) return response.status();
  if (response->status != 200) {
    const AwsError error = ErrorOf(*response);
    // STS also says InvalidIdentityToken when it cannot get the keys of the token's issuer.
    const bool transient = IsTransientStatus(response->status) || error.code == "Throttling" ||
                           error.code == "IDPCommunicationError" || error.code == "InvalidIdentityToken";
    return absl::Status(transient ? absl::StatusCode::kUnavailable : absl::StatusCode::kPermissionDenied,
                        Describe(*response, error));
  }
  pugi::xml_document document;
  if (absl::Status parsed = ParseXml(response->body, "AssumeRoleWithWebIdentityResponse", document);
      !parsed.ok()) {
    return absl::Status(parsed.code(),
                        "the response is not that of AssumeRoleWithWebIdentity");  // it may hold secrets
  }
  const pugi::xml_node found =
      document.document_element().child("AssumeRoleWithWebIdentityResult").child("Credentials");
  const auto field = [&](const char* name) {
    return std::string(absl::StripAsciiWhitespace(found.child_value(name)));
  };
  return Checked({field("AccessKeyId"), field("SecretAccessKey"), field("SessionToken")},
                 field("Expiration"));
}

absl::StatusOr<CredentialSource> WebIdentitySource(const WebIdentity& identity, const std::string& endpoint,
                                                   base::FileSystem& fs, AwsHttp& http) {
  const auto wrong = [](std::string_view what, const absl::Status& status) {
    return absl::InvalidArgumentError(base::StrCat(what, ": ", status.message()));
  };
  if (identity.role_arn.empty()) {
    return absl::InvalidArgumentError(
        "a web identity token file needs AWS_ROLE_ARN, or role_arn in its profile");
  }
  const absl::StatusOr<WebAddress> sts = ParseWebAddress(endpoint);
  if (!sts.ok()) return wrong("the endpoint of STS (AWS_ENDPOINT_URL_STS) is no HTTP URL", sts.status());
  if (absl::Status usable = http.Check(*sts, AwsHttp::Route::kByProxySettings); !usable.ok()) return usable;
  if (const auto token = ReadToken(fs, identity.token_file); !token.ok())
    return wrong("web identity", token.status());
  return SourceOf(base::StrCat("web identity at ", sts->Origin()), kServiceMaxAge,
                  [identity, sts = *sts, &fs, &http] { return AssumeRole(identity, sts, fs, http); });
}

absl::StatusOr<std::string> ContainerToken(const S3Access& access, base::FileSystem& fs) {
  if (!access.container_token_file.empty()) return ReadToken(fs, access.container_token_file);
  if (FitsInHeader(access.container_token)) return access.container_token;
  return absl::InvalidArgumentError("AWS_CONTAINER_AUTHORIZATION_TOKEN has a control character");
}

absl::StatusOr<AwsCredentials> AskContainerAgent(const S3Access& access, const WebAddress& agent,
                                                 base::FileSystem& fs, AwsHttp& http) {
  const absl::StatusOr<std::string> token = ContainerToken(access, fs);
  if (!token.ok()) return token.status();
  net::PeerRequest request;
  request.path = FirstSet({agent.path, "/"});
  request.query = agent.query;
  request.headers.Add("Accept", "application/json");
  if (!token->empty()) request.headers.Add("Authorization", *token);
  const absl::StatusOr<net::PeerResponse> response =
      http.Call(agent, request, kServiceLimit, AwsHttp::Route::kDirect);
  if (!response.ok()) return response.status();
  const nlohmann::json json = nlohmann::json::parse(response->body, nullptr, /*allow_exceptions=*/false);
  const auto field = [&](const char* name) {
    const auto found = json.find(name);
    return found != json.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  if (response->status != 200) {
    const AwsError error{FirstSet({field("code"), field("Code")}),
                         FirstSet({field("message"), field("Message")}), ""};
    return absl::Status(IsTransientStatus(response->status) ? absl::StatusCode::kUnavailable
                                                            : absl::StatusCode::kPermissionDenied,
                        Describe(*response, error));
  }
  if (!json.is_object()) return absl::InvalidArgumentError("the response is no JSON object");
  return Checked({field("AccessKeyId"), field("SecretAccessKey"), field("Token")}, field("Expiration"));
}

absl::StatusOr<CredentialSource> ContainerSource(const S3Access& access, base::FileSystem& fs,
                                                 AwsHttp& http) {
  const absl::StatusOr<WebAddress> agent = ContainerCredentialsAddress(access);
  if (!agent.ok()) return agent.status();
  if (absl::Status usable = http.Check(*agent, AwsHttp::Route::kDirect); !usable.ok()) return usable;
  if (const auto token = ContainerToken(access, fs); !token.ok()) {
    return absl::InvalidArgumentError(base::StrCat("container credentials: ", token.status().message()));
  }
  return SourceOf(
      base::StrCat("container credentials at ", agent->Origin()), kServiceMaxAge,
      [access, agent = *agent, &fs, &http] { return AskContainerAgent(access, agent, fs, http); });
}

absl::StatusOr<CredentialSource> ProfileSource(const S3Access& access, const AwsProfile& profile,
                                               base::FileSystem& fs) {
  if (const absl::StatusOr<AwsCredentials> keys = KeysOf(profile); !keys.ok()) return keys.status();
  return SourceOf("shared credentials", kFileMaxAge, [access, &fs]() -> absl::StatusOr<AwsCredentials> {
    const absl::StatusOr<AwsProfile> current = ReadProfile(fs, access);
    if (!current.ok()) return current.status();
    return KeysOf(*current);
  });
}

// The setting by which a profile asks for credentials of a kind that kvd cannot get; empty if there is none.
// Going on to the next source would sign as somebody else.
std::string UnsupportedSetting(const AwsProfile& profile, bool has_keys) {
  if (!profile.Get("role_arn").empty()) return "role_arn without web_identity_token_file";
  for (const char* setting : {"credential_process", "sso_session", "sso_start_url"}) {
    if (!has_keys && !profile.Get(setting).empty()) return setting;
  }
  return "";
}

}  // namespace

absl::StatusOr<CredentialSource> FindCredentialSource(const S3Access& access, const AwsProfile& profile,
                                                      const std::string& region, base::FileSystem& fs,
                                                      AwsHttp& http) {
  if (!access.access_key_id.empty() || !access.secret_access_key.empty()) {
    absl::StatusOr<AwsCredentials> keys =
        Checked({access.access_key_id, access.secret_access_key, access.session_token});
    if (keys.ok()) return CredentialSource{[keys] { return keys; }, std::nullopt};
    return absl::InvalidArgumentError(
        base::StrCat("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: ", keys.status().message()));
  }
  const WebIdentity identity =
      access.web_identity_token_file.empty()
          ? WebIdentity{profile.Get("web_identity_token_file"), profile.Get("role_arn"),
                        profile.Get("role_session_name")}
          : WebIdentity{access.web_identity_token_file, access.role_arn, access.role_session_name};
  if (!identity.token_file.empty()) {
    const std::string sts = FirstSet({access.sts_endpoint, profile.Get("sts.endpoint_url"),
                                      profile.Get("endpoint_url"), AmazonEndpoint("sts", region)});
    return WebIdentitySource(identity, sts, fs, http);
  }
  const bool has_keys =
      !profile.Get("aws_access_key_id").empty() || !profile.Get("aws_secret_access_key").empty();
  if (const std::string setting = UnsupportedSetting(profile, has_keys); !setting.empty()) {
    return absl::InvalidArgumentError(base::StrCat("the profile \"", profile.name, "\" in ", profile.files,
                                                   " has ", setting, ", which kvd does not support"));
  }
  if (has_keys) return ProfileSource(access, profile, fs);
  if (!access.container_relative_uri.empty() || !access.container_full_uri.empty())
    return ContainerSource(access, fs, http);
  return absl::InvalidArgumentError(base::StrCat(
      "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_WEB_IDENTITY_TOKEN_FILE or "
      "AWS_CONTAINER_CREDENTIALS_FULL_URI, or put keys into the profile \"",
      profile.name, "\" in ", profile.files));
}

absl::StatusOr<WebAddress> ContainerCredentialsAddress(const S3Access& access) {
  const bool relative = !access.container_relative_uri.empty();
  const auto wrong = [&](std::string_view why) {
    return absl::InvalidArgumentError(
        base::StrCat("AWS_CONTAINER_CREDENTIALS_", relative ? "RELATIVE" : "FULL", "_URI: ", why));
  };
  if (relative && !access.container_relative_uri.starts_with('/')) return wrong("it must begin with /");
  absl::StatusOr<WebAddress> address =
      ParseWebAddress(relative ? base::StrCat("http://", kEcsAgent, access.container_relative_uri)
                               : access.container_full_uri);
  if (!address.ok()) return wrong(base::FromAbsl(address.status().message()));
  const std::string& host = address->server.host;
  if (address->server.Secure() || net::IsLoopbackHost(host) || net::IsInNetwork(host, kEcsAgent) ||
      net::IsInNetwork(host, kEksAgent) || net::IsInNetwork(host, kEksAgentV6)) {
    return address;
  }
  return wrong(base::StrCat("the host ", host,
                            " needs https; http is only for loopback and the agents of ECS and EKS"));
}

}  // namespace kvd::server::archive
