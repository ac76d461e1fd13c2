#include "server/bootstrap/recovery_advice.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "server/membership/renamed_data/shell_commands.h"

namespace kvd::server {
namespace {

bool IsLocal(const Config& config, const Member& member, uint64_t local_id) {
  return local_id != 0 ? member.id == local_id : member.name == config.name;
}

std::string WalDirFlag(const Config& config) {
  return config.wal_dir.empty() ? "" : " --wal-dir=" + PathWord(config.WalDir());
}

// As the functions that rename data take it.
std::string SeparateLogOf(const Config& config) {
  return config.wal_dir.empty() ? "" : config.WalDir();
}

std::string CommandsToJoin(const Config& config) {
  std::string command = MoveDataCommand(config.data_dir, SeparateLogOf(config));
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

bool JoinsWithoutKvctl(const Config& config) {
  return config.library.is_embedded ||
         (config.initial_cluster_state == ClusterState::kAuto && config.HasClusterFile());
}

std::string RecoverCommand(const Config& config, const std::vector<Member>& members, uint64_t local_id) {
  if (JoinsWithoutKvctl(config)) return CommandsToJoin(config);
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
                        : "`, which renames the old data and shows how to start the member again");
  }
  base::StrAppend(&text, alone ? "; " : "; if no other member has the data: ");
  if (can_salvage) {
    const bool in_place = alone && config.wal_dir.empty();
    base::StrAppend(&text, "to save all that can be read, and to see what is lost: `kvutl salvage ",
                    PathWord(config.data_dir), " salvaged.db", WalDirFlag(config),
                    in_place ? " --restore`" : "`, then restore that backup");
  } else if (has_state) {
    const std::string move = MoveLogCommand(config.data_dir, SeparateLogOf(config));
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
