// The groups, texts and examples of kvctl's help. scripts/command-reference.py makes docs/kvctl.md of them.
#include "command.h"

namespace kvd::ctl {
namespace {

constexpr char kTxnDetails[] =
    R"(stdin has three blocks, and an empty line ends each of them. The end of the input also ends the third:

  1. comparisons, one in each line
  2. the requests that run if all comparisons hold
  3. the requests that run otherwise; without a comparison, there must be none

A comparison is `TARGET("KEY") OPERATOR "VALUE"`. The operator is `=`, `!=`, `<` or `>`. Numbers need quotes too.

  value    the value of the key
  version  the number of its puts since it was created; 0 if it does not exist
  create   the revision that created it; 0 if it does not exist
  mod      the revision of its last change
  lease    the ID of its lease, in decimal

A request is `put`, `get` or `del` with their arguments and flags. Quote a key or value that has blanks.
The output begins with SUCCESS or FAILURE. The exit code is 0 for both.)";

constexpr char kTxnExamples[] = R"(kvctl txn <<'END'
value("color") = "red"
version("lock") = "0"

put color "dark blue"

get color
END)";

constexpr char kMemberDetails[] =
    "MEMBER is a name or an ID, as `kvctl member list` shows them. A member that has never started has only "
    "an ID.";

constexpr char kSumDetails[] = "The keys of Kubernetes are also summed by namespace and by resource.";

Manual::Group KeyPages() {
  return {
      "Keys",
      {
          {"put",
           "kvctl put greeting \"hello world\"\n"
           "kvctl put config < config.json\n"
           "kvctl put services/web-1 10.0.0.7 --lease 694d77aa9e38260f\n"
           "kvctl put -- offset -1"},
          {"get",
           "kvctl get greeting --print-value-only\n"
           "kvctl get services/ --prefix\n"
           "kvctl get \"\" --prefix --keys-only\n"
           "kvctl get greeting --rev 42\n"
           "kvctl get /registry/deployments/shop/web -w yaml",
           "RANGE_END is the first key after the interval. A key that does not exist is no error.\n"
           "`-w yaml` decodes Kubernetes objects, and hides the values of Secrets."},
          {"del", "kvctl del greeting\nkvctl del services/ --prefix",
           "RANGE_END is the first key after the interval. The output is the number of deleted keys."},
          {"txn", kTxnExamples, kTxnDetails},
          {"watch",
           "kvctl watch services/ --prefix\n"
           "kvctl watch config --rev 42 --prev-kv\n"
           "kvctl watch config -- sh -c 'echo $ETCD_WATCH_KEY is $ETCD_WATCH_VALUE'",
           "Runs until it is interrupted. If its member fails, it continues at the next endpoint, or waits "
           "for one."},
          {"history",
           "kvctl history config --diff\n"
           "kvctl history services/ --prefix --rev 42\n"
           "kvctl history --namespace shop --from file:///mnt/backup/kvd\n"
           "kvctl history --summary --since 1h --from file:///mnt/backup/kvd",
           "`--from` takes an archive or a backup file. An archive also covers compacted revisions, and\n"
           "has the time and the user of each change."},
          {"undo",
           "kvctl undo --prefix services/ --before-delete\n"
           "kvctl undo --namespace shop --before-delete --from file:///mnt/backup/kvd\n"
           "kvctl undo config --to-revision 42 --overwrite\n"
           "kvctl undo --prefix /tenant-a/ --to-revision 42 --exact\n"
           "kvctl undo --prefix services/ --from backup.db --dry-run",
           "Choose the keys with KEY, `--prefix` or `--namespace`, and the state with `--before-delete`,\n"
           "`--to-revision` or `--to-time`. `--from` takes an archive or a backup file. The command shows "
           "its\n"
           "plan and asks. It creates missing keys, and deletes keys only with `--exact`. You can run it "
           "again\n"
           "after an interruption."},
      }};
}

Manual::Group LeasePages() {
  return {"Leases, locks and elections",
          {
              {"lease grant", "kvctl lease grant 60",
               "Keys that are put with `--lease ID` are deleted when the lease expires or is revoked."},
              {"lease keep-alive", "kvctl lease keep-alive 694d77aa9e38260f"},
              {"lease timetolive", "kvctl lease timetolive 694d77aa9e38260f --keys"},
              {"lease list", "kvctl lease list"},
              {"lease revoke", "kvctl lease revoke 694d77aa9e38260f"},
              {"lock", "kvctl lock nightly -- ./backup.sh --full",
               "Waits for the lock. Without a command it holds the lock until it is interrupted.\n"
               "If the lock cannot be renewed, or kvctl is killed, the command and all its descendants get "
               "SIGTERM,\n"
               "and SIGKILL before the lock can expire. If the lock is deleted, they get SIGKILL. kvctl then "
               "exits with 1.\n"
               "The command also gets the signals that stop kvctl. Only a command that exits by itself can "
               "leave a daemon.\n"
               "Unless kvctl runs as root, it cannot end a process of another user, as under sudo."},
              {"elect", "kvctl elect scheduler host-1\nkvctl elect scheduler --listen"},
          }};
}

Manual::Group HealthPages() {
  return {"Health and load",
          {
              {"status", "kvctl status\nkvctl status -w json",
               "The exit code is 0 if the cluster is healthy, 1 if it works and needs attention, and 2 if it "
               "does\n"
               "not serve all requests."},
              {"endpoint health", "kvctl endpoint health --cluster"},
              {"endpoint status", "kvctl endpoint status --cluster -w table"},
              {"endpoint hashkv", "kvctl endpoint hashkv --cluster --rev 42"},
              {"alarm list", "kvctl alarm list"},
              {"alarm disarm", "kvctl alarm disarm"},
              {"top", "kvctl top\nkvctl top --once --most 20\nkvctl top -w json", kSumDetails},
              {"check perf", "kvctl check perf --load m"},
              {"check datascale", "kvctl check datascale --load s"},
              {"support-bundle", "kvctl support-bundle --log /var/log/kvd.log"},
          }};
}

Manual::Group MemberPages() {
  return {
      "Members",
      {
          {"member list", "kvctl member list -w table"},
          {"member add",
           "kvctl member add m4 http://10.0.0.4:2380 --learner\n"
           "kvctl member add m4 --peer-urls http://10.0.0.4:2380 --learner\n"
           "kvctl member add r1 http://10.0.0.5:2380 --read-replica",
           "Prints the settings with which the new member must start. Without `--learner` or "
           "`--read-replica`\n"
           "it counts for the quorum at once, although it does not run yet."},
          {"member promote", "kvctl member promote m4", kMemberDetails},
          {"member update", "kvctl member update m2 --peer-urls https://10.0.0.2:2380", kMemberDetails},
          {"member remove", "kvctl member remove m3\nkvctl member remove 8e9e05c52164694d", kMemberDetails},
          {"member replace", "kvctl member replace m1 --peer-urls http://10.0.0.4:2380 --name m4",
           kMemberDetails},
          {"member recover", "kvctl member recover m1 --data-dir /var/lib/kvd", kMemberDetails},
          {"member diff", "kvctl member diff",
           "Exits with 1 if the members differ, or if one cannot be compared."},
          {"member repair", "kvctl member repair m1\nkvctl member repair m1 --from m2",
           "The member keeps running and voting. Its old database goes to member/rocksdb/damaged if there is "
           "disk space."},
          {"failover", "kvctl failover",
           "Shows the survivors and the writes that may be lost, and asks. It refuses while a quorum "
           "responds."},
          {"member leave", "kvctl --endpoints 127.0.0.1:2379 member leave",
           "With MEMBER, the command refuses unless the member at the endpoint has this name or ID."},
          {"move-leader", "kvctl --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 move-leader m2",
           "The leader must be among the endpoints. MEMBER is the name or ID of the new leader. If members "
           "have a --leader-priority, it prints for how long priorities will not move the leadership."},
      }};
}

Manual::Group BackupPages() {
  return {
      "Backups and migration",
      {
          {"snapshot save",
           "kvctl snapshot save backup.db\n"
           "kvctl snapshot save - | gzip > backup.db.gz\n"
           "kvctl --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 snapshot save backup.db "
           "--require-quorum",
           "Of several endpoints, the command takes one that confirms with a quorum that its data are "
           "current.\n"
           "If none does, it takes the one with the newest data, warns, and replaces no newer backup.\n"
           "FILE may be a link, a pipe, or - for stdout. `kvutl snapshot restore` restores the backup."},
          {"snapshot status", "kvctl snapshot status backup.db -w table"},
          {"backup list", "kvctl backup list\nkvctl backup list --from file:///mnt/backup/kvd",
           "Without `--from`, the command asks a member for its archive."},
          {"make-mirror",
           "kvctl make-mirror 10.1.0.1:2379 --prefix config/\n"
           "kvctl make-mirror 10.1.0.1:2379 --prefix config/ --prune",
           "It fails if the destination has keys with the prefix that the source lacks, such as those that "
           "were deleted while no mirror ran. --prune deletes them, and --keep-extra keeps them."},
          {"migrate", "kvctl migrate --dry-run\nkvctl migrate\nkvctl migrate --to etcd"},
          {"downgrade validate", "kvctl downgrade validate 3.6"},
          {"downgrade enable", "kvctl downgrade enable 3.6"},
          {"downgrade cancel", "kvctl downgrade cancel"},
      }};
}

Manual::Group SpacePages() {
  return {
      "Disk space and limits",
      {
          {"usage", "kvctl usage\nkvctl usage /registry/\nkvctl usage -w json", kSumDetails},
          {"compaction", "kvctl compaction 42", "Reads and watches of earlier revisions fail afterwards."},
          {"defrag", "kvctl defrag --cluster"},
          {"limit set",
           "kvctl limit set /tenant-a/ --max-bytes 1GiB --writes-per-second 500 --bytes-per-second 1MiB\n"
           "kvctl limit set --for-user alice --writes-per-second 500",
           "A flag that is left out keeps its stored value. The value 0 removes that part of the limit."},
          {"limit list", "kvctl limit list"},
          {"limit remove", "kvctl limit remove /tenant-a/"},
      }};
}

Manual::Group TenantPages() {
  return {
      "Tenants",
      {
          {"tenant add",
           "kvctl tenant add tenant-a --output /etc/kubernetes/pki\n"
           "kvctl tenant add tenant-b --max-bytes 4GiB --writes-per-second 500",
           "A tenant is a user and a role NAME, the role's permission for the prefix /NAME/, and a limit\n"
           "for that prefix. Unless you give other limits, a new tenant gets 1GiB, 1000 writes per second\n"
           "and 1MiB per second. With a cluster file, the command also issues the tenant's certificate.\n"
           "stdout has only the flags for kube-apiserver. If you repeat the command, it adds what is\n"
           "missing, changes the limits that you name, and issues a new certificate."},
          {"tenant list", "kvctl tenant list"},
          {"tenant remove", "kvctl tenant remove tenant-a",
           "The command shows what it deletes, and asks. It refuses if the user, the role or the keys may "
           "also\n"
           "be somebody else's. You can run it again after an interruption. The user stays without a role, "
           "so\n"
           "that `tenant add` gives no new tenant a name for which certificates exist."},
      }};
}

Manual::Group UserPages() {
  return {"Users and roles",
          {
              {"auth enable", "kvctl user add root\nkvctl auth enable"},
              {"auth disable", "kvctl --user root auth disable"},
              {"auth status", "kvctl auth status"},
              {"auth can", "kvctl auth can alice put app/config\nkvctl auth can alice get app/ --prefix",
               "The exit code is 0 for yes and 7 for no."},
              {"user add", "kvctl user add alice\nkvctl user add alice --interactive=false < password.txt",
               "With `--interactive=false` the password is the first line of stdin, and must be one word. "
               "A colon in the name begins the password, unless `--new-user-password` or `--no-password` is "
               "given."},
              {"user passwd", "kvctl user passwd alice"},
              {"user grant-role", "kvctl user grant-role alice app"},
              {"user revoke-role", "kvctl user revoke-role alice app"},
              {"user get", "kvctl user get alice --detail"},
              {"user list", "kvctl user list"},
              {"user delete", "kvctl user delete alice"},
              {"role add", "kvctl role add app"},
              {"role grant-permission", "kvctl role grant-permission app readwrite app/ --prefix"},
              {"role revoke-permission", "kvctl role revoke-permission app app/ --prefix"},
              {"role get", "kvctl role get app"},
              {"role list", "kvctl role list"},
              {"role delete", "kvctl role delete app"},
          }};
}

Manual::Group OldPages() {
  return {"Commands of etcd 2, on the keys of API 3",
          {
              {"set", "kvctl set /app/color red"},
              {"mk", "kvctl mk /app/color red"},
              {"ls", "kvctl ls /app --recursive"},
              {"rm", "kvctl rm /app --recursive"},
              {"cluster-health", "kvctl cluster-health"},
          }};
}

std::vector<Manual::Advice> KvctlAdvice() {
  return {
      {{"--endpoint", "--peers", "-C", "-e"}, "Use --endpoints."},
      {{"-o", "--output"}, "Use -w or --write-out, as in `-w json`."},
      {{"--ca-file", "--trusted-ca-file", "--ca"}, "Use --cacert."},
      {{"--cert-file"}, "Use --cert."},
      {{"--key-file"}, "Use --key."},
      {{"-u", "--username"}, "Use --user NAME, or --user NAME:PASSWORD."},
      {{"--timeout", "--total-timeout"}, "Use --dial-timeout or --command-timeout."},
      {{"--no-sync"}, "Leave it out: kvctl connects only to --endpoints."},
      {{"-D"}, "Use -d or --discovery-srv."},
      {{"--ttl"},
       "A key expires with its lease: `kvctl lease grant SECONDS`, then `kvctl put KEY VALUE --lease ID`.",
       {"put", "set", "mk"}},
      {{"--swap-with-value", "--swap-with-index", "--with-value", "--with-index"},
       "Use a transaction: see `kvctl txn --help`."},
      {{"-p", "--sort"}, "Leave it out: ls sorts, and ends each directory with a slash.", {"ls"}},
      {{"--dir"}, "Use --recursive.", {"rm"}},
      {{"-r", "--recursive"}, "Use --prefix.", {"get", "del", "watch"}},
      {{"-f", "--forever"}, "Leave it out: watch runs until it is interrupted.", {"watch"}},
      {{"--after-index"}, "Use --rev with the first revision to show.", {"watch"}},
      {{"-q", "--quorum"}, "Leave it out: reads are linearizable unless --consistency is s.", {"get", "ls"}},
      {{"--data-dir", "--backup-dir"}, "Use `kvctl snapshot save FILE`.", {"backup"}},
      {{"--data-dir"}, "Use `kvutl defrag --data-dir DIR` for a stopped member.", {"defrag"}},
      {{"-0", "-1", "-2", "-3", "-4", "-5", "-6", "-7", "-8", "-9"},
       "Put -- before arguments that begin with a dash: `kvctl put -- KEY -1`."},
      {{"snapshot restore"},
       "A restore needs no running member. Use `kvutl snapshot restore FILE --data-dir DIR`."},
      {{"restore", "backup restore"},
       "Stop all members. On one machine, use `kvutl recover` for its archive, or `kvutl recover FILE` for a "
       "backup file."},
      {{"backup verify"}, "Use `kvutl backup verify --from URL`."},
      {{"delete", "remove"}, "Did you mean \"del\"?"},
      {{"member delete", "member del", "member rm"}, "Did you mean \"member remove\"?"},
      {{"member ls"}, "Did you mean \"member list\"?"},
      {{"tenant delete", "tenant del", "tenant rm"}, "Did you mean \"tenant remove\"?"},
      {{"user remove"}, "Did you mean \"user delete\"?"},
      {{"role remove"}, "Did you mean \"role delete\"?"},
      {{"options"}, "`kvctl --help` lists the flags of every command."},
      {{"lease ttl"}, "Did you mean \"lease timetolive\"?"},
      {{"mkdir", "setdir", "updatedir"},
       "API 3 has no directories: `kvctl put DIRECTORY/KEY VALUE` needs none, and `kvctl ls` shows "
       "prefixes."},
      {{"rmdir"}, "API 3 has no directories: `kvctl del DIRECTORY/ --prefix` deletes all keys below one."},
      {{"update"}, "Use `kvctl put KEY VALUE`. To write only if the key exists, see `kvctl txn --help`."},
      {{"exec-watch"}, "Use `kvctl watch KEY -- COMMAND`."},
  };
}

}  // namespace

const Manual& KvctlManual() {
  static const Manual manual = {
      .examples =
          "kvctl put greeting hello\n"
          "kvctl --endpoints 10.0.0.1:2379,10.0.0.2:2379 get greeting\n"
          "kvctl --endpoints https://10.0.0.1:2379 --cacert ca.pem --cert client.pem --key client.key status",
      .groups = {KeyPages(),
                 LeasePages(),
                 HealthPages(),
                 MemberPages(),
                 BackupPages(),
                 SpacePages(),
                 TenantPages(),
                 UserPages(),
                 OldPages(),
                 {"This program",
                  {{"version", "kvctl version"}, {"completion", "source <(kvctl completion bash)"}}}},
      .advice = KvctlAdvice()};
  return manual;
}

}  // namespace kvd::ctl
