#include "server/start/config_check.h"

#include <algorithm>
#include <cstdio>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/client/routes.h"
#include "net/peer/handshake_probe.h"
#include "net/startup/blocking_loop.h"
#include "server/archive/target.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/member_network.h"
#include "server/bootstrap/member_tls.h"
#include "server/config/input_text.h"
#include "server/membership/peers_file.h"
#include "server/node/peers/peer_paths.h"
#include "server/start/certificate_faults.h"
#include "server/start/credentials.h"
#include "server/start/member_start.h"
#include "server/start/path_checks.h"

namespace kvd::server {
namespace {

void PrintSettings(const std::vector<EffectiveSetting>& settings) {
  for (const EffectiveSetting& setting : settings) {
    const std::string quoted = Quoted(setting.value);
    const bool is_plain = !setting.value.empty() && quoted.size() == setting.value.size() + 2 &&
                          setting.value.find(' ') == std::string::npos;
    const std::string line = base::StrCat(setting.flag, ": ", is_plain ? setting.value : quoted);
    std::fputs(absl::StrFormat("%-60s  # %s\n", line, setting.source).c_str(), stdout);
  }
  std::fflush(stdout);
}

void PrintLine(std::string_view kind, std::string_view text) {
  std::fputs(base::StrCat(kind, text, "\n").c_str(), stderr);
}

// The ports and the data.
std::vector<absl::Status> CheckStoppedMember(const Config& config, MakeDiskOptions disk_options) {
  const absl::StatusOr<DiskOptions> options = disk_options();
  if (!options.ok()) return {options.status()};
  base::ThreadExecutor background("background");
  MemberDisk disk(*options, base::PosixFileSystem(), background);
  MemberStart start(config, disk, background.clock(), /*cancel_fd=*/-1);
  std::vector<absl::Status> results = {start.ports().ReserveForPeers(), start.ports().ReserveForClients(),
                                       start.CheckAlone()};
  background.Stop();
  return results;
}

// What the settings name outside of the data directory.
std::vector<absl::Status> CheckNamedFiles(const Config& config) {
  std::vector<absl::Status> results = {
      ClientTls(config).status(),
      PeerTls(config).status(),
      CheckOwnCertificates(config),
      LoadCredentials(config, base::SystemClock()).status(),
      SystemBootstrapEnvironment(config).status(),
      archive::OpenTargetOf(config, base::PosixFileSystem()).status(),
      CheckPaths(config),
  };
  for (const std::string& output : config.log_outputs) {
    if (base::IsLogFile(output)) results.push_back(CheckLogFile(output));
  }
  return results;
}

// Only a warning, because clients may be told to expect another name.
void WarnOfClientUrls(const Config& config) {
  const absl::StatusOr<std::shared_ptr<const net::TlsContext>> tls = ClientTls(config);
  if (!tls.ok() || *tls == nullptr || (*tls)->options().skip_verify) return;
  for (const Url& url : config.advertise_client_urls) {
    if (const absl::Status valid = (*tls)->Covers(url.Hostname());
        !valid.ok() && url.IsSecure() && !url.IsUnix())
      PrintLine("warning: ", base::StrCat("the certificate ", (*tls)->options().cert_file, " is not for ",
                                          url.ToString(), ": ", valid.message()));
  }
}

// Empty if they are not known yet.
std::vector<Member> MembersOf(const Config& config) {
  std::vector<Member> stored = ReadPeers(base::PosixFileSystem(), config.MemberDir());
  if (!stored.empty() || config.ShouldDiscover() || !config.discovery_srv.empty()) return stored;
  return InitialMembers(config).value_or(stored);
}

// Only a warning, because the proxy may be meant for the members. Often it is meant for other programs of the machine.
void WarnOfProxy(const Config& config) {
  const std::vector<std::string> own_urls = ToStrings(config.advertise_peer_urls);
  const std::shared_ptr<net::Routes> routes = PeerRoutes(config);
  for (const Member& member : MembersOf(config)) {
    for (const std::string& url : member.peer_urls) {
      const absl::StatusOr<net::HttpUrl> server = net::ParseHttpUrl(url);
      if (!server.ok() || std::ranges::count(own_urls, url) > 0) continue;
      const net::Route route = routes->Choose(*server);
      if (!route.proxy) continue;
      PrintLine("warning: ", base::StrCat("this member connects to ", url, " only through the proxy ",
                                          route.proxy->url.HostAndPort(),
                                          "; if the proxy cannot reach that member, list it in NO_PROXY"));
    }
  }
}

// Whether one of the other members accepts this member's certificate. Nothing if none responds.
std::optional<bool> AnyMemberAccepts(const Config& config, const std::vector<Member>& members,
                                     const std::shared_ptr<const net::TlsContext>& tls) {
  const std::vector<std::string> own_urls = ToStrings(config.advertise_peer_urls);
  net::BlockingLoop loop;
  net::PeerRequest request;
  request.path = peer_path::kVersion;
  std::optional<bool> accepts;
  for (const Member& member : members) {
    for (const std::string& url : member.peer_urls) {
      if (member.name == config.name || !url.starts_with("https://") || std::ranges::count(own_urls, url) > 0)
        continue;
      const absl::Status result =
          loop.Http(url, request, {.connect_timeout = PeerDialTimeout(config)}, tls, PeerRoutes(config))
              .status();
      if (result.ok()) return true;
      if (net::IsTlsRefusal(result)) accepts = false;
    }
  }
  return accepts;
}

// Why the other members would refuse a member that has started. Prints a warning where that is only possible.
std::vector<std::string> ProblemsOfPeerCertificate(const Config& config) {
  const absl::StatusOr<std::shared_ptr<const net::TlsContext>> tls = PeerTls(config);
  if (!tls.ok()) return {};
  const auto [as_server, as_client] = CheckPeerCertificate(config, **tls);
  if (as_server.ok() && as_client.ok()) return {};
  const std::vector<Member> members = MembersOf(config);
  const std::optional<bool> is_accepted = AnyMemberAccepts(config, members, *tls);
  std::vector<std::string> problems;
  for (const absl::Status& fault : {as_server, as_client}) {
    // The others may trust other CAs, and allow other names.
    if (fault.ok() || (is_accepted == true && !absl::IsInvalidArgument(fault))) continue;
    if (members.size() == 1 || (absl::IsPermissionDenied(fault) && !is_accepted)) {
      PrintLine("warning: ", base::StrCat("by this member's own settings, ", fault.message()));
    } else {
      problems.emplace_back(fault.message());
    }
  }
  return problems;
}

std::vector<absl::Status> CheckMachine(const Config& config, MakeDiskOptions disk_options) {
  std::vector<absl::Status> results = CheckNamedFiles(config);
  WarnOfClientUrls(config);
  WarnOfProxy(config);
  // The settings are often checked before a restart, for which the running member is no obstacle.
  if (CheckNoMemberRuns(config, base::PosixFileSystem()).ok()) {
    for (absl::Status& result : CheckStoppedMember(config, disk_options))
      results.push_back(std::move(result));
  } else {
    PrintLine("warning: ",
              base::StrCat("a member runs on ", config.data_dir,
                           ", and must stop before this one starts; the ports and the data are not checked"));
  }
  return results;
}

}  // namespace

int CheckConfig(const ParseResult& parsed, MakeDiskOptions disk_options) {
  PrintSettings(parsed.settings);
  for (const Notice& warning : parsed.warnings) PrintLine("warning: ", warning.ToString());
  std::vector<std::string> problems;
  problems.reserve(parsed.problems.size());
  for (const Problem& problem : parsed.problems) problems.push_back(problem.message);
  std::string_view heading = "The start would be refused:";
  if (!parsed.settings.empty()) {
    // The checks log their own warnings, such as that of a certificate that expires.
    base::InitLogging({.level = base::LogLevel::kWarn, .format = base::LogOptions::Format::kText})
        .IgnoreError();
    const absl::StatusOr<Config> config = WithStoredRole(parsed.config, base::PosixFileSystem());
    for (const absl::Status& result :
         config.ok() ? CheckMachine(*config, disk_options) : std::vector{config.status()}) {
      std::string message = WithoutUrlPasswords(std::string(result.message()));
      if (result.ok() || std::find(problems.begin(), problems.end(), message) != problems.end()) continue;
      problems.push_back(std::move(message));
    }
    if (problems.empty()) {
      heading = "The member would start, but its peer certificate does not work:";
      problems = ProblemsOfPeerCertificate(*config);
    }
    base::FlushLogging();
  }
  PrintLine(
      "", problems.empty() ? "No problem was found. The cluster and the archive were not checked." : heading);
  for (const std::string& problem : problems) PrintLine("error: ", problem);
  return problems.empty() ? 0 : 1;
}

}  // namespace kvd::server
