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
#include "server/membership/founders.h"
#include "server/membership/peers_file.h"
#include "server/restore/restore_backup.h"

namespace kvd::utl {
namespace {

using Addresses = server::ClusterFile::Members;

constexpr char kNameThem[] = "pass the same --members=NAME=ADDRESS,... on each machine";

struct OldMember {
  Addresses voters;  // empty without data, and for data without TLS
  uint64_t cluster_id = 0;
  bool was_removed = false;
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
            fs.Exists(server::MemberPath(dir, server::file_name::kRemoved)).value_or(false)};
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

// Empty if neither the archive nor the old data know them.
absl::StatusOr<Addresses> TodaysVoters(const OldMember& old, const ArchivedMembers& archived) {
  if (old.was_removed)
    return absl::FailedPreconditionError(base::StrCat(
        "the member of this machine was removed from its cluster; to restore here, ", kNameThem));
  if (!archived) return old.voters;
  const absl::StatusOr<std::vector<server::Member>> newest = archived();
  if (absl::IsCancelled(newest.status())) return newest.status();
  if (!newest.ok()) {
    KVD_LOG(kWarn,
            "the archive does not give the newest voters; using those of the old data or the cluster file",
            {"error", newest.status()});
    return old.voters;
  }
  Addresses voters = server::AddressesOfVoters(*newest);
  if (voters.empty()) return old.voters;
  if (old.voters.empty() || old.voters == voters) return voters;
  return absl::FailedPreconditionError(
      base::StrCat("the archive ends with the voters ", server::ClusterFile::InitialCluster(voters),
                   ", but the data of this machine know ", server::ClusterFile::InitialCluster(old.voters),
                   "; ", kNameThem));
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
  return absl::FailedPreconditionError(base::StrCat("this machine is not among the voters ",
                                                    server::ClusterFile::InitialCluster(voters),
                                                    ". To restore on other machines, ", kNameThem));
}

}  // namespace

absl::StatusOr<server::RestoredIdentity> IdentityOf(const RestoredCluster& cluster) {
  server::Config config = cluster.member;
  const absl::StatusOr<std::vector<server::Member>> founders = server::InitialMembers(config);
  const absl::StatusOr<server::ClusterFile> file =
      server::ClusterFile::Read(config.cluster_file.substr(config.cluster_file.starts_with('-') ? 1 : 0));
  if (!founders.ok() || !file.ok()) return founders.ok() ? file.status() : founders.status();
  const OldMember old = ReadOldMember(cluster.old_data_dir);
  const uint64_t in_file = server::Founders{*founders}.cluster_id();
  const uint64_t known = old.cluster_id != 0 ? old.cluster_id : in_file;
  // A backup file must not depend on the archive's volume while the old data tell the ID.
  const uint64_t in_archive = old.cluster_id == 0 || cluster.archived ? IdInArchive(config) : 0;

  // Founders that give another ID were written by the operator after the founding, and so name today's machines.
  absl::StatusOr<Addresses> voters = cluster.given;
  if (voters->empty()) voters = TodaysVoters(old, known == in_archive ? cluster.archived : nullptr);
  if (!voters.ok()) return voters.status();
  if (voters->empty() && config.initial_cluster == server::ClusterFile::InitialCluster(file->members))
    voters = file->members;
  if (voters->empty() && file->settings.contains("initial-cluster") &&
      std::ranges::count(config.listed_peers, server::Join(config.advertise_peer_urls)) > 0)
    voters = file->members;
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
  identity->cluster_id = old.cluster_id == 0 && in_archive != 0 ? in_archive : known;
  identity->has_cluster_file = true;
  return identity;
}

}  // namespace kvd::utl
