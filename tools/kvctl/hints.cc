#include "hints.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "client/channel/endpoint.h"
#include "client/endpoints.h"
#include "connection_options.h"

namespace kvd::ctl {

void WarnOfSurplusArguments(std::string_view command, std::string_view arguments, size_t given,
                            std::ostream& err) {
  const std::vector<std::string> taken = absl::StrSplit(base::ToAbsl(arguments), ' ', absl::SkipEmpty());
  if (given <= taken.size() || arguments.find("...") != std::string_view::npos) return;
  const size_t surplus = given - taken.size();
  err << "Warning: " << surplus << (surplus == 1 ? " argument is" : " arguments are")
      << " ignored: " << command;
  if (taken.empty()) {
    err << " takes only flags.\n";
  } else {
    err << " takes " << arguments << ". Quote an argument that has blanks.\n";
  }
}

void WarnOfIgnoredVariables(const Environment& env, const FlagSet& flags, std::ostream& err) {
  const std::string api = env("ETCDCTL_API").value_or("");
  if (!api.empty() && api != "3") {
    err << "Warning: ETCDCTL_API=" << api
        << " is ignored: kvctl always uses the keys of API 3. Unset ETCDCTL_API.\n";
  }
  constexpr std::pair<const char*, const char*> kRenamed[] = {
      {"ETCDCTL_ENDPOINT", "endpoints"}, {"ETCDCTL_PEERS", "endpoints"}, {"ETCDCTL_CA_FILE", "cacert"},
      {"ETCDCTL_CERT_FILE", "cert"},     {"ETCDCTL_KEY_FILE", "key"},    {"ETCDCTL_USERNAME", "user"},
      {"KVCTL_ENDPOINT", "endpoints"}};
  for (const auto& [variable, flag] : kRenamed) {
    if (env(variable).value_or("").empty() || flags.Changed(flag)) continue;
    err << "Warning: " << variable << " is ignored. Use --" << flag << ".\n";
  }
}

void WarnOfIgnoredFlags(const GlobalOptions& options, OutputKind kind, CommandOutput& output) {
  if (options.hex && kind != OutputKind::kEtcdFormats) output.NoEffect({"hex"}, "on this command");
  if (options.user.empty() && !options.password.empty()) output.NoEffect({"password"}, "without --user");
  if (!options.user.empty() && !options.auth_jwt_token.empty())
    output.NoEffect({"user", "password"}, "on the login, which uses --auth-jwt-token");
  if (options.insecure_skip_tls_verify)
    output.NoEffect({"cacert"}, "on the verification, which --insecure-skip-tls-verify turns off");
  if (options.discovery_srv.empty())
    output.NoEffect({"discovery-srv-name", "discovery-dns-servers", "insecure-discovery"},
                    "without --discovery-srv");
}

void WarnOfPlainText(const GlobalOptions& options, const std::vector<std::string>& endpoints,
                     std::ostream& err) {
  if (!options.insecure_skip_tls_verify || DemandsTls(options)) return;
  for (const std::string& endpoint : endpoints) {
    const absl::StatusOr<channel::Endpoint> parsed = channel::ParseEndpoint(endpoint);
    if (!parsed.ok() || parsed->tls != channel::Endpoint::Tls::kAsConfigured || !parsed->socket_path.empty())
      continue;
    err << "Warning: " << endpoint
        << " is used without TLS if it allows that. Write https:// to demand TLS.\n";
    return;
  }
}

std::string WhyTimedOut(Client& client, std::string_view error) {
  constexpr char kNoLeader[] =
      "The member has no leader: most members are down or cut off. See `kvctl status`.";
  const Status last = client.last_error();
  if (error.find(ErrorText(last)) == std::string_view::npos)
    return "";  // the command has failed for another cause
  if (ErrorOf(last) == Error::kNoLeader) return kNoLeader;
  if (last.code() != Code::kDeadlineExceeded && !server::IsTimeout(ErrorOf(last))) return "";
  const Result<uint64_t> leader = client.AskForLeader(absl::Seconds(1));
  if (leader.status().message() == embed::kUnreachable)
    return "No member can be reached: " + client.WhyUnreachable();
  if (leader.ok() && *leader == 0) return kNoLeader;
  return base::StrCat(leader.ok() ? "The member has a leader, but the request took too long."
                                  : "The member is slow, or has no leader.",
                      " See `kvctl status`, or raise --command-timeout.");
}

}  // namespace kvd::ctl
