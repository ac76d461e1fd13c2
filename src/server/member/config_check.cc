#include "server/member/config_check.h"

#include <algorithm>
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/archive/target.h"
#include "server/bootstrap/member_tls.h"
#include "server/config/input_text.h"
#include "server/member/backup_writer.h"
#include "server/member/credentials.h"
#include "server/member/descriptors.h"
#include "server/member/failover_start.h"
#include "server/member/member_start.h"
#include "server/member/memory_shares.h"
#include "server/member/part_options.h"
#include "server/member/path_checks.h"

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
std::vector<absl::Status> CheckStoppedMember(const Config& config) {
  const absl::StatusOr<DescriptorShares> descriptors = PrepareDescriptors();
  if (!descriptors.ok()) return {descriptors.status()};
  base::ThreadExecutor background("background");
  MemberDisk disk(DiskOptionsOf(config, *descriptors, ShareMemory(0)), base::PosixFileSystem(), background);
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
      BackupWriter::OpenTarget(config, base::PosixFileSystem()).status(),
      CheckPaths(config),
  };
  for (const std::string& output : config.log_outputs) {
    if (base::IsLogFile(output)) results.push_back(CheckLogFile(output));
  }
  return results;
}

// Only a warning, because clients may be told to expect another name.
void CheckAdvertised(const absl::StatusOr<std::shared_ptr<const net::TlsContext>>& tls, const Urls& urls) {
  if (!tls.ok() || *tls == nullptr || (*tls)->options().skip_verify) return;
  for (const Url& url : urls) {
    if (const absl::Status valid = (*tls)->Covers(url.Hostname());
        !valid.ok() && url.IsSecure() && !url.IsUnix())
      PrintLine("warning: ", base::StrCat("the certificate ", (*tls)->options().cert_file, " is not for ",
                                          url.ToString(), ": ", valid.message()));
  }
}

std::vector<absl::Status> CheckMachine(const Config& config) {
  std::vector<absl::Status> results = CheckNamedFiles(config);
  CheckAdvertised(ClientTls(config), config.advertise_client_urls);
  CheckAdvertised(PeerTls(config), config.advertise_peer_urls);
  // The settings are often checked before a restart, for which the running member is no obstacle.
  if (CheckNoMemberRuns(config, base::PosixFileSystem()).ok()) {
    for (absl::Status& result : CheckStoppedMember(config)) results.push_back(std::move(result));
  } else {
    PrintLine("warning: ",
              base::StrCat("a member runs on ", config.data_dir,
                           ", and must stop before this one starts; the ports and the data are not checked"));
  }
  return results;
}

}  // namespace

int CheckConfig(const ParseResult& parsed) {
  PrintSettings(parsed.settings);
  for (const Notice& warning : parsed.warnings) PrintLine("warning: ", warning.ToString());
  std::vector<std::string> problems;
  problems.reserve(parsed.problems.size());
  for (const Problem& problem : parsed.problems) problems.push_back(problem.message);
  if (!parsed.settings.empty()) {
    // The checks log their own warnings, such as that of a certificate that expires.
    base::InitLogging({.level = base::LogLevel::kWarn, .format = base::LogOptions::Format::kText})
        .IgnoreError();
    const absl::StatusOr<Config> config = AfterFailover(parsed.config, base::PosixFileSystem());
    for (const absl::Status& result : config.ok() ? CheckMachine(*config) : std::vector{config.status()}) {
      std::string message = WithoutUrlPasswords(std::string(result.message()));
      if (result.ok() || std::find(problems.begin(), problems.end(), message) != problems.end()) continue;
      problems.push_back(std::move(message));
    }
    base::FlushLogging();
  }
  PrintLine("", problems.empty() ? "No problem was found. Other members and the archive were not contacted."
                                 : "The start would be refused:");
  for (const std::string& problem : problems) PrintLine("error: ", problem);
  return problems.empty() ? 0 : 1;
}

}  // namespace kvd::server
