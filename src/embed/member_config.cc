#include "embed/member_config.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <initializer_list>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "client/connection.h"
#include "embed/log.h"
#include "server/bootstrap/own_urls.h"
#include "server/config/protection.h"
#include "server/config/url.h"
#include "server/disk/repair_record.h"
#include "server/membership/member_files.h"
#include "server/membership/memory_mark.h"
#include "server/recovery/failover/rejoin.h"
#include "server/recovery/restore/file_owner.h"
#include "server/start/facts.h"
#include "wal/wal.h"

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
    if (own == options.cluster.end() && (peer_url.empty() || options.join != Member::Join::kAuto))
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
  server::ParseResult parsed = server::ParseFlagsUnchecked(flags);
  if (parsed.Given("config-file") && !first_field.empty())
    return BadOption(
        StrCat("--config-file replaces the fields of the options; put ", first_field, " into the file"));
  if (parsed.action != server::ParseResult::Action::kRun)
    return BadOption(parsed.err.empty() ? parsed.out : parsed.err);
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
  if (!error && space.available >= kNeeded) return "/dev/shm";
  const std::string temporary = std::filesystem::temp_directory_path(error);
  return access(temporary.c_str(), W_OK) == 0 ? temporary : "/dev/shm";
}

Status ChooseDirectory(const DataPath& wanted, const server::ParseResult& parsed, MemberConfig* member) {
  server::Config& config = member->config;
  const bool has_file = parsed.Given("config-file");
  if ((wanted.empty() && !wanted.is_none()) ||
      (!has_file && std::ranges::count(parsed.arguments, "--data-dir=") > 0)) {
    return BadOption(
        "the path of the data directory is empty. For a store in memory, leave data_dir out, or pass null or "
        "None");
  }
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
    return {
        Code::kFailedPrecondition,
        wanted.empty()
            ? StrCat("this member would be in memory, but ", found, "; set data_dir to it, or move it away")
            : StrCat(wanted, " has no data, but ", found, "; move that directory to ", wanted, ", or away")};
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

server::Urls NoUrl(const char* side) {
  return server::ParseUrls(std::vector{StrCat(server::kNoUrl, side)}).value_or(server::Urls());
}

void ClosePorts(Ports open, const server::ParseResult& parsed, server::Config& config) {
  config.library.has_ports = open.peers || open.clients;
  if (!open.clients) {
    config.listen_client_urls.clear();
    config.advertise_client_urls = NoUrl("clients");
  }
  if (open.peers) return;
  config.library.is_open = true;
  config.listen_peer_urls.clear();
  config.advertise_peer_urls = NoUrl("peers");
  if (!parsed.Given("name")) config.name = kDefaultName;
  config.initial_cluster = server::ToString({{config.name, config.advertise_peer_urls}});
  // Only other members and the archive read old entries.
  if (!parsed.Given("max-wals") && !parsed.Given("backup-to")) config.max_wals = 1;
  // There is no other digest to compare with.
  if (!parsed.Given("digest-check-interval")) config.digest_check_interval = std::chrono::minutes(1);
  if (!parsed.Given("heartbeat-interval") && !parsed.Given("election-timeout")) {
    // No other member can be slow.
    config.heartbeat_interval_ms = 10;
    config.election_timeout_ms = 100;
  }
}

Status ChoosePorts(const Member::Options& options, const server::ParseResult& parsed,
                   server::Config& config) {
  Ports ports = PortsOf(options, parsed);
  if (!options.peer_url.empty() && !parsed.Given("initial-cluster") && !config.initial_cluster.empty()) {
    config.initial_cluster = server::ToString({{config.name, config.advertise_peer_urls}});
    config.library.is_open = true;
  }
  if (!ports.peers && options.join != Member::Join::kNew) return BadOption("join needs a cluster");
  const std::vector<server::Member> stored = server::ReadPeers(base::PosixFileSystem(), config.MemberDir());
  const auto has = [&stored](const server::Urls& urls) {
    return std::ranges::count(stored, server::ToStrings(urls), &server::Member::peer_urls) > 0;
  };
  if (stored.size() <= 1 && options.cluster.size() > 1 && !config.force_new_cluster &&
      (has(NoUrl("peers")) ||
       (options.join != Member::Join::kExisting && server::IsAloneSinceFounding(config)))) {
    return {Code::kFailedPrecondition,
            StrCat(config.data_dir,
                   " has a store of one member, and `cluster` founds an empty one. To grow the store, give "
                   "this member only a peer_url, and let the others join that")};
  }
  if (!ports.peers && stored.size() > 1 && !config.force_new_cluster) {
    return {
        Code::kFailedPrecondition,
        StrCat(config.data_dir, " has a member of a cluster, and the options name no address; set peer_url")};
  }
  ClosePorts(ports, parsed, config);
  return {};
}

Status AddJoin(const Member::Options& options, const server::ParseResult& parsed, MemberConfig* member) {
  server::Config& config = member->config;
  if (config.library.is_open) config.library.token = config.initial_cluster_token;
  if (!parsed.Given("join-password")) {
    config.join_user = options.user;
    config.join_password = options.password;
  }
  if (options.join_urls.empty()) return {};
  if (options.peer_url.empty() || !config.library.is_open || options.join != Member::Join::kNew)
    return BadOption("addresses to join need a peer_url, and no cluster");
  std::set<std::string> texts;
  for (const std::string& url : options.join_urls) texts.insert(WithScheme(url, options.peer_tls));
  const absl::StatusOr<server::Urls> urls = server::ParseUrls(std::vector(texts.begin(), texts.end()));
  if (!urls.ok()) return BadOption(StrCat("join: ", urls.status().message()));
  config.library.join = *urls;
  for (const server::Url& own : config.advertise_peer_urls) std::erase(config.library.join, own);
  member->must_have_data = config.library.join.empty();
  // A voter that never returns can cost the store its quorum.
  if (member->memory != nullptr) config.read_replica = true;
  if (!parsed.Given("name"))
    config.name = config.advertise_peer_urls[0].host + config.advertise_peer_urls[0].path;
  config.initial_cluster = server::ToString({{config.name, config.advertise_peer_urls}});
  return {};
}

// The directory may not exist yet.
uint64_t VolumeBytes(std::filesystem::path path) {
  std::error_code error;
  while (!std::filesystem::exists(path, error) && path.has_relative_path()) path = path.parent_path();
  const uint64_t capacity = std::filesystem::space(path, error).capacity;
  return capacity == 0 ? UINT64_MAX : capacity;
}

// A store in memory begins at revision 1 with each start. Only a new cluster ID tells the watches and mirrors of
// its clients that their revisions belong to other data. Several members need a token in common.
void MakeClusterUnique(const server::ParseResult& parsed, MemberConfig* member) {
  server::Config& config = member->config;
  if (member->memory == nullptr || parsed.Given("initial-cluster-token")) return;
  const auto initial_members = server::ParseInitialCluster(config.initial_cluster);
  if (initial_members.ok() && initial_members->size() == 1 && !config.ShouldDiscover() &&
      config.discovery_srv.empty())
    config.initial_cluster_token = member->memory->path();
}

// Only now are the ports and the data directory known.
Status CheckChosenPorts(const server::ParseResult& parsed, const server::Config& config) {
  server::ParseResult chosen;
  chosen.config = config;
  chosen.sources = parsed.sources;
  server::CheckProtection(chosen, HasMember(config.data_dir));
  if (!chosen.problems.empty()) return BadOption(chosen.problems.front().message);
  for (const server::Notice& warning : chosen.warnings) KVD_LOG(kWarn, warning.ToString());
  return {};
}

void WarnIfAnyProcessCanJoin(const server::Config& config) {
  if (!config.library.is_open) return;
  for (const server::Url& url : config.listen_peer_urls) {
    const std::string host = url.Hostname();
    if (url.IsUnix() || host == "localhost" || host == "::1" || host.starts_with("127.")) continue;
    if (url.IsSecure() && server::DemandsCertificate(config.peer_tls)) continue;
    KVD_LOG(
        kWarn,
        "any process that reaches the peer port can send Raft messages, and can join this store unless it "
        "has users; set peer_tls with a CA",
        {"address", url.host});
  }
}

void WarnOfWildcard(const server::Config& config) {
  if (!server::HasWildcard(server::ToStrings(config.advertise_peer_urls))) return;
  KVD_LOG(
      kWarn,
      "other machines cannot reach this member at its peer_url; set it to the address of this machine, and "
      "use the flag --listen-peer-urls to listen on all addresses",
      {"peer_url", server::Join(config.advertise_peer_urls)});
}

void MarkInitialMemberInMemory(MemberConfig* member) {
  server::Config& config = member->config;
  if (member->memory == nullptr || !config.library.is_open || config.read_replica ||
      config.listen_peer_urls.empty())
    return;
  for (const server::Url& mark :
       server::ParseUrls(std::vector{std::string(server::kInMemoryMark)}).value_or(server::Urls()))
    config.advertise_client_urls.push_back(mark);
}

// Some file systems give root's files to another user, such as NFS with root_squash.
bool KeepsRootAsOwner(const std::string& directory) {
  std::string path = directory + "/.owner-XXXXXX";
  const Descriptor probe(mkostemp(path.data(), O_CLOEXEC));
  if (probe.fd < 0) return true;
  struct stat info {};
  const bool keeps = fstat(probe.fd, &info) != 0 || info.st_uid == 0;
  unlink(path.c_str());
  return keeps;
}

}  // namespace

bool IsOfOtherUser(const server::Config& config) {
  return geteuid() == 0 && HasMember(config.data_dir) &&
         server::OtherOwnerOf(config.MemberDir()).has_value() && KeepsRootAsOwner(config.data_dir);
}

Status RefusalOfRoot(const server::Config& config) {
  return {Code::kFailedPrecondition, StrCat(config.data_dir,
                                            " belongs to another user, and root's files would lock that user "
                                            "out. Run this program as that user, or "
                                            "give the directory to root with chown -R")};
}

absl::StatusOr<bool> HasLog(const server::Config& config) {
  return wal::Wal::Exists(base::PosixFileSystem(), config.WalDir());
}

Status CheckFoundsNoStore(const MemberConfig& member, bool had_data) {
  const server::Config& config = member.config;
  if (!member.must_have_data && !had_data) return {};
  const absl::StatusOr<bool> has_log = HasLog(config);
  if (!has_log.ok() || *has_log) return FromAbsl(has_log.status());
  if (!member.must_have_data) {
    // A member renames its data to join again.
    const absl::StatusOr<server::FailoverRecord> removed =
        server::ReadFailover(base::PosixFileSystem(), server::RemovedMemberDir(config));
    if (!removed.ok() || config.initial_cluster_state == server::ClusterState::kAuto ||
        !server::UrlsToJoin(config, *removed).empty())
      return FromAbsl(removed.status());
    return {Code::kFailedPrecondition, config.WalDir() + " was moved or deleted while it was in use"};
  }
  return {
      Code::kFailedPrecondition,
      "this member has no data, and `join` names no other member. List the other members, or leave `join` "
      "out to found a new store"};
}

Result<MemberConfig> ConfigOf(const Member::Options& options) {
  const Result<server::ParseResult> parsed = ParseOptions(options);
  if (!parsed.ok()) return parsed.status();
  if (Status set = SetUpLog(*parsed); !set.ok()) return set;
  MemberConfig member{parsed->config};
  if (Status chosen = ChooseDirectory(options.data_dir, *parsed, &member); !chosen.ok()) return chosen;
  if (Status made = MakePathsAbsolute(&member.config); !made.ok()) return made;
  if (Status chosen = ChoosePorts(options, *parsed, member.config); !chosen.ok()) return chosen;
  if (Status picked = PickFreePorts(&member); !picked.ok()) return picked;
  if (Status added = AddJoin(options, *parsed, &member); !added.ok()) return added;
  member.config.library.is_embedded = true;
  member.config.library.volume_bytes = VolumeBytes(member.config.data_dir);
  MakeClusterUnique(*parsed, &member);
  if (const absl::Status valid = server::Validate(member.config); !valid.ok()) return FromAbsl(valid);
  if (Status checked = CheckChosenPorts(*parsed, member.config); !checked.ok()) return checked;
  WarnIfAnyProcessCanJoin(member.config);
  WarnOfWildcard(member.config);
  MarkInitialMemberInMemory(&member);
  return member;
}

}  // namespace kvd::embed
