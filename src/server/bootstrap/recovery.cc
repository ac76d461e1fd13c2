#include "server/bootstrap/recovery.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_join.h"
#include "base/file_system.h"
#include "base/shell_word.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

bool IsLocal(const Config& config, const Member& member, uint64_t local_id) {
  return local_id != 0 ? member.id == local_id : member.name == config.name;
}

bool JoinsWithoutKvctl(const Config& config) {
  return config.library.is_embedded ||
         (config.initial_cluster_state == ClusterState::kAuto && config.HasClusterFile());
}

// The operator's shell has another working directory than the member.
std::string PathWord(const std::string& path) {
  std::error_code error;
  const std::string whole = std::filesystem::absolute(path, error);
  return base::ShellWord(error ? path : whole);
}

std::string WalDirFlag(const Config& config) {
  return config.wal_dir.empty() ? "" : " --wal-dir=" + PathWord(config.WalDir());
}

std::string RenameCommand(const std::string& dir) {
  return base::StrCat("mv -T --backup=numbered ", PathWord(dir), " ", PathWord(dir + ".broken"));
}

// Empty if there is no log. A --wal-dir stays in place: it may be a mount point or a link, and the member may lack
// the permission to create it again.
std::string MoveLogCommand(const Config& config) {
  const std::vector<std::string> names =
      base::PosixFileSystem().List(config.WalDir()).value_or(std::vector<std::string>());
  const auto has = [&names](const std::string& name) { return std::ranges::count(names, name) > 0; };
  const auto segment =
      std::ranges::find_if(names, [](const std::string& name) { return name.ends_with(".wal"); });
  if (segment == names.end() && !has("synced")) return "";
  if (config.wal_dir.empty()) return RenameCommand(config.WalDir());
  std::string aside = "log.broken";
  for (int i = 1; has(aside); ++i) aside = base::StrCat("log.broken.", i);
  // A member refuses to start if it cannot write to a directory within --wal-dir.
  return base::StrCat("(cd ", PathWord(config.WalDir()), " && mkdir ", aside,
                      " && chown --reference=", has("synced") ? "synced" : base::ShellWord(*segment), " ",
                      aside, " && mv ", segment == names.end() ? "" : "*.wal ",
                      has("synced") ? "synced " : "", aside, ")");
}

std::string MoveDataCommand(const Config& config) {
  std::string command = config.wal_dir.empty() ? "" : MoveLogCommand(config);
  if (command.empty() || base::PosixFileSystem().Exists(config.MemberDir()).value_or(true))
    base::StrAppend(&command, command.empty() ? "" : " && ", RenameCommand(config.MemberDir()));
  // Without `join`, the next start would found an empty store.
  if (config.library.is_open) {
    command += " # then start it with join set to the addresses of the other members";
  } else if (config.initial_cluster_state != ClusterState::kAuto) {
    command +=
        " # then call RemoveMember and AddMember for it at another member, and set its join to existing";
  }
  return command;
}

// What kvctl needs if the cluster no longer lists the member.
std::string FlagsToAddAgain(const Config& config, const std::vector<Member>& members, uint64_t local_id) {
  const auto own =
      std::ranges::find_if(members, [&](const Member& member) { return IsLocal(config, member, local_id); });
  const bool is_known = own != members.end();
  // A restart needs no --initial-* flags, and the default URL is then not that of the member.
  if (!is_known && config.advertise_peer_urls == DefaultConfig().advertise_peer_urls &&
      ParseInitialCluster(config.initial_cluster).value_or(UrlsMap()).size() <= 1)
    return "";
  return base::StrCat(
      " --peer-urls=",
      base::ShellWord(is_known ? absl::StrJoin(own->peer_urls, ",") : Join(config.advertise_peer_urls)),
      config.read_replica || (is_known && own->is_read_replica) ? " --read-replica" : "");
}

}  // namespace

std::string RecoverCommand(const Config& config, const std::vector<Member>& members, uint64_t local_id) {
  if (JoinsWithoutKvctl(config)) return MoveDataCommand(config);
  std::vector<std::string> endpoints;
  for (const Member& member : members) {
    if (IsLocal(config, member, local_id)) continue;
    for (const std::string& url : member.client_urls) {
      if (!url.starts_with(kNoUrl)) endpoints.push_back(url);
    }
  }
  const std::string list = endpoints.empty() ? "CLIENT-URL-OF-ANOTHER-MEMBER" : absl::StrJoin(endpoints, ",");
  return base::StrCat("kvctl --endpoints=", base::ShellWord(list), " member recover ",
                      base::ShellWord(config.name), " --data-dir=", PathWord(config.data_dir),
                      WalDirFlag(config), FlagsToAddAgain(config, members, local_id));
}

std::string HowToRecover(const Config& config, const std::vector<Member>& members, uint64_t local_id,
                         bool has_state, bool can_salvage) {
  const bool alone = members.size() == 1 && IsLocal(config, members[0], local_id);
  std::string text;
  if (!alone) {
    base::StrAppend(&text, "; to get the member back while the others serve: `",
                    RecoverCommand(config, members, local_id),
                    JoinsWithoutKvctl(config)
                        ? "`; its next start joins them"
                        : "`, which moves the data directory aside and shows how to start it again");
  }
  base::StrAppend(&text, alone ? "; " : "; if no other member has the data: ");
  if (can_salvage) {
    const bool in_place = alone && config.wal_dir.empty();
    base::StrAppend(&text, "to save all that can be read, and to see what is lost: `kvutl salvage ",
                    PathWord(config.data_dir), " salvaged.db", WalDirFlag(config),
                    in_place ? " --restore`" : "`, then restore that backup");
  } else if (has_state) {
    const std::string move = MoveLogCommand(config);
    base::StrAppend(&text, "to go on with what the database holds, without what only the log held: ",
                    move.empty() ? "" : "`" + move + "`, and ", "start once with --force-new-cluster");
  } else {
    base::StrAppend(
        &text, "nothing is left to build the database from, so restore a backup with ",
        config.library.is_embedded
            ? "Member::Recover (kvd.recover)"
            : base::StrCat("`kvutl recover FILE --data-dir=", PathWord(config.data_dir), WalDirFlag(config),
                           "` (without FILE for the archive of a cluster file)"),
        alone ? "" : " on one machine, while all members are stopped");
  }
  return text;
}

}  // namespace kvd::server
