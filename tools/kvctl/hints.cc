#include "hints.h"

#include <utility>

#include "base/strings.h"
#include "client/endpoints.h"

namespace kvd::ctl {

Exit CheckOldVariables(const Environment& env, const FlagSet& flags, std::ostream& err) {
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
    return Fail(kExitBadArgs,
                base::StrCat(variable, " has no effect. Use --", flag, ", or unset the variable"));
  }
  return Success();
}

Exit CheckConnectionFlags(const GlobalOptions& options, const CommandOutput& output) {
  if (options.discovery_srv.empty()) {
    Exit exit =
        output.RefuseFlags({"discovery-srv-name", "discovery-dns-servers"}, "without --discovery-srv");
    if (!exit.ok()) return exit;
  }
  if (options.user.empty()) return output.RefuseFlags({"password"}, "without --user");
  if (options.auth_jwt_token.empty()) return Success();
  return output.RefuseFlags({"user", "password"}, "on the login, which uses --auth-jwt-token");
}

std::string WhyTimedOut(Client& client, std::string_view error) {
  constexpr char kNoLeader[] =
      "The member has no leader: most members are down or cut off. See `kvctl status`.";
  const Status last = client.last_error();
  if (error.find(ErrorText(last)) == std::string_view::npos)
    return "";  // the command has failed for another cause
  if (ErrorOf(last) == Error::kNoLeader) return kNoLeader;
  if (last.code() != Code::kDeadlineExceeded && !IsTimeout(ErrorOf(last))) return "";
  const Result<uint64_t> leader = client.AskForLeader(absl::Seconds(1));
  if (leader.status().message() == embed::kUnreachable)
    return "No member can be reached: " + client.WhyUnreachable();
  if (leader.ok() && *leader == 0) return kNoLeader;
  return base::StrCat(leader.ok() ? "The member has a leader, but the request took too long."
                                  : "The member is slow, or has no leader.",
                      " See `kvctl status`, or raise --command-timeout.");
}

}  // namespace kvd::ctl
