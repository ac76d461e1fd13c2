#include "new_member.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "archive_flags.h"
#include "base/log.h"
#include "base/strings.h"
#include "cluster_seed.h"
#include "environment_file.h"
#include "local_member.h"
#include "server/config/own_place.h"
#include "server/disk/data_version.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/old_data.h"
#include "server/recovery/ancestry.h"

namespace kvd::utl {
namespace {

// An earlier recovery, which may have been killed, has renamed the data. Its own data name no member before their start.
std::optional<server::Member> OwnerOfOldData(const std::string& data_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  for (const server::OldData::Place& place :
       server::OldData(data_dir, "", /*is_separate=*/false, fs).Places()) {
    const std::string member = server::MemberPath(place.data_dir);
    const std::optional<server::DataVersion> old = server::ReadDataVersion(fs, member).value_or(std::nullopt);
    const std::vector<server::Member> members = server::ReadPeers(fs, member);
    const auto own = std::ranges::find(members, old ? old->member_id : 0, &server::Member::id);
    if (own != members.end()) return *own;
  }
  return std::nullopt;
}

// This replays the log. A member writes member/peers only a little after its start, and that file can be lost.
// It leaves out a directory of etcd, because a recovery does not notice a quorum of etcd's members.
// Errors: kNotFound if the data name no member; why they cannot be read.
absl::StatusOr<server::Member> OwnerByLog(const std::string& data_dir, const std::string& wal_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  server::Config config = server::DefaultConfig();
  config.data_dir = data_dir;
  config.wal_dir = wal_dir;
  const std::optional<server::MemberFacts> last =
      server::ReadLastData(server::OldData(data_dir, config.WalDir(), !wal_dir.empty(), fs), config);
  if (!last) return absl::NotFoundError("it has no data of a member");
  if (!server::ReadDataVersion(fs, last->member_dir).value_or(std::nullopt))
    return absl::NotFoundError("kvd has not run on it");
  const auto own = std::ranges::find(last->members, last->member_id, &server::Member::id);
  if (own != last->members.end() && own->IsStarted()) return *own;
  return last->failure.ok() ? absl::NotFoundError("its member has never served") : last->failure;
}

}  // namespace

void NewMemberFlags::Define(FlagSet& flags, bool recovers) {
  flags_ = &flags;
  recovers_ = in_place_ = recovers;
  flags.String("cluster-file", &cluster_file_,
               "the cluster file, which gives the defaults of the other flags; /etc/kvd/cluster.yaml if that "
               "exists, unless the flags name a cluster");
  flags.String(
      "data-dir", &data_dir_,
      recovers ? "the data directory of this member" : "the new data directory; NAME.etcd if there is none");
  flags.String("wal-dir", &wal_dir_, "directory for the log; within --data-dir if there is none");
  flags.String("name", &name_, "name of this member");
  flags.String("initial-cluster", &initial_cluster_,
               recovers ? "as for kvd" : "all members of the new cluster, NAME=PEER-URL,...");
  flags.String("initial-cluster-token", &token_, recovers ? "as for kvd" : "token of the new cluster");
  flags.String("initial-advertise-peer-urls", &peer_urls_, "this member's peer URLs");
  if (recovers) {
    flags.StringList("as", &members_,
                     "with a cluster file: NAME=ADDRESS of this machine, if the file lacks it");
    flags.StringList(
        "give-up", &given_up_,
        "names or peer URLs of members to leave out although their state is unknown; writes that "
        "only they have are lost");
  } else {
    DefineForEachMachine(flags);
  }
  flags.String("peer-cert-file", &peer_tls_.cert_file, "as for kvd, to ask the other members");
  flags.String("peer-key-file", &peer_tls_.key_file, "as for kvd, to ask the other members");
  flags.String("peer-trusted-ca-file", &peer_tls_.trusted_ca_file, "as for kvd, to ask the other members");
  flags.Bool("peer-auto-tls", &peer_tls_.auto_tls, "as for kvd, to ask the other members");
}

void NewMemberFlags::DefineForEachMachine(FlagSet& flags) {
  flags.StringList("members", &members_,
                   "with a cluster file: NAME=ADDRESS of each machine of the restored cluster, in the place "
                   "of the current voters");
  flags.Bool("in-place", &in_place_,
             "replace the data of a stopped member after all checks, and continue above their revision. They "
             "are kept in before-restore-N within --data-dir and --wal-dir");
  flags.Uint64("bump-revision", &raise_,
               "how much to raise the revision; 0: not at all, which is etcdutl's default. If not set: by "
               "1000000000, or by a multiple that leads beyond all revisions in the archive");
  flags.Bool("mark-compacted", &mark_compacted_,
             "mark the revisions up to the raised one as compacted; required with --bump-revision above 0");
  flags.Bool(
      "seed-cluster", &seeds_,
      "before each start of members with --initial-cluster-state=auto: restore only the alphabetically "
      "first member of --initial-cluster, as a cluster that the others join, and only if none of them has "
      "data. Otherwise do nothing");
  flags.String("backup-to", &backup_to_,
               "with --seed-cluster: the archive that the members write, as for kvd");
  flags.String("backup-to-key-file", &backup_key_file_, "with --seed-cluster: the key of that archive");
  flags.String("again", &again_,
               "with --seed-cluster: restore a state once more, although the archive has gone on from it. "
               "The refusal names the value");
}

// The defaults of etcdutl would give the recovered member an address at which nobody finds it.
Exit NewMemberFlags::TakeDefaultsOfOldData() {
  std::optional<server::Member> own = OwnerOfOldData(data_dir_);
  if (!own && !(flags_->Changed("name") && flags_->Changed("initial-advertise-peer-urls"))) {
    const absl::StatusOr<server::Member> found = OwnerByLog(data_dir_, wal_dir_);
    if (!found.ok())
      return Fail(ctl::kExitBadArgs,
                  base::StrCat("the member of ", data_dir_, " is unknown: ", found.status().message(),
                               ". Check --data-dir. For a restore, you can name the member with --name and "
                               "--initial-advertise-peer-urls"));
    own = *found;
  }
  if (own && !flags_->Changed("name")) name_ = own->name;
  if (own && !flags_->Changed("initial-advertise-peer-urls")) peer_urls_ = absl::StrJoin(own->peer_urls, ",");
  if (peer_urls_.find("https://") != std::string::npos && peer_tls_.Empty() && !peer_tls_.auto_tls)
    return Fail(ctl::kExitBadArgs,
                "the members use TLS, so the search for a quorum needs this member's --peer-cert-file, "
                "--peer-key-file and --peer-trusted-ca-file, or --peer-auto-tls");
  return Success();
}

Exit NewMemberFlags::TakeDefaultsOfMember() {
  if (!flags_->Changed("cluster-file") && !flags_->Changed("initial-cluster") &&
      !flags_->Changed("initial-advertise-peer-urls"))
    cluster_file_ = ctl::FindClusterFile();
  const bool names_cluster = flags_->Changed("initial-cluster") || flags_->Changed("initial-cluster-token") ||
                             flags_->Changed("initial-advertise-peer-urls") || seeds_;
  if (flags_->Changed("members") && (cluster_file_.empty() || names_cluster || members_.empty()))
    return Fail(ctl::kExitBadArgs,
                "--members needs a list and a cluster file, and excludes the --initial flags");
  if (flags_->Changed("as") && (cluster_file_.empty() || names_cluster || members_.size() != 1))
    return Fail(ctl::kExitBadArgs,
                "--as needs one NAME=ADDRESS and a cluster file, and excludes the --initial flags");
  if (cluster_file_.empty()) return Success();
  server::ClusterFile given;
  if (Exit wrong = AddMembers(members_, given); !wrong.ok()) return wrong;
  std::map<std::string, std::string> overrides;
  if (flags_->Changed("name")) overrides["ETCD_NAME"] = name_;
  if (!given.members.empty()) {
    const absl::StatusOr<server::Place> own = flags_->Changed("name") && given.members.contains(name_)
                                                  ? server::FindOwnPlace({}, given.members, name_)
                                                  : server::FindLocalEntry(given.members);
    if (!own.ok())
      return Fail(ctl::kExitBadArgs,
                  base::StrCat(recovers_ ? "--as: " : "--members: ", own.status().message(),
                               "; behind NAT, pass the --name of this machine"));
    overrides.emplace("ETCD_NAME", own->name);
    overrides["ETCD_INITIAL_ADVERTISE_PEER_URLS"] = own->address.PeerUrl();
  }
  if (const auto service = ctl::EnvironmentFile::Read(ctl::ServiceFile(cluster_file_)); service.ok()) {
    for (const std::string& warning : service->warnings)
      KVD_LOG(kWarn, "check the settings of the service", {"cause", warning});
  }
  const absl::StatusOr<server::Config> member = ctl::LocalMember(cluster_file_, overrides);
  if (!member.ok()) return FailedWith(member.status());
  if (!names_cluster || recovers_) {
    cluster_ = {*member, in_place_ && !data_dir_.empty() ? data_dir_ : member->data_dir, given.members,
                overrides.contains("ETCD_NAME")};
    cluster_->member.s3_access = ctl::S3AccessOfProcess();
  }
  if (std::error_code missing; in_place_ && !data_dir_.empty() && !ctl::TodaysMembers(*member).empty() &&
                               !std::filesystem::equivalent(data_dir_, member->data_dir, missing))
    KVD_LOG(kWarn, "the member of this machine has another --data-dir, which is not restored",
            {"data-dir", member->data_dir});
  if (peer_tls_.Empty()) peer_tls_ = member->peer_tls;
  const std::map<std::string, std::string> defaults = {
      {"name", member->name},
      {"data-dir", member->data_dir},
      {"wal-dir", flags_->Changed("data-dir") ? "" : member->wal_dir},
      {"initial-cluster", member->initial_cluster},
      {"initial-cluster-token", member->initial_cluster_token},
      {"initial-advertise-peer-urls", server::Join(member->advertise_peer_urls)},
      {"from", member->backup_to},
      {"backup-encryption-key-file", flags_->Changed("from") ? "" : member->backup_encryption_key_file}};
  for (const std::string& flag : flags_->Names()) {
    if (defaults.contains(flag) && !flags_->Changed(flag))
      flags_->Set(flag, defaults.at(flag)).IgnoreError();  // any text is valid
  }
  return Success();
}

Exit NewMemberFlags::Resolve() {
  if (Exit wrong = TakeDefaultsOfMember(); !wrong.ok()) return wrong;
  // `--mark-compacted=false` alone can only mean etcdutl's default.
  if (flags_->Changed("bump-revision") || (flags_->Changed("mark-compacted") && !mark_compacted_)) {
    if ((raise_ > 0) != mark_compacted_) {
      return Fail(ctl::kExitBadArgs, "--mark-compacted required if --revision-bump > 0");
    }
    if (raise_ > INT64_MAX) return Fail(ctl::kExitBadArgs, "--bump-revision is too large");
    given_raise_ = static_cast<int64_t>(raise_);
  }
  if (seeds_ && !flags_->Changed("initial-cluster")) {
    return Fail(ctl::kExitBadArgs, "--seed-cluster needs --initial-cluster");
  }
  if (!seeds_ && !(backup_to_.empty() && backup_key_file_.empty() && again_.empty()))
    return Fail(ctl::kExitBadArgs, "--backup-to, --backup-to-key-file and --again need --seed-cluster");
  if (seeds_ && in_place_) return Fail(ctl::kExitBadArgs, "--seed-cluster and --in-place exclude each other");
  if (in_place_ && data_dir_.empty())
    return Fail(ctl::kExitBadArgs, base::StrCat(recovers_ ? "this command" : "--in-place",
                                                " needs --data-dir, or a cluster file"));
  if (recovers_) return cluster_ ? Success() : TakeDefaultsOfOldData();
  // The defaults would turn a member of any cluster into a cluster of its own.
  if (in_place_ && cluster_file_.empty() && !flags_->Changed("initial-cluster")) {
    base::FileSystem& fs = base::PosixFileSystem();
    const std::string member = server::MemberPath(data_dir_);
    const std::optional<server::DataVersion> old = server::ReadDataVersion(fs, member).value_or(std::nullopt);
    const bool is_default =
        old &&
        old->cluster_id == server::IdentityIn(MemberConfig().value_or(server::DefaultConfig()))
                               .value_or(server::RestoredIdentity())
                               .cluster_id &&
        server::ReadPeers(fs, member).size() <= 1;
    if (!is_default && fs.Exists(member).value_or(true))
      return Fail(ctl::kExitBadArgs, "name the member of " + data_dir_ +
                                         " with --name, --initial-cluster and --initial-advertise-peer-urls");
  }
  if (data_dir_.empty()) data_dir_ = name_ + ".etcd";
  return Success();
}

absl::StatusOr<server::Config> NewMemberFlags::MemberConfig() const {
  server::Config config = cluster_ ? cluster_->member : server::DefaultConfig();
  // As for --from, the credentials of an object store come from the environment of this command.
  config.s3_access = ctl::S3AccessOfProcess();
  if (!backup_to_.empty()) {
    config.backup_to = backup_to_;
    config.backup_encryption_key_file = backup_key_file_;
  }
  config.name = name_;
  config.data_dir = data_dir_;
  config.wal_dir = wal_dir_;
  config.peer_tls = peer_tls_;
  config.initial_cluster = initial_cluster_;
  config.initial_cluster_token = token_;
  const std::vector<std::string> urls = absl::StrSplit(peer_urls_, ',');
  absl::StatusOr<server::Urls> parsed = server::ParseUrls(urls);
  if (!parsed.ok()) return parsed.status();
  config.advertise_peer_urls = *std::move(parsed);
  if (recovers_ && !flags_->Changed("initial-cluster"))
    config.initial_cluster =
        cluster_ ? initial_cluster_ : server::ToString({{name_, config.advertise_peer_urls}});
  if (const auto listed = server::ParseInitialCluster(config.initial_cluster); !listed.ok())
    return listed.status();
  return config;
}

absl::StatusOr<server::RestoreRequest> NewMemberFlags::Request() const {
  absl::StatusOr<server::Config> config = MemberConfig();
  if (!config.ok()) return config.status();
  return server::RestoreRequest{.member = *std::move(config),
                                .given_up = recovers_ ? std::optional(given_up_) : std::nullopt,
                                .given_raise = given_raise_,
                                .in_place = in_place_,
                                .again_over = seeds_ ? std::optional(again_) : std::nullopt,
                                .go_on = GoOnUnlessInterrupted};
}

absl::Status NewMemberFlags::ChooseVoters(const RestoreSource& source,
                                          server::RestoreRequest& request) const {
  if (recovers_) return absl::OkStatus();
  const absl::StatusOr<server::RestoredIdentity> identity =
      cluster_ ? IdentityOf(*cluster_, source) : server::IdentityIn(request.member);
  if (!identity.ok() || seeds_) return identity.status();
  if (!cluster_ || identity->members.size() > 1) {
    request.voters = *identity;
    return absl::OkStatus();
  }
  request.is_copy = true;
  request.member.name = identity->members[0].name;
  request.member.advertise_peer_urls =
      server::ParseUrls(identity->members[0].peer_urls).value_or(server::Urls());
  return absl::OkStatus();
}

absl::StatusOr<bool> NewMemberFlags::AwaitTurn() const {
  if (!seeds_) return true;
  const absl::StatusOr<server::Config> config = MemberConfig();
  if (!config.ok()) return config.status();
  return AwaitSeeding(*config);
}

Exit AddMembers(const std::vector<std::string>& members, server::ClusterFile& file) {
  for (const std::string& member : members) {
    const size_t equal = member.find('=');
    if (equal == std::string::npos) return Fail(ctl::kExitBadArgs, member + " is not NAME=ADDRESS");
    if (const absl::Status added = file.AddMember(member.substr(0, equal), member.substr(equal + 1));
        !added.ok())
      return Fail(ctl::kExitBadArgs, std::string(added.message()));
  }
  return Success();
}

}  // namespace kvd::utl
