// All flags of kvd, in the order of --help. The file that includes this one defines the macros.
//
//   KVD_SETTING(flag, group, status, type, field, default, help[, choices])
//       A flag with a field of its own in Settings (settings.h).
//   KVD_DISCOVERY_SETTING(...)
//       The same, with its field in DiscoveryConfig.
//   KVD_FLAG(flag, group, status, target, help[, choices])
//       A flag whose value goes to a section of Config, or through functions of its own (flag_table.cc).
//
// flag.h has the groups and the statuses. scripts/flag-reference.py writes docs/configuration.md from this table.

KVD_SETTING("name", kMember, kActive, std::string, name, "default",
    "Human-readable name for this member.")
// Never empty after parsing: "<name>.etcd" unless set.
KVD_SETTING("data-dir", kMember, kActive, std::string, data_dir, {},
    "Path to the data directory; empty: \"<name>.etcd\".")
KVD_SETTING("wal-dir", kMember, kActive, std::string, wal_dir, {},
    "Path to the dedicated directory of the log; empty: within the data directory.")
KVD_SETTING("snapshot-count", kMember, kActive, uint64_t, snapshot_count, 10'000,
    "Number of applied entries after which the oldest part of the log may be removed.")
KVD_SETTING("heartbeat-interval", kMember, kActive, uint64_t, heartbeat_interval_ms, 100,
    "Milliseconds between two heartbeats.")
KVD_SETTING("election-timeout", kMember, kActive, uint64_t, election_timeout_ms, 1000,
    "Milliseconds without a leader before an election. While this flag and --heartbeat-interval have their default "
    "values, a majority replaces a silent leader earlier, after three to four missed heartbeats. Any other value "
    "turns that off.")
KVD_SETTING("initial-election-tick-advance", kMember, kActive, bool, initial_election_tick_advance, true,
    "Whether to shorten the first election timeout at the start.")
KVD_SETTING("leader-priority", kMember, kActive, uint32_t, leader_priority, 0,
    "The leadership moves to the stable voter with the highest priority. Equal priorities do not move it.")
KVD_SETTING("leader-priority-delay", kMember, kActive, Duration, leader_priority_delay, std::chrono::seconds(10),
    "How long a member must be stable before this leader hands over to it. The wait is longer after recent handovers.")
KVD_SETTING("move-leader-hold", kMember, kActive, Duration, move_leader_hold, std::chrono::minutes(5),
    "How long priorities leave the leadership where \"move-leader\" has put it; 0: they may move it at once.")
KVD_SETTING("listen-peer-urls", kMember, kActive, Urls, listen_peer_urls, {},
    "URLs to listen on for the traffic of peers.")
KVD_SETTING("listen-client-urls", kMember, kActive, Urls, listen_client_urls, {},
    "URLs to listen on for clients: gRPC, and HTTP unless listen-client-http-urls is set.")
KVD_SETTING("listen-client-http-urls", kMember, kActive, Urls, listen_client_http_urls, {},
    "URLs to listen on for clients' HTTP only; the other client URLs then serve gRPC only.")
KVD_SETTING("max-snapshots", kMember, kKept, uint64_t, max_snapshots, 5,
    "kvd keeps no snapshot files beside its database.")
KVD_SETTING("max-wals", kMember, kActive, uint64_t, max_wals, 5,
    "Number of log files to keep, unless a member or the archive needs more; 0: keep all.")
KVD_SETTING("memory-mlock", kMember, kKept, bool, memory_mlock, false,
    "etcd locks the memory map of its database; kvd has no such map.")
KVD_SETTING("quota-backend-bytes", kMember, kActive, int64_t, quota_backend_bytes, 0,
    "Space quota of the database in bytes; 0 or less: none, only the disk limits it.")
KVD_SETTING("no-space-auto-disarm", kMember, kActive, bool, no_space_auto_disarm, true,
    "Whether the NOSPACE alarm ends by itself once there is space; in etcd it waits for \"alarm disarm\".")
KVD_SETTING("no-space-compaction", kMember, kActive, bool, no_space_compaction, true,
    "Whether to compact old revisions when space is short and no retention is set. The last retention that the store "
    "had applies. If it never had one, ten minutes are kept, provided that this frees enough space.")
KVD_SETTING("self-repair", kMember, kActive, bool, self_repair, true,
    "Whether a member whose database is damaged replaces it by a copy from another voter.")
KVD_FLAG("memory-limit", kMember, kActive, CUSTOM(SetMemoryLimit, GetMemoryLimit),
    "Memory that the process may use, such as 4GiB. Requests that need more are refused. Empty: 70% of the memory of "
    "the machine or container; 0: no limit.")
KVD_SETTING("client-threads", kMember, kActive, uint32_t, client_threads, 0,
    "Threads that serve client connections, at most 16. 0: half of the CPUs that the cgroup's quota and the "
    "affinity mask allow.")
KVD_SETTING("backend-bbolt-freelist-type", kMember, kKept, std::string, backend_bbolt_freelist_type, "map",
    "Type of the free list of etcd's database, bbolt; kvd has no free list.")
KVD_SETTING("backend-batch-interval", kMember, kKept, Duration, backend_batch_interval, {},
    "Time between two commits of etcd's database, bbolt; kvd commits each batch of entries at once.")
KVD_SETTING("backend-batch-limit", kMember, kKept, int64_t, backend_batch_limit, 0,
    "Operations in one commit of etcd's database, bbolt; kvd commits each batch of entries at once.")
KVD_SETTING("max-txn-ops", kMember, kActive, uint64_t, max_txn_ops, 128,
    "Operations allowed in one transaction.")
KVD_SETTING("max-request-bytes", kMember, kActive, uint64_t, max_request_bytes, 1'572'864,
    "Size in bytes of the largest request that is accepted.")
KVD_SETTING("max-concurrent-streams", kMember, kActive, uint32_t, max_concurrent_streams, UINT32_MAX,
    "Streams that one client connection may have open; further ones wait at the client.")
KVD_SETTING("grpc-keepalive-min-time", kMember, kActive, Duration, grpc_keepalive_min_time,
    std::chrono::seconds(5),
    "Shortest time between two pings of a client; 0: no limit.")
// etcd: false.
KVD_SETTING("grpc-keepalive-permit-without-stream", kMember, kActive, bool, grpc_keepalive_permit_without_stream, true,
    "Whether a client without open calls may ping as often as others; false: every two hours.")
KVD_SETTING("grpc-keepalive-interval", kMember, kActive, Duration, grpc_keepalive_interval,
    std::chrono::hours(2),
    "Time between two pings of the server; 0: none.")
KVD_SETTING("grpc-keepalive-timeout", kMember, kActive, Duration, grpc_keepalive_timeout,
    std::chrono::seconds(20),
    "How long a response to a ping is waited for before the connection is closed; 0: no pings.")
KVD_SETTING("socket-reuse-port", kMember, kActive, bool, socket_reuse_port, false,
    "Set SO_REUSEPORT on the listening sockets.")
KVD_SETTING("socket-reuse-address", kMember, kKept, bool, socket_reuse_address, false,
    "Set SO_REUSEADDR on the listening sockets; kvd always does.")
KVD_SETTING("enable-grpc-gateway", kMember, kActive, bool, enable_grpc_gateway, true,
    "Serve the API as JSON under /v3/.")
KVD_SETTING("raft-read-timeout", kMember, kActive, Duration, raft_read_timeout, std::chrono::seconds(5),
    "Read timeout of a peer's connection; at least 5s.")
KVD_SETTING("raft-write-timeout", kMember, kActive, Duration, raft_write_timeout, std::chrono::seconds(5),
    "Write timeout of a peer's connection; at least 5s.")
KVD_FLAG("feature-gates", kMember, kActive, CUSTOM(SetGates, GetGates),
    "Name=true|false of features, separated by commas; may be repeated.")

KVD_SETTING("initial-advertise-peer-urls", kClustering, kActive, Urls, advertise_peer_urls, {},
    "This member's peer URLs, as the other members reach them.")
// As given, or "<name>=<advertise_peer_urls>"; ParseInitialCluster reads it.
KVD_SETTING("initial-cluster", kClustering, kActive, std::string, initial_cluster, {},
    "The members of a new cluster: name=url,name=url.")
KVD_FLAG("initial-cluster-state", kClustering, kActive, CUSTOM(SetState, GetState),
    "\"new\" to form a cluster, \"existing\" to join one, \"auto\" to do what is needed; ignored on a "
    "restart.", "new|existing|auto")
KVD_SETTING("initial-cluster-token", kClustering, kActive, std::string, initial_cluster_token, "etcd-cluster",
    "Distinguishes clusters that have the same URLs. The IDs of a new cluster and its members are derived from it.")
KVD_SETTING("advertise-client-urls", kClustering, kActive, Urls, advertise_client_urls, {},
    "This member's client URLs, as clients reach them.")
KVD_SETTING("cluster-file", kClustering, kActive, std::string, cluster_file, {},
    "The cluster file, which `kvutl init` writes. It gives this member its name, URLs and certificates. If the path "
    "begins with -, a missing file is ignored.")
KVD_SETTING("join-user", kClustering, kActive, std::string, join_user, "root",
    "The user of --join-password. It needs the role root.")
KVD_SETTING("join-password", kClustering, kActive, std::string, join_password, {},
    "Password with which this member joins by itself, if the cluster has users and no peer certificates.")
KVD_SETTING("strict-reconfig-check", kClustering, kActive, bool, strict_reconfig_check, true,
    "Refuse a change of the members if the cluster would lose its quorum by it.")
KVD_SETTING("pre-vote", kClustering, kKept, bool, pre_vote, true,
    "kvd always asks before an election, so that a member that returns does not disturb the leader.")
KVD_SETTING("auto-compaction-retention", kClustering, kActive, std::string, auto_compaction_retention, "0",
    "How long automatic compaction keeps old revisions: a number of hours, or a duration such as 30m. In the mode "
    "revision, it is a number of revisions. 0: off.")
KVD_SETTING("auto-compaction-mode", kClustering, kActive, std::string, auto_compaction_mode, "periodic",
    "How auto-compaction-retention counts: periodic or revision.")
KVD_DISCOVERY_SETTING("discovery-endpoints", kClustering, kActive, Strings, endpoints, {},
    "Members of the etcd or kvd cluster through which the initial members find each other.")
KVD_DISCOVERY_SETTING("discovery-token", kClustering, kActive, std::string, token, {},
    "Name of the new cluster at the discovery service. Put its size in /_etcd/registry/TOKEN/_config/size.")
KVD_DISCOVERY_SETTING("discovery-dial-timeout", kClustering, kActive, Duration,
    dial_timeout, std::chrono::seconds(2),
    "Dial timeout towards the discovery service.")
KVD_DISCOVERY_SETTING("discovery-request-timeout", kClustering, kActive, Duration,
    request_timeout, std::chrono::seconds(5),
    "Timeout of a request to the discovery service.")
KVD_DISCOVERY_SETTING("discovery-keepalive-time", kClustering, kActive, Duration,
    keepalive_time, std::chrono::seconds(2),
    "Keepalive time towards the discovery service.")
KVD_DISCOVERY_SETTING("discovery-keepalive-timeout", kClustering, kActive, Duration,
    keepalive_timeout, std::chrono::seconds(6),
    "Keepalive timeout towards the discovery service.")
KVD_DISCOVERY_SETTING("discovery-insecure-transport", kClustering, kActive, bool, insecure_transport, true,
    "Reach the discovery service without TLS.")
KVD_DISCOVERY_SETTING("discovery-insecure-skip-tls-verify", kClustering, kActive, bool,
    insecure_skip_tls_verify, false,
    "Do not verify the discovery service's certificate.")
KVD_DISCOVERY_SETTING("discovery-cert", kClustering, kActive, std::string, cert, {},
    "Client certificate for the discovery service.")
KVD_DISCOVERY_SETTING("discovery-key", kClustering, kActive, std::string, key, {},
    "Key of the client certificate for the discovery service.")
KVD_DISCOVERY_SETTING("discovery-cacert", kClustering, kActive, std::string, cacert, {},
    "CA that the discovery service's certificate is verified with.")
KVD_DISCOVERY_SETTING("discovery-user", kClustering, kActive, std::string, user, {},
    "User, or user:password, at the discovery service.")
KVD_DISCOVERY_SETTING("discovery-password", kClustering, kActive, std::string, password, {},
    "Password at the discovery service.")
// Discovery with the v2 protocol: "http://host:port/…/token".
KVD_SETTING("discovery", kClustering, kActive, std::string, discovery_url, {},
    "URL of a token at a discovery service (v2 protocol) through which the initial members find each other.")
// HTTP proxy for discovery_url: "host:port" or a URL.
KVD_SETTING("discovery-proxy", kClustering, kActive, std::string, discovery_proxy, {},
    "HTTP proxy towards the service of --discovery.")
KVD_FLAG("discovery-fallback", kClustering, kActive, CUSTOM(SetFallback, GetNothing),
    "What a member does if the discovered cluster is full: only \"exit\" is known.")
KVD_SETTING("discovery-srv", kClustering, kActive, std::string, discovery_srv, {},
    "DNS domain whose SRV records name the members.")
KVD_SETTING("discovery-srv-name", kClustering, kActive, std::string, discovery_srv_name, {},
    "Suffix of the SRV records' service name.")
KVD_SETTING("discovery-dns-servers", kClustering, kActive, Strings, discovery_dns_servers, {},
    "DNS servers for --discovery-srv, address or address:port; empty: those of resolv.conf.")
KVD_SETTING("enable-discovery-service", kClustering, kActive, bool, enable_discovery_service, false,
    "Respond to GET /new?size=N with a URL for --discovery, so that new clusters start through this one.")

KVD_FLAG("cert-file", kSecurity, kActive, FIELD(client_tls.cert_file),
    "Certificate that clients are served with.")
KVD_FLAG("key-file", kSecurity, kActive, FIELD(client_tls.key_file),
    "Key of cert-file.")
KVD_FLAG("client-cert-file", kSecurity, kActive, FIELD(client_tls.client_cert_file),
    "Certificate that the member shows as a client.")
KVD_FLAG("client-key-file", kSecurity, kActive, FIELD(client_tls.client_key_file),
    "Key of client-cert-file.")
KVD_FLAG("client-cert-auth", kSecurity, kActive, FIELD(client_tls.client_cert_auth),
    "Demand a certificate of clients.")
KVD_FLAG("client-crl-file", kSecurity, kActive, FIELD(client_tls.crl_file),
    "Revocation list for clients' certificates.")
KVD_FLAG("client-cert-allowed-hostname", kSecurity, kActive, FIELD(client_tls.allowed_hostnames),
    "Host names allowed in clients' certificates.")
KVD_FLAG("client-cert-allowed-cn", kSecurity, kActive, FIELD(client_tls.allowed_cns),
    "Common names allowed in clients' certificates; etcd has it in its file only.")
KVD_FLAG("trusted-ca-file", kSecurity, kActive, FIELD(client_tls.trusted_ca_file),
    "CA that clients' certificates are verified with.")
KVD_FLAG("auto-tls", kSecurity, kActive, FIELD(client_tls.auto_tls),
    "Serve clients with a certificate made at the start.")
KVD_FLAG("peer-cert-file", kSecurity, kActive, FIELD(peer_tls.cert_file),
    "Certificate that peers are served with.")
KVD_FLAG("peer-key-file", kSecurity, kActive, FIELD(peer_tls.key_file),
    "Key of peer-cert-file.")
KVD_FLAG("peer-client-cert-file", kSecurity, kActive, FIELD(peer_tls.client_cert_file),
    "Certificate that the member shows to peers.")
KVD_FLAG("peer-client-key-file", kSecurity, kActive, FIELD(peer_tls.client_key_file),
    "Key of peer-client-cert-file.")
KVD_FLAG("peer-client-cert-auth", kSecurity, kActive, FIELD(peer_tls.client_cert_auth),
    "Demand a certificate of peers.")
KVD_FLAG("peer-trusted-ca-file", kSecurity, kActive, FIELD(peer_tls.trusted_ca_file),
    "CA that peers' certificates are verified with.")
KVD_FLAG("peer-crl-file", kSecurity, kActive, FIELD(peer_tls.crl_file),
    "Revocation list for peers' certificates.")
KVD_FLAG("peer-cert-allowed-cn", kSecurity, kActive, FIELD(peer_tls.allowed_cns),
    "Common names allowed in peers' certificates.")
KVD_FLAG("peer-cert-allowed-hostname", kSecurity, kActive, FIELD(peer_tls.allowed_hostnames),
    "Host names allowed in peers' certificates.")
KVD_FLAG("peer-auto-tls", kSecurity, kActive, FIELD(peer_tls.auto_tls),
    "Serve peers with a certificate made at the start.")
KVD_FLAG("peer-skip-client-san-verification", kSecurity, kActive, FIELD(peer_tls.skip_client_san_verification),
    "Do not check the names in peers' certificates.")
KVD_SETTING("self-signed-cert-validity", kSecurity, kActive, uint64_t, self_signed_cert_validity_years, 1,
    "Years that a certificate made at the start is valid.")
KVD_SETTING("cipher-suites", kSecurity, kActive, Strings, cipher_suites, {},
    "TLS cipher suites, by Go's names.")
KVD_SETTING("tls-min-version", kSecurity, kActive, std::string, tls_min_version, "TLS1.2",
    "TLS1.2 or TLS1.3.")
KVD_SETTING("tls-max-version", kSecurity, kActive, std::string, tls_max_version, {},
    "TLS1.2 or TLS1.3; empty: the newest.")
KVD_SETTING("cors", kSecurity, kActive, Strings, cors, {},
    "Origins of the web pages that may use this member, besides its own page; *: all.")
KVD_SETTING("host-whitelist", kSecurity, kActive, Strings, host_whitelist, {"*"},
    "Host names that HTTP requests may use when not secure.")
KVD_SETTING("audit-log", kSecurity, kActive, std::string, audit_log, {},
    "File to which each request is written as a line of JSON: who, what, from where, result.")
KVD_SETTING("audit-log-requests", kSecurity, kActive, std::string, audit_log_requests, "all",
    "Requests in the audit log. all: all but health checks; writes: writes, logins, backups and "
    "refused requests.", "all|writes")

KVD_SETTING("backup-to", kBackup, kActive, std::string, backup_to, {},
    "Archive for point-in-time restores: file:///DIRECTORY, which all members share, or "
    "s3://BUCKET/PREFIX?endpoint=URL&region=REGION.")
KVD_SETTING("backup-sync-interval", kBackup, kActive, Duration, backup_sync_interval, std::chrono::seconds(10),
    "Time between two writes to the archive. If all members are lost, you lose at most the writes of one such "
    "interval.")
KVD_SETTING("backup-base-interval", kBackup, kActive, Duration, backup_base_interval, std::chrono::hours(24),
    "Time between two base backups. A base backup is a copy of the whole database in the archive, and a restore "
    "starts from one.")
KVD_SETTING("backup-retention", kBackup, kActive, Duration, backup_retention, std::chrono::hours(24 * 7),
    "How far back the archive reaches, with a unit, such as 168h. Older files are removed; 0: all are kept.")
// Empty: the archive is not encrypted.
KVD_SETTING("backup-encryption-key-file", kBackup, kActive, std::string, backup_encryption_key_file, {},
    "File with the key that the archive is encrypted with, as `openssl rand -hex 32` makes it.")

// See ParseAuthToken.
KVD_SETTING("auth-token", kAuth, kActive, std::string, auth_token, "simple",
    "Kind of token: simple, or jwt,sign-method=M,priv-key=F,pub-key=F,ttl=5m.")
KVD_SETTING("bcrypt-cost", kAuth, kActive, uint64_t, bcrypt_cost, 10,
    "Cost of hashing passwords, 4 to 31. Above 18 it counts as 18.")
KVD_SETTING("auth-token-ttl", kAuth, kActive, uint64_t, auth_token_ttl_seconds, 300,
    "Seconds that a simple token lives without being used.")

KVD_SETTING("enable-pprof", kProfiling, kActive, bool, enable_pprof, false,
    "Serve profiles under /debug/pprof/.")
KVD_SETTING("metrics", kProfiling, kActive, std::string, metrics, "basic",
    "Detail of the metrics: basic or extensive.")
KVD_SETTING("listen-metrics-urls", kProfiling, kActive, Urls, listen_metrics_urls, {},
    "More URLs to serve /metrics and /health on.")

KVD_SETTING("logger", kLogging, kActive, std::string, logger, "zap",
    "Only \"zap\" is known: structured lines.")
KVD_SETTING("log-outputs", kLogging, kActive, Strings, log_outputs, {"default"},
    "stdout, stderr, systemd/journal, or paths of files, separated by commas.")
KVD_SETTING("log-level", kLogging, kActive, std::string, log_level, "info",
    "debug, info, warn, error, panic or fatal.")
KVD_SETTING("log-format", kLogging, kActive, std::string, log_format, "json",
    "json or console. If it is not given, a terminal gets plain text.")
KVD_SETTING("enable-log-rotation", kLogging, kActive, bool, enable_log_rotation, false,
    "Rotate the one file of log-outputs.")
KVD_SETTING("log-rotation-config-json", kLogging, kActive, std::string, log_rotation_json, {},
    "How to rotate: maxsize (MB), maxage (days), maxbackups, localtime, compress.")
KVD_SETTING("disable-log-sampling", kLogging, kKept, bool, disable_log_sampling, false,
    "kvd does not sample its log.")
KVD_SETTING("warning-unary-request-duration", kLogging, kActive, Duration, warning_unary_request_duration,
    std::chrono::milliseconds(300),
    "Time after which a request is logged as slow.")

KVD_SETTING("enable-distributed-tracing", kTracing, kActive, bool, enable_distributed_tracing, false,
    "Send traces by OpenTelemetry.")
KVD_SETTING("distributed-tracing-address", kTracing, kActive, std::string, distributed_tracing_address,
    "localhost:4317",
    "Address of the collector of traces.")
KVD_SETTING("distributed-tracing-service-name", kTracing, kActive, std::string,
    distributed_tracing_service_name, "etcd",
    "Service name in traces.")
KVD_SETTING("distributed-tracing-instance-id", kTracing, kActive, std::string, distributed_tracing_instance_id,
    {},
    "Instance ID in traces.")
KVD_SETTING("distributed-tracing-sampling-rate", kTracing, kActive, int64_t, distributed_tracing_sampling_rate,
    0,
    "Spans that are sampled out of each million.")

KVD_SETTING("corrupt-check-time", kFeatures, kActive, Duration, corrupt_check_time, {},
    "Time between two comparisons of the members' data; 0: none.")
KVD_SETTING("compact-hash-check-time", kFeatures, kActive, Duration, compact_hash_check_time,
    std::chrono::minutes(1),
    "Time between two comparisons of compaction hashes, with the feature gate CompactHashCheck.")
KVD_SETTING("digest-check-interval", kFeatures, kActive, Duration, digest_check_interval,
    std::chrono::seconds(2),
    "Time between two comparisons of this member's digest with those of the others; 0: none.")
KVD_SETTING("scrub-interval", kFeatures, kActive, Duration, scrub_interval, std::chrono::hours(24),
    "Time between two scrubs, which verify all files of the database and the log; 0: none.")
KVD_FLAG("scrub-rate", kFeatures, kActive, CUSTOM(SetScrubRate, GetScrubRate),
    "Bytes per second that the scrub reads, such as 8MiB; 0: no limit.")
KVD_SETTING("compaction-batch-limit", kFeatures, kActive, int64_t, compaction_batch_limit, 1000,
    "Revisions removed in one step of a compaction.")
KVD_SETTING("compaction-sleep-interval", kFeatures, kActive, Duration, compaction_sleep_interval,
    std::chrono::milliseconds(10),
    "Pause between two steps of a compaction.")
KVD_SETTING("watch-progress-notify-interval", kFeatures, kActive, Duration, watch_progress_notify_interval,
    std::chrono::minutes(10),
    "Time between two progress notifications of a quiet watch.")
KVD_SETTING("warning-apply-duration", kFeatures, kActive, Duration, warning_apply_duration,
    std::chrono::milliseconds(100),
    "Time after which applying a request is logged as slow.")
KVD_SETTING("bootstrap-defrag-threshold-megabytes", kFeatures, kKept, uint64_t,
    bootstrap_defrag_threshold_megabytes, 0,
    "Free space above which etcd defragments at its start; kvd needs no defragmentation.")
KVD_SETTING("max-learners", kFeatures, kActive, int64_t, max_learners, 1,
    "Learners allowed in the cluster.")
KVD_SETTING("auto-promote-learners", kFeatures, kActive, bool, auto_promote_learners, false,
    "Whether the leader makes a learner a voter as soon as it has caught up; etcd waits for \"member "
    "promote\".")
KVD_SETTING("read-replica", kFeatures, kActive, bool, read_replica, false,
    "Join as a member that serves clients, never votes, and does not count against --max-learners.")
KVD_SETTING("downgrade-check-time", kFeatures, kKept, Duration, downgrade_check_time, std::chrono::seconds(5),
    "kvd runs only as one version, so it has no downgrade to check.")
KVD_SETTING("snapshot-catchup-entries", kFeatures, kActive, uint64_t, snapshot_catchup_entries, 5'000,
    "Applied entries that stay in memory for a slow follower.")
KVD_SETTING("catch-up-time", kFeatures, kActive, Duration, catch_up_time, std::chrono::minutes(10),
    "How long the log on disk is kept for an absent member; 0: members catch up from memory or a snapshot, as in etcd.")

KVD_SETTING("force-new-cluster", kUnsafe, kActive, bool, force_new_cluster, false,
    "Make this member the only voter of its cluster, and keep its data. This works even if its log is lost.")
KVD_SETTING("skip-start-checks", kUnsafe, kActive, Strings, skip_start_checks, {},
    "Start checks that warn instead of refusing the start: member, cluster, bootstrapped, versions, corruption, "
    "lost-log, leader, archive.")
KVD_SETTING("unsafe-no-fsync", kUnsafe, kActive, bool, unsafe_no_fsync, false,
    "Do not sync each write; a crash of the machine loses the last ones.")
KVD_SETTING("v2-deprecation", kUnsafe, kActive, std::string, v2_deprecation, "write-only",
    "What to do if etcd has data of its v2 API. write-only: refuse to convert its data directory or to join its "
    "cluster. write-only-drop-data: go on without these data.")
