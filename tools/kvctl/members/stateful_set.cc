#include "members/stateful_set.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "base/file_system.h"
#include "base/json.h"
#include "base/strings.h"
#include "net/startup/blocking_loop.h"
#include "net/tls/tls_context.h"

namespace kvd::ctl {
namespace {

constexpr std::string_view kAccount = "/var/run/secrets/kubernetes.io/serviceaccount/";

absl::StatusOr<std::string> ReadAccountFile(std::string_view name) {
  absl::StatusOr<std::string> text = base::ReadFile(base::PosixFileSystem(), base::StrCat(kAccount, name));
  if (text.ok()) absl::StripAsciiWhitespace(&*text);
  return text;
}

absl::Status NoPod(std::string_view why) {
  return absl::FailedPreconditionError(base::StrCat("this is no pod of a StatefulSet: ", why));
}

// "kvd-3" is pod 3 of the set "kvd".
absl::StatusOr<StatefulSetPod> ParsePodName(const std::string& name) {
  StatefulSetPod pod;
  const size_t dash = name.rfind('-');
  if (dash == std::string::npos || dash == 0 || !absl::SimpleAtoi(name.substr(dash + 1), &pod.number)) {
    return NoPod(base::StrCat("its name is \"", name, "\""));
  }
  pod.name = name;
  pod.set = name.substr(0, dash);
  return pod;
}

absl::Status FromHttp(int status, const std::string& body) {
  const std::string text = base::StrCat("the API server responds with HTTP status ", status, ": ", body);
  if (status == 401 || status == 403) return absl::PermissionDeniedError(text);
  return status == 404 ? absl::NotFoundError(text) : absl::UnavailableError(text);
}

}  // namespace

bool StatefulSetPod::IsSurplusMember(std::string_view member_name) const {
  absl::StatusOr<StatefulSetPod> other = ParsePodName(std::string(member_name));
  if (!other.ok() || other->set != set) return false;
  other->first = first;
  other->replicas = replicas;
  return other->IsSurplus();
}

bool StatefulSetPod::Runs(std::string_view member_name, const std::vector<std::string>& peer_urls) const {
  return member_name == name ||
         std::any_of(peer_urls.begin(), peer_urls.end(), [this](const std::string& url) {
           return url.find(base::StrCat("://", name, ".")) != std::string::npos ||
                  url.find(base::StrCat("://", name, ":")) != std::string::npos;
         });
}

absl::StatusOr<StatefulSetPod> ReadStatefulSetPod(const GlobalOptions& options, const Environment& env) {
  const std::string host = env("KUBERNETES_SERVICE_HOST").value_or("");
  if (host.empty()) return NoPod("KUBERNETES_SERVICE_HOST is not set");
  absl::StatusOr<StatefulSetPod> pod = ParsePodName(env("HOSTNAME").value_or(""));
  if (!pod.ok()) return pod;
  const absl::StatusOr<std::string> space = ReadAccountFile("namespace");
  if (!space.ok()) return space.status();
  const absl::StatusOr<std::string> token = ReadAccountFile("token");
  if (!token.ok()) return token.status();
  net::TlsOptions trust;
  trust.trusted_ca_file = base::StrCat(kAccount, "ca.crt");
  const absl::StatusOr<std::shared_ptr<const net::TlsContext>> tls =
      net::TlsContext::Create(std::move(trust));
  if (!tls.ok()) return tls.status();

  const std::string port = env("KUBERNETES_SERVICE_PORT").value_or("443");
  const bool is_ipv6 = host.find(':') != std::string::npos;
  const std::string url = base::StrCat("https://", is_ipv6 ? "[" : "", host, is_ipv6 ? "]:" : ":", port);
  net::PeerRequest request;
  request.path = base::StrCat("/apis/apps/v1/namespaces/", *space, "/statefulsets/", pod->set);
  request.headers.Add("Authorization", base::StrCat("Bearer ", *token));
  request.headers.Add("Accept", "application/json");
  net::BlockingLoop loop;
  const absl::StatusOr<net::PeerResponse> response =
      loop.Http(url, request,
                {.connect_timeout = absl::ToChronoNanoseconds(options.dial_timeout),
                 .timeout = absl::ToChronoNanoseconds(options.command_timeout)},
                *tls);
  if (!response.ok()) return response.status();
  if (response->status != 200) return FromHttp(response->status, response->body);

  const absl::StatusOr<base::Json> set = base::ParseJson(response->body);
  const auto spec = set.ok() && set->is_object() ? set->find("spec") : base::Json::const_iterator();
  if (!set.ok() || !set->is_object() || spec == set->end() ||
      !base::ReadInteger(*spec, "replicas", &pod->replicas)) {
    return absl::UnavailableError("the API server's response is no StatefulSet");
  }
  if (const auto ordinals = spec->find("ordinals"); ordinals != spec->end()) {
    base::ReadInteger(*ordinals, "start", &pod->first);
  }
  return pod;
}

}  // namespace kvd::ctl
