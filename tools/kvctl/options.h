// The flags that every command takes, and their environment variables ETCDCTL_<NAME> and KVCTL_<NAME>.
#pragma once

#include <functional>
#include <optional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "flag_set.h"
#include "net/tls/issuer.h"

namespace kvd::ctl {

struct GlobalOptions {
  std::vector<std::string> endpoints = {"127.0.0.1:2379"};
  std::string write_out = "simple";
  bool hex = false;
  bool debug = false;
  absl::Duration dial_timeout = absl::Seconds(2);
  absl::Duration command_timeout = absl::Seconds(5);
  bool has_command_timeout = false;  // the user has set it
  absl::Duration keepalive_time = absl::Seconds(2);
  absl::Duration keepalive_timeout = absl::Seconds(6);
  int64_t max_request_bytes = 0;  // 0: no limit in the client
  int64_t max_recv_bytes = 0;
  bool insecure_transport = true;
  bool insecure_skip_tls_verify = false;
  bool insecure_discovery = true;
  std::string cert, key, cacert;
  std::string cluster_file;
  std::optional<net::Issuer> issuer;  // from that file, in place of the three above
  std::string flag_prefix = "--";     // of these three in messages
  std::string user, password;         // user is NAME or NAME:PASSWORD
  std::string auth_jwt_token;         // in place of user and password
  std::string discovery_srv, discovery_srv_name;
  std::vector<std::string> discovery_dns_servers;

  void Define(FlagSet& flags);
  // Takes the endpoints and the CA from the cluster file, if there is one. Errors: those of reading it.
  absl::Status UseClusterFile(const FlagSet& flags, std::ostream& warnings);
  // The name and password to log in with. If one is empty, requests carry no token.
  std::pair<std::string, std::string> Login() const;
  // Whether the user has a name and is to be asked for the password.
  bool LacksPassword() const;
};

// The value of an environment variable, if it is set.
using Environment = std::function<std::optional<std::string>(const std::string&)>;

// Sets the flags of `names` that the command line did not set from their variables; KVCTL_ wins over
// ETCDCTL_. Errors: kInvalidArgument for a wrong value, and for a flag that is set in both places.
absl::Status ApplyEnvironment(const std::vector<std::string>& names, const Environment& env, FlagSet& flags);

}  // namespace kvd::ctl
