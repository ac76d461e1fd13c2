#include "restored_cluster.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "server/archive/catalogue.h"
#include "server/archive/target.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/own_place.h"
#include "server/disk/data_version.h"
#include "server/membership/initial_members.h"
#include "server/membership/peers_file.h"
#include "server/recovery/failover_record.h"
#include "server/recovery/restore/restore.h"

namespace kvd::utl {
namespace {

using Addresses = server::ClusterFile::Members;

absl::Status WouldGuess(std::string_view why) {
  return absl::FailedPreconditionError(base::StrCat(
      why,
      ". Nothing has changed. Run `kvutl recover` with the same source on one machine instead, and let the "
      "others join it (\"Restore the cluster\" in docs/recovery.md)"));
}

struct OldMember {
  Addresses voters;  // empty without data, and for data without TLS
  uint64_t cluster_id = 0;
  bool has_left = false;  // it was removed or superseded
};

OldMember ReadOldMember(const std::string& data_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  // A restore that was killed may have moved the data already.
  for (const std::string& dir :
       {data_dir, base::JoinPath(data_dir, server::file_name::kBeforeUnfinishedRestore)}) {
    const std::string member = server::MemberPath(dir);
    Addresses voters = server::AddressesOfVoters(server::ReadPeers(fs, member));
    if (voters.empty()) continue;
    const std::optional<server::DataVersion> version =
        server::ReadDataVersion(fs, member).value_or(std::nullopt);
    return {std::move(voters), version ? version->cluster_id : 0,
            fs.Exists(server::MemberPath(dir, server::file_name::kRemoved)).value_or(false) ||
                server::HasShutDown(server::ReadFailover(fs, member).value_or(server::FailoverRecord()))};
  }
  return {};
}

// The ID of the only cluster in the member's archive; otherwise 0.
uint64_t IdInArchive(const server::Config& member) {
  if (member.backup_to.empty()) return 0;
  const absl::StatusOr<std::unique_ptr<server::archive::Target>> target = server::archive::OpenTarget(
      member.backup_to, base::PosixFileSystem(), {.s3 = member.s3_access, .key_file = ""});
  using Timelines = absl::StatusOr<std::vector<server::archive::TimelineName>>;
  const Timelines timelines =
      target.ok() ? server::archive::ListTimelines(**target) : Timelines(target.status());
  if (!timelines.ok()) {
    // A backup file has to be usable without the archive.
    KVD_LOG(kWarn,
            "cannot list the archive, so the cluster's ID comes from the old data or the cluster file; check "
            "that "
            "each machine reports the same cluster",
            {"archive", member.backup_to}, {"error", timelines.status()});
    return 0;
  }
  std::set<uint64_t> ids;
  for (const server::archive::TimelineName& name : *timelines) ids.insert(name.cluster_id);
  return ids.size() == 1 ? *ids.begin() : 0;
}

// Members may have changed since a backup. A list that shares a majority with it cannot form a second cluster beside the
// others, and a list that shares nothing is that of another cluster.
bool FitsBackup(const Addresses& voters, const Addresses& in_backup) {
  const auto shared = static_cast<size_t>(std::ranges::count_if(voters, [&](const auto& voter) {
    return std::ranges::count(in_backup, voter.second, &Addresses::value_type::second) > 0;
  }));
  return shared == 0 || 2 * shared > std::max(voters.size(), in_backup.size());
}

// `local`: the voters in the old data, or else in the cluster file.
absl::StatusOr<Addresses> AgreedVoters(const OldMember& old, const Addresses& local,
                                       const RestoreSource& source) {
  if (old.has_left)
    return WouldGuess("the member of this machine was removed from its cluster, or superseded");
  if (!source.members) return local;
  const absl::StatusOr<std::vector<server::Member>> members = source.members();
  if (source.is_own_archive && absl::IsDataLoss(members.status()))
    return WouldGuess(
        base::StrCat("the archive does not give the newest voters: ", members.status().message()));
  if (!members.ok()) return members.status();
  const Addresses shared = server::AddressesOfVoters(*members);
  if (shared.empty() || (!source.is_own_archive && FitsBackup(local, shared))) return local;
  if (source.is_own_archive && (old.voters.empty() || old.voters == shared)) return shared;
  return WouldGuess(base::StrCat(source.is_own_archive ? "the archive ends with" : "the backup has",
                                 " the voters ", server::ClusterFile::InitialCluster(shared),
                                 ", but this machine knows ", server::ClusterFile::InitialCluster(local)));
}

absl::StatusOr<std::string> OwnNameAmong(const Addresses& voters, const RestoredCluster& cluster) {
  const server::Config& member = cluster.member;
  if (!cluster.is_name_given) {
    for (const auto& [name, at] : voters) {
      if (at.PeerUrl() == server::Join(member.advertise_peer_urls)) return name;
    }
    if (const absl::StatusOr<server::Place> own = server::FindLocalEntry(voters); own.ok()) return own->name;
  } else if (voters.contains(member.name)) {
    return member.name;
  }
  return WouldGuess("this machine is not among the voters " + server::ClusterFile::InitialCluster(voters));
}

}  // namespace

absl::StatusOr<server::RestoredIdentity> IdentityOf(const RestoredCluster& cluster,
                                                    const RestoreSource& source) {
  server::Config config = cluster.member;
  const absl::StatusOr<std::vector<server::Member>> initial_members = server::InitialMembers(config);
  const absl::StatusOr<server::ClusterFile> file =
      server::ClusterFile::Read(config.cluster_file.substr(config.cluster_file.starts_with('-') ? 1 : 0));
  if (!initial_members.ok() || !file.ok())
    return initial_members.ok() ? file.status() : initial_members.status();
  const OldMember old = ReadOldMember(cluster.old_data_dir);
  const uint64_t in_file = server::InitialMemberList{*initial_members}.cluster_id();
  // A backup file must not depend on the archive's volume while the old data tell the ID.
  const uint64_t known = old.cluster_id != 0 ? old.cluster_id : IdInArchive(config);

  Addresses local = old.voters;
  const bool file_lists_it =
      config.initial_cluster == server::ClusterFile::InitialCluster(file->members) ||
      (file->settings.contains("initial-cluster") &&
       std::ranges::count(config.listed_peers, server::Join(config.advertise_peer_urls)) > 0);
  if (local.empty() && file_lists_it) local = file->members;
  // Initial members that give another ID were written by the operator after the founding, and so name today's machines.
  const bool file_names_them = old.voters.empty() && known != 0 && known != in_file;
  const absl::StatusOr<Addresses> voters = !cluster.given.empty() ? cluster.given
                                           : file_names_them      ? local
                                                                  : AgreedVoters(old, local, source);
  if (!voters.ok()) return voters.status();
  // Otherwise the member has an --initial-cluster of its own.
  if (!voters->empty()) {
    const absl::StatusOr<std::string> name = OwnNameAmong(*voters, cluster);
    if (!name.ok()) return name.status();
    const absl::StatusOr<server::Urls> urls = server::ParseUrlList(voters->at(*name).PeerUrl());
    if (!urls.ok()) return urls.status();
    config.name = *name;
    config.advertise_peer_urls = *urls;
    config.initial_cluster = server::ClusterFile::InitialCluster(*voters);
  }
  absl::StatusOr<server::RestoredIdentity> identity = server::IdentityIn(config);
  if (!identity.ok()) return identity;
  identity->cluster_id = known != 0 ? known : in_file;
  identity->has_cluster_file = true;
  return identity;
}

}  // namespace kvd::utl
