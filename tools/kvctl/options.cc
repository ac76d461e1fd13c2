#include "options.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "base/user_text.h"
#include "go_format.h"
#include "local_member.h"
#include "server/config/cluster_file.h"

namespace kvd::ctl {

void GlobalOptions::Define(FlagSet& flags) {
  flags.StringList("endpoints", &endpoints, "client addresses of the members, tried in turn");
  flags.Bool("debug", &debug, "show what the client does on stderr");
  flags.String("write-out", &write_out, "output format (fields, json, protobuf, simple, table, yaml)", 'w');
  flags.Bool("hex", &hex, "print keys and values as \\xNN, and IDs in hexadecimal");
  flags.Duration("dial-timeout", &dial_timeout, "time to connect to one endpoint");
  flags.Duration(
      "command-timeout", &command_timeout,
      "timeout of a short command; if set, also of the first contact of a command that keeps running");
  flags.Duration("keepalive-time", &keepalive_time, "time between pings on a connection");
  flags.Duration("keepalive-timeout", &keepalive_timeout, "time that a ping waits for its response");
  flags.Int64("max-request-bytes", &max_request_bytes, "largest request to send; 0: no limit");
  flags.Int64("max-recv-bytes", &max_recv_bytes, "largest response to take; 0: no limit");
  flags.Bool("insecure-transport", &insecure_transport,
             "plain text unless an endpoint or certificate says TLS");
  flags.Bool("insecure-discovery", &insecure_discovery, "take endpoints without TLS from DNS");
  flags.Bool("insecure-skip-tls-verify", &insecure_skip_tls_verify, "do not verify the server's certificate");
  flags.String("cert", &cert, "certificate of the client");
  flags.String("key", &key, "key of the client's certificate");
  flags.String("cacert", &cacert, "CAs that may sign the server's certificate");
  flags.String("cluster-file", &cluster_file,
               "endpoints and certificates from the file of `kvutl init`; on a member, its own");
  flags.String("user", &user, "username[:password]; asks for the password if there is none");
  flags.String("password", &password, "password of --user");
  flags.String("auth-jwt-token", &auth_jwt_token, "JWT to send in place of a user and password");
  flags.String("discovery-srv", &discovery_srv, "domain whose SRV records name the endpoints", 'd');
  flags.String("discovery-srv-name", &discovery_srv_name, "suffix of the service name in the SRV query");
  flags.StringList("discovery-dns-servers", &discovery_dns_servers,
                   "DNS servers to ask, address or address:port; empty: those of resolv.conf");
}

absl::Status GlobalOptions::UseClusterFile(const FlagSet& flags, std::ostream& warnings) {
  const bool is_named = flags.Changed("cluster-file"), has_endpoints = flags.Changed("endpoints");
  if (!is_named && cert.empty() && cacert.empty() && discovery_srv.empty()) cluster_file = FindClusterFile();
  if (cluster_file.empty()) return absl::OkStatus();
  const absl::StatusOr<server::ClusterFile> file = server::ClusterFile::Read(cluster_file);
  if (!file.ok()) return is_named || !has_endpoints ? file.status() : absl::OkStatus();
  // A file that is named beside --endpoints gives only the certificates.
  const server::Config local =
      is_named && has_endpoints ? server::Config() : LocalMemberIfAny(cluster_file, warnings);
  const std::vector<server::Member> today = TodaysMembers(local);
  std::vector<std::string> members;
  if (!is_named) members = server::ToStrings(local.advertise_client_urls);
  for (const std::string& endpoint : VoterEndpoints(today, *file)) {
    if (std::ranges::count(members, endpoint) == 0) members.push_back(endpoint);
  }
  if (!has_endpoints) endpoints = members;
  for (const auto& [name, address] : file->members) members.push_back(address.ClientUrl());
  for (const server::Member& member : today)
    members.insert(members.end(), member.client_urls.begin(), member.client_urls.end());
  // Other endpoints may be those of another cluster.
  const auto is_member = [&members](const std::string& endpoint) {
    return std::ranges::count(members, base::StrCat("https://", base::UrlParts(endpoint).authority)) > 0;
  };
  if (!is_named && std::ranges::none_of(endpoints, is_member)) return absl::OkStatus();
  issuer = net::Issuer{file->client_ca.label, file->client_ca.pem, "root"};
  return absl::OkStatus();
}

std::pair<std::string, std::string> GlobalOptions::Login() const {
  if (!password.empty()) return {user, password};
  const size_t colon = user.find(':');
  if (colon == std::string::npos) return {user, ""};
  return {user.substr(0, colon), user.substr(colon + 1)};
}

bool GlobalOptions::LacksPassword() const {
  return auth_jwt_token.empty() && !user.empty() && password.empty() && user.find(':') == std::string::npos;
}

absl::Status ApplyEnvironment(const std::vector<std::string>& names, const Environment& env, FlagSet& flags) {
  for (const std::string& name : names) {
    const std::string suffix = absl::AsciiStrToUpper(absl::StrReplaceAll(name, {{"-", "_"}}));
    const bool on_command_line = flags.Changed(name);
    bool set = false;
    for (const char* prefix : {"KVCTL_", "ETCDCTL_"}) {
      const std::string variable = base::StrCat(prefix, suffix);
      std::optional<std::string> value = env(variable);
      // A login is bytes, as in etcd.
      if (value && name != "user" && name != "password") value = std::string(base::BareLine(*value));
      if (!value.has_value() || value->empty()) continue;
      if (on_command_line) {
        return absl::InvalidArgumentError(base::StrCat(
            "conflicting environment variable ", Quote(variable),
            " is shadowed by corresponding command-line flag (either unset environment variable or "
            "disable flag)"));
      }
      if (set) continue;
      if (absl::Status status = flags.Set(name, *value); !status.ok()) {
        return absl::InvalidArgumentError(
            base::StrCat("invalid value ", Quote(*value), " for ", variable, ": ", status.message()));
      }
      set = true;
    }
  }
  return absl::OkStatus();
}

}  // namespace kvd::ctl
