#include "embed/member_config.h"

#include <algorithm>
#include <filesystem>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "client/connection.h"
#include "embed/log.h"
#include "server/config/url.h"
#include "server/disk/repair_record.h"
#include "server/membership/member_files.h"
#include "server/restore/former_directories.h"

namespace kvd::embed {
namespace {

using base::StrCat;
using Flags = std::vector<std::string>;

constexpr char kDefaultName[] = "embedded";

Status BadOption(std::string text) {
  return {Code::kInvalidArgument, std::move(text)};
}

// --- The fields of the options as flags. ---

std::string WithScheme(const std::string& url, const TlsFiles& tls) {
  if (url.empty() || url.find("://") != std::string::npos) return url;
  return StrCat(tls.certificate.empty() ? "http://" : "https://", url);
}

// `side` is "peer" or "client". `tls_prefix` is that of its flags for TLS.
Status AddPort(std::string_view side, std::string_view tls_prefix, const std::string& url,
               const TlsFiles& tls, Flags* flags) {
  if (!url.empty()) {
    flags->push_back(StrCat("--listen-", side, "-urls=", url));
    flags->push_back(StrCat(side == "peer" ? "--initial-advertise-" : "--advertise-", side, "-urls=", url));
  }
  if (tls.certificate.empty() && tls.key.empty() && tls.ca.empty()) return {};
  if (tls.certificate.empty() || tls.key.empty())
    return BadOption(StrCat(side, "_tls needs a certificate and a key"));
  if (url.starts_with("http://"))
    return BadOption(StrCat(side, "_tls is set, but ", url, " does not use TLS"));
  flags->push_back(StrCat("--", tls_prefix, "cert-file=", tls.certificate));
  flags->push_back(StrCat("--", tls_prefix, "key-file=", tls.key));
  if (tls.ca.empty()) return {};
  flags->push_back(StrCat("--", tls_prefix, "trusted-ca-file=", tls.ca));
  flags->push_back(StrCat("--", tls_prefix, "client-cert-auth"));
  return {};
}

Status AddCluster(const Member::Options& options, Flags* flags) {
  std::string peer_url = WithScheme(options.peer_url, options.peer_tls);
  if (!options.cluster.empty()) {
    const auto own = options.cluster.find(options.name);
    if (own == options.cluster.end())
      return BadOption(StrCat("cluster has no member with the name \"", options.name, "\""));
    if (peer_url.empty()) peer_url = WithScheme(own->second, options.peer_tls);
    std::string all;
    for (const auto& [name, url] : options.cluster)
      base::StrAppend(&all, all.empty() ? "" : ",", name, "=", WithScheme(url, options.peer_tls));
    flags->push_back("--initial-cluster=" + all);
  }
  if (!options.name.empty()) flags->push_back("--name=" + options.name);
  if (options.join == Member::Join::kExisting) flags->emplace_back("--initial-cluster-state=existing");
  if (options.join == Member::Join::kAuto) flags->emplace_back("--initial-cluster-state=auto");
  if (!options.cluster_token.empty()) flags->push_back("--initial-cluster-token=" + options.cluster_token);
  if (Status added = AddPort("peer", "peer-", peer_url, options.peer_tls, flags); !added.ok()) return added;
  return AddPort("client", "", WithScheme(options.client_url, options.client_tls), options.client_tls, flags);
}

Status AddTuning(const Member::Options& options, Flags* flags) {
  const int64_t revisions = options.history.revisions, seconds = options.history.time.count();
  const int64_t election = options.election_timeout.count();
  if (std::min({revisions, seconds, election, options.quota_bytes}) < 0)
    return BadOption("history, quota_bytes and election_timeout must not be negative");
  if (revisions > 0 && seconds > 0)
    return BadOption("history has both revisions and a time; set one of them");
  if (revisions > 0) {
    flags->emplace_back("--auto-compaction-mode=revision");
    flags->push_back(StrCat("--auto-compaction-retention=", revisions));
  }
  if (seconds > 0) flags->push_back(StrCat("--auto-compaction-retention=", seconds, "s"));
  if (!options.sync) flags->emplace_back("--unsafe-no-fsync");
  if (options.quota_bytes > 0) flags->push_back(StrCat("--quota-backend-bytes=", options.quota_bytes));
  if (election > 0) {
    flags->push_back(StrCat("--election-timeout=", election));
    flags->push_back(StrCat("--heartbeat-interval=", std::max<int64_t>(election / 10, 1)));
  }
  return {};
}

Result<server::ParseResult> ParseOptions(const Member::Options& options) {
  Flags flags;
  if (Status added = AddCluster(options, &flags); !added.ok()) return added;
  if (Status added = AddTuning(options, &flags); !added.ok()) return added;
  const std::string first_field = flags.empty() ? "" : flags.front();
  flags.insert(flags.end(), options.flags.begin(), options.flags.end());
  server::ParseResult parsed = server::ParseCommandLine(flags, {});
  if (parsed.action != server::ParseResult::Action::kRun)
    return BadOption(parsed.err.empty() ? parsed.out : parsed.err);
  if (parsed.Given("config-file") && !first_field.empty())
    return BadOption(
        StrCat("--config-file replaces the fields of the options; put ", first_field, " into the file"));
  // The library has its own defaults for the directory and the name.
  std::erase_if(parsed.warnings,
                [](const server::Notice& notice) { return notice.kind == server::Notice::Kind::kDefault; });
  return parsed;
}

// --- The data directory. ---

bool HasMember(const std::string& data_dir) {
  return base::PosixFileSystem().Exists(base::JoinPath(data_dir, server::file_name::kMember)).value_or(false);
}

bool IsSamePath(const std::string& a, const std::string& b) {
  const auto normal = [](const std::string& path) {
    std::error_code ignored;
    return (std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored) / "")
        .lexically_normal();
  };
  return a == b || (!normal(a).empty() && normal(a) == normal(b));
}

// A directory in memory, if there is space for a member's log and its reserve.
std::string MemoryParent() {
  constexpr uint64_t kNeeded = uint64_t{512} << 20;
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space("/dev/shm", error);
  return !error && space.available >= kNeeded ? "/dev/shm" : "/tmp";
}

Status ChooseDirectory(const std::string& wanted, const server::ParseResult& parsed, MemberConfig* member) {
  server::Config& config = member->config;
  const bool has_file = parsed.Given("config-file");
  if (parsed.Given("data-dir")) {
    if (wanted.empty() || IsSamePath(wanted, config.data_dir)) return {};
    const std::string both =
        StrCat("data_dir is ", wanted, ", but ", has_file ? "the configuration file" : "--data-dir",
               " names ", config.data_dir);
    if (has_file) return BadOption(both + "; remove one of the two");
    KVD_LOG(kWarn, both + ", which is used");
    return {};
  }
  // With a configuration file, version 0.2 kept the data in the default directory.
  if (has_file && HasMember(config.data_dir) && (wanted.empty() || !HasMember(wanted))) {
    const std::string found = StrCat(config.data_dir, " has the data of a member, perhaps of this one");
    if (!wanted.empty()) {
      return {Code::kFailedPrecondition,
              StrCat(wanted, " has no data, but ", found, "; move that directory to ", wanted, ", or away")};
    }
    KVD_LOG(kWarn, StrCat("this member is in memory. ", found, "; set data_dir to use them"));
  }
  config.data_dir = wanted;
  if (!wanted.empty()) return {};
  Result<std::unique_ptr<TemporaryDirectory>> made = TemporaryDirectory::Make(MemoryParent());
  if (!made.ok()) return made.status();
  member->memory = *std::move(made);
  config.data_dir = member->memory->path() + "/data";
  if (!parsed.Given("unsafe-no-fsync")) config.unsafe_no_fsync = true;
  return {};
}

// The member opens these files while it runs, and the program may change its working directory meanwhile.
Status MakePathsAbsolute(server::Config* config) {
  std::vector<std::string*> paths = {&config->data_dir, &config->wal_dir, &config->audit_log,
                                     &config->backup_encryption_key_file};
  for (server::TlsConfig* tls : {&config->client_tls, &config->peer_tls}) {
    paths.insert(paths.end(), {&tls->cert_file, &tls->key_file, &tls->client_cert_file, &tls->client_key_file,
                               &tls->trusted_ca_file, &tls->crl_file});
  }
  for (std::string* path : paths) {
    if (path->empty()) continue;
    std::error_code error;
    const std::filesystem::path whole = std::filesystem::absolute(*path, error);
    if (error) return BadOption(StrCat(*path, " is relative, and the working directory: ", error.message()));
    *path = whole.string();
  }
  return {};
}

// --- Ports. ---

struct Ports {
  bool peers = false;
  bool clients = false;
};

Ports PortsOf(const Member::Options& options, const server::ParseResult& parsed) {
  const auto any = [&parsed](std::initializer_list<std::string_view> flags) {
    return std::any_of(flags.begin(), flags.end(),
                       [&parsed](std::string_view flag) { return parsed.Given(flag); });
  };
  const Ports named{any({"listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster", "discovery",
                         "discovery-endpoints", "discovery-srv"}),
                    any({"listen-client-urls", "advertise-client-urls"})};
  const bool has_fields = !options.name.empty() || !options.peer_url.empty() || !options.client_url.empty() ||
                          !options.cluster_token.empty() || options.join != Member::Join::kNew;
  if (has_fields) return named;
  // Flags alone mean what they mean to the program kvd, with its default ports.
  const bool as_program = named.peers || named.clients ||
                          any({"name", "listen-client-http-urls", "listen-metrics-urls",
                               "initial-cluster-token", "initial-cluster-state"});
  return {as_program, as_program};
}

server::Urls SocketAt(const std::string& path) {
  return {{"unix", "", path}};
}

// A member must listen, so it gets sockets that other users cannot reach, and that nothing uses. The cluster
// remembers the advertised URLs, so they are the same at each start.
Status ClosePorts(Ports open, const server::ParseResult& parsed, MemberConfig* member) {
  if (open.peers && open.clients) return {};
  Result<std::unique_ptr<TemporaryDirectory>> made = TemporaryDirectory::Make("/tmp");
  if (!made.ok()) return made.status();
  member->sockets = *std::move(made);
  server::Config& config = member->config;
  if (!open.clients) {
    config.listen_client_urls = SocketAt(member->sockets->path() + "/clients");
    config.advertise_client_urls = SocketAt("/embedded/clients");
  }
  if (open.peers) return {};
  config.listen_peer_urls = SocketAt(member->sockets->path() + "/peers");
  config.advertise_peer_urls = SocketAt("/embedded/peers");
  if (!parsed.Given("name")) config.name = kDefaultName;
  config.initial_cluster = server::ToString({{config.name, config.advertise_peer_urls}});
  if (!parsed.Given("heartbeat-interval") && !parsed.Given("election-timeout")) {
    // No other member can be slow.
    config.heartbeat_interval_ms = 10;
    config.election_timeout_ms = 100;
  }
  return {};
}

Status ChoosePorts(const Member::Options& options, const server::ParseResult& parsed, MemberConfig* member) {
  server::Config& config = member->config;
  Ports ports = PortsOf(options, parsed);
  if (!options.peer_url.empty() && !parsed.Given("initial-cluster") && !config.initial_cluster.empty())
    config.initial_cluster = server::ToString({{config.name, config.advertise_peer_urls}});
  if (ports.peers) return ClosePorts(ports, parsed, member);
  if (options.join != Member::Join::kNew) return BadOption("join needs a cluster");
  const server::DiskOptions disk = server::DiskOptionsFor(config.data_dir, config.wal_dir);
  if (server::ReadPeers(base::PosixFileSystem(), disk.member_dir).size() > 1) {
    // Version 0.2 gave the default ports to a member with any flag, and others may have joined it there.
    const std::string found =
        StrCat(config.data_dir, " has a member of a cluster, and the options name no address");
    if (options.flags.empty() || ports.clients || parsed.Given("name"))
      return {Code::kFailedPrecondition, found};
    KVD_LOG(kWarn, found + "; it listens on the default ports");
    ports = {true, true};
  }
  return ClosePorts(ports, parsed, member);
}

// A store in memory begins at revision 1 with each start. Only a new cluster ID tells the watches and mirrors of
// its clients that their revisions belong to other data. Several members need a token in common.
void MakeClusterUnique(const server::ParseResult& parsed, MemberConfig* member) {
  server::Config& config = member->config;
  if (member->memory == nullptr || parsed.Given("initial-cluster-token")) return;
  const auto founders = server::ParseInitialCluster(config.initial_cluster);
  if (founders.ok() && founders->size() == 1 && !config.ShouldDiscover() && config.discovery_srv.empty())
    config.initial_cluster_token = member->memory->path();
}

}  // namespace

Result<MemberConfig> ConfigOf(const Member::Options& options) {
  const Result<server::ParseResult> parsed = ParseOptions(options);
  if (!parsed.ok()) return parsed.status();
  if (Status set = SetUpLog(*parsed); !set.ok()) return set;
  MemberConfig member{parsed->config};
  if (Status chosen = ChooseDirectory(options.data_dir, *parsed, &member); !chosen.ok()) return chosen;
  if (Status made = MakePathsAbsolute(&member.config); !made.ok()) return made;
  if (Status chosen = ChoosePorts(options, *parsed, &member); !chosen.ok()) return chosen;
  MakeClusterUnique(*parsed, &member);
  if (const absl::Status valid = server::Validate(member.config); !valid.ok()) return FromAbsl(valid);
  return member;
}

}  // namespace kvd::embed
