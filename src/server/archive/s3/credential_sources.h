// Where credentials come from. The order is that of Amazon's SDKs: keys in the environment, a web identity in
// the environment, the profile, the endpoint of a container. The metadata service of EC2 instances is never
// asked.
//
// Thread-compatible.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "server/archive/s3/aws_credentials.h"
#include "server/archive/s3/aws_http.h"
#include "server/archive/s3/aws_profile.h"
#include "server/config/config.h"

namespace kvd::server::archive {

// Checks the settings and files, and makes no request. `fs` and `http` must outlive the source. `region`
// selects Amazon's STS endpoint. Errors: kInvalidArgument if there is no source, or the first one cannot be
// used.
absl::StatusOr<CredentialSource> FindCredentialSource(const S3Access& access, const AwsProfile& profile,
                                                      const std::string& region, base::FileSystem& fs,
                                                      AwsHttp& http);

// The address that gives a container its credentials. Without TLS, only loopback and the agents of ECS and
// EKS are allowed, because the request carries a token. Errors: kInvalidArgument.
absl::StatusOr<WebAddress> ContainerCredentialsAddress(const S3Access& access);

}  // namespace kvd::server::archive
