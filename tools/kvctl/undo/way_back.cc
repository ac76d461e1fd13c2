#include "undo/way_back.h"

#include <string_view>

#include "absl/strings/str_join.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "output/tree.h"

namespace kvd::ctl::undo {

std::string WayBack(const FlagSet& flags, const GlobalOptions& options, const std::string& prefix,
                    int64_t revision) {
  std::string line =
      base::StrCat("kvctl undo --prefix ", base::ShellWord(prefix), " --to-revision ", revision, " --exact");
  // A flag from the environment is left out, because kvctl refuses a flag that is set in both places.
  const auto add = [&](std::string_view flag, const std::string& value) {
    if (flags.DiffersOnCommandLine(flag)) base::StrAppend(&line, " --", flag, " ", base::ShellWord(value));
  };
  const auto add_bool = [&](std::string_view flag, bool value) {
    if (flags.DiffersOnCommandLine(flag)) base::StrAppend(&line, " --", flag, value ? "" : "=false");
  };
  add("endpoints", absl::StrJoin(options.endpoints, ","));
  add("cluster-file", options.cluster_file);
  add("discovery-srv", options.discovery_srv);
  add("discovery-srv-name", options.discovery_srv_name);
  add("discovery-dns-servers", absl::StrJoin(options.discovery_dns_servers, ","));
  add("cacert", options.cacert);
  add("cert", options.cert);
  add("key", options.key);
  // kvctl then asks for the password. Text after a colon is left out even beside --password, because it may be a password.
  add("user", options.user.substr(0, options.user.find(':')));
  add_bool("insecure-discovery", options.insecure_discovery);
  add_bool("insecure-transport", options.insecure_transport);
  add_bool("insecure-skip-tls-verify", options.insecure_skip_tls_verify);
  return Printable(line);
}

}  // namespace kvd::ctl::undo
