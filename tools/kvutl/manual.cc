// The groups, texts and examples of kvutl's help. scripts/command-reference.py makes docs/kvutl.md of them.
#include "command.h"

namespace kvd::utl {

const ctl::Manual& KvutlManual() {
  static const ctl::Manual manual = {
      .examples =
          "kvutl snapshot status backup.db\n"
          "kvutl recover backup.db\n"
          "kvutl check /var/lib/kvd",
      .groups =
          {
              {"Clusters with a cluster file",
               {{"init", "kvutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3",
                 "An address is HOST or HOST:PORT. Peers use the port after that of clients."},
                {"cluster-file",
                 "kvutl cluster-file m4=10.0.0.4 --output m4.yaml\n"
                 "kvutl cluster-file --output /etc/kvd/cluster.yaml\n"
                 "kvutl cluster-file --rotate-cas --output next.yaml",
                 "The output has the private keys of the cluster's CAs. The command changes no member:\n"
                 "a new machine joins when it starts with the file. `--rotate-cas` connects to each member, "
                 "and\n"
                 "writes nothing until all of them run with the step before."},
                {"client", "kvutl client apiserver --output /etc/kubernetes/pki",
                 "With authentication on, NAME is the user. A second call replaces the files."}}},
              {"Recovery",
               {{"recover",
                 "kvutl recover\nkvutl recover --to-time 2026-12-17T03:59Z\nkvutl recover backup.db",
                 "Stop all members, and run the command on one machine. Without FILE it reads the member's "
                 "archive.\n"
                 "Then start that member, rename the old data of the others, and start them. The old data "
                 "of\n"
                 "this member move to before-restore-N in its data directory."},
                {"take-back", "kvutl take-back\nkvutl take-back --data-dir /var/lib/kvd",
                 "Stop all members, and run the command on the machine whose member has reported the most "
                 "revisions.\n"
                 "Then start that member, rename the old data of the others, and start them."}}},
              {"Backup files",
               {{"snapshot status", "kvutl snapshot status backup.db -w table",
                 "FILE may be a pipe, or - for stdin. Such a backup is first copied to $TMPDIR or /tmp."},
                {"snapshot restore",
                 "kvutl snapshot restore backup.db --data-dir /var/lib/kvd\n"
                 "gunzip < backup.db.gz | kvutl snapshot restore - --data-dir /var/lib/kvd\n"
                 "kvutl snapshot restore backup.db --in-place --data-dir /var/lib/kvd --name m1 \\\n"
                 "  --initial-advertise-peer-urls http://10.0.0.1:2380 \\\n"
                 "  --initial-cluster "
                 "m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380",
                 "Stop all members, and run the command for each of them with the same file. To repair one "
                 "member of "
                 "a\n"
                 "running cluster, use `kvctl member recover` instead. FILE may be a pipe, or - for stdin.\n"
                 "Such a backup is first copied to the volume of DIR."}}},
              {"Archives",
               {{"restore",
                 "kvutl restore --from file:///mnt/backup/kvd --to-time 2026-12-17T03:59Z --data-dir "
                 "/var/lib/kvd",
                 "A point-in-time restore from the archive of `kvd --backup-to`. `kvctl backup list` shows "
                 "the\n"
                 "times that an archive covers."},
                {"backup verify", "kvutl backup verify --from file:///mnt/backup/kvd --max-age 1h",
                 "Without `--from`, the command takes the archive of this machine's member from its cluster "
                 "file."}}},
              {"Data directories of stopped members",
               {{"check", "kvutl check /var/lib/kvd"},
                {"salvage",
                 "kvutl salvage /var/lib/kvd salvaged.db\nkvutl salvage /var/lib/kvd salvaged.db --restore"},
                {"hashkv", "kvutl hashkv /var/lib/kvd\nkvutl hashkv backup.db --rev 1000"},
                {"defrag", "kvutl defrag --data-dir /var/lib/kvd"},
                {"export", "kvutl export /var/lib/kvd --to-etcd /var/lib/etcd"},
                {"migrate", "kvutl migrate --data-dir /var/lib/kvd --target-version 3.6"}}},
              {"This program",
               {{"version", "kvutl version"}, {"completion", "source <(kvutl completion bash)"}}},
          },
      .advice = {
          {{"snapshot save"}, "kvutl does not connect to a member. Use `kvctl snapshot save FILE`."},
          {{"backup list"}, "Use `kvctl backup list --from URL`."},
          {{"get", "put", "del", "member", "endpoint", "--endpoints"},
           "kvutl does not connect to a member. Use kvctl."},
      }};
  return manual;
}

}  // namespace kvd::utl
